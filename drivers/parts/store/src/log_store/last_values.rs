//! Tracks the newest entry of each topic in a station's message log, its *last value*, so that a
//! subscriber can get current values without a full replay. It also updates their indexes on disk.
//!
//! An entry does not become the last value if it arrived out of its publisher's order, or in a
//! peer's outdated backlog. Two indexes find the last values. The *buckets* are a hash table by
//! topic, and the *marks* have one bit for each entry.
//!
//! Rewriting both for every commit would be slow with many topics. So a commit appends its changes
//! to a *journal*, and rewrites only a few buckets. This *sweep* visits the buckets in turn, at a
//! rate that follows the number of changes. Once it has completed a round of the whole table, the
//! journal can drop the changes from before that round.

use std::ops::{ControlFlow, RangeInclusive};

use rusqlite::Result;
use tidings::NodeId;
use tidings::store::{Commit, Entry, Rank};

use super::buckets::{Buckets, Hasher, Record};
use super::entries;
use super::journal::{self, Change, Found};
use super::kept::Kept;
use super::marks::{BLOCK, Marks};
use super::meta::Meta;
use crate::sqlite::rows::{Rows, Write};

/// Fewer changes than this are stored beside the metadata, where they fill up to half a page.
const MAX_RECENT: usize = 32;
/// The sweep writes one bucket for this many changes, and a few more in each step.
const CHANGES_PER_BUCKET: usize = 16;
const EXTRA_BUCKETS: usize = 2;
/// The marks are written at the end of a round, or when this many blocks have changed.
const MAX_CHANGED_BLOCKS: usize = 2048;
/// When the store opens, it applies the journal in batches of this many records, or 10 MiB.
const MAX_RESTORED: usize = 1 << 18;

/// The indexes in memory. Planning a commit already changes them, so the store must discard them if
/// the commit fails.
#[derive(Debug)]
pub(super) struct LastValues {
    pub(super) marks: Marks,
    pub(super) buckets: Buckets,
    max_buckets: usize,
    hasher: Hasher,
    /// The changes after `meta.sealed`, which are not yet in a final (*sealed*) row of the journal.
    recent: Vec<Change>,
    /// The value of `meta.sealed` when the sweep began its current round.
    round_start: u64,
}

impl LastValues {
    /// Applies the journal in memory, and records any damage in `meta`.
    pub(super) fn load(rows: &Rows, meta: &mut Meta, max_buckets: usize) -> Result<Self> {
        let mut values = Self {
            marks: Marks::default(),
            buckets: Buckets::default(),
            max_buckets,
            hasher: Hasher::default(),
            recent: Vec::new(),
            round_start: meta.sealed,
        };
        let (stored, mut batch) = (*meta, Vec::new());
        journal::replay(rows, &stored, |found| match found {
            Found::Change(change) if change.number <= stored.removed => Ok(()),
            Found::Change(change) => {
                if batch.len() + records(change).count() > MAX_RESTORED {
                    values.restore(rows, meta, &mut batch)?;
                }
                batch.extend(records(change));
                values.mark(rows, meta, change)
            }
            Found::Lost(numbers) => {
                values.restore(rows, meta, &mut batch)?;
                values.rebuild(rows, meta, numbers)
            }
        })?;
        values.restore(rows, meta, &mut batch)?;
        Ok(values)
    }

    /// Rebuilds lost changes from their entries. Stored entries lack their publisher's order, so
    /// the latest entry of each topic becomes its last value, and readers get a notice.
    fn rebuild(&mut self, rows: &Rows, meta: &mut Meta, lost: RangeInclusive<u64>) -> Result<()> {
        rows.warn(&"the journal of last values is incomplete");
        meta.doubt_last_values();
        let kept = (meta.removed + 1).max(*lost.start())..=*lost.end();
        let mut topics = Vec::new();
        entries::walk(rows, kept, |number, entry| {
            if let Some(entry) = entry.filter(|entry| !entry.topic.is_empty()) {
                topics.push((number, self.hasher.hash(meta, entry.topic, None)));
            }
            ControlFlow::Continue(())
        })?;
        for (number, topic) in topics {
            // The sweep may already have stored the record of this entry, or of a later one.
            let replaced = match self.buckets.get(rows, meta, topic)? {
                Some(stored) if stored.number > number => continue,
                Some(stored) if stored.number < number => stored.number,
                _ => 0,
            };
            let change = Change {
                number,
                replaced,
                topic,
                ranked: None,
            };
            self.restore(rows, meta, &mut records(change).collect())?;
            self.mark(rows, meta, change)?;
        }
        Ok(())
    }

    /// Moves a batch of the journal's records into the buckets.
    fn restore(&mut self, rows: &Rows, meta: &mut Meta, batch: &mut Vec<Record>) -> Result<()> {
        self.buckets.restore(rows, meta, batch, self.max_buckets)?;
        batch.clear();
        Ok(())
    }

    /// Processes the entries of a commit, and returns the writes that cannot wait. `meta` must
    /// still describe the log before the commit. `on_entry` gets each entry, and whether it has
    /// become the last value of its topic.
    pub(super) fn append(
        &mut self,
        rows: &Rows,
        meta: &mut Meta,
        commit: &Commit,
        kept: &Kept,
        mut on_entry: impl FnMut(&Entry, bool),
    ) -> Result<Vec<Write>> {
        let mut writes = Vec::new();
        for (entry, rank) in &commit.entries {
            if entry.number.is_multiple_of(BLOCK) || entry.number == meta.removed + 1 {
                writes.push(self.marks.begin(entry.number));
            }
            match self.judge(rows, meta, commit, kept, (entry, *rank))? {
                Some(change) => {
                    for record in records(change) {
                        self.buckets.put(rows, meta, record)?;
                    }
                    self.mark(rows, meta, change)?;
                    on_entry(entry, true);
                }
                None => {
                    // If the file was copied during a write, it may already have a mark for this
                    // number.
                    self.marks.set(rows, entry.number, false)?;
                    on_entry(entry, false);
                }
            }
        }
        Ok(writes)
    }

    /// Returns the change if an entry becomes the last value. See [`Rank`].
    fn judge(
        &mut self,
        rows: &Rows,
        meta: &mut Meta,
        commit: &Commit,
        kept: &Kept,
        (entry, rank): (&Entry, Option<Rank>),
    ) -> Result<Option<Change>> {
        if entry.topic.is_empty() {
            return Ok(None);
        }
        let mut ranked = None;
        if let Some(rank) = rank {
            let hash = self.hasher.hash(meta, &entry.topic, Some(rank.publisher));
            let new = (rank.epoch, rank.seq);
            let old = self.buckets.get(rows, meta, hash)?;
            let old = old.or_else(|| kept.record(&entry.topic, hash));
            let greatest = match old.filter(|old| old.rank >= new) {
                None => new,
                Some(old)
                    if old.rank.0 > new.0 && follows(rows, meta, commit, entry, old.number)? =>
                {
                    old.rank
                }
                Some(_) => return Ok(None),
            };
            ranked = Some((hash, greatest));
        }
        let topic = self.hasher.hash(meta, &entry.topic, None);
        let replaced = self.buckets.get(rows, meta, topic)?.map(|old| old.number);
        if entry.is_backlog()
            && let Some(value) = replaced.or_else(|| kept.number_of(&entry.topic))
            && get(rows, meta, commit, value)?.is_some_and(|value| entry.yields_to(&value))
        {
            return Ok(None);
        }
        Ok(Some(Change {
            number: entry.number,
            // A record of a later entry exists only if the file was copied during a write.
            replaced: replaced.filter(|old| *old < entry.number).unwrap_or(0),
            topic,
            ranked,
        }))
    }

    /// Whether an entry of the log is the last value of its topic. If the buckets are damaged, the
    /// marks decide. If both are damaged, it returns `true`, so that no value is lost.
    pub(super) fn is_last(
        &mut self,
        rows: &Rows,
        meta: &mut Meta,
        topic: &str,
        number: u64,
    ) -> Result<bool> {
        match self.record(rows, meta, topic, None)? {
            Some(record) if record.number >= number => Ok(record.number == number),
            _ if meta.lost >= number => self.may_be_marked(rows, number),
            _ => Ok(false),
        }
    }

    pub(super) fn may_be_marked(&self, rows: &Rows, number: u64) -> Result<bool> {
        let block = self.marks.get(rows, number / BLOCK)?;
        Ok(block.is_damaged || block.is_marked(number))
    }

    /// Returns the record of a topic, or that of one publisher on it.
    pub(super) fn record(
        &mut self,
        rows: &Rows,
        meta: &mut Meta,
        topic: &str,
        publisher: Option<NodeId>,
    ) -> Result<Option<Record>> {
        let hash = self.hasher.hash(meta, topic, publisher);
        self.buckets.get(rows, meta, hash)
    }

    fn mark(&mut self, rows: &Rows, meta: &Meta, change: Change) -> Result<()> {
        if change.number > meta.sealed {
            self.recent.push(change);
        }
        if change.replaced > meta.removed {
            self.marks.set(rows, change.replaced, false)?;
        }
        self.marks.set(rows, change.number, true)
    }

    /// Adds the writes that make the changes durable. `meta` now includes the commit, which has
    /// `removed` this many entries.
    pub(super) fn save(&mut self, meta: &mut Meta, removed: u64, writes: &mut Vec<Write>) {
        self.buckets.write_reshaped(meta, writes);
        if self.marks.changed() >= MAX_CHANGED_BLOCKS {
            self.marks.write(meta, writes);
        }
        let excess = self.buckets.changed().saturating_sub(self.max_buckets);
        // Removals advance the sweep too, or the journal would crowd out the entries of a log that
        // must shrink.
        let changes = self.recent.len().max(removed as usize);
        if changes >= MAX_RECENT || excess > 0 || meta.is_empty() {
            let share = changes / CHANGES_PER_BUCKET;
            self.sweep(meta, share.max(excess) + EXTRA_BUCKETS, writes);
        } else if meta.sealed < meta.last {
            writes.push(journal::recent_row(meta, &self.recent));
        }
        self.buckets.evict(self.max_buckets);
    }

    /// Adds the writes of up to `count` changed buckets. If none remains, it empties the journal.
    pub(super) fn sweep(&mut self, meta: &mut Meta, count: usize, writes: &mut Vec<Write>) {
        let has_ended_round = self.buckets.sweep(meta, count, writes);
        let is_complete = self.buckets.changed() == 0;
        if is_complete || has_ended_round {
            self.marks.write(meta, writes);
        }
        let recent = std::mem::take(&mut self.recent);
        if is_complete {
            (meta.indexed, meta.sealed, self.round_start) = (meta.last, meta.last, meta.last);
            return;
        }
        if meta.sealed < meta.last {
            writes.extend(journal::seal(meta, &recent));
        }
        if has_ended_round {
            meta.indexed = std::mem::replace(&mut self.round_start, meta.sealed);
        }
    }
}

/// Returns the records that a change sets.
fn records(change: Change) -> impl Iterator<Item = Record> {
    let number = change.number;
    let both = change.ranked.into_iter().chain([(change.topic, (0, 0))]);
    both.map(move |(hash, rank)| Record { hash, number, rank })
}

/// Whether an entry follows the one with the number `earlier`.
fn follows(rows: &Rows, meta: &Meta, commit: &Commit, entry: &Entry, earlier: u64) -> Result<bool> {
    // A damaged entry stays the last value, so that its readers get a notice.
    Ok(get(rows, meta, commit, earlier)?.is_some_and(|latest| entry.follows(&latest)))
}

/// Returns an entry of this commit, of the log or of the kept values, unless it is damaged.
fn get(rows: &Rows, meta: &Meta, commit: &Commit, number: u64) -> Result<Option<Entry>> {
    let appended = &commit.entries;
    match appended.binary_search_by_key(&number, |(entry, _)| entry.number) {
        Ok(index) => Ok(Some(appended[index].0.clone())),
        Err(_) if number <= meta.removed => Kept::get(rows, number),
        Err(_) => entries::get(rows, number),
    }
}
