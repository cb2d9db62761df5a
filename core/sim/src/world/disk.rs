//! The store of one station, with the time that its requests take and their passing errors.

use alloc::sync::Arc;
use alloc::vec::Vec;

use tidings::store::{Event, MemoryStore, Rank, Request};
use tidings::{Instant, Rng, Station};

use super::scenario::StationPlan;
use crate::generate::{ms, rng};
use crate::keys::Keys;

/// The number, topic and rank of each publication that a commit has stored.
pub(super) type Stored = Vec<(u64, Arc<str>, Rank)>;

#[derive(Debug)]
pub(super) struct Disk {
    pub(super) store: MemoryStore,
    /// Whether seven of eight requests fail.
    pub(super) is_failing: bool,
    pub(super) failed_reads: u64,
    backup: Option<MemoryStore>,
    /// The request that is under way, and when it ends.
    pending: Option<(Instant, Request)>,
    longest_ms: u64,
    rng: Rng,
}

impl Disk {
    pub(super) fn new(seed: u64, station: usize, plan: &StationPlan) -> Self {
        let mut store = MemoryStore::new(station as u8);
        store.max_work = plan.store_work;
        Self {
            store,
            is_failing: false,
            failed_reads: 0,
            backup: None,
            pending: None,
            longest_ms: plan.store_ms,
            rng: rng(seed, &alloc::format!("disk {station}")),
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.pending.as_ref().map(|(due, _)| *due)
    }

    /// Takes the next request of a station. The error says how it breaks the interface.
    pub(super) fn poll(&mut self, now: Instant, station: &mut Station) -> Result<(), &'static str> {
        let Some(request) = station.poll_store(Keys::realm()) else {
            return Ok(());
        };
        self.store.check(&request)?;
        let due = now.saturating_add(ms(self.rng.between(0, self.longest_ms)));
        match self.pending.replace((due, request)) {
            Some(_) => Err("two requests are unanswered"),
            None => Ok(()),
        }
    }

    /// Completes the request that is under way.
    pub(super) fn finish(&mut self) -> Option<(Event, Stored)> {
        let (_, request) = self.pending.take()?;
        let mut stored = Stored::new();
        if self.is_failing && self.rng.below(8) > 0 {
            return Some((self.fail(&request), stored));
        }
        if let Request::Commit(commit) = &request
            && !self.store.is_full
        {
            let entries = commit.entries.iter();
            stored.extend(
                entries.filter_map(|(entry, rank)| {
                    Some((entry.number, entry.topic.clone(), (*rank)?))
                }),
            );
        }
        Some((self.store.serve(request), stored))
    }

    fn fail(&mut self, request: &Request) -> Event {
        if let Request::Commit(_) = request {
            return Event::Committed {
                is_stored: false,
                extent: self.store.contents().extent,
                late: Vec::new(),
            };
        }
        self.failed_reads += 1;
        Event::ReadFailed
    }

    /// Drops the request that is under way. Returns whether it had entries to write.
    pub(super) fn cut_power(&mut self) -> bool {
        matches!(self.pending.take(), Some((_, Request::Commit(commit))) if !commit.entries.is_empty())
    }

    /// Marks the copy, as every backup does.
    pub(super) fn back_up(&mut self) {
        let mut copy = self.store.clone();
        let mark = copy
            .contents()
            .mark_copy()
            .expect("a state of this release");
        copy.serve(Request::Commit(mark));
        self.backup = Some(copy);
    }

    /// Replaces the store with its backup, and returns the number of its last entry.
    pub(super) fn restore(&mut self) -> Option<u64> {
        let is_full = self.store.is_full;
        self.store = self.backup.take()?;
        self.store.is_full = is_full;
        Some(self.store.contents().extent.last)
    }
}
