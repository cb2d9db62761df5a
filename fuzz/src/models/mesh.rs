//! Checks for a station whose first two links lead to peers.

use std::collections::BTreeSet;

use tidings::wire::{Frame, Position};

/// The number of links that lead to peers.
pub const PEERS: usize = 2;
/// The id of a feed. Greater ids name the logs of kept realms.
pub const FEED_ID: u64 = 1;

/// What a peer knows of its link. Steps are relative to it, so that most frames are valid.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PeerState {
    /// The last position read from the station's feed.
    pub(crate) read: Option<Position>,
    /// The last offset of the peer's own feed.
    pub(crate) offset: u64,
    /// The version of the peer's claims that the station acknowledged.
    pub(crate) version: u64,
    /// The last version of the station's claims.
    pub(crate) announced: u64,
}

#[derive(Debug, Default)]
pub struct Peers {
    pub(crate) states: [PeerState; PEERS],
    /// The publications that only peers have sent, and all that have arrived.
    from_peers: BTreeSet<Vec<u8>>,
    pub(crate) arrived: BTreeSet<Vec<u8>>,
}

impl Peers {
    pub fn record_arrival(&mut self, frame: &Frame<'_>) {
        match frame {
            Frame::Publish(publish) => {
                self.arrived.insert(publish.publication.to_vec());
                self.from_peers.remove(publish.publication);
            }
            Frame::Event(event) if self.arrived.insert(event.publication.to_vec()) => {
                self.from_peers.insert(event.publication.to_vec());
            }
            _ => {}
        }
    }

    /// Checks a frame that the station wrote.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        let Some(state) = self.states.get_mut(at) else {
            return;
        };
        match frame {
            Frame::FeedOpen(_) => state.version = 0,
            Frame::Subscribed(answer) if answer.id == FEED_ID => {
                state.read = Some(Position {
                    offset: 0,
                    ..answer.position
                });
            }
            Frame::Event(event) if event.id == FEED_ID => {
                let read = state.read.as_mut().expect("an event follows `subscribed`");
                assert!(read.offset < event.offset, "feed offsets only grow");
                assert!(!self.from_peers.contains(event.publication), "a second hop");
                read.offset = event.offset;
            }
            Frame::Interest(interest) => state.announced = interest.to_version,
            Frame::InterestAck(ack) => {
                assert!(state.version < ack.to_version, "a late frame was applied");
                state.version = ack.to_version;
            }
            _ => {}
        }
    }
}
