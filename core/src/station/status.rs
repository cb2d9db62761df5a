//! The snapshots that a station returns for monitoring: its counters, links, peers, members, realms
//! and topics.
//!
//! They are plain public values, from which the command builds its status page and its metrics.

use alloc::string::String;
use alloc::vec::Vec;

use super::types::RingWarning;
use crate::base::time::{Duration, WallMs};
use crate::diagnostic::FaultCounts;
use crate::link::ProbeCounts;
use crate::store::KeptRealm;
use crate::wire::{Absence, Position, Role};
use crate::{LinkId, NodeId, RealmId};

/// One link of a station.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StationLink {
    /// The handle of the link.
    pub link: LinkId,
    /// The identity of the peer. `None` during the handshake.
    pub peer: Option<NodeId>,
    /// The role of the peer. `None` during the handshake.
    pub role: Option<Role>,
    /// When the handshake completed. Until then, when it began.
    pub since: WallMs,
    /// When the last frame arrived. `None` before the first frame.
    pub heard: Option<WallMs>,
    /// The round trip of the last answered probe.
    pub round_trip: Option<Duration>,
    /// Keepalive counters.
    pub probes: ProbeCounts,
    /// The number of subscriptions.
    pub subscriptions: usize,
    /// The number of publications whose answers are delayed.
    pub unanswered: usize,
    /// The node's calls that have neither been answered nor timed out, up to 1024.
    pub open_calls: usize,
    /// Whether the node has no subscription, and the realm of its last request does not admit it.
    pub not_admitted: bool,
}

/// One member of a trusted realm, as a single station sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberStatus {
    /// Where the member stands in [`Station::members`](crate::Station::members).
    pub place: u64,
    /// The realm.
    pub realm: RealmId,
    /// The id of the member's key.
    pub id: NodeId,
    /// The name in its term.
    pub name: Option<String>,
    /// The number of its links. Unlike a view, this allows no time for a lost link to return.
    pub links: usize,
    /// Since when it has had a link, or has had none.
    pub since: WallMs,
    /// Why it has no link.
    pub reason: Option<Absence>,
    /// The remote address of its newest link, which may have ended, if the driver has named it.
    pub address: Option<core::net::SocketAddr>,
    /// The bytes that it has added to the realm's log today, in UTC. `None` if that is in memory.
    pub stored_today: Option<u64>,
    /// Whether the station has accepted a fact of it since it started. Calls and tallies are no
    /// facts.
    pub has_published: bool,
    /// When the station accepted its last fact, or else when the station learned of the member.
    pub silent_since: WallMs,
    /// Its clock minus the station's in milliseconds, if they differed by over a minute when it
    /// last connected, and no fact has shown a correction since.
    pub clock_offset_ms: Option<i64>,
    /// When the station last refused a publication or a subscription of it, and the reason's code.
    pub last_refusal: Option<(WallMs, &'static str)>,
    /// The first 128 bytes of that refusal's topic or filter, unless the node is a member of
    /// several realms. Escape it before printing.
    pub refused_topic: Option<String>,
    /// The [lag](TopicInfo::lag) of its slowest subscription.
    pub lag: u64,
}

/// The result of [`Station::take_member_connections`](crate::Station::take_member_connections).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberConnections {
    /// The first 64 changes, in their order.
    pub listed: Vec<MemberConnection>,
    /// The number of further changes for each [`end`](MemberConnection::end).
    pub unlisted: Vec<(Option<Absence>, u64)>,
}

/// A member that has got its first link to a station, or has lost its last one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberConnection {
    /// A realm of which it is a member.
    pub realm: RealmId,
    /// The id of its key.
    pub id: NodeId,
    /// The name in its term.
    pub name: Option<String>,
    /// The remote address of the link, if the driver has named it.
    pub address: Option<core::net::SocketAddr>,
    /// Why the link has ended. `None` if the member has connected.
    pub end: Option<Absence>,
}

/// One peer of a station.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The identity of the peer.
    pub id: NodeId,
    /// Whether a link carries publications in both directions.
    pub connected: bool,
    /// The number of topics and filters that the peer has claimed here.
    pub claims: usize,
    /// The number of this station's claims that the peer has not accepted.
    pub unconfirmed: usize,
    /// The number of publications that wait to be sent to the peer.
    pub backlog: u64,
    /// The total size of those publications.
    pub backlog_bytes: u64,
    /// Set from the diagnostic `peer_behind` until the backlog is below 20 % of the peer's ring. It
    /// holds the highest percentage since then, and the name of the limit that this refers to.
    pub behind: Option<(u8, &'static str)>,
    /// Whether the peer has this station's [`AccessRules`](crate::AccessRules). `None` without a
    /// link, and for a peer that cannot say.
    pub same_rules: Option<bool>,
    /// The peer's earlier publications have arrived or have been reported as a gap.
    pub complete_until: WallMs,
    /// Why the last dial or link failed. A new connection clears it.
    pub last_error: Option<&'static str>,
}

/// A snapshot of a station.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StationStatus {
    /// The identity of the station.
    pub id: NodeId,
    /// Whether the station accepts new subscriptions and publications.
    pub accepting: bool,
    /// The links, in the order of their handles.
    pub links: Vec<StationLink>,
    /// The peers, sorted by id.
    pub peers: Vec<PeerStatus>,
    /// The number of open realms.
    pub realms: usize,
    /// The number of distinct filters, including lingering ones.
    pub interests: usize,
    /// Topics with a ring.
    pub topics: usize,
    /// Subscriptions of all links.
    pub subscriptions: usize,
    /// The kept realms, sorted by id.
    pub kept: Vec<KeptRealm>,
    /// The last 16 warnings about slow subscribers.
    pub warnings: Vec<RingWarning>,
    /// Invalid and duplicate publications, by reason.
    pub faults: FaultCounts,
    /// All other counters since the station started, by name.
    pub counters: Vec<(&'static str, u64)>,
}

/// An open realm.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RealmInfo {
    /// The id of the realm.
    pub id: RealmId,
    /// Whether the realm stays open without subscriptions.
    pub pinned: bool,
    /// The current run and offset. They have no meaning in a kept realm or on a backbone.
    pub position: Position,
    /// The number of distinct filters, including lingering ones.
    pub filters: usize,
    /// The number of topics with a ring.
    pub topics: usize,
}

/// A topic that has a ring, or a filter that is subscribed or lingers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicInfo {
    /// The topic or filter.
    pub name: String,
    /// The subscriptions at this station that match the topic, or that have this wildcard filter.
    pub subscribers: usize,
    /// The publications appended since the topic's ring was created. 0 without a ring.
    /// On a backbone, those that have matched the oldest subscription to this filter.
    pub published: u64,
    /// The publications in the ring.
    pub retained: usize,
    /// The publications that the slowest subscriber has not been sent. In a kept realm, this
    /// includes those of other topics in between.
    pub lag: u64,
}
