//! Keeps the replies of the application's services until a station has taken them, so that they
//! outlast a link and `finish` can wait for them.
//!
//! The coordinator gives the sender a copy of each reply for each link, including every later one.
//! Callers take only the first copy. A reply stays here until a station has routed it, every
//! configured station has refused it, or its deadline has passed.
//!
//! The queues of the links bound the replies that they carry. Any other reply stays only if all of
//! them together fit `max_bytes`. One that ends without any station's answer is counted.

use alloc::vec::Vec;

use super::types::{Envelope, Kind};
use crate::call::{CallError, RequestId};
use crate::{ClientLimits, Instant, StationRef};

const MAX_BYTES: usize = 4 << 20;
/// The memory that a reply needs beyond its body.
const OVERHEAD: usize = 512;

#[derive(Debug)]
struct Reply {
    envelope: Envelope,
    weight: usize,
    /// The copies that are queued or unanswered.
    copies: usize,
    /// The stations that have refused their latest copy.
    refused_by: Vec<StationRef>,
}

#[derive(Debug)]
pub(in crate::client) struct Replies {
    /// Oldest first.
    kept: Vec<Reply>,
    bytes: usize,
    max_bytes: usize,
    stations: usize,
    unanswered: u64,
}

impl Replies {
    /// For a client with this many configured stations.
    pub(super) fn new(limits: &ClientLimits, stations: usize) -> Self {
        Self {
            kept: Vec::new(),
            bytes: 0,
            max_bytes: MAX_BYTES.min(limits.held_bytes / 16),
            stations,
            unanswered: 0,
        }
    }

    /// Whether a reply with a body of `len` bytes can wait for a link.
    pub(in crate::client) fn has_room(&self, len: usize) -> bool {
        self.bytes + len + OVERHEAD <= self.max_bytes
    }

    /// Keeps a reply with a body of `len` bytes, of which the sender has this many copies.
    pub(in crate::client) fn keep(&mut self, envelope: Envelope, len: usize, copies: usize) {
        let weight = len + OVERHEAD;
        self.bytes += weight;
        self.kept.push(Reply {
            envelope,
            weight,
            copies,
            refused_by: Vec::new(),
        });
    }

    /// Passes each reply to `send`, which queues a copy on the new link to a station.
    pub(in crate::client) fn resend(
        &mut self,
        station: StationRef,
        mut send: impl FnMut(&Envelope),
    ) {
        for reply in &mut self.kept {
            reply.copies += 1;
            reply.refused_by.retain(|other| *other != station);
            send(&reply.envelope);
        }
    }

    /// Records what has become of the copy for one station.
    pub(in crate::client) fn handle_result(
        &mut self,
        id: RequestId,
        station: StationRef,
        result: &Result<(), CallError>,
    ) {
        let is_it = |reply: &Reply| reply.envelope.kind == Kind::Reply(id);
        let Some(index) = self.kept.iter().position(is_it) else {
            return;
        };
        let reply = &mut self.kept[index];
        reply.copies -= 1;
        match result {
            Ok(()) => return self.remove(index),
            Err(error) if is_refusal(error) => reply.refused_by.push(station),
            Err(_) => {}
        }
        let lacks_room = reply.copies == 0 && self.bytes > self.max_bytes;
        if lacks_room || reply.refused_by.len() >= self.stations {
            self.give_up(index);
        }
    }

    pub(in crate::client) fn poll_timeout(&self) -> Option<Instant> {
        self.kept.iter().map(|it| it.envelope.deadline()).min()
    }

    pub(in crate::client) fn handle_timeout(&mut self, now: Instant) {
        for index in (0..self.kept.len()).rev() {
            if self.kept[index].envelope.deadline() <= now {
                self.give_up(index);
            }
        }
    }

    pub(in crate::client) fn give_up_all(&mut self) {
        for index in (0..self.kept.len()).rev() {
            self.give_up(index);
        }
    }

    fn give_up(&mut self, index: usize) {
        self.unanswered += u64::from(self.kept[index].refused_by.is_empty());
        self.remove(index);
    }

    fn remove(&mut self, index: usize) {
        self.bytes -= self.kept.remove(index).weight;
        if self.kept.is_empty() {
            self.kept = Vec::new();
        }
    }

    pub(in crate::client) fn is_empty(&self) -> bool {
        self.kept.is_empty()
    }

    /// How many replies have ended without the answer of any station.
    pub(in crate::client) fn unanswered(&self) -> u64 {
        self.unanswered
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes
    }
}

/// Whether a station cannot take a copy. Any other failure is the end of a link or of the time.
pub(in crate::client) fn is_refusal(error: &CallError) -> bool {
    !matches!(error, CallError::NoStation | CallError::TimedOut)
}
