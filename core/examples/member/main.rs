//! A member of a private realm that needs only this crate, with the feature `tls`.
//!
//! `driver.rs` has its loop, and `system.rs` its clocks and its socket. This file turns the parts
//! of an invitation into settings. Start `tidings up team --group demo/acme` with
//! `--listen tls://127.0.0.1:7400`, and then run:
//!
//! ```sh
//! tidings keygen device.key
//! tidings invite team device --id "$(tidings id device.key)" --json >device.json
//! cargo run -p tidings --features tls --example member -- \
//!     device.key $(jq -r '.stations[0], .trust[0], .grant' device.json)
//! ```

mod driver;
mod system;

use tidings::crypto::SecretKey;
use tidings::endpoint::{Address, Endpoint, Settings};
use tidings::{Group, KeyId, RealmId, Token};

use crate::system::{Result, Socket, entropy, now};

fn main() -> Result<()> {
    let [_, key_file, station, trust, _, grant] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: member KEY_FILE STATION demo=KEY_ID tidings-grant-v1 GRANT".into());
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
    let settings = Settings::new(key)
        .station(station)
        .group(Group::new(realm, "demo/acme").pull_keys().token(grant))
        .configure(|config| config.trust(realm, realm_key));
    // Without a saved epoch, the node stores nothing and relies on the wall clock.
    let node = Endpoint::new(settings, None, now(), entropy()?)?;
    driver::run(node, Socket::new())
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
