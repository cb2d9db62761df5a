//! What an upstream subscription needs to know about a station.

use crate::link::Peer;
use crate::link::answer_timer::ReadClock;
use crate::link::connection::SILENT;
use crate::time::Now;
use crate::wire::capability::{CHECKED_POSITIONS, MESH};
use crate::{LinkId, NodeId, StationRef};

/// The station that gets a request.
#[derive(Clone, Copy)]
pub(crate) struct Target {
    pub(super) link: LinkId,
    pub(super) station: NodeId,
    /// The mesh id of the station, if it is on a backbone.
    pub(super) backbone: Option<[u8; 32]>,
}

impl Target {
    pub(crate) fn new(link: LinkId, peer: &Peer) -> Self {
        Self {
            link,
            station: peer.id,
            backbone: peer
                .mesh
                .filter(|_| peer.capabilities & CHECKED_POSITIONS != 0),
        }
    }
}

/// The station that sent a frame.
pub(crate) struct Sender<'a> {
    pub(crate) link: LinkId,
    pub(crate) station: StationRef,
    pub(crate) peer: &'a Peer,
    /// The earliest time at which the station can have sent the frame.
    pub(crate) sent_after: Now,
    pub(crate) clock: ReadClock,
}

impl Sender<'_> {
    /// The earliest time at which a frame was sent. In a mesh, it allows for an unnoticed stall.
    ///
    /// A window that starts too late could appear covered by another station, which hides the loss.
    pub(super) fn sent_despite_stall(&self, now: Now) -> Now {
        let stall = now.before(SILENT);
        match self.peer.capabilities & MESH {
            0 => self.sent_after,
            _ => Now::new(
                stall.mono.min(self.sent_after.mono),
                stall.wall.min(self.sent_after.wall),
            ),
        }
    }
}
