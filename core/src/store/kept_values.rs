//! What a store tells its station of the last values that it keeps beyond its log.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::topic;
use crate::wire::Publication;

/// About what a store needs for a kept value beside its signed object and its topic, in bytes.
const OVERHEAD_BYTES: usize = 160;

/// The topics whose last values a store keeps beyond its log, and the room that each value takes.
///
/// The `LogStore` of `tidings-common` returns this, for
/// [`StationConfig::keep_last`](crate::StationConfig::keep_last).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptValues {
    pub(crate) filters: Vec<Arc<str>>,
    /// The entry's number and the size of each value, including those that are still in the log.
    pub(crate) topics: BTreeMap<Arc<str>, (u64, u64)>,
}

/// Whether these filters keep the last value of a topic. A marker's empty topic has none.
#[inline]
pub fn is_kept(filters: &[Arc<str>], topic: &str) -> bool {
    let matches = |filter: &Arc<str>| !topic.is_empty() && topic::matches(filter, topic);
    filters.iter().any(matches)
}

/// The room that a publication takes as a kept value. `None` if it has a time to live, because it
/// then ends with the log. That is how a clearing frees its topic.
pub(crate) fn kept_size(publication: &Publication<'_>) -> Option<u64> {
    let size = publication.bytes.len() + 2 * publication.topic.len() + OVERHEAD_BYTES;
    publication.ttl_ms.is_none().then_some(size as u64)
}
