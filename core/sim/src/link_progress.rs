//! Bounds how long a slow link can make a publication wait for its answer (WIRE.md section 9.14).
//!
//! A client waits a millisecond for each unanswered byte, and two round trips, but from 5 to 30 s.
//! That wait starts again with each answer, and with each arrival once the link has advanced.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use tidings::{Duration, Instant};

use super::frame_log::FrameSummary;
use super::oracle::PublicationRecord;

/// The shortest wait, and the interval at which a client reconsiders a longer one.
const STEP: Duration = Duration::from_secs(5);
const LONGEST_WAIT: Duration = Duration::from_secs(30);
/// Fewer arriving bytes are no advance.
const MIN_ADVANCE: u64 = 1000;
/// The most bytes that a publication has besides its payload.
const OVERHEAD: u64 = 600;

/// What a client has seen of one connection.
#[derive(Debug, Default)]
pub(super) struct LinkProgress {
    client_run: usize,
    began: Instant,
    pub(super) ended: Option<Instant>,
    /// The duration of the handshake, which is two round trips.
    handshake: Duration,
    /// The longest time that the bytes of one arrival may have needed.
    stride: Duration,
    arrived: u64,
    arrived_at: Instant,
    /// The value of `arrived` when the station last owed no answer.
    arrived_when_idle: u64,
    /// The times from which a wait may count.
    signs: Vec<Instant>,
    /// The number of each unanswered publication, by request id.
    unanswered: BTreeMap<u64, u32>,
    answered_at: BTreeMap<u32, Instant>,
}

impl LinkProgress {
    pub(super) fn new(now: Instant, client_run: usize) -> Self {
        Self {
            client_run,
            began: now,
            arrived_at: now,
            ..Self::default()
        }
    }

    pub(super) fn on_written(&mut self, note: FrameSummary) {
        if let FrameSummary::Publish { id, fact, .. } = note {
            self.unanswered.insert(id, fact.number);
        }
    }

    /// `arrived` counts all the bytes that the client has got so far.
    pub(super) fn on_received(&mut self, now: Instant, note: FrameSummary, arrived: u64) {
        let needed = Duration::from_millis(arrived.saturating_sub(self.arrived));
        self.stride = self
            .stride
            .max(needed.min(now.saturating_since(self.arrived_at)));
        (self.arrived, self.arrived_at) = (arrived.max(self.arrived), now);
        match note {
            FrameSummary::Handshake => self.handshake = now.saturating_since(self.began),
            FrameSummary::Published { id, .. } => {
                self.answered_at
                    .extend(self.unanswered.remove(&id).map(|number| (number, now)));
                if self.unanswered.is_empty() {
                    self.arrived_when_idle = self.arrived;
                }
            }
            FrameSummary::SignSingly { id } => drop(self.unanswered.remove(&id)),
            FrameSummary::Other("received") => {}
            _ if self.arrived - self.arrived_when_idle >= MIN_ADVANCE => {}
            _ => return,
        }
        self.signs.push(now);
    }

    /// Whether this link explains that the publication `number` stayed unsettled until `at`.
    pub(super) fn explains(&self, all: &[PublicationRecord], number: usize, at: Instant) -> bool {
        let is_past = |time: &Instant| time.saturating_add(STEP) < at;
        let may_be_owed = |number: &usize| {
            let made = &all[*number];
            made.client_run == self.client_run
                && made.at <= at
                && made.settled.iter().all(|(time, _)| *time >= self.began)
                && !self.answered_at.get(&(*number as u32)).is_some_and(is_past)
        };
        if !may_be_owed(&number) || self.ended.as_ref().is_some_and(is_past) {
            return false;
        }
        let owed = (0..all.len()).filter(may_be_owed);
        let bytes = owed
            .map(|number| all[number].payload_bytes + OVERHEAD)
            .sum();
        let wait = Duration::from_millis(bytes) + self.handshake + 2 * self.stride;
        let signs = self.signs.iter().copied().filter(|sign| *sign < at);
        let start = signs.fold(all[number].at, Instant::max);
        at <= start.saturating_add(wait.clamp(STEP, LONGEST_WAIT))
    }
}
