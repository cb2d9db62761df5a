//! Chooses the station addresses to write into an invitation, so that the new member can connect
//! from its own host.
//!
//! `tidings invite` starts from the addresses in `operator.toml`, which may work only on this host,
//! and applies `--host` to them. If the folder has *untrusted stations*, which run elsewhere
//! without the realm's keys, members get their addresses instead.

use std::fmt::Display;
use std::net::{Ipv6Addr, SocketAddr};

use tidings_common::{StationAddress, WebSocketAddress};

use crate::commands::up::folder::Folder;
use crate::commands::up::untrusted::Untrusted;
use crate::commands::up::{last_start, reachable};
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;

/// The longest name in the DNS, with a colon and a port.
const MAX_HOST_BYTES: usize = 253 + 6;

#[derive(Debug)]
pub(super) struct Addresses {
    pub(super) stations: Vec<String>,
    pub(super) websocket: Option<WebSocketAddress>,
}

impl Addresses {
    /// The folder's untrusted stations if it has any, and otherwise the operator's `stations`. Only
    /// an invitation in JSON has a place for the WebSocket listener.
    pub(super) fn of(
        folder: &Folder,
        stations: Vec<String>,
        host: Option<&str>,
        as_json: bool,
    ) -> Result<Self, Failure> {
        let untrusted = Untrusted::of(folder)?;
        let Some(first) = untrusted.first() else {
            let settings = as_json.then(|| last_start::read(folder)).transpose()?;
            let listener = settings.and_then(|(_, settings)| settings.websocket.address);
            return Self::new(stations, listener, host);
        };
        let url = match host.map(str::trim) {
            None if as_json => untrusted_url(folder, first),
            None => None,
            Some(proxy) if as_json && WebSocketAddress::has_scheme(proxy) => Some(proxy.to_owned()),
            Some(_) => {
                return Err(refuse(format_args!(
                    "members use the untrusted station {}. omit it, or with --json name that station's proxy as wss://HOST/PATH",
                    first.name
                )));
            }
        };
        let websocket = url.map(|url| WebSocketAddress::parse(&url, Some(first.id)));
        Ok(Self {
            websocket: websocket.transpose().map_err(refuse)?,
            stations: untrusted.into_iter().map(|it| it.address).collect(),
        })
    }

    /// The first of `stations` is that of `up`, and `listener` is its WebSocket listener. `host`
    /// replaces the host of each that other hosts can reach, or names a proxy for the listener.
    pub(super) fn new(
        mut stations: Vec<String>,
        listener: Option<SocketAddr>,
        host: Option<&str>,
    ) -> Result<Self, Failure> {
        let Ok(own) = StationAddress::parse(&stations[0]) else {
            return Ok(Self {
                stations,
                websocket: None,
            });
        };
        let url = match host.map(str::trim) {
            None => {
                let is_local = own.sockets.iter().any(|socket| socket.ip().is_loopback());
                if own.secure && is_local && stations.len() == 1 {
                    log(
                        "warning: this invitation works only on this host. for another, invite with --host HOST, or change stations in its node.toml",
                    );
                }
                listener.map(local_url)
            }
            Some(proxy) if WebSocketAddress::has_scheme(proxy) => match listener {
                Some(_) => Some(proxy.to_owned()),
                None => {
                    return Err(refuse(
                        "a proxy's address needs --json, and an up with --websocket HOST:PORT",
                    ));
                }
            },
            Some(host) => {
                let (name, port) = split_host(host, "--host")?;
                let public = listener.filter(|bound| !bound.ip().is_loopback());
                match stations[0].split_once('@') {
                    Some((id, endpoint)) if own.secure => {
                        let port = port.or_else(|| endpoint.rsplit(':').next());
                        let port = port.unwrap_or_default();
                        stations[0] = format!("{id}@{name}:{port}");
                        StationAddress::parse(&stations[0]).map_err(refuse)?;
                    }
                    _ if public.is_some() => {}
                    _ if listener.is_some() => {
                        return Err(refuse(
                            "the station serves only this host. name a proxy as wss://HOST/PATH, or restart up with --listen tls://0.0.0.0:7400",
                        ));
                    }
                    _ => {
                        return Err(refuse(
                            "the station serves only this host. restart up with --listen tls://0.0.0.0:7400",
                        ));
                    }
                }
                // A port belongs to the TLS listener, if there is one.
                let port = port.filter(|_| !own.secure).map(str::to_owned);
                public.map(|bound| {
                    let port = port.unwrap_or_else(|| bound.port().to_string());
                    format!("ws://{name}:{port}/")
                })
            }
        };
        let websocket = url.map(|url| WebSocketAddress::parse(&url, own.pin));
        Ok(Self {
            stations,
            websocket: websocket.transpose().map_err(refuse)?,
        })
    }
}

fn untrusted_url(folder: &Folder, station: &Untrusted) -> Option<String> {
    let (listener, (host, _)) = (station.listener(folder)?, station.endpoint());
    if listener.ip().is_loopback() {
        log(format_args!(
            "warning: this WebSocket address works only on the host of {}. for a proxy there, invite with --host wss://HOST/PATH",
            station.name
        ));
        return Some(local_url(listener));
    }
    Some(format!("ws://{host}:{}/", listener.port()))
}

fn local_url(bound: SocketAddr) -> String {
    if bound.ip().is_unspecified() {
        log(
            "warning: this WebSocket address works only on this host. for another, invite with --host HOST",
        );
    }
    format!("ws://{}/", reachable(bound))
}

/// Returns the name as an address has it, and the port if there is one.
pub(super) fn split_host<'a>(
    host: &'a str,
    flag: &str,
) -> Result<(String, Option<&'a str>), Failure> {
    let is_allowed = |c: char| c.is_alphanumeric() || "-._:[]%".contains(c);
    if host.is_empty() || host.len() > MAX_HOST_BYTES || !host.chars().all(is_allowed) {
        return Err(Failure::usage(format!(
            "cannot use {flag}: write only a name or an IP address, and perhaps a port"
        )));
    }
    Ok(match (host.parse::<Ipv6Addr>(), host.rsplit_once(':')) {
        (Ok(ip), _) => (format!("[{ip}]"), None),
        (_, Some((name, port))) if !host.ends_with(']') => (name.to_owned(), Some(port)),
        _ => (host.to_owned(), None),
    })
}

fn refuse(why: impl Display) -> Failure {
    Failure::usage(format!("cannot use --host: {why}"))
}
