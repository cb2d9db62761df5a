//! Checks who may publish as whom at a station (WIRE.md section 9.2).
//!
//! A node publishes only what it has signed itself, unless it is a gateway. The station refuses
//! anything else, and routes it only if a peer or a permitted sender has brought it too.

use std::collections::BTreeMap;

use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::internal::fakes::FAKE_PROFILE;
use tidings::topic;
use tidings::wire::{Frame, Publication};

use crate::harness::peer::key_of;
use crate::input::draft::{Lookup, node};

#[derive(Debug, Default)]
pub struct Senders {
    /// The number of links that lead to peers.
    peers: usize,
    /// The link that leads to a gateway.
    gateway: Option<usize>,
    /// By link and id, whether the sender of a `publish` was permitted. `None` if that is unknown.
    requests: BTreeMap<(usize, u64), Option<bool>>,
    /// For each object, whether any of its senders was permitted.
    objects: Lookup<Vec<u8>, bool>,
}

impl Senders {
    pub fn new(peers: usize, gateway: Option<usize>) -> Self {
        Self {
            peers,
            gateway,
            ..Self::default()
        }
    }

    /// Records a frame from a node or a peer.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>) {
        let object = match frame {
            Frame::Publish(publish) => publish.publication,
            Frame::Event(event) => event.publication,
            _ => return,
        };
        let is_permitted = self.is_permitted(at, object);
        *self.objects.entry(object.to_vec()).or_default() |= is_permitted != Some(false);
        if let Frame::Publish(publish) = frame {
            // The answers to a repeated id cannot be told apart.
            let request = self.requests.entry((at, publish.id));
            request.and_modify(|it| *it = None).or_insert(is_permitted);
        }
    }

    /// Peers and tallies have other rules.
    fn is_permitted(&self, at: usize, object: &[u8]) -> Option<bool> {
        let publication = Publication::parse(object, FAKE_PROFILE).ok()?;
        let is_own = publication.publisher == node(key_of(at));
        (at >= self.peers && !topic::is_tally(publication.topic))
            .then_some(is_own || self.gateway == Some(at))
    }

    /// Checks a frame that the station wrote.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        match frame {
            Frame::Published(answer) => match self.requests.get(&(at, answer.id)) {
                Some(Some(true)) => assert_ne!(
                    answer.reason,
                    Some(PublishRefusal::NotThePublisher),
                    "its sender may publish it"
                ),
                Some(Some(false)) => assert_eq!(
                    answer.outcome,
                    OutcomeCode::Refused,
                    "a node has published as another"
                ),
                _ => {}
            },
            Frame::Event(event) | Frame::JobOffer(event) => assert_ne!(
                self.objects.get(event.publication),
                Some(&false),
                "no permitted sender has brought this publication"
            ),
            _ => {}
        }
    }

    /// A link ended, and its requests with it.
    pub fn ended(&mut self, at: usize) {
        self.requests.retain(|(link, _), _| *link != at);
    }
}
