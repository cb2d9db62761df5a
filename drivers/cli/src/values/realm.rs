//! Selects the realm (namespace of topics) of a run, which is the one given by a flag or else the
//! first segment of the topic.

use tidings::RealmId;
pub(crate) use tidings_common::formats::realm::*;

use crate::terminal::exit::Failure;

/// The realm named, or the first segment of `topic`.
pub(crate) fn select(named: Option<&str>, topic: &str) -> Result<RealmId, Failure> {
    let name = name(named, topic);
    if named.is_none() && name.contains('*') {
        return Err(Failure::usage(format!(
            "cannot derive the realm of {topic:?}: its first segment is a wildcard. name it with --realm"
        )));
    }
    of_name(name).ok_or_else(|| {
        Failure::usage(format!(
            "cannot use a realm name of {} bytes: 1 to 255 are allowed. choose another with --realm",
            name.len()
        ))
    })
}
