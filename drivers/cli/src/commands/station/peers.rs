//! Logs when a *peer*, another station of the mesh, connects, fails, falls behind or has different
//! access rules, so that the operator notices a fault between stations.

use std::collections::BTreeMap;

use serde_json::json;
use tidings::{NodeId, PeerStatus};
use tidings_common::PeerAddress;
use tidings_tokio::StationServer;
use tracing::Level;

use crate::commands::explain;
use crate::settings::station::StationPart;
use crate::terminal::stderr::log_event;

/// Logs each change in the state of a peer.
pub(super) struct PeerLog {
    peers: BTreeMap<NodeId, Peer>,
    /// The number of connected peers that was logged last.
    connected: usize,
    /// Whether this station has rules that a peer could undermine.
    is_restrictive: bool,
}

struct Peer {
    id: NodeId,
    /// The host and port.
    address: String,
    /// The state that was logged last.
    state: State,
    /// Whether the present backlog has been logged.
    is_behind: bool,
    /// The problem with the peer's rules that was logged last.
    rules: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    Connected,
    Failed(&'static str),
}

impl PeerLog {
    pub(super) fn new(settings: &StationPart) -> Self {
        let mut log = Self {
            peers: BTreeMap::new(),
            connected: 0,
            is_restrictive: false,
        };
        log.follow(settings);
        log
    }

    /// Takes over the peers and the rules of `settings`.
    pub(super) fn follow(&mut self, settings: &StationPart) {
        self.is_restrictive = settings.admission.is_restrictive();
        let mut earlier = std::mem::take(&mut self.peers);
        let peers = settings.peers.iter().filter_map(|text| {
            let id = PeerAddress::parse(text).ok()?.id();
            let mut peer = earlier.remove(&id).unwrap_or_else(|| Peer::new(id));
            text.trim()
                .rsplit_once('@')?
                .1
                .clone_into(&mut peer.address);
            Some((id, peer))
        });
        self.peers = peers.collect();
    }

    pub(super) fn update(&mut self, station: &StationServer) {
        if self.peers.is_empty() && self.connected == 0 {
            return;
        }
        let statuses = station.status().peers;
        for status in &statuses {
            if let Some(peer) = self.peers.get_mut(&status.id) {
                peer.update(status);
                peer.check_backlog(status);
                peer.check_rules(status, self.is_restrictive);
            }
        }
        let connected = statuses.iter().filter(|peer| peer.connected).count();
        if std::mem::replace(&mut self.connected, connected) != connected {
            let all = statuses.len();
            let message = format!("connected to {connected} of {all} peers");
            let fields = json!({ "code": "peers", "count": connected });
            log_event(Level::INFO, message, fields);
        }
    }
}

impl Peer {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            address: String::new(),
            state: State::Connecting,
            is_behind: false,
            rules: None,
        }
    }

    fn update(&mut self, status: &PeerStatus) {
        let state = match (status.connected, status.last_error) {
            (true, _) => State::Connected,
            (false, Some(reason)) => State::Failed(reason),
            (false, None) => State::Connecting,
        };
        if std::mem::replace(&mut self.state, state) == state {
            return;
        }
        match state {
            State::Connecting => {
                self.log(Level::INFO, "peer_reconnecting", None, "is reconnecting")
            }
            State::Connected => self.log(Level::INFO, "peer_connected", None, "is connected"),
            State::Failed(reason) => {
                let what = format!("is not connected: {reason}. {}", advice(reason));
                self.log(Level::WARN, "peer_failed", Some(reason), &what);
            }
        }
    }

    /// Logs the core's warning. Unlike its diagnostic, the status names every peer that is behind.
    fn check_backlog(&mut self, status: &PeerStatus) {
        if let Some((percent, limit)) = status.behind.filter(|_| !self.is_behind) {
            let what = format!(
                "is behind: its ring is {percent} % full, and an overflow causes a gap. restore the link, or raise {limit}"
            );
            self.log(Level::WARN, "near_limit", Some(limit), &what);
        }
        self.is_behind = status.behind.is_some();
    }

    fn check_rules(&mut self, status: &PeerStatus, is_restrictive: bool) {
        let problem = match status.same_rules {
            _ if !status.connected => return,
            Some(true) => None,
            Some(false) => Some("rules_differ"),
            None => is_restrictive.then_some("rules_unknown"),
        };
        if std::mem::replace(&mut self.rules, problem) == problem {
            return;
        }
        match problem {
            Some(reason) => {
                let what = format!(
                    "may not enforce the same rules: {reason}. {}",
                    advice(reason)
                );
                self.log(Level::WARN, "peer_rules", Some(reason), &what);
            }
            None if status.same_rules.is_none() => {}
            None => self.log(Level::INFO, "peer_rules", None, "has the same rules now"),
        }
    }

    fn log(&self, level: Level, code: &str, reason: Option<&str>, what: &str) {
        let (node, address) = (self.id.to_string(), &self.address);
        let fields = json!({ "code": code, "reason": reason, "node": node, "address": address });
        log_event(
            level,
            format_args!("peer {node:.8} at {address} {what}"),
            fields,
        );
    }
}

fn advice(reason: &str) -> &'static str {
    match reason {
        "not_accepted" => "list this station there with --peer, and check that station's log",
        "wrong_station" => "another key answers there; compare the address with tidings id KEYFILE",
        _ => explain::mesh_advice(reason).unwrap_or("retrying"),
    }
}
