//! Creates and loads the group keys file: TOML with one `[[group]]` per shared secret. A *group* is
//! the set of topics under one prefix, which are sealed (encrypted) end to end.
//!
//! All members derive the same keys from the file, without a key server. Anyone with the file can
//! read all past and future publications sealed with it, so removing a member takes a new secret.
//! During that change, a file can hold the new secret followed by the old one.

use std::path::Path;
use std::time::Duration;

use tidings::code::SealPolicy;

use crate::SharedKeys;
use crate::formats::parse::in_one_unit;
use crate::formats::secret::{hex, random_seed, read_secret, unhex, write_new};
use crate::formats::tomlfile::{self, Context, Section, quoted};
use crate::formats::{FileError, realm};

const MAX_BYTES: u64 = 64 << 10;

/// Generates the secret of a sealed group and saves it, as `tidings group keygen` does.
///
/// The group covers `prefix` and all topics below it, in the realm named `realm`. Its keys change
/// every `rotation`, from 1 minute to 24 hours. The command uses 15 minutes.
///
/// # Errors
/// An argument is invalid, or the file exists or cannot be written.
pub fn create_group_keys(
    file: impl AsRef<Path>,
    realm: &str,
    prefix: &str,
    policy: SealPolicy,
    rotation: Duration,
) -> Result<SharedKeys, FileError> {
    let refuse = |why: String| FileError::new(format!("cannot make keys for {prefix:?}: {why}"));
    let (id, secret) = (realm::parse(realm).map_err(refuse)?, random_seed()?);
    let keys = SharedKeys::new(id, prefix, policy, millis(rotation), &secret)
        .map_err(|fault| refuse(fault.to_string()))?;
    let (prefix, name) = (quoted(prefix), quoted(realm));
    let (policy, secret) = (policy.text(), hex(&*secret));
    let text = zeroize::Zeroizing::new(format!(
        "# A tidings group secret. Anyone with this file can read and seal the publications of the group.\n\
        [[group]]\nrealm = {name}\nprefix = {prefix}\npolicy = \"{policy}\"\nrotation = \"{}\"\nsecret = \"{}\"\n",
        in_one_unit(rotation),
        secret.as_str(),
    ));
    write_new(file.as_ref(), "keys", &text)?;
    Ok(keys)
}

/// Loads all secrets in a file from [`create_group_keys`] or `tidings group keygen`. Pass them to
/// [`StaticResolver::group`](crate::StaticResolver::group) in this order.
///
/// # Errors
/// The file is missing or malformed. On Unix, other users must not have access to it.
pub fn load_group_keys(file: impl AsRef<Path>) -> Result<Vec<SharedKeys>, FileError> {
    let file = file.as_ref();
    let text = read_secret(file, "keys", "group keygen PREFIX", MAX_BYTES)?;
    let groups = tomlfile::parse(file, &text, |top, context| {
        let groups = top.sections("group", context);
        let groups: Vec<_> = groups
            .into_iter()
            .filter_map(|section| read(section, context))
            .collect();
        if groups.is_empty() && context.faults.is_empty() {
            context.report("group", "it is missing");
        }
        groups
    });
    groups.map_err(|faults| {
        FileError::new(format!(
            "cannot use keys: {}. name the file group keygen wrote",
            tomlfile::first(&faults)
        ))
    })
}

fn read(mut section: Section<'_>, context: &mut Context<'_>) -> Option<SharedKeys> {
    let prefix = section.required("prefix", context, |text| Ok(text.to_owned()));
    let realm = section.text("realm", context);
    let policy = section.required("policy", context, |text| {
        let mut known = SealPolicy::ALL.iter();
        let found = known.find(|policy| policy.text().eq_ignore_ascii_case(text));
        found
            .copied()
            .ok_or_else(|| "required, preferred or off".to_owned())
    });
    section.require("rotation", context);
    let rotation = section.duration("rotation", context);
    // The error omits the value, which may be most of the secret.
    let secret = section.required("secret", context, |text| {
        unhex(text).ok_or_else(|| "64 hex digits are expected".to_owned())
    });
    let name = section.key("prefix");
    let named = section.key("realm");
    section.end(context);
    let (prefix, policy, rotation, secret) = (prefix?, policy?, rotation?, secret?);
    let realm = realm::name(realm.as_deref(), &prefix);
    let Some(realm) = realm::of_name(realm) else {
        context.report(&named, realm::NAME_RULE);
        return None;
    };
    SharedKeys::new(realm, prefix, policy, millis(rotation), &secret)
        .map_err(|fault| context.report(&name, fault.to_string()))
        .ok()
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(text: &str) -> Vec<String> {
        let read = tomlfile::parse(Path::new("g.keys"), text, |top, context| {
            for section in top.sections("group", context) {
                read(section, context);
            }
        });
        let faults = read.expect_err("something is wrong");
        faults.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn errors_name_the_line_and_never_show_the_secret() {
        let secret = "ab".repeat(31);
        let text = format!(
            "[[group]]\nprefix = \"demo/acme\"\npolicy = \"requird\"\nsecret = \"{secret}\"\n\n[[group]]\nrotation = \"soon\"\n"
        );
        let found = errors(&text);
        let starts = [
            "g.keys:1: group[0].rotation: it is missing",
            "g.keys:3: group[0].policy: required, preferred or off",
            "g.keys:4: group[0].secret: 64 hex digits are expected",
            "g.keys:6: group[1].prefix: it is missing",
            "g.keys:6: group[1].policy: it is missing",
            "g.keys:6: group[1].secret: it is missing",
            "g.keys:7: group[1].rotation: write it as 500ms, 30s, 10m or 1h",
        ];
        assert_eq!(found, starts);
    }

    #[test]
    fn a_prefix_of_one_segment_and_keys_that_change_too_seldom_are_refused() {
        let group = |prefix: &str, rotation: &str| {
            let secret = "ab".repeat(32);
            errors(&format!(
                "[[group]]\nprefix = \"{prefix}\"\npolicy = \"off\"\nrotation = \"{rotation}\"\nsecret = \"{secret}\"\n"
            ))
        };
        assert!(group("demo", "15m")[0].starts_with("g.keys:2: group[0].prefix: "));
        assert!(group("demo/acme", "25h")[0].contains("1m to 24h"));
    }

    #[test]
    fn quoted_strings_are_read_back() {
        for text in ["demo/acme", "a\"b\\c", "tab\there", "ü/ö"] {
            let line = format!("x = {}", quoted(text));
            let read =
                tomlfile::parse(Path::new("t"), &line, |top, context| top.text("x", context));
            assert_eq!(read, Ok(Some(text.to_owned())));
        }
    }
}
