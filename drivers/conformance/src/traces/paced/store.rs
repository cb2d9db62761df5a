//! A store in memory. It removes nothing, because no trace reaches the retention.

use bytes::Bytes;
use tidings::store::{
    Commit, Contents, Entry, Event, Extent, Locate, Located, Page, Rank, Read, Request,
};
use tidings::{RunId, topic};

use crate::entry::{Result, unknown};

#[derive(Clone, Default)]
pub(super) struct MemoryStore {
    entries: Vec<(Entry, Option<Rank>)>,
    state: Bytes,
    /// Whether every commit fails.
    pub(super) is_full: bool,
}

impl MemoryStore {
    pub(super) fn contents(&self) -> Contents {
        Contents {
            id: RunId::new(*b"store id"),
            extent: self.extent(),
            state: self.state.clone(),
        }
    }

    pub(super) fn handle(&mut self, request: Request) -> Result<Event> {
        match request {
            Request::Commit(commit) => Ok(self.commit(commit)),
            Request::Locate(locate) => Ok(Event::Located(self.locate(&locate))),
            Request::Read(read) => Ok(Event::Read(self.read(&read))),
            other => unknown("store request", other),
        }
    }

    fn commit(&mut self, commit: Commit) -> Event {
        if !self.is_full {
            self.entries.extend(commit.entries);
            if let Some(state) = commit.state {
                self.state = state;
            }
        }
        Event::Committed {
            is_stored: !self.is_full,
            extent: self.extent(),
        }
    }

    fn locate(&self, locate: &Locate) -> Located {
        let earlier = self.all().filter(|entry| entry.stored_at < locate.since);
        let after = locate.after.max(earlier.count() as u64);
        let counted = self.all().filter(|entry| {
            let matches = |filter| !entry.topic.is_empty() && topic::matches(filter, &entry.topic);
            entry.number > after && locate.filter.as_deref().is_some_and(matches)
        });
        let (count, until) =
            counted.fold((0, after), |(count, _), entry| (count + 1, entry.number));
        Located {
            after,
            count,
            until,
        }
    }

    /// Returns one entry per page, so that every replay crosses pages.
    fn read(&self, read: &Read) -> Page {
        let found = self.all().find(|entry| {
            let matches = |filter| entry.topic.is_empty() || topic::matches(filter, &entry.topic);
            (read.after + 1..=read.until).contains(&entry.number)
                && read.filter.as_deref().is_none_or(matches)
                && (!read.last_values || self.last_value(&entry.topic) == Some(entry.number))
        });
        Page {
            entries: found.into_iter().cloned().collect(),
            through: found.map_or(read.until, |entry| entry.number),
            is_damaged: false,
        }
    }

    fn last_value(&self, topic: &str) -> Option<u64> {
        let (mut last, mut ranks) = (None, Vec::<Rank>::new());
        for (entry, rank) in &self.entries {
            if topic.is_empty() || *entry.topic != *topic {
                continue;
            }
            let is_superseded = rank.is_some_and(|new| {
                let mut own = ranks.iter().filter(|old| old.publisher == new.publisher);
                own.any(|old| (old.epoch, old.seq) >= (new.epoch, new.seq))
            });
            if !is_superseded {
                last = Some(entry.number);
            }
            ranks.extend(rank);
        }
        last
    }

    fn extent(&self) -> Extent {
        let newest = self.all().next_back();
        Extent {
            oldest_at: self.all().next().map(|entry| entry.stored_at),
            last: newest.map_or(0, |entry| entry.number),
            last_at: newest.map(|entry| entry.stored_at).unwrap_or_default(),
            bytes: self.all().map(|entry| entry.bytes.len() as u64).sum(),
            ..Extent::default()
        }
    }

    fn all(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter().map(|(entry, _)| entry)
    }
}
