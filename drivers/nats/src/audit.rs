//! Compares one record stream, from its start, with the records that a station holds.

use std::collections::BTreeMap;

use async_nats::jetstream::stream::State;
use tidings::record::Record;

/// What one reading of a stream has yet to find, and what it could not read.
pub(crate) struct Audit {
    /// The records that the station held at the start, by their bytes.
    unseen: BTreeMap<Vec<u8>, Record>,
    /// The number of the last readable message at the start.
    pub(crate) end: u64,
    pub(crate) holes: u64,
}

impl Audit {
    /// `held` must be older than `state`, so that an intact stream has all of it up to `end`.
    pub(crate) fn new(held: Vec<Record>, state: &State, end: u64) -> Self {
        let readable = end.max(state.first_sequence.saturating_sub(1));
        let by_bytes = |record: Record| (record.as_bytes().to_vec(), record);
        Self {
            unseen: held.into_iter().map(by_bytes).collect(),
            end,
            holes: state.last_sequence.saturating_sub(readable),
        }
    }

    pub(crate) fn found(&mut self, bytes: &[u8]) {
        self.unseen.remove(bytes);
    }

    pub(crate) fn into_lost(self) -> Vec<Record> {
        self.unseen.into_values().collect()
    }
}
