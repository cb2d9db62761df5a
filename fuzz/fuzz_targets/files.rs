//! The texts that users copy and store. Checks that:
//!
//! - an invitation, a position, a key and an epoch are read as a naive reader reads them;
//! - a plain address stays on this host, and an address for TLS names its station;
//! - an edited file of saved keys is refused, or still has its key and its checksum;
//! - the same holds for a distributor's keys and secrets, and its removed nodes stay removed;
//! - no error shows a secret.
//!
//! Input: the kind of text, and an edit of its genuine example: a place, the number of bytes to
//! remove, and the bytes to insert. No host name is ever resolved.

#![no_main]

#[path = "files/distributor.rs"]
mod distributor;

use std::io::Write;
use std::net::IpAddr;

use libfuzzer_sys::fuzz_target;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tidings::crypto::SecretKey;
use tidings::internal::invitation::Invitation;
use tidings::{RealmId, Sources, Subscribe};
use tidings_common::files::NodeConfig;
use tidings_common::node::audit::{Audit, Options};
use tidings_common::node::stored::{checkpoint_text, parse_checkpoint, parse_epoch, parse_key};
use tidings_common::{StationAddress, WebSocketAddress};
use tidings_fuzz::input::edit::Edit;

const SECRET: &str = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
const ID: &str = "1111111111111111111111111111111111111111111111111111111111111111";
const KEY_HEAD: &str = "tidings-key-v1 ed25519 ";

fuzz_target!(|data: &[u8]| {
    let [kind, high, low, removed, inserted @ ..] = data else {
        return;
    };
    let edit = Edit::new([*high, *low, *removed], inserted);
    let is_accepted = match kind % 16 {
        0 => invitation(&edit.text(&genuine_invitation())),
        1 => position(&edit.bytes(checkpoint_text(RealmId::of_name("demo"), "demo/*", &[0x80]))),
        2 => key(&edit.text(&format!("{KEY_HEAD}{SECRET}\n"))),
        3 => epoch(&edit.bytes("1790000000000000\n")),
        4 => tls_address(&edit.text(&format!("{ID}@example.org:7400"))),
        5 => websocket_address(&edit.text(&format!("wss://{ID}@example.org/path"))),
        6 => plain_address(inserted),
        7 => saved_keys(&edit.bytes(genuine_saved_keys())),
        other => distributor::check(other - 8, edit),
    };
    assert!(is_accepted || !edit.is_empty());
});

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns false, for a refused text.
fn refused(message: impl ToString) -> bool {
    let message = message.to_string();
    assert!(
        !message.contains(&SECRET[..24]) && !message.contains(&SECRET[40..]),
        "{message}"
    );
    false
}

fn genuine_invitation() -> String {
    let invitation = json!({
        "tidings_invitation": 1,
        "stations": [format!("tls://{ID}@example.org:7400")],
        "trust": [format!("demo={ID}")],
        "group": "demo/acme",
        "grant": "tidings-grant-v1 01ff\n",
        "key": format!("{KEY_HEAD}{SECRET}\n"),
    });
    invitation.to_string()
}

fn invitation(text: &str) -> bool {
    let read = match Invitation::parse(text) {
        Ok(read) => read,
        Err(message) => return refused(message),
    };
    let json: Value = serde_json::from_str(text.trim_start_matches('\u{feff}').trim()).unwrap();
    assert!(Invitation::is_json(text) && json["tidings_invitation"] == 1);
    assert!(json["stations"] == json!(read.stations) && json["group"] == read.group);
    assert!(!read.stations.is_empty() && !read.trust.is_empty() && !read.grants.is_empty());
    let id = json["key"]
        .as_str()
        .map(|text| naive_key(text).unwrap().node_id());
    assert_eq!(read.key().map(|key| key.node_id()), id);
    let config = NodeConfig::from_invitation(text).unwrap();
    let joined = id.and_then(|id| config.joined_group(id).err());
    joined.map(refused);
    match tidings::endpoint::Settings::from_invitation(text, None) {
        Ok(_) => assert!(id.is_some()),
        Err(error) => _ = refused(error),
    }
    true
}

fn position(bytes: &[u8]) -> bool {
    let realm = RealmId::of_name("demo");
    let Ok(text) = tidings_text::decode(bytes) else {
        return false;
    };
    let Ok(read) = parse_checkpoint(&text, realm, "demo/*") else {
        return false;
    };
    let json: Value = serde_json::from_str(&text).unwrap();
    let field = |name: &str| json[name].as_str().map(str::to_lowercase);
    assert_eq!(
        (field("realm"), field("positions")),
        (Some(realm.to_string()), Some(hex(&read)))
    );
    assert_eq!(json["filter"], "demo/*");
    _ = Subscribe::new(realm, "demo/*", Sources::Open).resume_from(&read);
    true
}

fn naive_key(text: &str) -> Option<SecretKey> {
    let digits = text.trim().strip_prefix(KEY_HEAD)?.chars();
    let digits: Vec<u32> = digits
        .map(|digit| digit.to_digit(16))
        .collect::<Option<_>>()?;
    let seed = |at: usize| (digits[2 * at] * 16 + digits[2 * at + 1]) as u8;
    (digits.len() == 64).then(|| SecretKey::from_seed(std::array::from_fn(seed)))
}

fn key(text: &str) -> bool {
    let read = parse_key(text).ok().map(|key| key.node_id());
    assert_eq!(read, naive_key(text).map(|key| key.node_id()));
    read.is_some()
}

fn epoch(bytes: &[u8]) -> bool {
    let Ok(text) = tidings_text::decode(bytes) else {
        return false;
    };
    let Ok(read) = parse_epoch(&text) else {
        return false;
    };
    let digits = text.bytes().filter(u8::is_ascii_digit);
    let number = digits.fold(0, |number, digit| 10 * number + u64::from(digit - b'0'));
    assert!(read == number && read < 1 << 53 && text.ends_with('\n'));
    true
}

fn tls_address(rest: &str) -> bool {
    let Ok(address) = StationAddress::parse(&format!("tls://{rest}")) else {
        return false;
    };
    let named = format!("{}@", address.pin.unwrap());
    assert!(address.secure && rest.to_lowercase().contains(&named));
    true
}

fn websocket_address(text: &str) -> bool {
    let Ok(address) = WebSocketAddress::parse(text, None) else {
        return false;
    };
    assert!(tls_address(address.inner().strip_prefix("tls://").unwrap()));
    assert_eq!(
        WebSocketAddress::parse(&address.to_string(), None),
        Ok(address)
    );
    true
}

fn plain_address(bytes: &[u8]) -> bool {
    let ip = match (bytes.first_chunk::<16>(), bytes.first_chunk::<4>()) {
        (Some(long), _) => IpAddr::from(*long),
        (_, short) => IpAddr::from(*short.unwrap_or(&[127, 0, 0, 1])),
    };
    let address = std::net::SocketAddr::new(ip, 7400);
    let is_accepted = StationAddress::parse(&format!("tcp://{address}")).is_ok();
    assert!(!is_accepted || ip.to_canonical().is_loopback());
    assert!(is_accepted || !ip.is_loopback());
    is_accepted
}

fn genuine_saved_keys() -> String {
    let body = format!(
        "tidings-subkeys-v1\ngroup {ID} required \"demo/acme\"\nkey 0000000000000007 {ID} {SECRET}\n"
    );
    format!(
        "# a comment\n{body}sha256 {}\n",
        hex(&Sha256::digest(&body))
    )
}

fn saved_keys(bytes: &[u8]) -> bool {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(bytes).unwrap();
    let options = Options {
        sources: Sources::Open,
        trust: Vec::new(),
        config: None,
        keys: Some(file.path().into()),
        save_keys: None,
        wait: None,
        complete: None,
    };
    if let Err(error) = Audit::new(options) {
        return refused(error);
    }
    let (text, genuine) = (
        String::from_utf8_lossy(bytes).to_lowercase(),
        genuine_saved_keys(),
    );
    let has_checksum = text.contains(genuine.split_whitespace().last().unwrap());
    // Without its first line, the text may be a file of group keys.
    assert!(!text.contains("tidings-subkeys-v") || has_checksum && text.contains(SECRET));
    true
}
