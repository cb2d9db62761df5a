//! Creates a client from C's settings, or from an invitation or an address.

use tidings::crypto::SecretKey;
use tidings::{Batches, Client, ClientConfig, Duration, Entropy, NodeId, Now, Seed};
use tidings_common::files::NodeConfig;
use tidings_common::{StationAddress, generate_key, generate_seeds};
use tidings_json::Invitation;
use tidings_tls::{NodeKey, Session, Tls};

use crate::failure::{Failure, Result};
use crate::{TidingsConfig, TidingsNodeId};

/// The addresses of a client's stations. A client from a `TidingsConfig` knows none.
#[derive(Default)]
pub(crate) struct Stations {
    addresses: Vec<StationAddress>,
    /// The same addresses as they were written.
    texts: Vec<String>,
    tls: Option<Tls>,
}

impl Stations {
    /// A new session, if the station's address asks for TLS.
    pub(crate) fn session(&self, index: usize) -> Result<Option<Session>> {
        let address = self.addresses.get(index);
        let session = address.map_or(Ok(None), |address| address.session(self.tls.as_ref()));
        session.map_err(Failure::refused)
    }

    /// The host without brackets, and the port.
    pub(crate) fn place(&self, index: usize) -> Option<(String, u16)> {
        let address = self.addresses.get(index)?;
        // Only the checked result of a lookup keeps a plain link on this host.
        if let Some(socket) = address.sockets.first().filter(|_| !address.secure) {
            return Some((socket.ip().to_string(), socket.port()));
        }
        let (_, place) = self
            .texts
            .get(index)?
            .trim()
            .trim_end_matches('/')
            .rsplit_once('@')?;
        let (host, port) = place.rsplit_once(':')?;
        Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
    }
}

pub(crate) fn from_config(
    config: &TidingsConfig,
    stations: &[TidingsNodeId],
    resend_for_ms: u64,
    now: Now,
) -> Result<(Client, Stations)> {
    if config.secret_key == [0; 32] || config.entropy == [0; 32] {
        return Err(Failure::refused(
            "fill secret_key and entropy with random bytes",
        ));
    }
    if stations.is_empty() {
        return Err(Failure::refused("name at least one station"));
    }
    let mut settings = ClientConfig::new(SecretKey::from_seed(config.secret_key))
        .allow_local(config.allow_local)
        .last_epoch(config.last_epoch)
        .batches(Batches::Sign);
    if resend_for_ms > 0 {
        settings = settings.resend_for(Duration::from_millis(resend_for_ms));
    }
    for TidingsNodeId { bytes } in stations {
        settings = settings.station((*bytes != [0; 32]).then(|| NodeId::new(*bytes)));
    }
    let settings = settings.build().map_err(Failure::refused)?;
    let mut entropy = Entropy::from_os(config.entropy);
    let client = Client::new(settings, Seed::new(entropy.draw()), entropy, now);
    Ok((client, Stations::default()))
}

/// `NodeSettings` would start the client on a clock of its own, and not on the caller's.
pub(crate) fn from_target(
    target: &str,
    own_key: Option<&[u8; 32]>,
    last_epoch: u64,
    now: Now,
) -> Result<(Client, Stations)> {
    let (node, key) = read_target(target, own_key)?;
    let group = node.joined_group(key.node_id()).map_err(Failure::refused)?;
    let key = NodeKey::new(key);
    let mut settings = node.core(ClientConfig::new(key.clone()).batches(Batches::Sign));
    let mut addresses = Vec::new();
    for text in &node.stations {
        let address = StationAddress::parse(text).map_err(Failure::refused)?;
        address.is_none_of(&addresses).map_err(Failure::refused)?;
        settings = settings.station(address.pin);
        addresses.push(address);
    }
    let settings = settings
        .allow_local(addresses.iter().any(|address| !address.secure))
        .last_epoch(last_epoch)
        .resend_for(NodeConfig::RESEND_FOR);
    let settings = settings.build().map_err(Failure::refused)?;
    let (seed, entropy) = generate_seeds().map_err(Failure::refused)?;
    let mut client = Client::new(settings, seed, entropy, now);
    if let Some(group) = group {
        client.join_group(now, group)?;
    }
    let tls = Some(Tls::new(&key).map_err(Failure::refused)?);
    Ok((
        client,
        Stations {
            addresses,
            texts: node.stations,
            tls,
        },
    ))
}

fn read_target(target: &str, own_key: Option<&[u8; 32]>) -> Result<(NodeConfig, SecretKey)> {
    if own_key == Some(&[0; 32]) {
        return Err(Failure::refused(
            "fill secret_key with random bytes, or pass NULL",
        ));
    }
    let own_key = own_key.map(|seed| SecretKey::from_seed(*seed));
    if Invitation::is_json(target) {
        let node = NodeConfig::from_invitation(target).map_err(Failure::refused)?;
        let key = own_key.or_else(|| Invitation::parse(target).ok()?.key());
        let no_key = || Failure::refused("the invitation has no key: pass the invited secret_key");
        return Ok((node, key.ok_or_else(no_key)?));
    }
    // The text may be a damaged invitation with a key, so this error does not quote it.
    if !target.contains(':') || target.trim().contains(['"', '\n']) {
        return Err(Failure::refused(
            "the target is no address and no invitation: pass tls://NODE_ID@HOST:PORT, or the output of tidings invite --json",
        ));
    }
    let mut node = NodeConfig::default();
    node.stations.push(target.to_owned());
    let key = own_key.map_or_else(generate_key, Ok);
    Ok((node, key.map_err(Failure::refused)?))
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
            let addresses = vec![StationAddress::parse(&text).unwrap()];
            let (texts, tls) = (vec![text], None);
            let place = Stations {
                addresses,
                texts,
                tls,
            }
            .place(0);
            assert_eq!(place, Some((host.to_owned(), 7400)));
        }
    }
}
