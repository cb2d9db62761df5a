//! Extends the interface of a log's store with what a station must learn at its start to enforce
//! its disk limits: the sizes of the *last values* (each topic's newest publication) that outlive
//! their log entries, and how much of its daily quota each publisher has used.
//!
//! A store that keeps such values declares them to its station at the start. It must serve a read
//! of last values from any number on, even below its removed entries. In the `late` of
//! `Event::Committed`, it also names the entries of each commit that have not become last values.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::store::Entry;
use crate::wire::Publication;
use crate::{NodeId, topic};

/// About what a store needs for a kept value beside its signed object and its topic, in bytes.
const OVERHEAD_BYTES: usize = 160;

/// The topics whose last values a store keeps beyond its log, and the room that each value takes.
/// It also has what each publisher has used of its [quota](crate::StationConfig::keep_quota).
///
/// The `LogStore` of `tidings-common` returns this, for
/// [`StationConfig::keep_last`](crate::StationConfig::keep_last).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptValues {
    pub(crate) filters: Vec<Arc<str>>,
    /// The entry's number and the size of each value, including those that are still in the log.
    pub(crate) topics: BTreeMap<Arc<str>, (u64, u64)>,
    pub(crate) usage: Option<SavedUsage>,
}

/// The publishers' daily counts at a start. See `station/logs/kept/snapshots.rs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SavedUsage {
    /// The counts up to the end of the log.
    pub(crate) snapshot: Bytes,
    /// The last entry that the store's own snapshot counts.
    pub(crate) through: u64,
    /// The size of the later entries.
    pub(crate) unsaved_bytes: usize,
}

/// Declares that a store keeps the last values of `filters`. `topics` has the entry's number and
/// the size of each value.
pub fn declare(filters: Vec<Arc<str>>, topics: BTreeMap<Arc<str>, (u64, u64)>) -> KeptValues {
    KeptValues {
        filters,
        topics,
        usage: None,
    }
}

/// Whether these filters keep the last value of a topic. A marker's empty topic has none.
#[inline]
pub fn is_kept(filters: &[Arc<str>], topic: &str) -> bool {
    let matches = |filter: &Arc<str>| !topic.is_empty() && topic::matches(filter, topic);
    filters.iter().any(matches)
}

/// Whether a filter matches a topic at or below `prefix`.
pub fn reaches(filter: &str, prefix: &str) -> bool {
    topic::matches(filter, prefix) || topic::overlaps(filter, &alloc::format!("{prefix}/**"))
}

/// Returns the publisher of a last value and the room that it takes, unless it ends with the log.
pub fn publisher_and_size(entry: &Entry) -> Option<(NodeId, u64)> {
    let publication = entry.publication()?;
    Some((publication.publisher, kept_size(&publication)?))
}

/// The room that a publication takes as a kept value. `None` if it has a time to live, because it
/// then ends with the log. That is how a clearing frees its topic.
pub(crate) fn kept_size(publication: &Publication<'_>) -> Option<u64> {
    let size = publication.bytes.len() + 2 * publication.topic.len() + OVERHEAD_BYTES;
    publication.ttl_ms.is_none().then_some(size as u64)
}
