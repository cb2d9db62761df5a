//! Checks the origins and the proxies of a station's WebSocket listener, and logs its address.

use std::net::Ipv4Addr;

pub(crate) use tidings_common::station::settings::websocket::{WebSocketSettings, address};
use tidings_tokio::{StationServer, WebSocketError, WebSocketListener};

use crate::terminal::stderr::log;

/// Logs the address for pages. `HOST` replaces an unspecified IP address.
pub(crate) fn log_address(settings: &WebSocketSettings, station: &StationServer) {
    let Some(bound) = station.websocket_addr() else {
        return;
    };
    let place = match bound.ip().is_unspecified() {
        true => format!("HOST:{}", bound.port()),
        false => bound.to_string(),
    };
    log(format_args!("WebSocket at ws://{}@{place}/", station.id()));
    if settings.origins.is_empty() {
        log("warning: no page may connect. add its site with --websocket-origin ORIGIN");
    }
}

pub(super) fn origin(text: &str) -> Result<String, String> {
    checked(text, WebSocketListener::origin)
}

pub(super) fn proxy(text: &str) -> Result<String, String> {
    checked(text, WebSocketListener::trusted_proxy)
}

fn checked(
    text: &str,
    add: fn(WebSocketListener, &str) -> Result<WebSocketListener, WebSocketError>,
) -> Result<String, String> {
    let trial = WebSocketListener::new((Ipv4Addr::LOCALHOST, 0).into());
    let added = add(trial, text).map_err(|error| error.to_string());
    added.map(|_| text.trim().to_owned())
}
