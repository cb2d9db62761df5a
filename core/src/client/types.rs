//! The values that pass between the parts of a client.
//!
//! A part may not name its siblings, so their shared types stand here: first those of an incoming
//! publication, then those of an outgoing one and of the outbox (the send queue on disk).
//! `PublishSink` is the trait through which `Publishing` sends on `Links`.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::api::action::{Action, Outcome};
use crate::api::delivery::Delivery;
use crate::api::request::Publish;
use crate::base::time::{Duration, Instant, WallMs};
pub(super) use crate::client::subscriptions::types::{
    Backlog, Fact, LaneKey, LaneRef, Load, MAX_RESUMED_STATIONS, Paced, Scope, StationOffset,
    TopicId,
};
use crate::collections::arena::{Handle, arena_handle};
use crate::inbound::dedup::SignatureKey;
use crate::rules::sequences::SequenceNumber;
use crate::wire::{MAX_BATCH_OVERHEAD, Route};
use crate::{LinkId, PublicationHash, Ticket};

/// How long a publication waits for the stations' answers on fast links.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The actions that the driver has not taken yet.
pub(super) type Actions = VecDeque<Action>;

/// One realm and filter, subscribed at every station.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UpstreamId {
    index: u32,
    generation: u32,
}
arena_handle!(UpstreamId);

/// The route by which a publication arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) upstream: UpstreamId,
    pub(super) link: LinkId,
    /// Whether the publication is part of a replay.
    pub(super) replayed: bool,
    pub(super) scope: Scope,
    /// In history, the time at which the publication must not have expired.
    pub(super) floor: Option<WallMs>,
    /// Whether the publication is the last value of its topic.
    pub(super) is_last: bool,
    /// Its offset at the station. A last value has the one at which the stream begins.
    pub(super) offset: u64,
}

/// Gives each scope its own keys in the table of accepted publications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Salt(pub(super) u64);

impl Salt {
    #[inline]
    pub(super) fn of(scope: Scope) -> Self {
        Self(scope.map_or(0, |id| {
            let (index, generation) = id.parts();
            let unique = (u64::from(generation) << 32 | u64::from(index)).wrapping_add(1);
            // An odd factor spreads the bits and keeps the values distinct.
            unique.wrapping_mul(0x9e37_79b9_7f4a_7c15)
        }))
    }

    /// The id of a publication in this scope.
    #[inline]
    pub(super) fn id(self, hash: &PublicationHash) -> PublicationHash {
        let mut id = *hash.as_bytes();
        if let Some(word) = id.first_chunk_mut() {
            *word = (u64::from_le_bytes(*word) ^ self.0).to_le_bytes();
        }
        PublicationHash::new(id)
    }
}

/// The hashes by which copies of a publication are recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) hash: PublicationHash,
    pub(super) salt: Salt,
    /// A keyed hash of `hash` and `salt`, which a peer cannot predict.
    pub(super) keyed: u64,
    pub(super) signature: SignatureKey,
}

/// A new publication that matches a subscription.
#[derive(Debug)]
pub(super) struct Incoming {
    pub(super) delivery: Delivery,
    pub(super) fingerprint: Fingerprint,
    pub(super) origin: Origin,
}

/// A signed publication, ready to send.
#[derive(Clone, Copy, Debug)]
pub(super) struct Signed<'a> {
    pub(super) object: &'a Bytes,
    pub(super) route: Route,
}

/// A fact from an outbox, with the number that it got when it was stored.
#[derive(Debug)]
pub(crate) struct Numbered<'a> {
    pub(crate) request: Publish,
    /// The prefix of the group that must seal it.
    pub(crate) group: Option<&'a str>,
    pub(crate) number: SequenceNumber,
}

/// A signed fact from an outbox.
#[derive(Debug)]
pub(crate) struct StoredPublication {
    /// Its queue and its index there.
    pub(crate) row: (u32, u64),
    pub(crate) object: Bytes,
    /// The client keeps publications in order if they have the same value here. Rows of several
    /// epochs that are sent together therefore all name the first of those epochs.
    pub(crate) epoch: u64,
    /// Whether it may keep a batch signature.
    pub(crate) may_batch: bool,
    /// How long it may be resent.
    pub(crate) time_left: Duration,
    /// Whether a station may have admitted its number before.
    pub(crate) is_repeat: bool,
}

/// What has become of a [`StoredPublication`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settled {
    pub(crate) row: (u32, u64),
    /// The most informative answer.
    pub(crate) outcome: Outcome,
    /// Whether a station may have admitted it without saying so.
    pub(crate) may_have_arrived: bool,
    /// Whether every configured station has answered `no_subscriber`.
    pub(crate) is_unwanted_everywhere: bool,
}

/// The capacity of an established link to take publications.
#[derive(Clone, Copy, Debug)]
pub(super) struct LinkLoad {
    pub(super) link: LinkId,
    pub(super) unanswered: usize,
    /// The size of the largest publication that the station reads, in bytes.
    pub(super) max_len: usize,
    pub(super) carries_batches: bool,
    /// When the link was established, if its station is on a backbone.
    pub(super) on_backbone_since: Option<Instant>,
    /// When the oldest unanswered publication became the oldest.
    pub(super) owes_since: Option<Instant>,
    /// Whether an answer is overdue on this link.
    pub(super) is_overdue: bool,
    /// Whether an answer is overdue, or the station lost its last link that way and has not
    /// answered since.
    pub(super) is_unresponsive: bool,
}

impl LinkLoad {
    /// Whether the link can carry the batch form of a publication whose single form has `len`
    /// bytes.
    pub(super) fn fits_batched(&self, len: usize) -> bool {
        self.carries_batches && len + MAX_BATCH_OVERHEAD <= self.max_len
    }
}

/// A set of links that send publications.
pub(super) trait PublishSink {
    /// Fills `loads` with the established links, least loaded first and overdue ones last. Equal
    /// loads are in configuration order. On a backbone, the oldest link comes first instead.
    fn by_load(&self, loads: &mut Vec<LinkLoad>);

    /// When a link's station last advanced through its backlog, if it has one.
    fn backlog_advanced_at(&self, link: LinkId) -> Option<Instant>;

    /// Until when the speed of a link explains that its oldest publication has no answer.
    fn answer_expected_by(&self, now: Instant, link: LinkId) -> Option<Instant>;

    /// Queues a publication of about `len` bytes.
    fn send(
        &mut self,
        now: Instant,
        link: LinkId,
        ticket: Ticket,
        len: usize,
        actions: &mut Actions,
    );

    /// Takes the selected publications from request `first` on off a link, and returns them in
    /// order. Their answers are no longer expected.
    fn recall(&mut self, link: LinkId, first: u64, select: &dyn Fn(Ticket) -> bool) -> Vec<Ticket>;

    /// Removes a publication that is still queued, which frees its slot in the publish window.
    fn withdraw(&mut self, link: LinkId, ticket: Ticket);
}

/// What the clocks of the linked stations show now.
#[derive(Clone, Copy, Debug)]
pub(super) struct StationClocks {
    pub(super) earliest: WallMs,
    pub(super) latest: WallMs,
    /// If the client has only one station, how long that handshake took.
    pub(super) sole_handshake: Option<Duration>,
    /// Whether every station is linked.
    pub(super) is_complete: bool,
    /// Whether a station without a link has already failed.
    pub(super) has_failure: bool,
}
