//! What an upstream subscription needs to know about a station.

use crate::link::Peer;
use crate::link::answer_timer::ReadClock;
use crate::time::Now;
use crate::wire::capability::CHECKED_POSITIONS;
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
