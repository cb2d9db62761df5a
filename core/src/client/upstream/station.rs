//! A snapshot of one station (server), for the code that subscribes there.
//!
//! `Upstream` has no access to the links. The coordinator therefore copies a station's identity,
//! clock and capabilities from its connection, for each request and for each frame that it passes
//! on.

use crate::base::time::Now;
use crate::link::Peer;
use crate::link::connection::Connection;
use crate::link::wait::LinkClock;
use crate::wire::capability::{
    BATCH, CHECKED_POSITIONS, CREDIT, HISTORY, PEER_LOGS, TALLIES, WORKERS,
};
use crate::{LinkId, NodeId, StationRef};

/// The station that gets a request.
#[derive(Clone, Copy)]
pub(crate) struct Target {
    pub(super) link: LinkId,
    pub(super) configured: StationRef,
    pub(super) station: NodeId,
    pub(super) mesh: [u8; 32],
    pub(super) clock: LinkClock,
    /// An upper bound on how far the station's wall clock is behind this node's, in ms.
    pub(super) behind_ms: u64,
    capabilities: u64,
}

impl Target {
    /// Returns `None` during the handshake.
    pub(crate) fn new<T>(
        clock: LinkClock,
        link: LinkId,
        configured: StationRef,
        connection: &Connection<T>,
    ) -> Option<Self> {
        let peer = connection.peer()?;
        let behind = peer
            .wall
            .map_or(0, |wall| connection.since().wall.since(wall));
        Some(Self {
            link,
            configured,
            station: peer.id,
            mesh: peer.mesh.unwrap_or(*peer.id.as_bytes()),
            clock,
            behind_ms: behind.max(0).unsigned_abs(),
            capabilities: connection.link.capabilities(),
        })
    }

    /// The mesh id of the station, if it is on a backbone.
    pub(super) fn backbone(&self) -> Option<[u8; 32]> {
        self.supports(CHECKED_POSITIONS).then_some(self.mesh)
    }

    pub(super) fn has_credit(&self) -> bool {
        self.supports(CREDIT)
    }

    pub(super) fn has_history(&self) -> bool {
        self.supports(CREDIT | HISTORY)
    }

    pub(super) fn has_tallies(&self) -> bool {
        self.supports(TALLIES)
    }

    pub(super) fn has_workers(&self) -> bool {
        self.supports(WORKERS)
    }

    pub(super) fn names_peers(&self) -> bool {
        self.supports(PEER_LOGS)
    }

    pub(super) fn has_batches(&self) -> bool {
        self.supports(BATCH)
    }

    fn supports(&self, bits: u64) -> bool {
        self.capabilities & bits == bits
    }
}

/// The station that sent a frame.
pub(crate) struct Sender<'a> {
    pub(crate) link: LinkId,
    pub(crate) station: StationRef,
    pub(crate) peer: &'a Peer,
    /// The earliest time at which the station can have sent the frame.
    pub(crate) sent_after: Now,
    pub(crate) clock: LinkClock,
}
