//! Caches parts of a *backbone's* log, which is an external log that stations share, so that
//! subscriptions need not each fetch every entry.
//!
//! All subscriptions of a realm on a backbone share this cache. Each holds a `Place`, which
//! `advance` moves to the next matching publication. The cache drops its oldest contents at its
//! budget, without regard to readers. A reader that needs them gets `Step::Uncached`, and has them
//! read again. A missing number, an invalid entry or a changed hash is a `Step` too, which the
//! reader reports as a loss.
//!
//! The *tail* has the latest entries and ends at the *head*. A *page* has earlier entries that were
//! read on request. A reader enters a page or the tail only at an entry that it already knows, so
//! it cannot cross unnoticed into a log that was rewritten. The *summary*, an index of topics, lets
//! a reader skip the entries that have nothing for it.

use alloc::collections::VecDeque;

use super::entry::{Item, OFFSETS, ParsedEntry};
use super::summary::Summary;
use crate::station::cursor::Selection;
use crate::{RunId, WallMs};

const MAX_PAGES: usize = 64;

/// A point between two publications of a log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    /// The number that the backbone has given to the entry.
    pub(super) sequence: u64,
    /// The number of the entry's publications that lie before this point.
    pub(super) index: usize,
    /// The hash of the entry. `None` accepts any entry with this number.
    pub(super) check: Option<RunId>,
    pub(super) stored_at: WallMs,
}

impl Place {
    pub(super) fn new(entry: &ParsedEntry, index: usize) -> Self {
        Self {
            sequence: entry.sequence,
            index,
            check: Some(entry.check),
            stored_at: entry.stored_at,
        }
    }

    pub(super) fn at_offset(offset: u64, check: Option<RunId>) -> Self {
        Self {
            sequence: offset / OFFSETS,
            index: (offset % OFFSETS) as usize,
            check,
            stored_at: WallMs::new(0),
        }
    }

    pub(super) fn offset(&self) -> u64 {
        self.sequence * OFFSETS + self.index as u64
    }
}

/// What a reader finds next.
pub(super) enum Step<'a> {
    Item(&'a Item),
    /// Something that was stored after this time is missing or invalid.
    Loss(WallMs),
    /// A station has noticed that the log lost entries which were stored up to this time.
    Rollback(WallMs),
    /// The place is at the end of the log.
    End,
    /// The place's entry must be read from the log.
    Uncached,
    /// The log has another entry under the place's number.
    Changed,
}

/// The tail or one page: entries in the order in which the log has returned them.
#[derive(Debug, Default)]
pub(super) struct Segment {
    entries: VecDeque<ParsedEntry>,
    memory: usize,
}

impl Segment {
    fn push(&mut self, entry: ParsedEntry) {
        self.memory += entry.memory;
        self.entries.push_back(entry);
    }

    /// The entries from a number on, or none if the segment lacks that number.
    pub(super) fn starting_with(&self, sequence: u64) -> impl Iterator<Item = &ParsedEntry> {
        let entries = &self.entries;
        let index = entries.binary_search_by_key(&sequence, |entry| entry.sequence);
        entries.range(index.unwrap_or(entries.len())..)
    }

    /// An entry and its successor.
    fn find(&self, sequence: u64) -> Option<(&ParsedEntry, Option<&ParsedEntry>)> {
        let found = self
            .entries
            .binary_search_by_key(&sequence, |entry| entry.sequence);
        found
            .ok()
            .map(|index| (&self.entries[index], self.entries.get(index + 1)))
    }
}

#[derive(Debug)]
pub(super) struct Cache {
    pub(super) tail: Segment,
    /// The most recently read page comes first.
    pages: VecDeque<Segment>,
    /// Empty if the log has no history.
    pub(super) summary: Summary,
    /// The tail, the pages and the summary may each use this many bytes.
    budget: usize,
}

impl Cache {
    pub(super) fn new(budget: usize) -> Self {
        Self {
            tail: Segment::default(),
            pages: VecDeque::new(),
            summary: Summary::new(budget),
            budget,
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.budget);
    }

    pub(super) fn clear_summary(&mut self) {
        self.summary = Summary::new(self.budget);
    }

    /// The place after the last publication.
    pub(super) fn end(&self) -> Option<Place> {
        let head = self.tail.entries.back()?;
        Some(Place::new(head, head.items.len()))
    }

    /// The start of the first cached entry after `sequence`.
    pub(super) fn first_after(&self, sequence: u64) -> Option<Place> {
        let segments = self.pages.iter().chain([&self.tail]);
        let firsts = segments.filter_map(|segment| segment.entries.front());
        let later = firsts.filter(|entry| entry.sequence > sequence);
        Some(Place::new(later.min_by_key(|entry| entry.sequence)?, 0))
    }

    /// In each segment, the last entry that is too early, and the first that is not.
    pub(super) fn around(
        &self,
        is_early: impl Fn(&ParsedEntry) -> bool,
    ) -> impl Iterator<Item = [Option<&ParsedEntry>; 2]> {
        self.pages.iter().chain([&self.tail]).map(move |segment| {
            let index = segment.entries.partition_point(&is_early);
            [index.checked_sub(1), Some(index)].map(|index| segment.entries.get(index?))
        })
    }

    pub(super) fn push(&mut self, entry: ParsedEntry) {
        while self.tail.memory + entry.memory > self.budget
            && let Some(oldest) = self.tail.entries.pop_front()
        {
            self.tail.memory -= oldest.memory;
        }
        self.tail.push(entry);
    }

    pub(super) fn add_page(&mut self, entries: impl Iterator<Item = ParsedEntry>) {
        let mut page = Segment::default();
        entries.for_each(|entry| page.push(entry));
        self.pages.truncate(MAX_PAGES - 1);
        while !self.pages.is_empty() && self.page_memory() + page.memory > self.budget {
            self.pages.pop_back();
        }
        self.pages.push_front(page);
    }

    /// An entry and its successor. Only the head is returned without one.
    fn find(&self, sequence: u64) -> Option<(&ParsedEntry, Option<&ParsedEntry>)> {
        let mut in_pages = self.pages.iter().filter_map(|page| page.find(sequence));
        self.tail
            .find(sequence)
            .or_else(|| in_pages.find(|(_, next)| next.is_some()))
    }

    /// Whether the log has this place. `None` if its entry is not cached.
    pub(super) fn confirms(&self, place: &Place) -> Option<bool> {
        self.find(place.sequence)
            .map(|(entry, _)| contains(entry, place))
    }

    /// When the entry of a place was stored. 0 if it is not cached.
    pub(super) fn stored_at(&self, place: &Place) -> WallMs {
        self.find(place.sequence)
            .map_or(WallMs::new(0), |(entry, _)| entry.stored_at)
    }

    /// Moves `place` past the next loss, or past the next publication that is `wanted`.
    pub(super) fn advance(&self, place: &mut Place, wanted: &Selection) -> Step<'_> {
        loop {
            self.skip(place, wanted);
            let Some((entry, next)) = self.find(place.sequence) else {
                return Step::Uncached;
            };
            if !contains(entry, place) {
                return Step::Changed;
            }
            *place = Place::new(entry, place.index);
            for item in &entry.items[place.index..] {
                place.index += 1;
                if wanted.matches(&item.topic) {
                    return Step::Item(item);
                }
            }
            let Some(next) = next else { return Step::End };
            *place = Place::new(next, 0);
            if next.damaged || next.sequence != entry.sequence + 1 {
                return Step::Loss(entry.stored_at);
            }
            if let Some(until) = next.lost_until {
                return Step::Rollback(until);
            }
        }
    }

    /// Moves `place` past the blocks that have neither a loss nor a `wanted` publication.
    fn skip(&self, place: &mut Place, wanted: &Selection) {
        if place.index == 0
            && let Some(check) = place.check
            && let Some(next) = self.summary.skip(place.sequence, check, wanted)
        {
            *place = Place {
                sequence: next.sequence,
                index: 0,
                check: Some(next.check),
                stored_at: next.stored_at,
            };
        }
    }

    fn page_memory(&self) -> usize {
        self.pages.iter().map(|page| page.memory).sum()
    }

    pub(super) fn memory(&self) -> usize {
        self.tail.memory + self.page_memory() + self.summary.memory()
    }
}

fn contains(entry: &ParsedEntry, place: &Place) -> bool {
    place.index <= entry.items.len() && place.check.is_none_or(|check| check == entry.check)
}
