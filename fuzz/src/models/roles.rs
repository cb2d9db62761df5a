//! Checks that a station gives anycasts and jobs only to workers (WIRE.md section 9.15).

use std::collections::{BTreeMap, BTreeSet};

use tidings::internal::fakes::FAKE_PROFILE;
use tidings::wire::capability::WORKERS;
use tidings::wire::{Frame, Publication, SubscribePaced};

use crate::harness::peer::LINKS;
use crate::models::mesh::FEED_ID;

#[derive(Debug, Default)]
pub struct Roles {
    /// The number of links that lead to peers.
    peers: usize,
    /// Whether each link has the capability `workers`.
    states_roles: [bool; LINKS],
    /// By link and id, whether a node's subscription only watches.
    watches: BTreeMap<(usize, u64), bool>,
    /// Whether each peer has ever made a claim for a worker. Claims outlast their link.
    has_claimed: [bool; LINKS],
    /// The publications from peers without `workers`, which take every claim for a worker's.
    for_anyone: BTreeSet<Vec<u8>>,
}

fn is_anycast(object: &[u8]) -> bool {
    Publication::parse(object, FAKE_PROFILE).is_ok_and(|publication| publication.one)
}

impl Roles {
    pub fn new(peers: usize) -> Self {
        Self {
            peers,
            ..Self::default()
        }
    }

    /// A new link announces these capabilities.
    pub fn opened(&mut self, at: usize, bits: u64) {
        self.states_roles[at] = bits & WORKERS != 0;
        self.has_claimed[at] |= !self.states_roles[at];
        self.watches.retain(|(link, _), _| *link != at);
    }

    /// Records a frame from a node or a peer. No script has calls, whose targets are all workers.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>) {
        match frame {
            Frame::Subscribe(subscribe)
            | Frame::SubscribePaced(SubscribePaced { subscribe, .. }) => {
                let watches = self.states_roles[at] && !subscribe.worker;
                self.watches.entry((at, subscribe.id)).or_insert(watches);
            }
            Frame::Interest(claims) | Frame::InterestSingle(claims) => {
                self.has_claimed[at] |= claims.worker;
            }
            Frame::Event(event) if at < self.peers && !self.states_roles[at] => {
                self.for_anyone.insert(event.publication.to_vec());
            }
            _ => {}
        }
    }

    /// Checks a frame that the station wrote.
    pub fn wrote(&self, at: usize, frame: &Frame<'_>) {
        let (id, object) = match frame {
            Frame::Event(event) | Frame::JobOffer(event) => (event.id, event.publication),
            Frame::Publish(job) => (FEED_ID, job.publication),
            _ => return,
        };
        let is_allowed = match at < self.peers {
            true => self.has_claimed[at],
            false => !self.watches[&(at, id)] || self.for_anyone.contains(object),
        };
        assert!(is_allowed || !is_anycast(object), "a watcher gets a job");
    }
}
