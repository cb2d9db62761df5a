//! The rules that a station shares with a store that keeps last values beyond its log.
//!
//! Such a store serves a read of last values from any number on, even below its removed entries.
//! It also names the late entries of each commit, with `Event::CommittedWithLate`.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub use crate::store::kept_values::is_kept;
use crate::store::kept_values::kept_size;
use crate::store::{Entry, KeptValues};
use crate::{NodeId, RealmId, Station, topic};

/// Declares that a store keeps the last values of `filters`. `topics` has the entry's number and
/// the size of each value.
pub fn declare(filters: Vec<Arc<str>>, topics: BTreeMap<Arc<str>, (u64, u64)>) -> KeptValues {
    KeptValues { filters, topics }
}

/// Returns the publisher of a last value and the room that it takes, unless it ends with the log.
pub fn publisher_and_size(entry: &Entry) -> Option<(NodeId, u64)> {
    let publication = entry.publication()?;
    Some((publication.publisher, kept_size(&publication)?))
}

/// The filters whose last values a station keeps in a realm.
pub fn filters(station: &Station, realm: RealmId) -> Vec<Arc<str>> {
    station.kept_filters(realm).to_vec()
}

/// Whether a filter matches a topic at or below `prefix`.
pub fn reaches(filter: &str, prefix: &str) -> bool {
    topic::matches(filter, prefix) || topic::overlaps(filter, &alloc::format!("{prefix}/**"))
}
