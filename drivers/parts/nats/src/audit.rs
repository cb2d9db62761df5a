//! Finds the membership records that the station holds but a NATS stream has lost.
//!
//! JetStream can lose messages, and a lost revocation would admit a member again. `records.rs`
//! therefore reads each record stream from its start, and passes every message to an `Audit`. It
//! writes back the records that the audit has not seen by the end.

use std::collections::BTreeMap;

use async_nats::jetstream::stream::State;
use tidings::record::Record;

/// The state of one pass over a record stream.
pub(crate) struct Audit {
    /// The records that the station held when the audit began, and that the stream has not shown
    /// yet. The key is a record's encoding.
    unseen: BTreeMap<Vec<u8>, Record>,
    /// The sequence number at which the audit ends: that of the last readable message when it
    /// began.
    pub(crate) end: u64,
    /// How many messages the stream has numbered but cannot return.
    pub(crate) holes: u64,
}

impl Audit {
    /// The caller must collect `held` before it fetches `state`. An intact stream then has all of
    /// those records at or before `end`.
    pub(crate) fn new(held: Vec<Record>, state: &State, end: u64) -> Self {
        let readable = end.max(state.first_sequence.saturating_sub(1));
        let by_bytes = |record: Record| (record.as_bytes().to_vec(), record);
        Self {
            unseen: held.into_iter().map(by_bytes).collect(),
            end,
            holes: state.last_sequence.saturating_sub(readable),
        }
    }

    /// Marks the record with this encoding as present in the stream.
    pub(crate) fn found(&mut self, bytes: &[u8]) {
        self.unseen.remove(bytes);
    }

    /// Returns the records that the stream lacks.
    pub(crate) fn into_lost(self) -> Vec<Record> {
        self.unseen.into_values().collect()
    }
}
