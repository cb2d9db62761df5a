//! Restores each publisher's daily quota usage after a station restarts, by counting the entries in
//! the log on its *backbone*, an external store such as NATS JetStream.
//!
//! `Scan` reads a log with history once anyway, so this needs no read of its own and stores
//! nothing. `ExternalLog` counts the entries that it follows, and `Recount` the earlier ones. The
//! counts are too low until the scan ends, and they lack what the log has removed or cannot read.

use core::ops::Range;

use super::entry::{Decoder, ParsedEntry, RECENT, Recent};
use crate::collections::btree::BTreeSet;
use crate::station::logs::usage::{Usage, day_of};

#[derive(Debug)]
pub(super) struct Recount {
    /// The numbers of the entries that remain to be counted.
    unread: Range<u64>,
    /// Recognises copies across pages.
    recent: Recent,
    /// The digests of the first followed publications, which may be copies of earlier ones.
    followed: BTreeSet<u128>,
}

impl Recount {
    pub(super) fn new(first_followed: u64) -> Self {
        Self {
            unread: 1..first_followed,
            recent: Recent::default(),
            followed: BTreeSet::new(),
        }
    }

    pub(super) fn handle_followed(&mut self, entry: &ParsedEntry) {
        if self.followed.len() < RECENT {
            self.followed
                .extend(entry.items.iter().map(|item| item.digest));
        }
    }

    /// Counts today's entries of a page, after which the scan has passed those below `scanned`.
    pub(super) fn handle_page(
        &mut self,
        page: &[ParsedEntry],
        scanned: u64,
        decoder: &Decoder<'_>,
        usage: &mut Usage,
    ) {
        let new = self.unread.start..self.unread.end.min(scanned);
        let is_counted = |entry: &&ParsedEntry| {
            new.contains(&entry.sequence) && day_of(entry.stored_at) == day_of(decoder.wall)
        };
        for item in page
            .iter()
            .filter(is_counted)
            .flat_map(|entry| &entry.items)
        {
            if self.recent.insert(item.digest)
                && !self.followed.contains(&item.digest)
                && let Some(charge) = decoder.charge(item)
            {
                usage.restore(charge);
            }
        }
        self.unread.start = self.unread.start.max(scanned);
    }

    pub(super) fn is_done(&self) -> bool {
        self.unread.is_empty()
    }

    pub(super) fn memory(&self) -> usize {
        self.recent.memory() + self.followed.len() * 2 * size_of::<u128>()
    }
}
