//! Turns an invitation into the settings of an `Endpoint`, by the steps of WIRE.md section 17.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::Ipv4Addr;

use super::{Invitation, parse_seed};
use crate::crypto::SecretKey;
use crate::endpoint::{Address, Settings, address};
use crate::grant::Grant;
use crate::{Group, NodeId, RealmId, Token};

/// Why an invitation or a key cannot be used. The message names the next step, and never quotes the
/// text. `Debug` writes the same message, because `main` prints that form.
#[derive(Clone, PartialEq, Eq)]
pub struct InvitationError {
    subject: &'static str,
    reason: String,
}

impl fmt::Display for InvitationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot use the {}: {}", self.subject, self.reason)
    }
}

impl fmt::Debug for InvitationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for InvitationError {}

/// Reads the text of a key file, as `tidings keygen` writes it.
///
/// # Errors
/// The text is not a whole key.
pub fn parse_key(text: &str) -> Result<SecretKey, InvitationError> {
    let seed = parse_seed(text).map_err(|reason| InvitationError {
        subject: "key",
        reason: reason.into(),
    });
    Ok(SecretKey::from_seed(*seed?))
}

impl Settings {
    /// Reads the output of `tidings invite --json`, which may have 1 MiB. The node then dials the
    /// invitation's stations, trusts its realm and pulls the keys of its group. This needs the
    /// feature `invitation`.
    ///
    /// An invitation that was made with `--id` holds no key, and neither does a pass. For those,
    /// give the invited `key`, for example from [`parse_key`].
    ///
    /// This call checks no dates, so it works before a device has the time. The node reports an
    /// expired grant or pass when it asks for keys.
    ///
    /// # Errors
    /// The text is not a whole invitation, the key is missing, or the invitation is another key's.
    pub fn from_invitation(text: &str, key: Option<SecretKey>) -> Result<Self, InvitationError> {
        let settings = Invitation::parse(text).and_then(|it| Ok(it.settings(key)?));
        settings.map_err(|reason| InvitationError {
            subject: "invitation",
            reason,
        })
    }
}

impl Invitation {
    fn settings(self, key: Option<SecretKey>) -> Result<Settings, &'static str> {
        let key = key.or_else(|| self.key());
        let key = key.ok_or("it has no key. open it with the key whose id was invited")?;
        if !self.is_for(key.node_id()) {
            return Err("it is for another node. open it with the key whose id was invited");
        }
        let is_trusted = |realm: &RealmId| self.trust.iter().any(|(it, _)| it == realm);
        let realm = RealmId::of_topic(&self.group).filter(is_trusted);
        let realm = realm.ok_or("its field trust lacks the realm of its group. copy it again")?;

        let mut settings = Settings::new(key);
        for station in &self.stations {
            let (id, address) = parse_station(station)?;
            settings = settings.pinned_station(id, address);
        }
        for (realm, key) in self.trust {
            settings = settings.configure(|config| config.trust(realm, key));
        }
        for filter in self.unsealed {
            settings = settings.configure(|config| config.unsealed(filter));
        }
        let pass = self.pass.iter().flat_map(|pass| pass.as_bytes());
        let token = Vec::from_iter(pass.chain(self.grants.iter().flatten()).copied());
        let group = Group::new(realm, self.group).pull_keys();
        Ok(settings.group(group.token(Token::new(token))))
    }

    fn is_for(&self, node: NodeId) -> bool {
        let mut grants = self
            .grants
            .iter()
            .flat_map(|it| Grant::decode_unverified(it));
        match &self.pass {
            Some(pass) => pass.contents().node == node,
            None => grants.any(|grant| grant.audience == node),
        }
    }
}

fn parse_station(text: &str) -> Result<(Option<NodeId>, Address), &'static str> {
    let parts = address::split(text);
    let parts = parts.or(Err(
        "a station's address was edited. write tls://NODE_ID@HOST:PORT",
    ));
    let (id, host, port) = match parts? {
        (true, Some(id), host, port) => return Ok((Some(id), Address::tls(id, host, port))),
        (_, id, host, port) => (id, host, port),
    };
    // The core resolves no names, and a plain link must be known to stay on this host.
    let ip = match host.eq_ignore_ascii_case("localhost") {
        true => Some(Ipv4Addr::LOCALHOST.into()),
        false => host.parse().ok(),
    };
    let local = ip.and_then(|ip| Address::local(core::net::SocketAddr::new(ip, port)));
    let remote = "a station without TLS is not on this host. write tls://NODE_ID@HOST:PORT";
    Ok((id, local.ok_or(remote)?))
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn a_station_is_pinned_and_a_plain_one_must_be_on_this_host() {
        let id = NodeId::new([7; 32]);
        let local = |text: &str| Address::local(text.parse().unwrap()).unwrap();
        for (text, pin, address) in [
            (
                format!("tls://{id}@example.org:1"),
                Some(id),
                Address::tls(id, "example.org", 1),
            ),
            (
                format!("tls://{id}@[2001:db8::1]:1"),
                Some(id),
                Address::tls(id, "2001:db8::1", 1),
            ),
            (format!("tcp://{id}@[::1]:1"), Some(id), local("[::1]:1")),
            ("tcp://localhost:1".into(), None, local("127.0.0.1:1")),
        ] {
            assert_eq!(parse_station(&text), Ok((pin, address)));
        }
        for text in [
            "tcp://192.0.2.1:1",
            "tcp://example.org:1",
            "tls://example.org:1",
            "::1",
        ] {
            assert!(parse_station(text).is_err(), "{text}");
        }
    }
}
