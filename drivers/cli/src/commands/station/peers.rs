//! Tells the operator when a peer connects, fails or falls behind.

use std::collections::BTreeMap;

use serde_json::json;
use tidings::{NodeId, PeerStatus};
use tidings_common::PeerAddress;
use tracing::Level;

use crate::commands::explain;
use crate::terminal::stderr::log_event;

/// The backlog at which a warning is logged, as a share of the peer's ring.
const WARN_PERCENT: u64 = 40;

/// Logs each change in the state of a peer.
pub(super) struct PeerLog {
    peers: BTreeMap<NodeId, Peer>,
    /// The number of connected peers that was logged last.
    connected: usize,
    /// The capacity of each peer's ring.
    ring_items: u64,
}

struct Peer {
    id: NodeId,
    /// The host and port.
    address: String,
    /// The state that was logged last.
    state: State,
    /// Whether the present backlog has been logged.
    is_behind: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    Connected,
    Failed(&'static str),
}

impl PeerLog {
    pub(super) fn new(addresses: &[String], ring_items: u64) -> Self {
        let peers = addresses.iter().filter_map(|text| {
            let id = PeerAddress::parse(text).ok()?.id();
            let (_, host) = text.trim().rsplit_once('@')?;
            let (address, state) = (host.to_owned(), State::Connecting);
            Some((
                id,
                Peer {
                    id,
                    address,
                    state,
                    is_behind: false,
                },
            ))
        });
        Self {
            peers: peers.collect(),
            connected: 0,
            ring_items,
        }
    }

    pub(super) fn update(&mut self, statuses: &[PeerStatus]) {
        for status in statuses {
            if let Some(peer) = self.peers.get_mut(&status.id) {
                peer.update(status);
                peer.check_backlog(status.backlog.saturating_mul(100) / self.ring_items.max(1));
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

    /// Warns once while there is time to act, and again after the backlog has halved.
    fn check_backlog(&mut self, percent: u64) {
        if percent >= WARN_PERCENT && !self.is_behind {
            let what = format!(
                "is behind: its ring is {percent} % full, and an overflow causes a gap. restore the link, or raise peer_ring_items"
            );
            self.log(Level::WARN, "near_limit", Some("peer_ring_items"), &what);
        }
        self.is_behind = percent >= WARN_PERCENT / if self.is_behind { 2 } else { 1 };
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
