//! Checks that a store's queue keeps each record from its `Append` to its `Remove`, and no longer.
//!
//! Several mistakes make a record vanish. The history of that record rules most of them out, so the
//! breach names only those that remain. The store may also have records that no audited run has
//! appended, and nothing is known of their place.

use alloc::vec::Vec;

use super::super::duties::{Breach, Suspects};
use super::Fingerprint;
use crate::collections::btree::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Records {
    /// The records that the store may have, in its order.
    queue: Vec<Record>,
    removed: BTreeMap<u128, Removal>,
    /// Counts the starts of the outbox.
    run: u64,
    /// Whether the driver has ever called `full`, and so is known not to evict.
    has_been_full: bool,
}

#[derive(Debug)]
struct Record {
    key: u128,
    bytes: Fingerprint,
    /// The run that has appended it.
    run: u64,
    /// Whether its `Append` was called `done`, and no `Remove` has followed.
    is_owed: bool,
    /// Whether its `Append` was repeated, so that the store may have two copies.
    is_repeated: bool,
    /// Whether a later run has loaded it, which proves that its write was durable.
    has_survived: bool,
    /// Whether a later record was removed before it.
    is_overtaken: bool,
    /// Whether `Next` has ended the queue before it.
    was_hidden: bool,
}

#[derive(Debug)]
struct Removal {
    run: u64,
    /// Whether older records remained.
    has_overtaken: bool,
}

/// Writes.
impl Records {
    pub(super) fn handle_start(&mut self) {
        self.run += 1;
    }

    pub(super) fn begin_append(&mut self, key: u128, bytes: Fingerprint) {
        self.removed.remove(&key);
        let earlier = self.position(key).map(|at| self.queue.remove(at));
        self.queue.push(Record {
            key,
            bytes,
            run: self.run,
            is_owed: false,
            is_repeated: earlier.is_some(),
            has_survived: false,
            is_overtaken: false,
            was_hidden: false,
        });
    }

    pub(super) fn end_append(&mut self, key: u128) {
        if let Some(at) = self.position(key) {
            self.queue[at].is_owed = true;
        }
    }

    pub(super) fn handle_full(&mut self) {
        self.has_been_full = true;
    }

    pub(super) fn begin_removal(&mut self, key: u128) {
        if let Some(at) = self.position(key) {
            self.queue[at].is_owed = false;
            for older in &mut self.queue[..at] {
                older.is_overtaken = true;
            }
        }
    }

    pub(super) fn end_removal(&mut self, key: u128) {
        let at = self.position(key);
        let removal = Removal {
            run: self.run,
            has_overtaken: self.queue[..at.unwrap_or(0)].iter().any(|it| it.is_owed),
        };
        self.removed.insert(key, removal);
        self.queue.retain(|it| it.key != key);
    }

    fn position(&self, key: u128) -> Option<usize> {
        self.queue.iter().position(|it| it.key == key)
    }
}

/// The answers to `Next(after)`.
impl Records {
    /// Judges an answer with a record. Its bytes may be damaged.
    pub(super) fn check_next(
        &mut self,
        after: Option<u128>,
        key: u128,
        bytes: Fingerprint,
    ) -> Result<(), Breach> {
        if (self.queue.iter()).any(|it| it.is_owed && it.bytes == bytes && it.key != key) {
            return Err(Breach::WrongKey);
        }
        if let Some(removal) = self.removed.get(&key) {
            return Err(Breach::RemovedRecord(Suspects {
                early_done: removal.run < self.run,
                eviction: false,
                wrong_removal: removal.has_overtaken,
            }));
        }
        let (Some(start), Some(at)) = (self.start(after), self.position(key)) else {
            return Ok(());
        };
        let found = &self.queue[at];
        let Some(passed) = self.queue.get(start..at) else {
            let is_copy = found.is_repeated && after == Some(key);
            return is_copy.then_some(()).ok_or(Breach::EarlierRecord);
        };
        if let Some(missing) = passed.iter().find(|it| it.is_owed) {
            return Err(Breach::MissingRecord(self.suspects(missing, Some(found))));
        } else if found.was_hidden {
            return Err(Breach::EarlyEnd);
        }
        self.queue[at].has_survived |= self.queue[at].run < self.run;
        Ok(())
    }

    /// Judges the answer `None`.
    ///
    /// A store may give it because it has lost the record `after`, or the later ones, or because it
    /// does not look far enough. A later answer tells which, so the verdict waits for that.
    pub(super) fn check_end(&mut self, after: Option<u128>) -> Result<(), Breach> {
        if after.is_none()
            && let Some(missing) = self.queue.iter().find(|it| it.is_owed)
        {
            return Err(Breach::MissingRecord(self.suspects(missing, None)));
        }
        let start = self.start(after).unwrap_or(self.queue.len());
        for later in &mut self.queue[start..] {
            later.was_hidden |= later.is_owed;
        }
        Ok(())
    }

    /// The index of the record that follows `after`, if its place is known.
    fn start(&self, after: Option<u128>) -> Option<usize> {
        after.map_or(Some(0), |key| Some(self.position(key)? + 1))
    }

    /// The mistakes that explain why the store has returned `found` in place of `missing`.
    fn suspects(&self, missing: &Record, found: Option<&Record>) -> Suspects {
        // A power cut takes the last writes of a run, and an eviction leaves the last ones.
        let early_done = missing.run < self.run
            && !missing.has_survived
            && found.is_none_or(|it| it.run > missing.run);
        let was_last = found.is_none() || early_done && missing.was_hidden;
        // A store that removes its oldest record instead still has the one that it was to remove.
        let may_have_leftover = found.is_some_and(|found| {
            let is_leftover = |it: &Record| !it.is_owed && it.key >= found.key;
            self.removed.keys().any(|key| *key > found.key) || self.queue.iter().any(is_leftover)
        });
        Suspects {
            early_done,
            eviction: !was_last && !self.has_been_full,
            wrong_removal: missing.is_overtaken && may_have_leftover,
        }
    }
}
