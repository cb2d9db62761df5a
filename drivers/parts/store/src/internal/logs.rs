//! Gives the `tidings` command access to details of a station's message logs that are not part of
//! the public interface: their files, and the state of their *kept values*. Those are the newest
//! messages of selected topics, which outlast a log's age and size limits.

pub use crate::log_store::{has_kept, log_file, realms_in};
use crate::{LogStore, LogStoreError};

/// The number of kept values that the log itself has removed.
pub fn values_beyond_log(store: &LogStore) -> u64 {
    store.values_beyond_log()
}

/// Whether damage has cost kept values whose topics are unknown. Every reader of last values then
/// gets a gap.
pub fn has_lost_topics(store: &LogStore) -> bool {
    store.has_lost_topics()
}

/// Ends that gap.
///
/// # Errors
/// The log cannot be written.
pub fn forget_lost_topics(store: &mut LogStore) -> Result<(), LogStoreError> {
    store.forget_lost_topics()
}
