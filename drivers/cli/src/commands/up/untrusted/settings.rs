//! Generates the `station.toml` for an untrusted station, which serves a realm from another host
//! without having its keys.
//!
//! The file is derived from the settings in the folder of `tidings up`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tidings_common::station::startup::RELAY_HEAD;
use toml_edit::{Array, DocumentMut, Item, Table, Value, value};

use super::Untrusted;
use crate::commands::up::folder::Folder;
use crate::commands::up::issuers::Realm;
use crate::commands::up::last_start;
use crate::files::tomlfile;
use crate::terminal::exit::Failure;
use crate::values::realm;

/// The keys that concern only the host of `up`.
const LOCAL_KEYS: [&str; 6] = [
    "backbone",
    "extend_grants",
    "keep_keys",
    "mesh_name",
    "metrics",
    "peers",
];

/// The keys that an untrusted station gets. None of them holds a secret.
const SHARED_KEYS: &[&str] = &[
    "admit",
    "connection_limits",
    "data",
    "gateways",
    "interest_interval",
    "keep",
    "keep_bytes",
    "keep_full",
    "keep_last",
    "keep_quota",
    "key",
    "limits",
    "listen",
    "max_frame",
    "may_publish",
    "may_subscribe",
    "pin",
    "presence",
    "probe_every",
    "sealed",
    "slow_subscribers",
    "trust",
    "trusted_proxies",
    "websocket",
    "websocket_origins",
];

impl Untrusted {
    /// The text of its `station.toml`, with the folder's present retention, permissions and limits.
    pub(crate) fn settings(&self, folder: &Folder, realm: &Realm) -> Result<String, Failure> {
        let (own, settings) = last_start::read(folder)?;
        let name = realm::name(None, &realm.group);
        let checked = settings.admission.check_private(name);
        checked.map_err(|why| Failure::usage(format!("cannot serve realm {name:?}: {why}")))?;

        let mut station = own.get("station").map(bare_table).unwrap_or_default();
        station.retain(|key, _| !LOCAL_KEYS.contains(&key));
        // A key in neither list might hold a secret, or might be a rule that must not get lost.
        if let Some((key, _)) = station.iter().find(|(key, _)| !SHARED_KEYS.contains(key)) {
            return Err(Failure::usage(format!(
                "cannot give the setting {key} to an untrusted station. remove it from {}",
                folder.station_file().display()
            )));
        }
        let (host, port) = self.endpoint();
        let listen = SocketAddr::new(listen_ip(host), port.parse().unwrap_or_default());
        station["listen"] = value(format!("tls://{listen}"));
        station["key"] = value("station.key");
        station["data"] = value("data");
        // Its own log may remember another policy, and its release may have another default.
        station["keep_full"] = value(match settings.keep.refuses_when_full() {
            Some(false) => "evict",
            _ => "refuse",
        });
        if let Some(mut listener) = settings.websocket.address {
            if listener.port() == listen.port() {
                return Err(Failure::usage(format!(
                    "cannot use port {port} for {}: the WebSocket listener has it. choose another",
                    self.name
                )));
            }
            // Behind a proxy, a listener on loopback stays there.
            if settings.websocket.proxies.is_empty() || !listener.ip().is_loopback() {
                listener.set_ip(listen.ip());
            }
            station["websocket"] = value(listener.to_string());
        }
        station.sort_values();
        let mut document = DocumentMut::new();
        document.insert("station", Item::Table(station));
        Ok(format!("{RELAY_HEAD}{document}"))
    }

    /// The WebSocket listener in the settings that it was last given.
    pub(crate) fn listener(&self, folder: &Folder) -> Option<SocketAddr> {
        let text = tomlfile::read_config(&self.settings_file(folder)).ok()?;
        let document = text.parse::<DocumentMut>().ok()?;
        let listener = document.get("station")?.get("websocket")?;
        listener.as_str()?.parse().ok()
    }
}

/// A rented host often does not have its public address itself, so it listens on all.
fn listen_ip(host: &str) -> IpAddr {
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => ip,
        Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        _ if host.eq_ignore_ascii_case("localhost") => Ipv4Addr::LOCALHOST.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    }
}

/// Copies a table without the operator's comments, which are not meant for the other host.
fn bare_table(table: &Item) -> Table {
    let entries = table.as_table_like().into_iter().flat_map(|it| it.iter());
    let entries = entries.map(|(key, item)| match item.as_value() {
        Some(plain) if !item.is_table_like() => (key, value(bare_value(plain))),
        _ => (key, Item::Table(bare_table(item))),
    });
    entries.collect()
}

fn bare_value(plain: &Value) -> Value {
    let mut bare = match plain {
        Value::Array(list) => Array::from_iter(list.iter().map(bare_value)).into(),
        other => other.clone(),
    };
    bare.decor_mut().clear();
    bare
}

#[cfg(test)]
mod tests {
    use tidings_common::station::StationFile;

    use super::*;

    #[test]
    fn a_program_reads_exactly_the_keys_that_an_untrusted_station_gets() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = |key: &str| {
            std::fs::write(&file, format!("[station]\n{key} = true\n")).unwrap();
            StationFile::load(&file).unwrap_err().to_string()
        };
        let unknown = error("something_else");
        let mut known = Vec::from_iter(unknown.split_once("are: ").unwrap().1.split(", "));
        known.sort_unstable();
        assert_eq!(known, SHARED_KEYS);
        for key in LOCAL_KEYS {
            assert!(error(key).contains("only the command reads"), "{key}");
        }
    }
}
