//! The handles, values and traits that the parts of a station share, such as the ids of
//! subscriptions and topics. They are here so that those parts need not depend on each other.
//!
//! A part never names a sibling. Where it needs one, the station passes that in behind a trait from
//! this file: `RealmIndex`, `PeerLinks` or `SubscriberLag`.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use sha2::{Digest, Sha256};

use crate::base::rng::Entropy;
use crate::base::time::{Duration, Instant, Now};
use crate::collections::arena::arena_handle;
use crate::wire::{Frame, Position, Publication, ResumeOutcome};
use crate::{LinkId, NodeId, RealmId, RunId, StationRef};

/// The lowest `max_frame` of a station in a mesh.
pub(super) const MIN_PEER_FRAME: u32 = 4096;

/// Whether a table has just grown to nine tenths of its limit, and still has room.
pub(super) fn nears_limit(before: usize, used: usize, limit: usize) -> bool {
    used < limit && (before + 1..=used).contains(&(limit - limit / 10))
}
/// How long a filter outlives its last subscription.
pub(super) const LINGER: Duration = Duration::from_secs(120);

/// The filter that a station claims in a realm that it keeps.
pub(super) const WHOLE_REALM: &str = "**";

/// One subscription of one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CursorId {
    index: u32,
    generation: u32,
}
arena_handle!(CursorId);

/// A topic that has a ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TopicId {
    index: u32,
    generation: u32,
}
arena_handle!(TopicId);

/// The link and the id of a `publish`.
pub(super) type Origin = (LinkId, u64);

/// A filter in its realm. The tables of all peers share the text.
pub(super) type FilterKey = (RealmId, Arc<str>);

/// The state of a recorded filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Demand {
    /// The filter lingers after its last subscription.
    #[default]
    Idle,
    /// The filter has a subscription, but no worker.
    Active,
    /// One of the filter's subscriptions is a worker, so the filter attracts anycasts.
    Worker,
}

/// What a station asks of its peers for one filter.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClaimOptions {
    pub(super) demand: Demand,
    /// Whether a reader needs single signatures.
    pub(super) single: bool,
}

/// Publications that `peer` admitted since `from` may be missing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hole {
    pub(super) peer: NodeId,
    pub(super) from: Now,
}

/// Identifies a sequence: one publisher on one topic in one epoch. Anycast is numbered separately.
pub(super) type SequenceKey = [u8; 16];

pub(super) fn sequence_key(publication: &Publication<'_>) -> SequenceKey {
    let digest = Sha256::new()
        .chain_update(publication.publisher.as_bytes())
        .chain_update(publication.realm.as_bytes())
        .chain_update(publication.epoch.unwrap_or(u64::MAX).to_be_bytes())
        .chain_update([u8::from(publication.one)])
        .chain_update(publication.topic.as_bytes())
        .finalize();
    let mut key = [0; 16];
    key.copy_from_slice(&digest[..16]);
    key
}

/// Draws the id for a new series of offsets, so that positions in an earlier one do not match.
pub(super) fn new_run_id(entropy: &mut Entropy) -> RunId {
    let mut run = [0; 8];
    run.copy_from_slice(&entropy.draw()[..8]);
    RunId::new(run)
}

/// The recorded history that a new subscription can read.
#[derive(Debug)]
pub(super) struct Recording {
    /// The current position of the realm.
    pub(super) position: Position,
    /// The offset since which the filter has been recorded without a break.
    pub(super) floor: u64,
    /// The matching topics, sorted.
    pub(super) topics: Vec<TopicId>,
}

/// Where a cursor begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attached {
    /// The position at which a replay ends.
    pub(super) position: Position,
    pub(super) resume: ResumeOutcome,
}

impl Attached {
    pub(super) fn is_resumed(&self) -> bool {
        matches!(self.resume, ResumeOutcome::Resumed { .. })
    }
}

/// What a log needs to know about the filters and the topics of a realm.
pub(super) trait RealmIndex {
    /// The recording of a filter that has a subscription.
    fn recording(&self, key: &FilterKey) -> Option<Recording>;
    /// The ring of a topic.
    fn topic(&self, realm: &RealmId, name: &str) -> Option<TopicId>;
    /// The last offset that was assigned in a realm's rings.
    fn offset(&self, realm: &RealmId) -> u64;
}

/// The operations that the mesh needs on its links.
pub(super) trait PeerLinks {
    /// Whether both ends have the capability `batch`.
    fn has_batches(&self, link: LinkId) -> bool;
    /// Whether both ends have the capability `workers`.
    fn has_workers(&self, link: LinkId) -> bool;
    /// How long no byte has arrived on a link. Zero while this side does not read it.
    fn silence(&self, now: Instant, link: LinkId) -> Duration;
    /// The round trip of a link's handshake, if the link has the capability `slow_links`.
    fn round_trip(&self, link: LinkId) -> Option<Duration>;
    /// Queues a frame ahead of the feed.
    fn send(&mut self, link: LinkId, frame: &Frame<'_>);
    /// Announces that the link's feed has output.
    fn wake_feed(&mut self, link: LinkId);
}

/// A ring whose readers can slow publishers down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Queue {
    Topic(TopicId),
    Feed(StationRef),
}

/// How far the live readers of each queue are behind. A replaying reader is not live.
pub(super) trait SubscriberLag {
    /// Whether a reader is more than half a ring behind.
    fn is_congested(&mut self, queue: Queue) -> bool;
    /// Whether appending `length` bytes would evict an unsent publication of this queue.
    fn would_overrun(&mut self, queue: Queue, length: usize) -> bool;
    /// The position of the slowest reader in the queue.
    fn slowest_position(&mut self, queue: Queue) -> u64;
}

/// Why a request is refused, and the limit that it exceeded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rejection<R> {
    pub(super) reason: R,
    pub(super) limit: Option<u64>,
}

impl<R> Rejection<R> {
    pub(super) fn at_limit(reason: R, limit: usize) -> Self {
        let limit = Some(limit as u64);
        Self { reason, limit }
    }

    /// Refuses with `reason` if `used` has reached `limit`.
    pub(super) fn check(used: usize, limit: usize, reason: R) -> Result<(), Self> {
        if used >= limit {
            return Err(Self::at_limit(reason, limit));
        }
        Ok(())
    }
}

impl<R> From<R> for Rejection<R> {
    fn from(reason: R) -> Self {
        let limit = None;
        Self { reason, limit }
    }
}

/// A warning that a subscriber is close to losing publications.
///
/// The station warns when a subscriber that had caught up falls two fifths of a ring behind. It
/// warns at most once a minute per topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RingWarning {
    /// When the warning was raised.
    pub at: Now,
    /// The topic's realm.
    pub realm: RealmId,
    /// The topic.
    pub topic: String,
    /// The number of publications that the slowest such subscriber had not been sent.
    pub behind: u64,
    /// The capacity of the ring, in publications.
    pub capacity: u64,
}

/// What the other end of a link can read.
#[derive(Clone, Copy, Debug)]
pub(super) struct EventReader {
    /// The longest object, and the most bytes of all objects in a run frame.
    pub(super) max_object: usize,
    pub(super) has_runs: bool,
}

/// How a publication has reached a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// From a node of this station.
    Direct,
    /// From a peer, soon after that has admitted it.
    Copied,
    /// From a peer's log, while the station catches up with it.
    Backlog,
}

/// The start of a hash, as the key of a compact index. The index's user compares the whole value.
pub(super) fn prefix(hash: &[u8; 32]) -> u64 {
    u64::from_be_bytes(core::array::from_fn(|index| hash[index]))
}
