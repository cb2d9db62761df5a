//! `Submission`, the form that every publication has while the station checks and routes it.
//!
//! Publications from nodes, from peers and from the station itself all become a `Submission`, so
//! that the steps of `publish.rs` share one lookup of the log, the topic's ring buffer and the
//! *claimants*. Those are the peer stations that have asked for the topic. Routing then chooses a
//! `Destination`.

use alloc::vec::Vec;

use super::Station;
use crate::code::PublishRefusal;
use crate::station::logs::LogId;
use crate::station::mesh::Claimant;
use crate::station::types::{
    Arrival, CursorId, Demand, Origin, Queue, RealmIndex, Rejection, TopicId,
};
use crate::wire::{Freshness, Publication, Via};
use crate::{LinkId, NodeId, StationRef};

pub(super) type Checked<T> = Result<T, Rejection<PublishRefusal>>;

/// A parsed publication and its source.
pub(super) struct Submission<'a> {
    pub(super) publication: Publication<'a>,
    pub(super) sender: NodeId,
    pub(super) via: Via,
    /// Empty for a publication from a peer, because a publication makes only one hop.
    pub(super) claimants: Vec<Claimant>,
    /// The `publish` to answer. `None` unless a node has sent the publication, or a peer a job.
    pub(super) origin: Option<Origin>,
    /// Whether it is a job, which is answered only when a worker's program has it.
    pub(super) is_job: bool,
    /// The address for the answer to a job from the backbone.
    pub(super) reply_to: &'a str,
    /// `None` if the station does not serve the realm.
    pub(super) log: Option<LogId>,
    /// The ring of the topic, if it is open. An anycast has none.
    pub(super) topic: Option<TopicId>,
    /// Whether the signature is known to be valid.
    pub(super) verified: bool,
    /// For an entry of a peer's log, the dates that it may have.
    pub(super) entry_dates: Option<Freshness>,
    /// Whether it is an entry of a peer's log with which the station catches up.
    pub(super) is_backlog: bool,
}

impl Station {
    /// Looks up the log, the ring and the claimants of a publication.
    pub(super) fn submission<'a>(
        &self,
        sender: NodeId,
        via: Via,
        publication: Publication<'a>,
    ) -> Submission<'a> {
        let log = self.logs.find(&publication.realm);
        let ring = || self.realms.topic(&publication.realm, publication.topic);
        Submission {
            claimants: match via {
                Via::Direct => self.mesh.claimants(&publication),
                _ => Vec::new(),
            },
            publication,
            sender,
            via,
            origin: None,
            is_job: false,
            reply_to: "",
            log,
            topic: (log == Some(LogId::Rings) && !publication.one)
                .then(ring)
                .flatten(),
            verified: false,
            entry_dates: None,
            is_backlog: false,
        }
    }
}

impl Submission<'_> {
    pub(super) fn arrival(&self) -> Arrival {
        match self.via {
            Via::Direct => Arrival::Direct,
            _ if self.is_backlog => Arrival::Backlog,
            _ => Arrival::Copied,
        }
    }

    /// Whether to admit it even if the station cannot tell it from a copy, because a refusal would
    /// lose what a peer has accepted. Readers drop the copies of a log's entry.
    pub(super) fn may_repeat(&self) -> bool {
        self.entry_dates.is_some()
    }

    /// The claimants that have a subscriber for the publication. For an anycast, that is a worker.
    pub(super) fn active_peers(&self) -> impl Iterator<Item = StationRef> {
        self.peers_with(match self.publication.one {
            true => Demand::Worker,
            false => Demand::Active,
        })
    }

    /// The claimants that have at least this demand.
    pub(super) fn peers_with(&self, least: Demand) -> impl Iterator<Item = StationRef> {
        let all = self.claimants.iter();
        all.filter_map(move |claimant| (claimant.options.demand >= least).then_some(claimant.peer))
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

/// What the station has done with a publication from a peer's feed or log.
pub(super) enum PeerOutcome {
    /// The station has admitted it, or has recognised it as a copy.
    Admitted,
    Refused(PublishRefusal),
    /// It stays in the link's read buffer until there is room.
    MustWait,
}

/// Where a new publication goes.
pub(super) enum Destination {
    /// No filter matches the topic.
    Nowhere,
    /// The ring of its topic, which has this many readers.
    Ring(TopicId, usize),
    /// A new ring with these readers.
    NewRing(Vec<CursorId>),
    /// The log of its realm, which the driver stores.
    Durable,
    /// One subscription, named by its link and its id.
    Anycast(LinkId, u64),
    /// The feed of the peer that gets an anycast.
    Peer(StationRef),
    /// The driver, which finds a station for an anycast.
    Relay(Origin),
}
