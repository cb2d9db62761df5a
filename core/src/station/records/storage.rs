//! Queues the changed membership records that the driver (the I/O layer) has yet to write to disk,
//! and the acknowledgements that wait for them, so that an acknowledged record survives a restart.
//!
//! A *slot* holds one signer's record under one key. The queue lists slots rather than records, so
//! repeated changes need only one write, of the latest record. The driver writes one batch at a
//! time, and a `put_record` is acknowledged only after its slot is stored. If a write fails, the
//! submitters get `not_stored`, and the slots are offered again after `RETRY_INTERVAL_MS`. While
//! too much waits, the station refuses records as `unavailable`. If the driver stores no records,
//! nothing waits.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::LinkId;
use crate::base::time::Instant;
use crate::collections::btree::BTreeMap;
use crate::record::{Record, RecordSlot};

const MAX_BATCH: usize = 256;
/// The station refuses records while this many answers wait.
const MAX_WAITING: usize = 4096;
/// The station refuses records while this many slots wait.
const MAX_CHANGED: usize = 65_536;
const RETRY_INTERVAL_MS: u64 = 1000;

/// Up to 256 changes for the driver to store. No slot appears twice.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RecordWrites {
    /// Slots whose record is no longer needed.
    pub remove: Vec<RecordSlot>,
    /// Records to store, each under its [`Record::slot`].
    pub put: Vec<Record>,
}

/// Identifies a `put_record` frame.
#[derive(Clone, Copy, Debug)]
pub(in crate::station) struct RecordSubmission {
    pub(in crate::station) link: LinkId,
    pub(in crate::station) id: u64,
}

#[derive(Debug, Default)]
pub(super) struct Storage {
    enabled: bool,
    changed: BTreeMap<RecordSlot, Vec<RecordSubmission>>,
    /// The keys of `changed`, oldest first.
    queue: VecDeque<RecordSlot>,
    /// The batch that the driver is writing.
    writing: BTreeMap<RecordSlot, Vec<RecordSubmission>>,
    /// The number of submissions in both maps.
    waiting: usize,
    retry_at: Option<Instant>,
}

impl Storage {
    pub(super) fn new(enabled: bool) -> Self {
        Self {
            enabled,
            ..Self::default()
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting >= MAX_WAITING || self.changed.len() >= MAX_CHANGED
    }

    pub(super) fn is_pending(&self, slot: &RecordSlot) -> bool {
        self.changed.contains_key(slot) || self.writing.contains_key(slot)
    }

    pub(super) fn mark_changed(&mut self, slot: RecordSlot) {
        if self.enabled && !self.changed.contains_key(&slot) {
            self.changed.insert(slot, Vec::new());
            self.queue.push_back(slot);
        }
    }

    /// Delays an answer until the slot is stored. Returns false if it already is.
    pub(super) fn wait_for(&mut self, slot: &RecordSlot, submission: RecordSubmission) -> bool {
        let Some(waiting) = self
            .changed
            .get_mut(slot)
            .or_else(|| self.writing.get_mut(slot))
        else {
            return false;
        };
        waiting.push(submission);
        self.waiting += 1;
        true
    }

    /// Starts the next batch. `current` returns the record in a slot.
    pub(super) fn poll(
        &mut self,
        current: impl Fn(&RecordSlot) -> Option<Record>,
    ) -> Option<RecordWrites> {
        if self.queue.is_empty() || !self.writing.is_empty() || self.retry_at.is_some() {
            return None;
        }
        let mut writes = RecordWrites::default();
        for slot in self.queue.drain(..self.queue.len().min(MAX_BATCH)) {
            self.writing.extend(self.changed.remove_entry(&slot));
            match current(&slot) {
                Some(record) => writes.put.push(record),
                None => writes.remove.push(slot),
            }
        }
        Some(writes)
    }

    /// Ends the batch, and returns the submissions to answer. A failed batch is queued again.
    pub(super) fn handle_written(&mut self, now: Instant, stored: bool) -> Vec<RecordSubmission> {
        let mut answers = Vec::new();
        for (slot, waiting) in core::mem::take(&mut self.writing) {
            answers.extend(waiting);
            if !stored {
                self.mark_changed(slot);
                self.retry_at = Some(now.saturating_add_millis(RETRY_INTERVAL_MS));
            }
        }
        self.waiting -= answers.len();
        answers
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.retry_at.take_if(|at| *at <= now);
    }
}
