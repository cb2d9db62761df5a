//! Parses an *invitation*, which holds the addresses and credentials that a node needs to join a
//! private realm. It also writes the invitation for the holder of a *pass*, a short-lived
//! permission for a non-member to read.
//!
//! An invitation is the output of `tidings invite --json`, one JSON object with these fields:
//!
//! | Field | Content |
//! |---|---|
//! | `tidings_invitation` | The version of the format, 1 |
//! | `stations`, `trust`, `group` | As in `node.toml` |
//! | `websocket` | A list with the address of the WebSocket listener, if there is one |
//! | `unsealed` | As in `node.toml`. It is absent if the station seals the whole realm. |
//! | `grant` | The text of `node.grant`. With a pass, it is the grant of the inviter. |
//! | `key` | The text of `node.key`, which is secret. It is absent with `--id`. |
//! | `inviter` | With `--inviter`, the filters that the member may pass on |
//! | `pass` | With `--read`, the pass |
//!
//! The command and every language use this parser.

mod settings;

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use serde_json::{Map, Value};
use zeroize::Zeroizing;

pub use self::settings::{InvitationError, parse_key};
use crate::crypto::{Profile, SecretKey};
use crate::pass::Pass;
use crate::{KeyId, RealmId};

/// The limit of a configuration file, which holds for an invitation in memory too.
const MAX_BYTES: usize = 1 << 20;
const FORMAT_FIELD: &str = "tidings_invitation";
/// What precedes the 64 hex digits in a key file.
pub const KEY_HEAD: &str = "tidings-key-v1 ed25519 ";
const GRANT_HEAD: &str = "tidings-grant-v1 ";
const PASS_HEAD: &str = "tidings-pass-v1 ";
/// The fields that an inviter passes on. No other one may reach a holder.
const SHARED_FIELDS: [&str; 6] = [
    FORMAT_FIELD,
    "stations",
    "websocket",
    "trust",
    "group",
    "grant",
];

/// What a node needs to join a realm of `tidings up`. `Debug` output hides the key.
#[derive(Clone)]
#[non_exhaustive]
pub struct Invitation {
    /// The addresses of the stations.
    pub stations: Vec<String>,
    /// The addresses of the stations' WebSocket listeners. It may be empty.
    pub websocket: Vec<String>,
    /// Realms and their keys.
    pub trust: Vec<(RealmId, KeyId)>,
    /// The prefix of the sealed group. Its first segment is the realm.
    pub group: String,
    /// The filters of the topics on which the node may publish in the clear.
    pub unsealed: Vec<String>,
    /// The encoded grants. They are not verified.
    pub grants: Vec<Vec<u8>>,
    /// The filters that the node may pass on, if it is an inviter.
    pub inviter: Vec<String>,
    /// The pass of a node that is no member. The grants are then those of its inviter.
    pub pass: Option<Pass>,
    shared: Map<String, Value>,
    seed: Option<Zeroizing<[u8; 32]>>,
}

impl Invitation {
    /// Whether a text is JSON, and so neither an address, nor a path, nor TOML. That is also true
    /// of a damaged invitation, or one within other text, so that [`parse`](Self::parse) can say
    /// so.
    pub fn is_json(text: &str) -> bool {
        trimmed(text).starts_with('{') || has_format_field(text)
    }

    /// Reads an invitation of at most 1 MiB. Unknown fields are ignored.
    ///
    /// # Errors
    /// The message names the cause and the next step. It never quotes the text.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.len() > MAX_BYTES {
            return Err(
                "it exceeds 1 MiB. check that it is what tidings invite --json wrote".into(),
            );
        }
        if is_wrapped(text) {
            return Err("other text surrounds it, such as quotes, a Markdown fence or a warning. keep only what tidings invite --json wrote, from { to }".into());
        }
        let json: Value = serde_json::from_str(trimmed(text))
            .map_err(|error| format!("it is not valid JSON ({error}). copy all of it again"))?;
        match json[FORMAT_FIELD].as_u64() {
            Some(1) => {}
            Some(_) => return Err("its format is unknown. use a newer release".into()),
            None => return Err("this JSON is no invitation. use tidings invite --json".into()),
        }
        let key = |key: &Value| {
            key.is_null()
                .then_some(None)
                .or_else(|| parse_seed(key.as_str()?).ok().map(Some))
        };
        let texts = |all: &Value| list(all, |one| Some(one.to_owned()));
        let texts_if_any = |all: &Value| all.is_null().then(Vec::new).or_else(|| texts(all));
        // `collect` would sort the fields first, and a page would have to download that code.
        let mut shared = Map::new();
        for name in SHARED_FIELDS {
            if let Some(value) = json.get(name) {
                shared.insert(name.to_owned(), value.clone());
            }
        }
        Ok(Self {
            stations: field(&json, "stations", texts)?,
            websocket: field(&json, "websocket", texts_if_any)?,
            trust: field(&json, "trust", |all| list(all, trust))?,
            group: field(&json, "group", |group| group.as_str().map(str::to_owned))?,
            unsealed: field(&json, "unsealed", texts_if_any)?,
            grants: field(&json, "grant", grants)?,
            inviter: field(&json, "inviter", texts_if_any)?,
            pass: field(&json, "pass", |text| match text.is_null() {
                true => Some(None),
                false => pass(text).map(Some),
            })?,
            shared,
            seed: field(&json, "key", key)?,
        })
    }

    /// The invitation for the holder of a pass that this invitation's key has signed.
    pub fn for_holder(&self, pass: &Pass) -> String {
        let (mut fields, digits) = (
            self.shared.clone(),
            base16ct::lower::encode_string(pass.as_bytes()),
        );
        fields.insert("pass".into(), format!("{PASS_HEAD}{digits}").into());
        Value::Object(fields).to_string()
    }

    /// The node's key. An invitation for a key that stays with its owner has none.
    pub fn key(&self) -> Option<SecretKey> {
        self.seed.as_deref().map(|seed| SecretKey::from_seed(*seed))
    }
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invitation")
            .field("stations", &self.stations)
            .field("group", &self.group)
            .finish_non_exhaustive()
    }
}

/// Whether an invitation begins after other text.
fn is_wrapped(text: &str) -> bool {
    !trimmed(text).starts_with('{') && text.contains('{') && has_format_field(text)
}

/// Whether the field that marks an invitation occurs, perhaps escaped, outside a comment of TOML.
fn has_format_field(text: &str) -> bool {
    let is_field = |rest: &str| {
        let rest = rest.trim_start_matches('\\').strip_prefix('"');
        rest.is_some_and(|rest| rest.trim_start().starts_with(':'))
    };
    let mut lines = text.lines().filter_map(|line| line.split('#').next());
    lines.any(|line| line.split(FORMAT_FIELD).skip(1).any(is_field))
}

/// Editors on Windows may put a byte order mark first.
fn trimmed(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim()
}

fn field<T>(json: &Value, name: &str, read: impl FnOnce(&Value) -> Option<T>) -> Result<T, String> {
    read(&json[name])
        .ok_or_else(|| format!("its field {name} is missing or was edited. copy it again"))
}

/// A list of at least one text.
fn list<T>(value: &Value, read: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    let items = value.as_array().filter(|items| !items.is_empty())?;
    items.iter().map(|item| read(item.as_str()?)).collect()
}

fn trust(text: &str) -> Option<(RealmId, KeyId)> {
    let (realm, key) = text.rsplit_once('=')?;
    Some((RealmId::of_name(realm), key.parse().ok()?))
}

fn grants(value: &Value) -> Option<Vec<Vec<u8>>> {
    let decode = |line: &str| base16ct::mixed::decode_vec(line.strip_prefix(GRANT_HEAD)?).ok();
    let lines = value.as_str()?.trim().lines();
    let grants = lines.map(decode).collect::<Option<Vec<_>>>()?;
    (!grants.is_empty()).then_some(grants)
}

fn pass(value: &Value) -> Option<Pass> {
    let digits = value.as_str()?.trim().strip_prefix(PASS_HEAD)?;
    Pass::verify(Profile::ED25519, &base16ct::mixed::decode_vec(digits).ok()?).ok()
}

/// Reads the text of a key file. An error has the reason and the next step.
pub fn parse_seed(text: &str) -> Result<Zeroizing<[u8; 32]>, &'static str> {
    let digits = text.trim().strip_prefix(KEY_HEAD);
    let digits = digits.ok_or("it is not a tidings key. name the file keygen wrote")?;
    let mut seed = Zeroizing::new([0; 32]);
    match base16ct::mixed::decode(digits, &mut *seed).map(<[u8]>::len) {
        Ok(32) => Ok(seed),
        _ => Err("its key is not 64 hex digits. the file was truncated or edited: restore it"),
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use serde_json::json;

    use super::*;

    fn example() -> Value {
        json!({
            "tidings_invitation": 1,
            "stations": ["tcp://127.0.0.1:7400"],
            "trust": [format!("demo={}", "11".repeat(32))],
            "group": "demo/acme",
            "grant": "tidings-grant-v1 01ff\ntidings-grant-v1 02\n",
            "key": format!("tidings-key-v1 ed25519 {}\n", "5e".repeat(32)),
            "later": true,
        })
    }

    #[test]
    fn an_oversized_invitation_is_refused() {
        let mut long = example();
        long["later"] = json!(vec![0; 600_000]);
        let refusal = Invitation::parse(&long.to_string()).unwrap_err();
        assert!(refusal.starts_with("it exceeds 1 MiB"), "{refusal}");
    }

    #[test]
    fn a_saved_invitation_reads_like_a_printed_one() {
        let pretty = format!("\u{feff}{:#}\n", example()).replace('\n', "\r\n");
        for text in [example().to_string(), pretty] {
            assert!(Invitation::is_json(&text));
            let read = Invitation::parse(&text).unwrap();
            assert_eq!(
                read.trust,
                [(RealmId::of_name("demo"), KeyId::new([0x11; 32]))]
            );
            assert_eq!(read.grants, [vec![1, 255], vec![2]]);
            let id = SecretKey::from_seed([0x5e; 32]).node_id();
            assert_eq!(read.key().unwrap().node_id(), id);
        }
    }

    #[test]
    fn text_around_an_invitation_is_named_as_the_cause() {
        let json = example().to_string();
        for text in [
            format!("```json\n{:#}\n```", example()),
            format!("'{json}'"),
            format!("{json:?}"),
            format!("warning: low disk\n{json}"),
        ] {
            assert!(Invitation::is_json(&text));
            let message = Invitation::parse(&text).unwrap_err();
            assert!(message.starts_with("other text surrounds it"), "{message}");
        }
        for text in [
            format!("# {json}\n[node]"),
            "node = { key = \"tidings_invitation.key\" }".into(),
        ] {
            assert!(!Invitation::is_json(&text), "{text}");
        }
    }

    #[test]
    fn an_error_names_the_field_and_never_shows_the_key() {
        let secret = example()["key"].as_str().unwrap().trim()[..60].to_owned();
        for name in [
            "stations",
            "websocket",
            "trust",
            "unsealed",
            "grant",
            "key",
            "inviter",
            "pass",
        ] {
            for wrong in [json!(secret), json!([]), json!(""), json!(7)] {
                let mut edited = example();
                edited[name] = wrong;
                let message = Invitation::parse(&edited.to_string()).unwrap_err();
                assert!(
                    message.contains(name) && !message.contains("5e5e"),
                    "{message}"
                );
            }
        }
        let whole = example().to_string();
        for length in 0..whole.len() {
            assert!(
                !Invitation::parse(&whole[..length])
                    .unwrap_err()
                    .contains("5e5e")
            );
        }
    }
}
