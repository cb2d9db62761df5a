//! The size limits of a station's tables and queues, and the most memory that they allow.
//!
//! Each field says what happens when its limit is reached.

use super::fleet::{MEMBERS, SEQUENCES, room_for};
use super::{DEDUP_COUNTERS, FLOOR, TOPIC, sum};

/// The room in the record store for one member's endorsement and term, with former members' share.
const RECORD_BYTES_PER_MEMBER: usize = 4096;

/// The limits of a [`crate::Station`].
///
/// The defaults serve 50,000 members on 100,000 topics. Tables take their memory as they fill.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StationLimits {
    /// Concurrent links. Default 65,536. A further connection is closed and reported.
    ///
    /// A station that trusts a realm's key reserves 8 to 256 more for the holders of that key, of
    /// its organisations' keys and of its distributors' keys.
    pub links: usize,
    /// Realms with subscriptions, not counting pinned realms. Default 1000. One node may open a
    /// quarter of them. A further subscription is refused with `too_many_realms`.
    pub subscribed_realms: usize,
    /// Topics with a ring, over all realms. Default 131,072.
    ///
    /// At the limit, a ring may be evicted if it has no subscriber, or if it is fully sent and its
    /// publisher has opened over a quarter of the rings. Otherwise a publication on a new topic is
    /// refused with `topics_full`.
    ///
    /// The same limit applies to filters that linger after their last subscription. A node with
    /// many of them loses its oldest first. A resume across either eviction is `expired`.
    pub topics: usize,
    /// Subscriptions per topic or filter. Default 65,536. A further one is refused with
    /// `too_many_subscriptions`.
    ///
    /// If one user holds at least 16 of them, and over twice as many as the newcomer, the station
    /// withdraws one of those instead. A user is a node, or all holders of passes with one name.
    pub subscribers_per_topic: usize,
    /// Subscriptions per link. Default 1024. A further one is refused with
    /// `too_many_subscriptions`.
    pub subscriptions_per_link: usize,
    /// Wildcard filters per link. Default 64. A further one is refused with `too_many_filters`.
    pub filters_per_link: usize,
    /// Publications per ring. Default 10,000. Publishers wait for a subscriber that keeps reading.
    /// A subscriber that stalls receives `skipped`. See [`crate::SlowSubscribers`].
    pub ring_items: usize,
    /// Bytes in all rings. Default 256 MiB. The largest ring evicts its oldest publication first,
    /// and a subscriber that misses it receives `skipped`.
    pub ring_bytes: usize,
    /// Publications remembered for deduplication. Default 4,194,304, at most 80 bytes each. If no
    /// entry can be evicted, a publication is refused with `dedup_full`.
    ///
    /// Above a quarter of the limit, the station evicts publications that are at least 8192 numbers
    /// behind in their sequence. A copy of an evicted publication is refused with `dedup_full`.
    pub dedup_entries: usize,
    /// Unanswered publications per link. Default 1024. A further one is refused with `window_full`.
    /// On a link with batch signatures, or from a node that resends, it waits instead.
    ///
    /// A link may also have this many jobs that wait for a worker. Further ones get `queue_full`.
    pub publish_window: usize,
    /// Cached decoded public keys. Default 65,536, at most 400 bytes each. An evicted key is
    /// decoded again when needed.
    pub publishers: usize,
    /// Unsent answers per link. Default 4096. At the limit, the station stops reading the link.
    pub answers: usize,
    /// Anycast publications queued per link. Default 64. All queues together may use an additional
    /// eighth of `ring_bytes`. If no subscriber has room, the refusal is `queue_full`.
    /// On a link with batch signatures, a publication first waits for up to 1 s. One that exceeds
    /// the whole eighth is refused with `too_large`.
    ///
    /// The requests of calls may use another eighth while they wait for a busy target. So may the
    /// jobs that wait for a worker or its answer, each of which counts 1 KiB more than its size.
    pub ones_per_link: usize,
    /// Bytes of incomplete incoming frames over all links, not counting the first 64 KiB of each.
    /// Default 64 MiB.
    ///
    /// A frame is counted as soon as its length is known. If it does not fit, its link waits
    /// ([`crate::Intake::Later`]). The driver buffers these bytes, and may allocate twice as much.
    /// While a link waits, frames older than 30 s may hold half of the bytes. Beyond that, the
    /// station ends the slowest of their links.
    ///
    /// The station may use as much again for publications that wait for slow subscribers. Beyond
    /// that, their links wait.
    pub read_bytes: usize,
    /// The longest publication object, in bytes. Default 1,048,448, which is all that the default
    /// `max_frame` lets a node send. A longer one is refused with `too_large`.
    pub publication_bytes: usize,
    /// Peers in the mesh: at most 1000. Default 64. The links that the station dials to its peers
    /// may exceed `links`.
    pub peers: usize,
    /// Topics and filters that one peer may claim. Default 131,072. A further claim is dropped and
    /// reported. Its subscribers receive a gap every 10 s until the claim fits.
    pub claims_per_peer: usize,
    /// Publications retained for one peer. Default 100,000. If the peer misses an evicted one, all
    /// its subscribers receive a gap.
    pub peer_ring_items: usize,
    /// Bytes retained for one peer, in addition to `ring_bytes`. Default 64 MiB.
    pub peer_ring_bytes: usize,
    /// Unread dead letters. Default 256. A further one replaces the oldest. With 0, dead letters
    /// are only counted.
    pub dead_letters: usize,
    /// Memory for stored records, in bytes. Default 256 MiB. A record that does not fit is refused.
    ///
    /// Up to 64 records that the distributors of trusted realms need may exceed the limit.
    pub record_bytes: usize,
}

impl Default for StationLimits {
    fn default() -> Self {
        Self {
            links: room_for(MEMBERS),
            subscribed_realms: 1000,
            topics: room_for(SEQUENCES),
            subscribers_per_topic: room_for(MEMBERS),
            subscriptions_per_link: 1024,
            filters_per_link: 64,
            ring_items: 10_000,
            ring_bytes: 256 << 20,
            dedup_entries: 1 << 22,
            publish_window: 1024,
            publishers: room_for(MEMBERS),
            answers: 4096,
            ones_per_link: 64,
            read_bytes: 64 << 20,
            publication_bytes: crate::wire::DEFAULT_MAX_FRAME as usize - crate::wire::MAX_HEAD,
            peers: 64,
            claims_per_peer: room_for(SEQUENCES),
            peer_ring_items: 100_000,
            peer_ring_bytes: 64 << 20,
            dead_letters: 256,
            record_bytes: room_for(MEMBERS) * RECORD_BYTES_PER_MEMBER,
        }
    }
}

impl StationLimits {
    /// The links beyond `links` on which only a realm's services are admitted. Other nodes occupy
    /// them during their handshakes, so a larger fleet needs more.
    pub(crate) fn reserved_links(&self, has_realm_key: bool) -> usize {
        match has_realm_key {
            true => (self.links / 64).clamp(8, 256),
            false => 0,
        }
    }

    /// Realms that the subscriptions of one node may open.
    pub(crate) fn realms_per_node(&self) -> usize {
        self.subscribed_realms.div_ceil(4)
    }

    /// The rings, or the lingering filters, above which a node gives way to others.
    pub(crate) fn topics_per_node(&self) -> usize {
        self.topics.div_ceil(4)
    }

    /// The limit on the bytes in all anycast queues.
    pub(crate) fn ones_bytes(&self) -> usize {
        self.ring_bytes / 8
    }

    /// The most bytes that [`crate::Station::memory`] can report with `pinned` pinned or kept
    /// realms, saturating at `usize::MAX`.
    pub fn worst_case_bytes(&self, pinned: usize) -> usize {
        let link = sum(&[
            (1, 4096),
            (self.answers.saturating_add(1), 1024),
            (self.ones_per_link, 128),
            // The topics whose workers a sender of jobs has seen.
            (16, 384),
            // Open calls.
            (1024, 48),
            (self.subscriptions_per_link, 256 + 64),
            (self.topics, 16),
        ]);
        // A subscription has a position in every matching topic. Only wildcards match several.
        let subscriptions = self.links.saturating_mul(self.subscriptions_per_link);
        let wide = self
            .links
            .saturating_mul(self.filters_per_link)
            .saturating_mul(self.topics);
        // Answers that back-pressure delays, and sequences that are held.
        let waiting = self.links.saturating_mul(self.publish_window);
        let topic = sum(&[(1, 2048 + 3 * TOPIC), (self.ring_items, 160)]);
        let realms = self.subscribed_realms.saturating_add(pinned);
        let peer = sum(&[
            (1, link),
            // Unacknowledged and unsent `interest` frames.
            (1, 3 << 20),
            (self.answers, 16 * 1024),
            (self.claims_per_peer, 16 * 256),
            // This station's claims at the peer, with their delayed answers and holes.
            (subscriptions.saturating_add(self.topics), 2048),
            (self.peer_ring_items, 64),
            (1, self.peer_ring_bytes),
        ]);
        sum(&[
            (self.peers, peer),
            (self.dead_letters, 6 * 1024),
            (1, 12 * FLOOR + DEDUP_COUNTERS),
            (self.links, link),
            (subscriptions, 1536 + TOPIC),
            (wide, 256),
            (self.topics, topic),
            (waiting, 128 + 48),
            // Publications that a reader without batch signatures has missed.
            (self.ring_items, 96),
            (1, self.ring_bytes.saturating_add(self.ones_bytes())),
            // Requests that wait for their targets, and jobs. One job may exceed that limit.
            (2, self.ones_bytes().saturating_add(1024)),
            // Kept realms: two commits, the tail and the pages. Each may exceed its share once.
            (1, self.ring_bytes / 2),
            (
                pinned,
                self.publication_bytes
                    .saturating_mul(5)
                    .saturating_add(1 << 20),
            ),
            (2, self.read_bytes),
            (1, self.record_bytes),
            // The room that is reserved for services.
            (1, 1 << 20),
            (self.reserved_links(true), link),
            (self.links, 128 + 256),
            // Cached batches of frames.
            (4, 20 * 1024),
            // Lingering filters.
            (self.topics, 2 * TOPIC + 512),
            (self.dedup_entries, 160),
            (room_for(SEQUENCES), 256),
            (self.publishers, 1024),
            (realms, 512),
            // Each segment of a filter may be a node in two tries.
            (
                subscriptions.saturating_add(self.topics),
                16 * 768 + 3 * TOPIC,
            ),
            // Deadlines of links, subscriptions, topics and realms.
            (self.links, 96),
            (subscriptions, 96),
            (self.topics, 96),
            (realms, 96),
        ])
    }
}
