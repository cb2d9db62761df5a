//! Finds the first entry of an external log that was stored at or after a time, by bisection.
//!
//! A subscriber asks for history by time, but the station reads such a log, for example in NATS
//! JetStream, by entry number. `Search` keeps the wanted entry between two bounds, narrows them
//! with everything in the cache, and names the number to read next. `Readers` calls `advance` again
//! after each read. After a failed resume, the search also stops at the entry with the position's
//! number.
//!
//! If a read fails, the search ends at its upper bound, and returns a loss for the subscriber. It
//! also returns one if the log has removed entries that may lie in the requested time.

use super::cache::{Cache, Place};
use super::entry::ParsedEntry;
use crate::WallMs;
use crate::code::SkipReason;
use crate::station::logs::losses::OpenLoss;

/// A read that the log has answered.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answered {
    pub(super) from: u64,
    pub(super) has_failed: bool,
}

/// How far a search has come.
pub(super) enum Finding {
    /// The reader begins at `start`, after it has reported `loss`.
    Found {
        start: Place,
        loss: Option<OpenLoss>,
    },
    /// The log must first be read from the entry with this number.
    Needs(u64),
}

#[derive(Debug)]
pub(super) struct Search {
    since: WallMs,
    /// The number in the position of a failed resume.
    position: Option<u64>,
    /// The end of the latest entry that is known to be too early.
    before: Option<Place>,
    /// The start of the earliest entry that is known not to be.
    after: Place,
    /// The log has no entry from this number up to `after`.
    upper: u64,
}

impl Search {
    /// Nothing at or after `live` is too early.
    pub(super) fn new(since: WallMs, position: Option<u64>, live: Place) -> Self {
        Self {
            since,
            position,
            before: None,
            after: live,
            upper: live.sequence,
        }
    }

    pub(super) fn follows_failed_resume(&self) -> bool {
        self.position.is_some()
    }

    /// Narrows the bounds as far as the cache allows. `read` is the read that has just ended.
    pub(super) fn advance(&mut self, cache: &Cache, read: Option<Answered>) -> Finding {
        // A log that could not be read at the position is not tried again.
        let gives_up = |read: &Answered| read.has_failed && Some(read.from) == self.position;
        let read = read.filter(|read| read.from == self.next_read() || gives_up(read));
        let (lower, since, position) = (self.lower(), self.since, self.position);
        let is_early = |entry: &ParsedEntry| {
            entry.stored_at < since && position.is_none_or(|position| entry.sequence < position)
        };
        for [before, after] in cache.around(is_early) {
            let range = self.lower()..self.after.sequence;
            if let Some(entry) = before.filter(|entry| range.contains(&entry.sequence)) {
                self.before = Some(Place::new(entry, entry.items.len()));
            }
            if let Some(entry) = after.filter(|entry| range.contains(&entry.sequence)) {
                (self.after, self.upper) = (Place::new(entry, 0), self.upper.min(entry.sequence));
            }
        }
        match read {
            Some(read) if read.has_failed => {
                return Finding::Found {
                    start: self.after,
                    loss: Some(OpenLoss::unknown(self.since)),
                };
            }
            // The page has begun at or after the time.
            Some(read) if self.lower() == lower => self.upper = self.upper.min(read.from),
            _ => {}
        }
        if self.lower() < self.upper {
            return Finding::Needs(self.next_read());
        }
        if self.follows_failed_resume() {
            return Finding::Found {
                start: self.after,
                loss: None,
            };
        }
        let is_cut =
            self.before.is_none() && self.after.sequence > 1 && self.since > WallMs::new(0);
        let removed = is_cut.then_some(OpenLoss {
            until: Some(self.after.stored_at),
            reason: SkipReason::Expired,
            ..OpenLoss::unknown(self.since)
        });
        Finding::Found {
            start: self.before.unwrap_or(self.after),
            loss: removed,
        }
    }

    /// The lowest number that may be the first one. Logs begin with 1.
    fn lower(&self) -> u64 {
        self.before.map_or(1, |before| before.sequence + 1)
    }

    /// The first read finds the start of the log.
    fn next_read(&self) -> u64 {
        match self.before {
            Some(_) => self.lower().midpoint(self.upper),
            None => 1,
        }
    }
}
