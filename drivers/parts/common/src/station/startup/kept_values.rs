//! Applies `--keep-last` and `--forget-last` to a station's message log at the start, and tells the
//! operator what the log then keeps.
//!
//! These flags add and remove topic filters. The newest message of each matching topic, its *last
//! value*, outlasts the log's age and size limits, so that a rarely changed setting is not lost.

use tidings_store::internal::logs::{forget_lost_topics, has_lost_topics, values_beyond_log};
use tidings_store::{LogStore, LogStoreError};
use tidings_text::grouped as count;

use crate::formats::realm;
use crate::station::StationLog;
use crate::station::settings::keep::KeepSettings;

/// `name` is that of the log's realm. A filter that the settings omit stays, because leaving out
/// a flag must delete nothing.
pub(super) fn apply(
    store: &mut LogStore,
    name: &str,
    keep: &KeepSettings,
    log: &StationLog,
) -> Result<(), LogStoreError> {
    // The first segment of a filter names its realm.
    let is_own = |filter: &&str| realm::name(None, filter) == name;
    // The new filters come first, so that they take over the values of those that they replace.
    for filter in keep.keep_last.iter().map(String::as_str).filter(is_own) {
        store.keep_last(filter)?;
    }
    for filter in keep.forgotten().filter(is_own) {
        forget(store, filter, log)?;
    }
    if keep.forgets_damaged() {
        forget_lost_topics(store)?;
    }
    if store.kept_filters().len() > 0 {
        let filters = Vec::from_iter(store.kept_filters().map(|filter| format!("{filter:?}")));
        log.note(format_args!(
            "keeping the last values of {} until a start with --forget-last. {} are older than the log",
            filters.join(", "),
            count(values_beyond_log(store)),
        ));
    }
    if has_lost_topics(store) {
        log.note(format_args!(
            "warning: damage may have cost kept values of realm {name:?}, so readers of last values get a gap. restore a backup, or publish the values again and start once with --forget-last damaged"
        ));
    }
    Ok(())
}

fn forget(store: &mut LogStore, filter: &str, log: &StationLog) -> Result<(), LogStoreError> {
    if !store.kept_filters().any(|kept| kept == filter) {
        log.note(format_args!(
            "warning: --forget-last changes nothing, because the log has no filter {filter:?}. name one exactly as it was given to --keep-last"
        ));
        return Ok(());
    }
    let before = values_beyond_log(store);
    store.forget_last(filter)?;
    log.note(format_args!(
        "forgot the filter {filter:?}, and deleted {} values that were older than the log",
        count(before - values_beyond_log(store)),
    ));
    Ok(())
}
