//! Tells the operator when a peer connects or fails.

use std::collections::BTreeMap;

use tidings::{NodeId, PeerStatus};
use tidings_common::PeerAddress;

use crate::commands::explain;
use crate::terminal::stderr::log;

/// Logs each change in the state of a peer.
pub(super) struct PeerLog {
    peers: BTreeMap<NodeId, Peer>,
    /// The number of connected peers that was logged last.
    connected: usize,
}

struct Peer {
    /// The start of the node id, and the host and port.
    name: String,
    /// The state that was logged last.
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    Connected,
    Failed(&'static str),
}

impl PeerLog {
    pub(super) fn new(addresses: &[String]) -> Self {
        let peers = addresses.iter().filter_map(|text| {
            let id = PeerAddress::parse(text).ok()?.id();
            let (_, host) = text.trim().rsplit_once('@')?;
            let name = format!("{:.8} at {host}", id.to_string());
            let state = State::Connecting;
            Some((id, Peer { name, state }))
        });
        Self {
            peers: peers.collect(),
            connected: 0,
        }
    }

    pub(super) fn update(&mut self, statuses: &[PeerStatus]) {
        for status in statuses {
            if let Some(peer) = self.peers.get_mut(&status.id) {
                peer.update(status);
            }
        }
        let connected = statuses.iter().filter(|peer| peer.connected).count();
        if std::mem::replace(&mut self.connected, connected) != connected {
            let all = statuses.len();
            log(format_args!("connected to {connected} of {all} peers"));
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
        let name = &self.name;
        match state {
            State::Connecting => log(format_args!("peer {name} is reconnecting")),
            State::Connected => log(format_args!("peer {name} is connected")),
            State::Failed(reason) => log(format_args!(
                "peer {name} is not connected: {reason}. {}",
                advice(reason)
            )),
        }
    }
}

fn advice(reason: &str) -> &'static str {
    match reason {
        "not_accepted" => "list this station there with --peer, and check that station's log",
        "wrong_station" => "another key answers there; compare the address with tidings id KEYFILE",
        _ => explain::mesh_advice(reason).unwrap_or("retrying"),
    }
}
