//! Realm names and their ids.

use tidings::RealmId;

use crate::exit::Failure;

pub(crate) const NAME_RULE: &str = "a realm's name has 1 to 255 bytes";

/// The realm with this name, or `None` if the name is invalid (WIRE.md section 4).
pub(crate) fn of_name(name: &str) -> Option<RealmId> {
    (1..=255)
        .contains(&name.len())
        .then(|| RealmId::of_name(name))
}

/// The name given, or the first segment of `topic`.
pub(crate) fn name<'a>(named: Option<&'a str>, topic: &'a str) -> &'a str {
    named.unwrap_or_else(|| topic.split('/').next().unwrap_or_default())
}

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
