//! A publication on its way through the station.

use alloc::vec::Vec;

use crate::code::PublishRefusal;
use crate::station::logs::{NewEntry, Slot};
use crate::station::mesh::Claimant;
use crate::station::types::{Demand, Origin, Queue, Rejection, TopicId};
use crate::wire::{Publication, Via};
use crate::{LinkId, NodeId, StationRef, WallMs};

pub(super) type Checked<T> = Result<T, Rejection<PublishRefusal>>;

/// A parsed publication and its source.
pub(super) struct Submission<'a> {
    pub(super) publication: Publication<'a>,
    pub(super) sender: NodeId,
    pub(super) via: Via,
    /// Empty for a publication from a peer, because a publication makes only one hop.
    pub(super) claimants: Vec<Claimant>,
    /// The `publish` to answer. `None` unless a node of this station has sent the publication.
    pub(super) origin: Option<Origin>,
    /// The ring of the topic, if it is open.
    pub(super) topic: Option<TopicId>,
    /// Whether the signature is known to be valid.
    pub(super) verified: bool,
    /// For an entry of a peer's log, the time at which it must not have expired.
    pub(super) floor: Option<WallMs>,
}

impl Submission<'_> {
    pub(super) fn entry(&self) -> NewEntry<'_> {
        NewEntry {
            publication: &self.publication,
            via: self.via,
            topic: self.topic,
            origin: self.origin,
        }
    }

    /// The claimants that have a subscriber.
    pub(super) fn active_peers(&self) -> impl Iterator<Item = StationRef> {
        let all = self.claimants.iter();
        all.filter_map(|claimant| {
            (claimant.terms.demand == Demand::Active).then_some(claimant.peer)
        })
    }

    /// The peers whose feeds all get the publication. An anycast has none.
    pub(super) fn feeds(&self) -> impl Iterator<Item = StationRef> {
        let all = self.claimants.iter().filter(|_| !self.publication.one);
        all.filter_map(|claimant| (!claimant.reads_log).then_some(claimant.peer))
    }

    pub(super) fn queues(&self, topic: Option<TopicId>) -> impl Iterator<Item = Queue> {
        topic
            .map(Queue::Topic)
            .into_iter()
            .chain(self.feeds().map(Queue::Feed))
    }
}

/// Where a new publication goes.
pub(super) enum Destination {
    /// No filter matches the topic.
    Nowhere,
    /// The log of its realm.
    Log(Slot),
    /// One subscription, named by its link and its id.
    Anycast(LinkId, u64),
    /// The feed of the peer that gets an anycast.
    Peer(StationRef),
    /// The driver, which finds a station for an anycast.
    Relay(Origin),
}
