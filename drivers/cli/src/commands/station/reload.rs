//! Applies the *peers* (the other stations of the mesh) and the access rules of a changed
//! configuration file, so that an operator can change them without a restart.
//!
//! With `--reload`, a running station does this on SIGHUP. It first checks that it could have
//! started with the new peers and rules. If not, it logs why and changes nothing. Any other changed
//! setting causes a warning that it needs a restart.

use serde_json::json;
use tidings::NodeId;
use tidings_common::PeerAddress;
use tidings_common::station::StationLog;
use tidings_common::station::settings::deployment::reload_refusal;
use tidings_common::station::startup::warn_of_rules;
use tidings_tokio::StationServer;
use tracing::Level;

use super::StationArgs;
use crate::settings::station::StationPart;
use crate::startup::station::NO_MESH_KEY;
use crate::terminal::exit::Failure;
use crate::terminal::signals::Hangups;
use crate::terminal::stderr::log_event;

pub(super) struct Reloader {
    pub(super) hangups: Hangups,
    /// The flags, which override the file at each reload too.
    pub(super) args: StationArgs,
    /// The settings of the start. All but the peers and the rules stay in force.
    pub(super) initial: StationPart,
    pub(super) has_key_file: bool,
}

impl Reloader {
    /// Reads the file, applies it and logs the result. Returns the settings if they are valid.
    pub(super) fn reload(&self, station: &StationServer, log: &StationLog) -> Option<StationPart> {
        let result = self.args.clone().into_settings().and_then(|mut settings| {
            self.apply(station, &mut settings, log)?;
            Ok(settings)
        });
        result.inspect_err(|why| log.reload_failed(why)).ok()
    }

    fn apply(
        &self,
        station: &StationServer,
        settings: &mut StationPart,
        log: &StationLog,
    ) -> Result<(), Failure> {
        // The station keeps its listeners and its stores, whatever the file now says about them.
        settings.admission.is_exposed = self.initial.admission.is_exposed;
        let peers = self.check(station, &settings.peers)?;
        let withdrawn = (self.args.access)
            .reload(&station.handle(), &settings.admission)
            .map_err(|error| Failure::usage(reload_refusal(&error)))?;
        let (added, removed) = replace_peers(station, &peers);
        warn_of_rules(settings, log);
        log.restart_needed(&self.initial.changed_keys(settings));
        let message = format!(
            "reloaded: peers added {added}, peers removed {removed}, subscriptions withdrawn {withdrawn}"
        );
        let fields = json!({
            "code": "reloaded", "added": added, "removed": removed, "withdrawn": withdrawn,
        });
        log_event(Level::INFO, message, fields);
        Ok(())
    }

    /// Checks that the station could have started with these peers. Returns all but itself.
    fn check<'a>(
        &self,
        station: &StationServer,
        addresses: &'a [String],
    ) -> Result<Vec<(NodeId, &'a str)>, Failure> {
        let refuse = |why: &dyn std::fmt::Display| Failure::usage(why.to_string());
        if !addresses.is_empty() && self.initial.backbone.is_requested() {
            return Err(refuse(&"a backbone replaces the mesh. remove the peers"));
        }
        if !addresses.is_empty() && !self.has_key_file {
            return Err(refuse(&NO_MESH_KEY));
        }
        let mut peers = Vec::new();
        for address in addresses {
            let peer = PeerAddress::parse(address).map_err(|error| refuse(&error))?;
            if peer.id() != station.id() {
                peers.push((peer.id(), address.as_str()));
            }
        }
        let listen = station.address().replace(&format!("{}@", station.id()), "");
        let others = peers.iter().map(|(_, address)| *address);
        let tried = self.initial.try_peers(&listen, others);
        tried.map(|()| peers).map_err(Failure::usage)
    }
}

/// Returns the numbers of added and of removed peers. A peer that stays keeps its link.
fn replace_peers(station: &StationServer, peers: &[(NodeId, &str)]) -> (usize, usize) {
    let (mut added, mut removed) = (0, 0);
    for old in station.status().peers {
        if peers.iter().all(|(id, _)| *id != old.id) {
            removed += usize::from(station.remove_peer(old.id));
        }
    }
    for (id, address) in peers {
        match station.add_peer(address) {
            Ok(is_new) => added += usize::from(is_new),
            // A host name may have stopped resolving since the check.
            Err(error) => {
                let message = format!("cannot add the peer {address}: {error}. reload again");
                let fields = json!({ "code": "peer_failed", "node": id.to_string() });
                log_event(Level::ERROR, message, fields);
            }
        }
    }
    (added, removed)
}
