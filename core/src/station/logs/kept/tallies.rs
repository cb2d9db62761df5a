//! Adds tallies (signed manifests) to what a subscriber reads from a kept (persistent) log,
//! although its filter does not match their topic. With them, it can check that it has missed
//! nothing.
//!
//! A *tally* is a publisher's signed list of what it has sent, and has a topic of its own. A
//! subscriber that asks for tallies needs them in log order among its other entries, but a store
//! takes one filter for each read. So a reader fetches a page of tallies first, and merges those
//! into the pages of its own filter, until it has passed them.
//!
//! If either page is damaged, the reader fetches that range again without a filter, so that it
//! reports the loss at the right place. It also reads once without a filter after it had to free
//! its pages.

use alloc::collections::VecDeque;

use super::tail::weight;
use crate::station::cursor::TALLIES;
use crate::store::{Entry, Page, Read};

#[derive(Debug, Default)]
pub(super) struct Tallies {
    /// The tallies and markers that are not yet merged, up to the number `through`.
    ahead: VecDeque<Entry>,
    through: u64,
    bytes: usize,
    /// Up to this number, the reader fetches every entry and picks its own.
    unfiltered_until: u64,
}

impl Tallies {
    /// Returns the next read of a reader that wants `read` and the tallies.
    pub(super) fn adapt(&self, mut read: Read) -> Read {
        if read.after < self.unfiltered_until {
            read.filter = None;
        } else if read.after < self.through {
            read.until = read.until.min(self.through);
        } else {
            read.filter = Some(TALLIES.into());
        }
        read
    }

    /// Takes the answer to such a read. Returns a page for the reader, or `None` if that needs a
    /// further read.
    pub(super) fn merge(&mut self, read: &Read, mut page: Page) -> Option<Page> {
        if read.filter.is_none() {
            return Some(page);
        }
        let through = page.through.clamp(read.after + 1, read.until);
        if page.is_damaged {
            // A page does not say where its damage lies among the entries of the other filter.
            self.unfiltered_until = page.entries.first().map_or(through, |first| first.number);
            return None;
        }
        if read.after >= self.through {
            self.bytes = page.entries.iter().map(weight).sum();
            (self.ahead, self.through) = (page.entries.into(), through);
            return None;
        }
        let count = self.ahead.partition_point(|entry| entry.number <= through);
        for entry in self.ahead.drain(..count) {
            self.bytes -= weight(&entry);
            page.entries.push(entry);
        }
        page.entries.sort_by_key(|entry| entry.number);
        // Both filters match a marker.
        page.entries.dedup_by_key(|entry| entry.number);
        Some(page)
    }

    /// Frees the tallies of a reader that continues after the number `after`. While memory is
    /// short, they could be freed between the two reads every time, and the reader would never
    /// advance. Its next read is therefore unfiltered, and needs no second one.
    pub(super) fn release(&mut self, after: u64) {
        *self = Self {
            unfiltered_until: after + 1,
            ..Self::default()
        };
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
