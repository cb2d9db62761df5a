//! Turns the parts of an invitation, which are the program's arguments, into settings.

use tidings::crypto::SecretKey;
use tidings::endpoint::{Address, Settings};
use tidings::{Group, KeyId, RealmId, Token};

use crate::system::{Result, random};

pub(crate) fn settings() -> Result<Settings> {
    let [_, key_file, station, trust, _, grant] = &Vec::from_iter(std::env::args())[..] else {
        return Err("the arguments are KEY_FILE STATION demo=KEY_ID tidings-grant-v1 GRANT".into());
    };
    // The last word of a key file is the seed.
    let key_text = std::fs::read_to_string(key_file)?;
    let seed = key_text.split_whitespace().next_back().and_then(from_hex);
    let seed = seed.and_then(|bytes| bytes.try_into().ok());
    let key = SecretKey::from_seed(seed.ok_or("write the key file with tidings keygen")?);
    let station = parse_address(station).ok_or("write the station as tls://NODE_ID@HOST:PORT")?;
    let realm_key: KeyId = trust.trim_start_matches("demo=").parse()?;
    let grant = Token::new(from_hex(grant).ok_or("the grant must be in hex")?);

    let realm = RealmId::of_name("demo");
    Ok(Settings::new(key)
        .station(station)
        .group(Group::new(realm, "demo/acme").pull_keys().token(grant))
        .configure(|config| config.trust(realm, realm_key))
        .random_source(|| random().ok()))
}

fn parse_address(text: &str) -> Option<Address> {
    let (id, place) = text.strip_prefix("tls://")?.split_once('@')?;
    let (host, port) = place.rsplit_once(':')?;
    Some(Address::tls(id.parse().ok()?, host, port.parse().ok()?))
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let byte = |at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    (0..text.len()).step_by(2).map(byte).collect()
}
