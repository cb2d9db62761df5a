//! The store of a kept realm, with faults that a test sets by hand.

use std::collections::BTreeSet;

use bytes::Bytes;
use tidings::store::{
    Commit, Contents, Entry, Event, Extent, Locate, Located, Page, Rank, Read, Request, Retention,
};
use tidings::{Now, RunId, Station, StationConfig, topic};

use crate::common::realm;

/// The most entries in one page.
const PAGE: usize = 7;

#[derive(Clone, Default)]
pub(crate) struct Store {
    entries: Vec<(Entry, Option<Rank>)>,
    extent: Extent,
    state: Bytes,
    pub(crate) retention: Retention,
    /// Whether requests wait.
    pub(crate) is_stalled: bool,
    pub(crate) is_full: bool,
    /// The numbers of the entries that cannot be read.
    pub(crate) damaged: BTreeSet<u64>,
    pub(crate) commits: usize,
}

impl Store {
    pub(crate) fn open(&self, config: StationConfig) -> StationConfig {
        let contents = Contents {
            id: RunId::new([7; 8]),
            extent: self.extent,
            state: self.state.clone(),
        };
        config.keep(realm(), self.retention, contents)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Answers the next request, and returns whether there was one.
    pub(crate) fn serve(&mut self, now: Now, station: &mut Station) -> bool {
        let event = match (!self.is_stalled)
            .then(|| station.poll_store(realm()))
            .flatten()
        {
            Some(Request::Commit(commit)) => self.commit(commit),
            Some(Request::Locate(locate)) => Event::Located(self.locate(&locate)),
            Some(Request::Read(read)) => Event::Read(self.read(&read)),
            _ => return false,
        };
        station.handle_store(now, realm(), event);
        true
    }

    fn commit(&mut self, commit: Commit) -> Event {
        self.commits += 1;
        let is_old = |(entry, _): &mut (Entry, _)| entry.stored_at < commit.remove_before;
        if let Some((newest, _)) = self.entries.extract_if(.., is_old).last() {
            (self.extent.removed, self.extent.removed_at) = (newest.number, newest.stored_at);
        }
        if !self.is_full {
            for (entry, rank) in commit.entries {
                assert_eq!(entry.number, self.extent.last + 1);
                assert!(entry.stored_at >= self.extent.last_at);
                (self.extent.last, self.extent.last_at) = (entry.number, entry.stored_at);
                self.entries.push((entry, rank));
            }
            self.state = commit.state.unwrap_or_else(|| self.state.clone());
        }
        self.extent.oldest_at = self.entries.first().map(|(entry, _)| entry.stored_at);
        Event::Committed {
            is_stored: !self.is_full,
            extent: self.extent,
        }
    }

    fn above(&self, after: u64) -> impl Iterator<Item = &Entry> {
        assert!(after >= self.extent.removed);
        let entries = self.entries.iter().map(|(entry, _)| entry);
        entries.skip((after - self.extent.removed) as usize)
    }

    fn locate(&self, locate: &Locate) -> Located {
        let earlier = self
            .above(locate.after)
            .filter(|entry| entry.stored_at < locate.since);
        let after = earlier.last().map_or(locate.after, |entry| entry.number);
        let counted: Vec<_> = self
            .above(after)
            .take_while(|entry| !self.damaged.contains(&entry.number))
            .filter(|entry| !entry.topic.is_empty())
            .filter(|entry| {
                locate
                    .filter
                    .as_ref()
                    .is_some_and(|filter| topic::matches(filter, &entry.topic))
            })
            .collect();
        Located {
            after,
            count: counted.len() as u64,
            until: counted.last().map_or(after, |entry| entry.number),
        }
    }

    fn is_last_value(&self, entry: &Entry) -> bool {
        let mut of_topic = self
            .entries
            .iter()
            .filter(|(other, _)| other.topic == entry.topic);
        !entry.topic.is_empty() && of_topic.next_back().is_some_and(|(last, _)| last == entry)
    }

    fn read(&self, read: &Read) -> Page {
        assert!(read.after < read.until && read.until <= self.extent.last);
        let is_damaged = self.damaged.contains(&(read.after + 1));
        let mut page = Page {
            entries: Vec::new(),
            through: read.after + u64::from(is_damaged),
            is_damaged,
        };
        for entry in self.above(page.through) {
            if entry.number > read.until
                || page.entries.len() == PAGE
                || self.damaged.contains(&entry.number)
            {
                break;
            }
            let filter = read.filter.as_ref().filter(|_| !entry.topic.is_empty());
            if filter.is_none_or(|filter| topic::matches(filter, &entry.topic))
                && (!read.last_values || self.is_last_value(entry))
            {
                page.entries.push(entry.clone());
            }
            page.through = entry.number;
        }
        page
    }
}
