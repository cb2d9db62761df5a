//! An in-memory store for the log of a kept (persistent) realm.
//!
//! Tests use it in place of the store on disk, and can make it report damaged entries.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{Commit, Contents, Entry, Event, Extent, Locate, Located, Page, Rank, Read, Request};
use crate::{Rng, RunId, Seed, topic};

#[derive(Clone, Debug)]
struct Row {
    entry: Entry,
    rank: Option<Rank>,
    /// Whether the entry became the last value of its topic when it was stored.
    was_last: bool,
    is_damaged: bool,
}

/// The log of one realm in memory, for tests.
///
/// The caller decides when it serves a request. A request that it drops is a write that a power cut
/// has lost, and a clone is a backup.
#[derive(Clone, Debug)]
pub struct MemoryStore {
    id: RunId,
    rows: VecDeque<Row>,
    extent: Extent,
    state: Bytes,
    rng: Rng,
    /// Whether every commit fails.
    pub is_full: bool,
    /// The most entries that one request examines or removes. Each draws its own limit up to this.
    pub max_work: u64,
}

impl MemoryStore {
    /// An empty store without faults. Equal seeds give equal ids.
    pub fn new(seed: u8) -> Self {
        let mut rng = Seed::new([seed; 32]).fork("store");
        Self {
            id: RunId::new(rng.next_u64().to_be_bytes()),
            rows: VecDeque::new(),
            extent: Extent::default(),
            state: Bytes::new(),
            rng,
            is_full: false,
            max_work: 1 << 32,
        }
    }

    /// What a station that starts now finds.
    pub fn contents(&self) -> Contents {
        Contents {
            id: self.id,
            extent: self.extent,
            state: self.state.clone(),
        }
    }

    /// Makes an entry unreadable.
    pub fn damage(&mut self, number: u64) {
        for row in &mut self.rows {
            row.is_damaged |= row.entry.number == number;
        }
    }

    /// Carries out a request.
    pub fn serve(&mut self, request: Request) -> Event {
        let work = self.rng.between(1, self.max_work);
        match request {
            Request::Commit(commit) => self.commit(commit, work),
            Request::Locate(locate) => Event::Located(self.locate(&locate, work)),
            Request::Read(read) => Event::Read(self.read(&read, work)),
        }
    }

    /// Returns how a request breaks the rules of the interface, if it does.
    pub fn check(&self, request: &Request) -> Result<(), &'static str> {
        let Extent { removed, last, .. } = self.extent;
        match request {
            Request::Commit(commit) => {
                let mut before = (last, self.extent.last_at);
                for (entry, _) in &commit.entries {
                    if entry.number != before.0 + 1 || entry.stored_at < before.1 {
                        return Err("a commit skips a number or goes back in time");
                    }
                    before = (entry.number, entry.stored_at);
                }
                Ok(())
            }
            Request::Locate(locate) if locate.after < removed => {
                Err("a search starts among removed entries")
            }
            Request::Read(read)
                if read.after < removed || read.until <= read.after || read.until > last =>
            {
                Err("a read lies outside the log")
            }
            _ => Ok(()),
        }
    }

    fn commit(&mut self, commit: Commit, work: u64) -> Event {
        let is_stored = !self.is_full;
        if is_stored {
            for (entry, rank) in commit.entries {
                self.append(entry, rank);
            }
            self.state = commit.state.unwrap_or_else(|| self.state.clone());
        }
        for _ in 0..work {
            let is_large = self.extent.bytes > commit.max_bytes;
            let is_due = |row: &&Row| is_large || row.entry.stored_at < commit.remove_before;
            let Some(Row { entry, .. }) = self.rows.front().filter(is_due) else {
                break;
            };
            (self.extent.removed, self.extent.removed_at) = (entry.number, entry.stored_at);
            self.extent.bytes -= entry.bytes.len() as u64;
            self.rows.pop_front();
        }
        self.extent.oldest_at = self.rows.front().map(|row| row.entry.stored_at);
        let extent = self.extent;
        Event::Committed {
            is_stored,
            extent,
            late: Vec::new(),
        }
    }

    fn append(&mut self, entry: Entry, rank: Option<Rank>) {
        let is_value = |row: &&Row| row.was_last && row.entry.topic == entry.topic;
        let value = || {
            self.rows
                .iter()
                .rfind(is_value)
                .filter(|row| !row.is_damaged)
        };
        let yields = entry.is_backlog() && value().is_some_and(|row| entry.yields_to(&row.entry));
        let rank = rank.filter(|_| !yields);
        let was_last = !entry.topic.is_empty()
            && !yields
            && rank.is_none_or(|rank| self.is_newest(&entry, rank));
        (self.extent.last, self.extent.last_at) = (entry.number, entry.stored_at);
        self.extent.bytes += entry.bytes.len() as u64;
        self.rows.push_back(Row {
            entry,
            rank,
            was_last,
            is_damaged: false,
        });
    }

    /// Whether an entry becomes the last value. See [`Rank`].
    fn is_newest(&self, entry: &Entry, rank: Rank) -> bool {
        let is_own = |row: &&Row| {
            row.entry.topic == entry.topic
                && row.rank.is_some_and(|old| old.publisher == rank.publisher)
        };
        let own = || self.rows.iter().rev().filter(is_own);
        let ranks = || own().filter_map(|row| row.rank);
        let latest = || own().find(|row| row.was_last);
        !ranks().any(|old| old.outranks(&rank))
            || ranks().any(|old| old.epoch > rank.epoch)
                && latest().is_some_and(|row| entry.follows(&row.entry))
    }

    /// The rows above `after` and up to `until`.
    fn between(&self, after: u64, until: u64) -> impl Iterator<Item = &Row> {
        let first = self.rows.partition_point(|row| row.entry.number <= after);
        let rows = self.rows.range(first..);
        rows.take_while(move |row| row.entry.number <= until)
    }

    fn locate(&self, locate: &Locate, work: u64) -> Located {
        let rows = self.rows.iter().map(|row| &row.entry);
        let early = rows.take_while(|entry| entry.stored_at < locate.since);
        let after = early.fold(locate.after, |after, entry| after.max(entry.number));
        let mut located = Located {
            after,
            count: 0,
            until: after,
        };
        let rows = self.between(after, after.saturating_add(work));
        for Row { entry, .. } in rows.take_while(|row| !row.is_damaged) {
            let matches = |filter| !entry.topic.is_empty() && topic::matches(filter, &entry.topic);
            if locate.filter.as_deref().is_some_and(matches) {
                located.count += 1;
                located.until = entry.number;
            }
        }
        located
    }

    fn is_last_value(&self, row: &Row) -> bool {
        let mut later = self.between(row.entry.number, u64::MAX);
        row.was_last && !later.any(|other| other.was_last && other.entry.topic == row.entry.topic)
    }

    fn read(&self, read: &Read, work: u64) -> Page {
        let mut page = Page {
            entries: Vec::new(),
            through: read.until.min(read.after.saturating_add(work)),
            is_damaged: false,
        };
        let mut bytes = 0;
        for row in self.between(read.after, page.through) {
            let entry = &row.entry;
            if row.is_damaged {
                // Only the start of a page can report damage.
                page.is_damaged = entry.number == read.after + 1;
                page.through = entry.number - u64::from(!page.is_damaged);
                break;
            }
            let matches = |filter| entry.topic.is_empty() || topic::matches(filter, &entry.topic);
            if !read.filter.as_deref().is_none_or(matches)
                || read.last_values && !self.is_last_value(row)
            {
                continue;
            }
            page.entries.push(entry.clone());
            bytes += entry.bytes.len();
            if bytes >= read.max_bytes {
                page.through = entry.number;
                break;
            }
        }
        page
    }
}
