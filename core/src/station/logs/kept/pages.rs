//! Buffers the entries that one subscription has fetched from a kept (persistent) log on disk and
//! not yet sent.
//!
//! A reader whose entries are not in memory fetches them a *page* at a time, and queues them here
//! until its link and its credit (flow control) allow them out. Damage and entries that the
//! retention has removed take their place in the same queue, so the reader reports each loss in
//! order.
//!
//! A filtered page can be empty, so `through` records where the next read starts. Each page
//! advances it by at least one, and entries that are out of order or out of range are ignored. A
//! faulty store therefore cannot make a reader loop. `Readers` limits the memory of all these
//! queues.

use alloc::collections::VecDeque;

use super::tail::weight;
use crate::WallMs;
use crate::store::{Entry, Page};

#[derive(Clone, Debug)]
pub(super) enum Fetched {
    Entry(Entry),
    /// The store could not read something after the previous item, and up to this number.
    Damaged(u64),
    /// The retention has removed the entries up to this number, which has this stored time.
    Removed(u64, WallMs),
}

#[derive(Debug, Default)]
pub(super) struct Pages {
    items: VecDeque<Fetched>,
    bytes: usize,
    /// The number up to which the store was searched.
    through: u64,
}

impl Pages {
    pub(super) fn through(&self) -> u64 {
        self.through
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn front(&self) -> Option<&Fetched> {
        self.items.front()
    }

    pub(super) fn pop(&mut self) -> Option<Fetched> {
        let item = self.items.pop_front()?;
        if let Fetched::Entry(entry) = &item {
            self.bytes -= weight(entry);
        }
        Some(item)
    }

    /// Adds the answer to a read of the numbers above `after` and up to `until`.
    pub(super) fn add(&mut self, page: Page, (after, until): (u64, u64)) {
        let through = page.through.clamp(after + 1, until);
        if page.is_damaged {
            let before_first = page
                .entries
                .first()
                .map(|first| first.number.saturating_sub(1));
            let last = before_first.unwrap_or(through).clamp(after, through);
            self.items.push_back(Fetched::Damaged(last));
        }
        self.through = after;
        for entry in page.entries {
            if (self.through + 1..=through).contains(&entry.number) {
                (self.through, self.bytes) = (entry.number, self.bytes + weight(&entry));
                self.items.push_back(Fetched::Entry(entry));
            }
        }
        self.through = through;
    }

    pub(super) fn add_removed(&mut self, removed: u64, removed_at: WallMs) {
        self.items.push_back(Fetched::Removed(removed, removed_at));
        self.through = removed;
    }
}
