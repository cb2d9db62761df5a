//! The snapshots that a client returns about itself.
//!
//! These are plain public values for monitoring, which `Client::status` and `Client::group` fill
//! in. A *lane* orders the messages of one publisher on one topic for one subscription.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::time::{Duration, Instant, WallMs};
use crate::code::{
    CloseReason, DropReason, PublishRefusal, SealPolicy, SourceRefusal, UnopenedReason,
};
use crate::diagnostic::FaultCounts;
use crate::keyring::KeyringStats;
use crate::link::ProbeCounts;
use crate::{LinkError, StationRef};
use crate::{LinkId, NodeId, RealmId};

/// The state of the link to a station.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LinkState {
    /// The driver is connecting.
    Dialling,
    /// The transport is up and the handshake is in progress.
    Handshaking,
    /// The link is established.
    Up,
    /// The client is waiting before it dials again.
    Waiting {
        /// The time of the next attempt.
        until: Instant,
    },
}

/// A snapshot of the link to one configured station.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkStatus {
    /// The configured station.
    pub station: StationRef,
    /// The current link, if there is one.
    pub link: Option<LinkId>,
    /// The state of the link.
    pub state: LinkState,
    /// The station's identity, once the handshake has proved it.
    pub peer: Option<NodeId>,
    /// When the link entered its current state.
    pub since: WallMs,
    /// When the last frame arrived. `None` before the first one.
    pub heard: Option<WallMs>,
    /// The round-trip time of the last answered probe.
    pub round_trip: Option<Duration>,
    /// The station's wall clock minus this client's at the handshake, in milliseconds. The error is
    /// at most the duration of the handshake.
    pub clock_offset_ms: Option<i64>,
    /// The keepalive counters of the link.
    pub probes: ProbeCounts,
    /// The number of publications that the station has not answered.
    pub unanswered: usize,
    /// The number of links established with this station so far.
    pub links: u64,
    /// Why the last link ended.
    pub last_end: Option<CloseReason>,
    /// The error that ended the last link, if this client detected one.
    pub last_error: Option<LinkError>,
    /// The driver's reason why the last dial failed. A successful dial clears it.
    pub dial_failure: Option<&'static str>,
    /// Whether the present dial waits for the lookup of the station's name, if the driver says so.
    #[doc(hidden)]
    pub is_resolving: bool,
}

/// A snapshot of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientStatus {
    /// The client's identity.
    pub id: NodeId,
    /// One entry per configured station.
    pub links: Vec<LinkStatus>,
    /// The number of local subscriptions.
    pub subscriptions: usize,
    /// The number of publications without an outcome yet.
    pub unsettled: usize,
    /// Why they wait, if a station has refused them. See [`crate::Client::last_refusal`].
    pub last_refusal: Option<PublishRefusal>,
    /// The number of lanes, not counting idle ones.
    pub lanes: usize,
    /// The fill level of the duplicate table, in percent.
    pub dedup_fill: u8,
    /// The rejected incoming objects, by reason. Every copy counts.
    pub faults: FaultCounts,
    /// The figures about publisher lookups.
    pub sources: SourceStatus,
    /// The last 64 runs of facts that were refused for lack of a seal.
    pub refused_in_clear: Vec<RefusedUnsealed>,
    /// All other counters, by name.
    pub counters: Vec<(&'static str, u64)>,
}

/// The figures about publisher lookups and the facts that depend on them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceStatus {
    /// The publications that a source refused, by reason, counted once per subscription.
    ///
    /// Publications of a publisher that is already refused are neither verified nor remembered.
    /// Each copy of them counts, and so does each forgery in that publisher's name.
    pub refused: Vec<(SourceRefusal, u64)>,
    /// The publications dropped without a verdict, by reason, counted once per subscription. Those
    /// that found no free lookup may not have been verified. These totals never decrease, so they
    /// include publications of which a later copy was delivered.
    pub dropped: Vec<(DropReason, u64)>,
    /// The number of facts that are waiting for a lookup.
    pub held: usize,
    /// The number of admitted publishers, counted once per realm and source.
    pub verdicts: usize,
    /// The number of lookups in progress.
    pub lookups: usize,
}

/// A snapshot of a joined group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupStatus {
    /// The strictest policy received so far. `None` before the first answer.
    pub policy: Option<SealPolicy>,
    /// Why the last request for the current key failed, if it did.
    pub failed: Option<UnopenedReason>,
    /// The number of key periods held.
    pub periods: usize,
    /// Whether a request for the current key is open. Without a usable key, publications are
    /// refused with `GroupPending` in the meantime.
    pub pending: bool,
    /// The number of open key requests.
    pub under_way: usize,
    /// The number of lanes whose next fact waits for a key.
    pub waiting: usize,
    /// The counters of the group's keyring.
    pub stats: KeyringStats,
    /// Whether the distributor [extends](crate::grant::Grant::is_extendable) grants, by its answer.
    pub extends_grants: bool,
}

/// A run of consecutive facts that were refused because their group requires a seal.
///
/// The stream has no notice for them. An application that audits sequence numbers can use these
/// runs to tell refusals from losses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefusedUnsealed {
    /// The realm of the facts.
    pub realm: RealmId,
    /// The node that signed them.
    pub publisher: NodeId,
    /// Their topic.
    pub topic: String,
    /// Their epoch, if they have one.
    pub epoch: Option<u64>,
    /// The first sequence number.
    pub first: u64,
    /// The last sequence number.
    pub last: u64,
}
