//! Creates the *endpoint* (a client without I/O) for the constructors of the C interface. It starts
//! from a `TidingsConfig`, a station's address, or an *invitation*, the JSON with which a node
//! joins a private realm.

use tidings::crypto::SecretKey;
use tidings::endpoint::{Endpoint, Settings};
use tidings::internal::endpoint as internal;
use tidings::tls::NodeKey;
use tidings::{Batches, ClientConfig, Duration, Entropy, NodeId, Now};
use tidings_common::files::NodeConfig;
use tidings_common::internal::{granted_settings, parse_target};
use tidings_common::{Clock, Target, generate_seeds};

use crate::failure::{Failure, Result};
use crate::{TidingsConfig, TidingsNodeId};

pub(crate) fn from_config(
    config: &TidingsConfig,
    stations: &[TidingsNodeId],
    resend_for_ms: u64,
    now: Now,
) -> Result<Endpoint> {
    if config.secret_key == [0; 32] || config.entropy == [0; 32] {
        return Err(Failure::refused(
            "fill secret_key and entropy with random bytes",
        ));
    }
    if stations.is_empty() {
        return Err(Failure::refused("name at least one station"));
    }
    let key = NodeKey::new(SecretKey::from_seed(config.secret_key));
    let mut settings = ClientConfig::new(key.clone())
        .allow_local(config.allow_local)
        .batches(Batches::Sign)
        .resend_for(Duration::from_millis(resend_for_ms));
    for TidingsNodeId { bytes } in stations {
        settings = settings.station((*bytes != [0; 32]).then(|| NodeId::new(*bytes)));
    }
    // Only the caller knows where these stations are.
    let settings = internal::settings(key, settings, Vec::new());
    start(
        settings,
        config.last_epoch,
        now,
        Entropy::from_os(config.entropy),
    )
}

pub(crate) fn from_target(
    target: &str,
    own_key: Option<&[u8; 32]>,
    last_epoch: u64,
    now: Now,
) -> Result<Endpoint> {
    let settings = Target::from(read_target(target, own_key)?).settings();
    // As the header says, this call reads the system's date. It checks the grants by it.
    let date = Clock::start().now().wall;
    let settings = settings.and_then(|settings| granted_settings(settings, date));
    let (_, entropy) = generate_seeds().map_err(Failure::refused)?;
    start(
        settings.map_err(Failure::refused)?,
        last_epoch,
        now,
        entropy,
    )
}

/// The caller stores `tidings_last_epoch` itself, so the endpoint never asks for that.
fn start(settings: Settings, last_epoch: u64, now: Now, entropy: Entropy) -> Result<Endpoint> {
    let settings = settings.configure(|config| config.last_epoch(last_epoch));
    Endpoint::new(settings, None, now, entropy).map_err(Failure::refused)
}

fn read_target(target: &str, own_key: Option<&[u8; 32]>) -> Result<NodeConfig> {
    if own_key == Some(&[0; 32]) {
        return Err(Failure::refused(
            "fill secret_key with random bytes, or pass NULL",
        ));
    }
    // The text may be a damaged invitation with a key, so this error does not quote it.
    let Some(node) = parse_target(target) else {
        return Err(Failure::refused(
            "the target is no address and no invitation: pass tls://NODE_ID@HOST:PORT, or the output of tidings invite --json",
        ));
    };
    let node = node.map_err(Failure::refused)?;
    match own_key {
        Some(seed) => Ok(node.with_key(SecretKey::from_seed(*seed))),
        None if node.group.is_some() && !node.has_key() => Err(Failure::refused(
            "the invitation has no key: pass the invited secret_key",
        )),
        None => Ok(node),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_yields_what_getaddrinfo_takes() {
        let id = "ab".repeat(32);
        for (text, host) in [
            (format!("tls://{id}@example.org:7400"), "example.org"),
            (format!(" {id}@[fe80::1%eth0]:7400/\n"), "fe80::1%eth0"),
            ("tcp://[::1]:7400".to_owned(), "::1"),
            ("127.0.0.1:7400".to_owned(), "127.0.0.1"),
        ] {
            let endpoint = from_target(&text, None, 0, Clock::start().now())
                .ok()
                .unwrap();
            let address = endpoint.address(tidings::StationRef(0)).unwrap();
            assert_eq!((address.host.as_str(), address.port), (host, 7400));
        }
    }
}
