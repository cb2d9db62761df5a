//! Limits how many messages (*rows*) from the publisher's disk queue (*outbox*) are signed at a
//! time, to what the link will carry soon.
//!
//! A signature starts to expire when it is made. On a slow link, a large backlog would expire in
//! transit, and every other topic and every request for encryption keys would wait behind it. So
//! the rows in transit may exceed what the stations have lately accepted only by a fixed amount. On
//! a fast link, that doubles the budget with each round trip.
//!
//! When the budget is used up, the sender loads no further rows, and they stay on the disk. If the
//! stations accept nothing, the budget falls back to `LEAST_BYTES`.

use crate::{Duration, Instant};

/// The budget of a link that has carried nothing. The slowest link needs about a minute for it.
const LEAST_BYTES: usize = 64 << 10;
/// Accepted rows count for at least this long, and for less than three times as long.
const INTERVAL: Duration = Duration::from_secs(10);
/// What a publication needs beside its payload, roughly.
pub(super) const ROW_BYTES: usize = 256;

/// The size of a set of rows.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) rows: usize,
    pub(super) payload_bytes: usize,
}

impl Size {
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            rows: self.rows + other.rows,
            payload_bytes: self.payload_bytes + other.payload_bytes,
        }
    }

    /// Estimates the bytes that the rows take on the wire.
    pub(super) fn wire_bytes(self) -> usize {
        self.rows * ROW_BYTES + self.payload_bytes
    }
}

#[derive(Debug)]
pub(super) struct Pace {
    /// The start of the current interval.
    since: Instant,
    /// The bytes that were accepted in the current interval, and in the one before.
    current: usize,
    previous: usize,
}

impl Pace {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            since: now,
            current: 0,
            previous: 0,
        }
    }

    pub(super) fn advance(&mut self, now: Instant) {
        let age = now.saturating_since(self.since);
        if age >= INTERVAL {
            self.previous = if age < 2 * INTERVAL { self.current } else { 0 };
            (self.since, self.current) = (now, 0);
        }
    }

    /// Counts an accepted row. One that `took` several intervals counts with its share of one.
    pub(super) fn handle_accepted(&mut self, payload: usize, took: Duration) {
        let intervals = (took.as_secs() / INTERVAL.as_secs()).max(1);
        let share = (ROW_BYTES + payload) as u64 / intervals;
        self.current = self.current.saturating_add(share as usize);
    }

    /// The bytes that may be in transit.
    pub(super) fn budget(&self) -> usize {
        let accepted = self.current.saturating_add(self.previous);
        accepted.saturating_add(LEAST_BYTES)
    }
}
