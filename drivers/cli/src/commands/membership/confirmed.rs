//! Chooses the records that a round of the renewal sends.

use std::collections::BTreeMap;

use tidings::record::{Record, RecordKey};

use super::stations::Stations;

/// How many confirmed records a round sends again, to learn of changes from other hosts.
const REPEATS: usize = 64;

/// The records of one list that the stations have confirmed over their present links.
///
/// A station loses records only when it restarts, and that ends its link.
#[derive(Debug, Default)]
pub(super) struct Confirmed {
    records: BTreeMap<RecordKey, Record>,
    /// The number of links so far with each station.
    links: Vec<u64>,
    /// The key after which the next repeats begin.
    repeated: RecordKey,
}

impl Confirmed {
    /// Begins a round. It forgets the records whose turn it is, or all after a new link.
    pub(super) fn begin_round(&mut self, stations: &Stations) {
        let links = stations.node.status().links;
        let links = Vec::from_iter(links.iter().map(|link| link.links));
        if links != self.links {
            self.records.clear();
            self.links = links;
        }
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

    pub(super) fn contains(&self, record: &Record) -> bool {
        self.records.get(&record.key()) == Some(record)
    }

    pub(super) fn insert(&mut self, record: Record) {
        self.records.insert(record.key(), record);
    }
}
