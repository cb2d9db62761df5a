//! Realm names and their ids.

use tidings::{KeyId, RealmId};

pub const NAME_RULE: &str = "a realm's name has 1 to 255 bytes";

/// The realm with this name, or `None` if the name is invalid (WIRE.md section 4).
pub fn of_name(name: &str) -> Option<RealmId> {
    (1..=255)
        .contains(&name.len())
        .then(|| RealmId::of_name(name))
}

/// Like [`of_name`], with a message for an invalid name.
pub fn parse(name: &str) -> Result<RealmId, String> {
    of_name(name).ok_or_else(|| NAME_RULE.to_owned())
}

/// Splits `REALM=VALUE`. Spaces around the name are dropped, because they would select another
/// realm.
pub fn split_setting(text: &str) -> Result<(Option<RealmId>, &str), String> {
    match text.rsplit_once('=') {
        Some((name, value)) => Ok((Some(parse(name.trim())?), value)),
        None => Ok((None, text)),
    }
}

/// Parses `REALM=KEYID`.
pub fn parse_trust(text: &str) -> Result<(RealmId, KeyId), String> {
    match split_setting(text)? {
        (Some(realm), key) => Ok((realm, super::parse::key_id(key)?)),
        _ => Err("write REALM=KEYID, as tidings realm id prints it".to_owned()),
    }
}

/// The name given, or the first segment of `topic`.
pub fn name<'a>(named: Option<&'a str>, topic: &'a str) -> &'a str {
    named.unwrap_or_else(|| topic.split('/').next().unwrap_or_default())
}
