//! Counts the publications that one subscription has dropped, for the `Dropped` notices that tell
//! its reader of the loss.
//!
//! A publication counts once, however many copies are dropped. Its count is withdrawn if another
//! copy is accepted before the notice is issued, and before a later number has overtaken it.
//!
//! That matters because each station sends its own copy. `DropReports` merges the counts into one
//! `Dropped` notice per reason, and this type adds a ring of the latest dropped publications, by
//! which it recognises their copies. Once a publication has left the ring, its count stands and a
//! further copy counts again. A notice can therefore overstate a loss, but not understate it.

use alloc::vec::Vec;

use crate::NodeId;
use crate::api::notice::Notice;
use crate::base::rng::Rng;
use crate::base::time::{Instant, Now};
use crate::code::DropReason;
use crate::collections::{HashIndex, TableKey};
use crate::inbound::drop_report::{DropReports, Dropped, ReportSlot};

const REASONS: usize = DropReason::ALL.len();

#[derive(Debug)]
struct Entry {
    publication: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The report with this reason and serial number counts the publication.
    Counted(DropReason, u32),
    /// A copy is waiting, and its fate is still open.
    Withdrawn,
    /// A copy was delivered, refused or skipped.
    Settled,
}

/// The current report for one reason.
#[derive(Clone, Copy, Debug, Default)]
struct CurrentReport {
    serial: u32,
    withdrawn: u64,
}

/// Publications are identified by a keyed hash of their content.
#[derive(Debug)]
pub(super) struct Drops {
    reports: DropReports<DropReason, [ReportSlot<DropReason>; REASONS]>,
    current: [CurrentReport; REASONS],
    /// A ring of the most recent drops.
    recent: Vec<Entry>,
    index: HashIndex,
    next_slot: usize,
    capacity: usize,
}

impl Drops {
    pub(super) fn new(capacity: usize, rng: &mut Rng) -> Self {
        Self {
            reports: DropReports::new([None; REASONS]),
            current: [CurrentReport::default(); REASONS],
            recent: Vec::new(),
            index: HashIndex::new(capacity, rng),
            next_slot: 0,
            capacity,
        }
    }

    fn find(&self, publication: u64) -> Option<usize> {
        let matches = |slot: u32| self.recent[slot as usize].publication == publication;
        Some(self.index.find([publication, 0], matches)? as usize)
    }

    /// Adds an entry, in place of the oldest one if the ring is full.
    fn insert(&mut self, publication: u64) -> usize {
        let key = |recent: &[Entry], slot: u32| [recent[slot as usize].publication, 0];
        let (slot, recent) = (self.next_slot, &mut self.recent);
        self.next_slot = (slot + 1) % self.capacity;
        let entry = Entry {
            publication,
            state: State::Withdrawn,
        };
        if slot < recent.len() {
            let oldest = key(recent, slot as u32);
            self.index.remove(oldest, slot as u32, |n| key(recent, n));
            recent[slot] = entry;
        } else {
            recent.push(entry);
        }
        self.index
            .insert([publication, 0], slot as u32, |n| key(recent, n));
        slot
    }

    pub(super) fn is_accounted_for(&self, publication: u64) -> bool {
        self.find(publication)
            .is_some_and(|slot| self.recent[slot].state != State::Withdrawn)
    }

    pub(super) fn is_withdrawn(&self, publication: u64) -> bool {
        self.find(publication)
            .is_some_and(|slot| self.recent[slot].state == State::Withdrawn)
    }

    /// Counts a publication. Returns the previous notice for the same reason if it was overdue.
    pub(super) fn count(
        &mut self,
        now: Now,
        reason: DropReason,
        publisher: &NodeId,
        publication: u64,
    ) -> Option<Notice> {
        let overdue = self.reports.record(now, reason, publisher.prefix()[0], 1);
        let notice = overdue.and_then(|report| self.issue(report));
        let slot = self
            .find(publication)
            .unwrap_or_else(|| self.insert(publication));
        self.recent[slot].state = State::Counted(reason, self.current[reason as usize].serial);
        notice
    }

    /// Takes back the count of a publication, unless its notice has been issued.
    pub(super) fn withdraw(&mut self, publication: u64) {
        if let Some(slot) = self.find(publication)
            && let State::Counted(reason, serial) = self.recent[slot].state
            && self.current[reason as usize].serial == serial
        {
            self.current[reason as usize].withdrawn += 1;
            self.recent[slot].state = State::Withdrawn;
        }
    }

    /// Like `withdraw`, for a publication whose fate is final. Later copies do not count.
    pub(super) fn settle(&mut self, publication: u64) {
        if let Some(slot) = self.find(publication) {
            self.withdraw(publication);
            self.recent[slot].state = State::Settled;
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.reports.poll_timeout()
    }

    /// Returns the next notice that is due at `now`. With `None`, every notice is due.
    pub(super) fn poll(&mut self, now: Option<Instant>) -> Option<Notice> {
        loop {
            let report = match now {
                Some(now) => self.reports.handle_timeout(now)?,
                None => self.reports.finish()?,
            };
            if let Some(notice) = self.issue(report) {
                return Some(notice);
            }
        }
    }

    /// Closes a report. Returns `None` if all its drops were withdrawn.
    fn issue(&mut self, report: Dropped<DropReason>) -> Option<Notice> {
        let current = &mut self.current[report.reason as usize];
        let count = report.count - core::mem::take(&mut current.withdrawn);
        current.serial = current.serial.wrapping_add(1);
        (count > 0).then(|| Notice::Dropped {
            reason: report.reason,
            count,
            publishers: count.min(report.publishers.into()) as u32,
            from: report.from,
            to: report.to,
        })
    }

    pub(super) fn memory(&self) -> usize {
        self.recent.capacity() * size_of::<Entry>() + self.index.memory()
    }
}
