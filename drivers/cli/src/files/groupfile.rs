//! The group keys file: TOML with one `[[group]]` per shared secret.
//!
//! All members derive the same keys from the file, without a key server. Anyone with the file can
//! read all past and future publications sealed with it, so removing a member takes a new secret.
//! During that change, a file can hold the new secret followed by the old one.

use std::path::Path;
use std::time::Duration;

use tidings::code::SealPolicy;
use tidings_tokio::SharedKeys;

use super::keyfile;
use super::tomlfile::{self, Context, Section};
use crate::terminal::exit::{Exit, Failure, print};
use crate::values::realm;

const MAX_BYTES: u64 = 64 << 10;
const ROTATION: Duration = Duration::from_secs(900);

/// Runs `tidings group keygen`.
pub(crate) fn generate(
    file: &Path,
    prefix: &str,
    realm: Option<&str>,
    rotation: Option<Duration>,
    policy: SealPolicy,
) -> Result<Exit, Failure> {
    let name = realm::name(realm, prefix);
    let rotation = rotation.unwrap_or(ROTATION);
    let secret = keyfile::random_seed()?;
    let id = realm::select(Some(name), prefix)?;
    SharedKeys::new(id, prefix, policy, millis(rotation), &secret)
        .map_err(|fault| Failure::usage(format!("cannot make keys for {prefix:?}: {fault}")))?;
    let (prefix, name) = (toml_text(prefix), toml_text(name));
    let (policy, secret) = (policy.text(), keyfile::hex(&*secret));
    let text = zeroize::Zeroizing::new(format!(
        "# A tidings group secret. Anyone with this file can read and seal the publications of the group.\n\
        [[group]]\nrealm = {name}\nprefix = {prefix}\npolicy = \"{policy}\"\nrotation = \"{}\"\nsecret = \"{}\"\n",
        toml_duration(rotation),
        secret.as_str(),
    ));
    keyfile::write_new(file, "keys", &text)?;
    print(&format!(
        "keys of {prefix}, changing every {}: give {} to every member, and to nobody else\n",
        toml_duration(rotation),
        file.display()
    ))
}

/// Loads all secrets in `file`.
pub(crate) fn load(file: &Path) -> Result<Vec<SharedKeys>, Failure> {
    let text = keyfile::read_secret(file, "keys", "group keygen PREFIX", MAX_BYTES)?;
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
        Failure::usage(format!(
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
        keyfile::unhex(text).ok_or_else(|| "64 hex digits are expected".to_owned())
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

/// Formats a duration with a single unit, which every release can read.
fn toml_duration(span: Duration) -> String {
    match millis(span) {
        ms if ms % 60_000 == 0 => format!("{}m", ms / 60_000),
        ms if ms % 1000 == 0 => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

/// Quotes a TOML string.
fn toml_text(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            c if c.is_control() => quoted += &format!("\\u{:04X}", u32::from(c)),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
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
            let line = format!("x = {}", toml_text(text));
            let read =
                tomlfile::parse(Path::new("t"), &line, |top, context| top.text("x", context));
            assert_eq!(read, Ok(Some(text.to_owned())));
        }
    }
}
