//! Finds out whether TLS or a setting keeps a running station from reconnecting to NATS.
//!
//! async-nats reports most failed handshakes of a reconnection only as "IO error". A first
//! connection returns the whole error, so this makes such connections during an outage, as a
//! starting station would.

use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use crate::connection::Connection;
use crate::health::Source;
use crate::{BackboneError, Health};

/// A failover ends within this time.
const FIRST_PROBE_AFTER: Duration = Duration::from_secs(1);
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// A client keeps the order of the handshake with which it began.
const CHANGED_ORDER: BackboneError = BackboneError::Setting(
    "NATS has changed its handshake_first; restart the station, or set that key to auto",
);

/// Keeps the problem `Source::Tls` up to date, until the sender of `is_connected` is dropped.
pub(crate) async fn explain(
    connection: Connection,
    mut is_connected: watch::Receiver<bool>,
    health: Health,
) {
    while is_connected.wait_for(|up| !up).await.is_ok() {
        let has_ended = tokio::select! {
            biased;
            connected = is_connected.wait_for(|up| *up) => connected.is_err(),
            never = probe(&connection, &health) => match never {},
        };
        health.clear(&Source::Tls);
        if has_ended {
            return;
        }
    }
}

async fn probe(connection: &Connection, health: &Health) -> Infallible {
    sleep(FIRST_PROBE_AFTER).await;
    loop {
        match tls_failure(connection).await {
            Some(error) if health.raise(Source::Tls, error.to_string(), None) => {
                tracing::error!("{error}");
            }
            Some(_) => {}
            None => health.clear(&Source::Tls),
        }
        sleep(PROBE_INTERVAL).await;
    }
}

/// Tries each listed server alone, because the client would return only the error of the last one.
/// Returns `None` if a server works, because the outage then ends without an operator.
async fn tls_failure(connection: &Connection) -> Option<BackboneError> {
    let mut failure = None;
    for server in &connection.servers {
        let attempt = |settings: Connection| async move {
            settings.connect(drop).await.map(|_| settings.tls_first)
        };
        match connection.only(server).in_either_order(attempt).await {
            Ok(tls_first) if tls_first == connection.tls_first => return None,
            Ok(_) => failure = Some(CHANGED_ORDER),
            Err(error @ (BackboneError::Tls(_) | BackboneError::Setting(_))) => {
                failure = Some(error)
            }
            Err(_) => {}
        }
    }
    failure
}
