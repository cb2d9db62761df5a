//! The group keys file: TOML with one `[[group]]` per shared secret.
//!
//! All members derive the same keys from the file, without a key server. Anyone with the file can
//! read all past and future publications sealed with it, so removing a member takes a new secret.
//! During that change, a file can hold the new secret followed by the old one.

use std::path::Path;
use std::time::Duration;

use tidings::RealmId;
use tidings::code::SealPolicy;
use tidings_tokio::{SharedKeys, StaticResolver};

use crate::args::{GroupCommand, SealArgs};
use crate::config::reading::{self, Context, Section};
use crate::exit::{Exit, Failure, print};
use crate::{keyfile, node};

const MAX_BYTES: u64 = 64 << 10;
const ROTATION: Duration = Duration::from_secs(900);

/// Runs `tidings group`.
pub(crate) fn run(command: &GroupCommand) -> Result<Exit, Failure> {
    let GroupCommand::Keygen {
        prefix,
        file,
        realm,
        rotation,
        policy,
    } = command;
    let name = node::realm_name(realm.as_deref(), prefix);
    let rotation = rotation.unwrap_or(ROTATION);
    let secret = keyfile::random_seed()?;
    let id = node::realm(Some(name), prefix)?;
    let policy = SealPolicy::from(*policy);
    SharedKeys::new(id, prefix.as_str(), policy, millis(rotation), &secret)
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
    let groups = reading::parse(file, &text, |top, context| {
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
            reading::first(&faults)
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
    let realm = node::realm_name(realm.as_deref(), &prefix);
    let Some(realm) = node::realm_of_name(realm) else {
        context.report(&named, node::REALM_NAME);
        return None;
    };
    SharedKeys::new(realm, prefix, policy, millis(rotation), &secret)
        .map_err(|fault| context.report(&name, fault.to_string()))
        .ok()
}

/// The secrets of a run and the group that it uses.
#[derive(Debug, Default)]
pub(crate) struct Sealing {
    pub(crate) keys: Vec<SharedKeys>,
    /// The group's prefix. `None` means that nothing is sealed.
    pub(crate) prefix: Option<String>,
}

impl Sealing {
    /// A resolver that provides these keys.
    pub(crate) fn resolver(&self) -> StaticResolver {
        let keys = self.keys.iter().cloned();
        keys.fold(StaticResolver::new(), StaticResolver::group)
    }
}

/// Selects the group for a topic or filter: the one in `--group`, or else the longest matching
/// prefix. A file named on the command line must contain a match. A `configured` file need not.
pub(crate) fn choose(
    args: &SealArgs,
    configured: Option<&Path>,
    realm: RealmId,
    name: &str,
) -> Result<Sealing, Failure> {
    let (named, wanted) = (args.keys.as_deref(), args.group.as_deref());
    let Some(file) = named.or(configured) else {
        return match wanted {
            Some(prefix) => Err(Failure::usage(format!(
                "cannot use group {prefix:?}: its keys are missing. give --keys FILE; tidings group keygen makes one"
            ))),
            None => Ok(Sealing::default()),
        };
    };
    let keys = load(file)?;
    let here = keys.iter().filter(|keys| keys.realm() == realm);
    let fitting = here.filter(|keys| wanted.is_none_or(|prefix| keys.prefix() == prefix));
    let covering = fitting.filter(|keys| keys.covers(name));
    let prefix = covering
        .max_by_key(|keys| keys.prefix().len())
        .map(|keys| keys.prefix().to_owned());
    if prefix.is_none() && (named.is_some() || wanted.is_some()) {
        let here = keys.iter().filter(|keys| keys.realm() == realm);
        let here: Vec<&str> = here.map(SharedKeys::prefix).collect();
        let which = match (&here[..], wanted) {
            ([], _) => "no group of this realm. name theirs with --realm".to_owned(),
            (all, Some(prefix)) if !all.contains(&prefix) => {
                format!("no group {prefix:?} but {}. omit --group", all.join(", "))
            }
            (all, _) => format!(
                "keys for topics at or below {}. choose a topic or filter there, or another file",
                all.join(", ")
            ),
        };
        return Err(Failure::usage(format!(
            "cannot seal or open {name:?}: {} holds {which}",
            file.display()
        )));
    }
    Ok(Sealing { keys, prefix })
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
        let read = reading::parse(Path::new("g.keys"), text, |top, context| {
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
            let read = reading::parse(Path::new("t"), &line, |top, context| top.text("x", context));
            assert_eq!(read, Ok(Some(text.to_owned())));
        }
    }
}
