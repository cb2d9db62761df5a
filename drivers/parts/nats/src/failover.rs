//! Warns if a station lists one server of a NATS cluster, and could not use another in its place.
//!
//! A server announces the others in its greeting, which precedes TLS. Anybody on the path could
//! name a server there that would then get the station's login, so the client takes only the
//! announcements that arrive inside TLS. Servers before 2.12 send those only when the cluster
//! changes. An announced server may also be unreachable, or have no certificate for its address.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use async_nats::{Client, ServerAddr, ServerInfo};

use crate::connection::{Connection, is_listed_or_local};
use crate::link::Link;

/// The most announced addresses that are tried. A server announces one for each interface.
const MAX_PROBES: usize = 32;

pub(crate) async fn check(link: Arc<Link>) {
    let connection = link.session().settings.clone();
    let [listed] = &connection.servers[..] else {
        return;
    };
    let client = link.client();
    let current = client.server_info();
    if !announces_others(&current, listed).await {
        return;
    }
    match find_other(&connection, &client, &current).await {
        Ok(()) => tracing::info!("the station can fail over to another NATS server"),
        Err(cause) => tracing::warn!(
            cause,
            "the station cannot fail over to the other servers that NATS announces; list them all in --backbone, or in `servers` of [station.backbone]"
        ),
    }
}

/// Whether the server announces an address to which the `listed` name does not lead. This may rest
/// on the greeting, because it decides only whether the station checks.
async fn announces_others(server: &ServerInfo, listed: &ServerAddr) -> bool {
    let known = Vec::from_iter(listed.socket_addrs().await.into_iter().flatten());
    let name = format!("{}:{}", listed.host(), listed.port());
    let is_known =
        |url: &String| *url == name || url.parse().is_ok_and(|it: SocketAddr| known.contains(&it));
    server.cluster.is_some() && !server.connect_urls.iter().all(is_known)
}

/// Logs in to the servers that the client has accepted, until one works that is not the `current`
/// one. Otherwise, returns the last failure.
async fn find_other(
    connection: &Connection,
    client: &Client,
    current: &ServerInfo,
) -> Result<(), String> {
    if connection.ignores_announced() {
        return Err("they would get the login without TLS, so list them as tls://".into());
    }
    let pool = client.server_pool().await.map_err(|it| it.to_string())?;
    let mut announced = Vec::from_iter(pool.into_iter().filter(|server| server.is_discovered));
    if connection.needs_loopback() && !announced.iter().all(is_listed_or_local) {
        announced.retain(is_listed_or_local);
        if announced.is_empty() {
            return Err("beyond loopback they need tls://, or --backbone-plaintext".into());
        }
    }
    announced.truncate(MAX_PROBES);
    let mut cause = String::from(match announced.is_empty() {
        true => "nats-server before 2.12 announces them only outside TLS",
        false => "no other server is running",
    });
    for server in announced {
        match probe(connection, server.addr).await {
            Ok(found) if found.server_id != current.server_id => return Ok(()),
            Ok(_) => {}
            Err(failure) => cause = failure,
        }
    }
    Err(cause)
}

/// Connects to an announced server by the rules that the station's client would apply to it.
async fn probe(connection: &Connection, server: ServerAddr) -> Result<ServerInfo, String> {
    // The pool has the scheme `tls` for each server that was announced inside TLS.
    let is_verifiable = server.tls_required() || server.host().parse::<IpAddr>().is_ok();
    let client = connection.only(&server).connect(drop).await;
    let found = client.map_err(|error| error.to_string())?.server_info();
    match found.tls_required && !is_verifiable {
        true => Err("a server that needs TLS is announced by its name outside TLS".into()),
        false => Ok(found),
    }
}
