//! The settings of `--alone`, with which a copy of a station runs beside the original.
//!
//! Such a run is a *drill*, in which an operator tries out a backup. The copy has the original's
//! key and configuration, so these functions keep it from taking the original's ports, joining its
//! mesh or writing to its log in NATS, the *backbone*.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use tidings::RealmId;
use tidings_store::internal::logs::log_file;

use crate::settings::backbone::BackboneSettings;
use crate::settings::keep::KeepSettings;
use crate::settings::station::StationPart;

/// Gives up the ports of the configuration file, which the original may hold.
pub(super) fn release_ports(settings: &mut StationPart) {
    let is_secure = settings
        .listen_address()
        .is_some_and(|listen| listen.secure);
    settings.listen = Some(on_loopback(is_secure, 0));
    settings.metrics = None;
    if let Some(address) = &mut settings.websocket.address {
        address.set_port(0);
    }
}

/// Serves the logs that a backup has downloaded from the backbone, beside the `config` file.
pub(super) fn use_download(settings: &mut StationPart, config: Option<&Path>) {
    let Some(data) = config.map(|file| file.with_file_name("data")) else {
        return;
    };
    let names = Vec::from_iter(settings.keep.realms().into_keys().map(String::from));
    let has_log = |name: &String| log_file(&data, RealmId::of_name(name)).exists();
    if settings.backbone.is_requested() && names.iter().any(has_log) {
        settings.backbone = BackboneSettings::default();
        settings.admission.data = Some(data);
        // The logs remember the limits of their streams, which may be wider than this host's.
        settings.keep = KeepSettings::default();
        settings
            .keep
            .keep
            .extend(names.into_iter().map(|name| (name, None)));
    }
}

/// Removes every way to other stations, and moves all listeners to loopback.
pub(super) fn isolate(settings: &mut StationPart) {
    // The backbone has the logs of such a station.
    if settings.backbone.is_requested() && settings.admission.data.is_none() {
        settings.keep = KeepSettings::default();
    }
    settings.backbone = BackboneSettings::default();
    settings.peers.clear();
    // A backup keeps its mark, so that only the real start on it gives readers a gap.
    settings.core.set("alone", [true], tidings::internal::drill);
    // Nodes take stations with the same name for interchangeable.
    settings.mesh_name = None;
    // The start explains an address that does not parse.
    if let Some(listen) = settings
        .listen_address()
        .filter(|listen| is_exposed(&listen.socket))
    {
        settings.listen = Some(on_loopback(listen.secure, listen.socket.port()));
    }
    let confine = |address: &mut Option<SocketAddr>| {
        if let Some(address) = address.as_mut().filter(|at| is_exposed(at)) {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
    };
    confine(&mut settings.metrics);
    confine(&mut settings.websocket.address);
}

fn is_exposed(address: &SocketAddr) -> bool {
    !address.ip().is_loopback()
}

fn on_loopback(is_secure: bool, port: u16) -> String {
    let scheme = if is_secure { "tls" } else { "tcp" };
    format!("{scheme}://127.0.0.1:{port}")
}
