//! Logs when a *peer*, another station of the mesh, connects, fails, falls behind or has different
//! access rules, so that the operator notices a fault between stations.

use std::collections::BTreeMap;

use serde_json::json;
use tidings::{NodeId, PeerStatus, Station};
use tracing::Level;

use super::{MESH, Output};
use crate::PeerAddress;

/// Logs each change in the state of a peer.
#[derive(Debug)]
pub(super) struct PeerLog {
    peers: BTreeMap<NodeId, Peer>,
    /// The host and port of each peer, as far as the log has been told.
    addresses: BTreeMap<NodeId, String>,
    /// The number of connected peers that was logged last.
    connected: usize,
    /// Whether this station has rules that a peer could undermine.
    is_restrictive: bool,
    /// Whether the station may have peers that the last update did not find.
    pub(super) may_have_more: bool,
}

#[derive(Debug)]
struct Peer {
    id: NodeId,
    /// The host and port.
    address: Option<String>,
    /// The state that was logged last.
    state: State,
    /// Whether the present backlog has been logged.
    is_behind: bool,
    /// The problem with the peer's rules that was logged last.
    rules: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Connecting,
    Connected,
    Failed(&'static str),
}

impl PeerLog {
    pub(super) fn new() -> Self {
        Self {
            peers: BTreeMap::new(),
            addresses: BTreeMap::new(),
            connected: 0,
            is_restrictive: true,
            may_have_more: true,
        }
    }

    /// Takes over the peers' addresses, and whether the station's rules refuse anything.
    pub(super) fn follow(&mut self, addresses: &[String], is_restrictive: bool) {
        let addresses = addresses.iter().filter_map(|text| {
            let (_, place) = text.trim().rsplit_once('@')?;
            Some((PeerAddress::parse(text).ok()?.id(), place.to_owned()))
        });
        self.addresses = addresses.collect();
        (self.is_restrictive, self.may_have_more) = (is_restrictive, true);
    }

    pub(super) fn update(&mut self, station: &Station, out: &Output) {
        // A status lists every link, which is too much work for a station without peers.
        if !std::mem::take(&mut self.may_have_more) && self.peers.is_empty() {
            return;
        }
        let (statuses, mut earlier) = (station.status().peers, std::mem::take(&mut self.peers));
        for status in &statuses {
            let id = status.id;
            let mut peer = earlier.remove(&id).unwrap_or_else(|| Peer::new(id));
            peer.address = self.addresses.get(&id).cloned();
            peer.update(status, out);
            peer.check_backlog(status, out);
            peer.check_rules(status, self.is_restrictive, out);
            self.peers.insert(id, peer);
        }
        let connected = statuses.iter().filter(|peer| peer.connected).count();
        if std::mem::replace(&mut self.connected, connected) != connected {
            let all = statuses.len();
            let message = format!("connected to {connected} of {all} peers");
            let fields = json!({ "code": "peers", "count": connected });
            out.event(Level::INFO, message, fields);
        }
    }
}

impl Peer {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            address: None,
            state: State::Connecting,
            is_behind: false,
            rules: None,
        }
    }

    fn update(&mut self, status: &PeerStatus, out: &Output) {
        let state = match (status.connected, status.last_error) {
            (true, _) => State::Connected,
            (false, Some(reason)) => State::Failed(reason),
            (false, None) => State::Connecting,
        };
        if std::mem::replace(&mut self.state, state) == state {
            return;
        }
        match state {
            State::Connecting => self.log(
                out,
                Level::INFO,
                "peer_reconnecting",
                None,
                "is reconnecting",
            ),
            State::Connected => self.log(out, Level::INFO, "peer_connected", None, "is connected"),
            State::Failed(reason) => {
                let what = format!("is not connected: {reason}. {}", advice(reason));
                self.log(out, Level::WARN, "peer_failed", Some(reason), &what);
            }
        }
    }

    /// Logs the core's warning. Unlike its diagnostic, the status names every peer that is behind.
    fn check_backlog(&mut self, status: &PeerStatus, out: &Output) {
        if let Some((percent, limit)) = status.behind.filter(|_| !self.is_behind) {
            let what = format!(
                "is behind: its ring is {percent} % full, and an overflow causes a gap. restore the link, or raise {limit}"
            );
            self.log(out, Level::WARN, "near_limit", Some(limit), &what);
        }
        self.is_behind = status.behind.is_some();
    }

    fn check_rules(&mut self, status: &PeerStatus, is_restrictive: bool, out: &Output) {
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
                self.log(out, Level::WARN, "peer_rules", Some(reason), &what);
            }
            None if status.same_rules.is_none() => {}
            None => self.log(
                out,
                Level::INFO,
                "peer_rules",
                None,
                "has the same rules now",
            ),
        }
    }

    fn log(&self, out: &Output, level: Level, code: &str, reason: Option<&str>, what: &str) {
        let (node, address) = (self.id.to_string(), &self.address);
        let fields = json!({ "code": code, "reason": reason, "node": node, "address": address });
        let place = String::from_iter(address.iter().map(|address| format!(" at {address}")));
        out.event(level, format_args!("peer {node:.8}{place} {what}"), fields);
    }
}

fn advice(reason: &str) -> &'static str {
    match reason {
        "not_accepted" => "list this station there with --peer, and check that station's log",
        "wrong_station" => "another key answers there; compare the address with tidings id KEYFILE",
        _ => (MESH.iter().find(|[text, ..]| *text == reason)).map_or("retrying", |row| row[2]),
    }
}
