//! Creates the stream for *terms*, the records of when each node was a member, only when the first
//! one must be stored.
//!
//! A backbone whose stations hold no terms therefore needs one stream fewer. If the account has no
//! room for the stream, the running stations keep the terms in memory, and all other records are
//! stored as usual.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidings::RecordWrites;
use tidings::record::{Record, RecordSlot};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::fault::Attempt;
use crate::stream::Stream;
use crate::warnings::Warnings;

/// The interval at which a station that holds terms tries to create their stream.
const CREATE_INTERVAL: Duration = Duration::from_secs(5);

/// What a station knows about the existence of the stream.
pub(crate) struct TermStream {
    stream: Stream,
    exists: AtomicBool,
    doubt: Notify,
    warnings: Warnings,
}

impl TermStream {
    pub(crate) fn new(stream: Stream) -> Self {
        Self {
            stream,
            exists: AtomicBool::new(false),
            doubt: Notify::new(),
            warnings: Warnings::default(),
        }
    }

    pub(crate) fn exists(&self) -> bool {
        self.exists.load(Ordering::SeqCst)
    }

    /// Asks JetStream whether the stream exists.
    pub(crate) async fn look(&self) -> Attempt<bool> {
        let exists = self.stream.exists().await?;
        self.exists.store(exists, Ordering::SeqCst);
        Ok(exists)
    }

    /// Tries once to create the stream, and returns whether it exists.
    ///
    /// A failure does not count against the station's health. Any node can submit a term, and must
    /// not be able to take all stations out of service with it.
    pub(crate) async fn create(&self) -> bool {
        match self.stream.state().await {
            Ok(_) => {
                self.exists.store(true, Ordering::SeqCst);
                self.doubt();
            }
            Err(fault) if self.warnings.is_due() => tracing::warn!(
                stream = self.stream.name(),
                "a restart loses the terms, because their stream cannot be created: {fault}"
            ),
            Err(_) => {}
        }
        self.exists()
    }

    /// Notes that the stream may have been created.
    pub(crate) fn doubt(&self) {
        self.doubt.notify_one();
    }

    /// Waits for a reason to look again. If the stream `is_needed`, tries to create it.
    pub(crate) async fn wait(&self, is_needed: impl Fn() -> bool) {
        while !(is_needed() && self.create().await)
            && (timeout(CREATE_INTERVAL, self.doubt.notified()).await).is_err()
        {}
    }
}

/// The terms of the batches that failed for lack of their stream.
///
/// The station offers such a batch again, together with later records. It learns only one result
/// for each batch, so a term fails once, which tells its issuer, and then stays out of the way.
#[derive(Default)]
pub(crate) struct Failed(BTreeMap<RecordSlot, Record>);

impl Failed {
    /// Takes the terms that have failed before out of a batch.
    pub(crate) fn take_from(&mut self, writes: &mut RecordWrites) -> Vec<Record> {
        for slot in &writes.remove {
            self.0.remove(slot);
        }
        let has_failed =
            |record: &mut Record| self.0.remove(&record.slot()).as_ref() == Some(&*record);
        writes.put.extract_if(.., has_failed).collect()
    }

    /// Notes the terms among the `records` of a failed batch.
    pub(crate) fn insert(&mut self, records: &[Record]) {
        let terms = records.iter().filter(|record| is_term(record));
        self.0.extend(terms.map(|term| (term.slot(), term.clone())));
    }
}

pub(crate) fn is_term(record: &Record) -> bool {
    record.term().is_some()
}
