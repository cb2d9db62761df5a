//! Parses realm names and `REALM=VALUE` settings, and turns a name into the realm's id. A *realm*
//! is a namespace of topics, which their first segment names.

use std::collections::BTreeMap;

use tidings::{KeyId, RealmId};

use super::FileError;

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

/// Splits `REALM=VALUE`, and checks the name. Spaces around it are dropped, because they would
/// select another realm. So is the byte order mark of a file that the text was read from.
pub fn split_setting(text: &str) -> Result<(Option<&str>, &str), String> {
    match tidings_text::without_mark(text).rsplit_once('=') {
        Some((name, value)) => parse(name.trim()).map(|_| (Some(name.trim()), value)),
        None => Ok((None, text)),
    }
}

/// Parses `REALM=KEYID`.
pub fn parse_trust(text: &str) -> Result<(RealmId, KeyId), String> {
    match split_setting(text)? {
        (Some(name), key) => Ok((RealmId::of_name(name), super::parse::key_id(key)?)),
        _ => Err("write REALM=KEYID, as tidings realm id prints it".to_owned()),
    }
}

/// Refuses a list that has two keys for one realm, because only the later one would count.
pub fn check_trust(trust: &[(RealmId, KeyId)]) -> Result<(), String> {
    let mut keys = BTreeMap::new();
    for (realm, key) in trust {
        if let Some(other) = keys.insert(realm, key).filter(|other| *other != key) {
            return Err(format!(
                "a realm has one key, but {other} and {key} name the same realm. keep one of them"
            ));
        }
    }
    Ok(())
}

/// Adds the keys of `--trust` to those of the file. A flag replaces the file's key for its realm.
pub fn override_trust(
    file: &[(RealmId, KeyId)],
    flags: &[(RealmId, KeyId)],
) -> Result<Vec<(RealmId, KeyId)>, FileError> {
    check_trust(flags).map_err(|why| FileError::new(format!("cannot use --trust: {why}")))?;
    let keys: BTreeMap<_, _> = file.iter().chain(flags).copied().collect();
    Ok(keys.into_iter().collect())
}

/// The name given, or the first segment of `topic`.
pub fn name<'a>(named: Option<&'a str>, topic: &'a str) -> &'a str {
    named.unwrap_or_else(|| topic.split('/').next().unwrap_or_default())
}
