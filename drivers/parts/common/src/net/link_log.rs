//! Logs when a link (an authenticated connection) comes up and goes down, with the peer's id, its
//! address and the reason for the end, so that all drivers write the same lines.

use std::net::SocketAddr;

use tidings::NodeId;
use tidings::code::CloseReason;
use tracing::field::display;

/// Logs the life of one link under the target `tidings`.
#[derive(Debug)]
pub struct LinkLog {
    address: Option<SocketAddr>,
    peer: Option<NodeId>,
}

impl LinkLog {
    /// Starts the log of a link to `address`.
    pub fn new(address: Option<SocketAddr>) -> Self {
        Self {
            address,
            peer: None,
        }
    }

    /// Logs the first identity that [`Hosted::peer_of`](crate::Hosted::peer_of) returns.
    pub fn update(&mut self, peer: Option<NodeId>) {
        if let (None, Some(peer)) = (self.peer, peer) {
            self.peer = Some(peer);
            let address = self.address.map(display);
            tracing::info!(target: "tidings", %peer, address, "link up");
        }
    }

    /// Logs the end of the link.
    pub fn down(&self, reason: CloseReason) {
        let (address, reason) = (self.address.map(display), reason.text());
        match self.peer {
            Some(peer) => tracing::info!(target: "tidings", %peer, address, reason, "link down"),
            // The core reports failed handshakes at a limited rate.
            None => tracing::debug!(target: "tidings", address, reason, "handshake ended"),
        }
    }
}

#[cfg(test)]
mod tests {
    use tidings::crypto::SecretKey;

    use super::*;
    use crate::node::handlers::tests::logged;

    #[test]
    fn a_link_is_logged_once_up_and_once_down() {
        let peer = SecretKey::from_seed([1; 32]).node_id();
        let lines = logged(|| {
            let mut log = LinkLog::new("127.0.0.1:7400".parse().ok());
            for seen in [None, Some(peer), Some(peer), None] {
                log.update(seen);
            }
            log.down(CloseReason::ProtocolError);
        });
        let [up, down] = &lines[..] else {
            panic!("{lines:?}")
        };
        assert!(up.contains("link up") && down.contains("protocol_error"));
        for line in &lines {
            assert!(line.contains(&peer.to_string()) && line.contains("127.0.0.1:7400"));
        }
    }
}
