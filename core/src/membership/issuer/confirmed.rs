//! Remembers which membership records the stations already hold, so that the periodic renewal need
//! not send all of them in every round.
//!
//! The renewal extends the records that a key has signed before they expire, and sends those that a
//! station may lack. A record is *confirmed* once the stations are known to hold it, and later
//! rounds skip it. However, another host with the same key may have replaced it since. So each
//! round forgets up to `REPEATS` confirmations in turn, and sends those records again. A station
//! refuses any that is outdated.

use alloc::vec::Vec;

use crate::collections::btree::BTreeMap;
use crate::record::{Record, RecordKey};

/// How many confirmed records a round sends again, to learn of changes from other hosts.
const REPEATS: usize = 64;

/// The records of one list that the stations are known to hold.
#[derive(Debug, Default)]
pub(super) struct Confirmed {
    records: BTreeMap<RecordKey, Record>,
    /// The key at which the next repeats begin.
    repeated: RecordKey,
}

impl Confirmed {
    /// Forgets the records whose turn it is to be sent again.
    pub(super) fn forget_next(&mut self) {
        let (later, earlier) = (
            self.records.range(self.repeated..),
            self.records.range(..self.repeated),
        );
        let due = Vec::from_iter(later.chain(earlier).take(REPEATS + 1).map(|(key, _)| *key));
        self.repeated = due.get(REPEATS).copied().unwrap_or_default();
        for key in due.iter().take(REPEATS) {
            self.records.remove(key);
        }
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
    }

    pub(super) fn contains(&self, record: &Record) -> bool {
        self.records.get(&record.key()) == Some(record)
    }

    pub(super) fn insert(&mut self, record: Record) {
        self.records.insert(record.key(), record);
    }
}
