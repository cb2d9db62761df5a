//! The size limits of a client's tables and queues, and the most memory that they allow.
//!
//! Each field says what happens when its limit is reached.

use super::fleet::{SEQUENCES, room_for};
use super::{DEDUP_COUNTERS, FLOOR, TOPIC, sum};
use crate::inbound::verdicts::SourceLimits;

/// The limits of a [`crate::Client`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientLimits {
    /// Concurrent links. Default 16. Each has a publish window, and buffers in the driver. A
    /// configuration with more stations is refused.
    pub links: usize,
    /// Local subscriptions. Default 1024. At the limit, subscribing is refused.
    pub subscriptions: usize,
    /// Lanes over all subscriptions. Default 131,072, allocated as needed. A lane is one publisher
    /// on one topic in one subscription. Readers get a `Warning` at 80 % of a limit of 1024 or
    /// more.
    ///
    /// At the limit, a quiet lane rests early. If the limit is below its default, only the lanes of
    /// subscriptions that pause when full or ask for history do that. If no lane can rest, a fact
    /// that needs a new one is `Dropped { lanes_full }`, so keep the limit well above
    /// `queue_capacity`.
    pub lanes: usize,
    /// Epochs in which one lane can wait for missing numbers at once. Default 64. 1 counts as 2.
    /// Each process that shares a key has its own epoch. At the limit, the epoch seen least
    /// recently stops waiting and reports its gaps as `Skipped`.
    pub lane_epochs: usize,
    /// Sequences that are remembered while they are silent, over all subscriptions. Default
    /// 131,072, at most 160 bytes each. A sequence is one epoch of a lane. A position holds as
    /// many, and at least twice `recent_facts`. Readers get a `Warning` as for `lanes`.
    ///
    /// At the limit, the node evicts epochs that a later one has superseded, then runs that were
    /// brief, and then the quietest. If an evicted sequence continues, its reader gets `Resynced`.
    pub resting_lanes: usize,
    /// Publications remembered for deduplication. Default 1,048,576, at most 80 bytes each. The
    /// table grows as needed. Readers get a `Warning` at 80 %. At the limit, the entries of
    /// numbered facts are evicted, because their sequences recognise a copy too. An anycast, a
    /// tally or a fact without an epoch that finds no room is `Dropped { dedup_full }`.
    ///
    /// If publishers that batch bring more than about 3,300 facts per second, only their latest
    /// 16,384 entries are kept. With more than 8192 sequences, that holds for all entries beyond an
    /// eighth of the limit. A conflict with an evicted entry counts as a duplicate.
    ///
    /// All sequences together also remember this many ranges of missing numbers, besides one each.
    /// Beyond that, the lowest ranges that were reported count as delivered. If a sequence must
    /// give up any other, its reader gets `Resynced`.
    pub dedup_entries: usize,
    /// Facts whose digests one subscription keeps, so that it can tell a conflict from a twin.
    /// Default 4096, 40 bytes each. It also remembers as many dropped publications, so that it does
    /// not count their copies. At the limit, it forgets the oldest. Only firmware needs fewer.
    pub recent_facts: usize,
    /// Bytes of publications that wait for reordering, for a lookup or for the reader. Default 64
    /// MiB. One publisher may use a quarter. Notices count against the length of their stream
    /// instead. At the limit, the slowest reader gets `Lagged`. If that frees too little, the fact
    /// is `Dropped { bytes_full }`.
    ///
    /// Replies that wait for a link may take a further sixteenth of this, and at most 4 MiB.
    pub held_bytes: usize,
    /// Items in one stream before `on_full` applies. Default 1024. When a gap releases the facts
    /// behind it, a stream of 500 items or more may exceed this for 100 ms.
    pub queue_capacity: usize,
    /// Facts that one lane buffers behind a gap before it skips the gap early. Default 1024.
    pub order_max_buffer: usize,
    /// Unanswered publications per link. Default 256. At the limit, publishing is refused with
    /// `WouldBlock`.
    pub publish_window: usize,
    /// Extends `publish_window` for batch-signed publications of up to 16 KiB. Default 1000, which
    /// fits a reader's default queue. It has no effect if `publish_window` is below its default.
    pub batch_window: usize,
    /// Unsettled publications. Default 1024. At the limit, publishing would block.
    pub tickets: usize,
    /// Open publishers ([`crate::Client::open_publisher`]). Default 256. The same number of
    /// announcements is allowed in addition to `tickets`. At the limit, opening a publisher is
    /// refused.
    pub open_publishers: usize,
    /// Topics with their own sequence numbers. Default 131,072. At the limit, the least recently
    /// used sequence is dropped and later restarts in a new epoch. Its subscribers get `Restarted`.
    pub counters: usize,
    /// Signature checks that the driver has not answered. Default 1024. At most 16 are for
    /// differently signed copies of one publication. At the limit, a publication is `Dropped {
    /// verify_full }`. From half the limit, a link pauses at the next member of a run.
    pub pending_verifications: usize,
    /// Cached decoded public keys. Default 4096, at most 400 bytes each. An evicted key is decoded
    /// again when needed.
    pub publishers: usize,
    /// Unsent answers per link. Default 64. At the limit, the client stops reading the link.
    pub answers: usize,
    /// Limits for publisher lookups and for the facts that wait for them.
    pub sources: SourceLimits,
    /// Joined sealed groups. Default 64, about 110 KB each. At the limit, joining is refused.
    pub groups: usize,
    /// Key periods held per group. Default 96, because the fastest rotation keeps 72 valid at once.
    /// At the limit, the period that ends first is evicted.
    pub group_periods: usize,
    /// Pending or remembered requests for specific key periods, per group. Default 256. At the
    /// limit, a fact is reported as `Unopened { unknown_period }`.
    pub group_pulls: usize,
    /// Cached subkeys per group, one for each publisher and period. Default 1024, at most 65,535.
    /// An evicted subkey is derived again when needed.
    pub group_publishers: usize,
}

impl Default for ClientLimits {
    fn default() -> Self {
        Self {
            links: 16,
            subscriptions: 1024,
            lanes: LANES,
            lane_epochs: 64,
            resting_lanes: LANES,
            dedup_entries: 1 << 20,
            recent_facts: 4096,
            held_bytes: 64 << 20,
            queue_capacity: 1024,
            order_max_buffer: 1024,
            publish_window: PUBLISH_WINDOW,
            batch_window: 1000,
            tickets: 1024,
            open_publishers: 256,
            counters: room_for(SEQUENCES),
            pending_verifications: 1024,
            publishers: 4096,
            answers: 64,
            sources: SourceLimits::default(),
            groups: 64,
            group_periods: 96,
            group_pulls: 256,
            group_publishers: 1024,
        }
    }
}

const PUBLISH_WINDOW: usize = 256;
const LANES: usize = room_for(SEQUENCES);

/// Requests for records that are open or uncollected.
pub(crate) const RECORD_REQUESTS: usize = 4096;

/// The estimated size of one such request, in bytes.
pub(crate) const RECORD_REQUEST_BYTES: usize = 2048;

/// Dedup entries that a fast batch-signed stream keeps. They exceed a station's default ring, so
/// the copies from a slower station are still recognised cheaply.
pub(crate) const BURST_ENTRIES: usize = 1 << 14;

/// Spans of refused unsealed facts that a status lists. A new span evicts the oldest.
pub(crate) const CLEAR_SPANS: usize = 64;

/// Spans of discarded numbers that one subscription remembers for publishers without a lane.
pub(crate) const DISCARDED_SPANS: usize = 1024;

/// The most memory for a cached term, which stands encoded, decoded and updated.
const TERM_BYTES: usize = 512 + 3 * crate::record::MAX_RECORD;

impl ClientLimits {
    /// The window that applies to small batch-signed publications.
    pub(crate) fn extended_window(&self) -> usize {
        match self.publish_window < PUBLISH_WINDOW {
            true => self.publish_window,
            false => self.publish_window.max(self.batch_window),
        }
    }

    /// Whether the lanes of every subscription rest early when they run out.
    pub(crate) fn all_lanes_give_way(&self) -> bool {
        self.lanes >= LANES
    }

    /// The most sequences in a position that follows its reader.
    pub(crate) fn position_sequences(&self) -> usize {
        self.resting_lanes.max(self.recent_facts.saturating_mul(2))
    }

    /// The most sequences whose entries deduplication can evict early.
    pub(crate) fn tagged_sequences(&self) -> usize {
        self.lanes
            .saturating_add(self.lanes.max(self.resting_lanes))
    }

    /// The most facts in a quarter of `held_bytes`. Each is longer than its key and signature.
    pub(crate) fn facts_per_share(&self) -> usize {
        self.held_bytes / 4 / 128
    }

    /// The most bytes that [`crate::Client::memory`] can report, saturating at `usize::MAX`.
    ///
    /// A subscription with a queue longer than `queue_capacity` adds 1152 bytes per extra item.
    /// With credit, pulled keys or the built-in resolver, a lane can keep more than
    /// `order_max_buffer` facts. Each further one adds 768 bytes until the lane is empty. The
    /// report omits the buffers of outgoing batches. Up to 11 MiB of them remain for 30 s after a
    /// burst. A node that makes or serves calls adds the line `calls`: at most 234 MiB, and 280 MiB
    /// for each link.
    pub fn worst_case_bytes(&self) -> usize {
        // The sizes allow for storage that grows by doubling.
        let link = sum(&[
            (1, 4096),
            (self.extended_window(), 256),
            (self.subscriptions, 512),
            (self.answers, 128),
        ]);
        // A stream has room for as many notices as items, and for at least 256.
        let items = self
            .queue_capacity
            .saturating_add(self.queue_capacity.max(256));
        // Each item may be a notice.
        let weight = 256 + TOPIC;
        let subscription = sum(&[
            (1, 4096),
            (items, 384 + weight),
            // Each subscription has its own table of lanes, which may keep empty slots.
            (self.lanes, 320),
            (self.resting_lanes, 320),
            // A digest and a drop.
            (self.recent_facts, 40 + 32),
            (DISCARDED_SPANS, 80 + TOPIC),
            // A carrier, a position and a pending answer.
            (self.links, 1024),
        ]);
        // Each epoch has a reorder buffer.
        let epoch = sum(&[(1, 2048), (self.order_max_buffer.saturating_add(2), 768)]);
        let lane = sum(&[(1, TOPIC), (self.lane_epochs.max(2), epoch)]);
        let topics = self.lanes.saturating_add(self.resting_lanes);
        // Both the keyring and the client track a pending request.
        let group = sum(&[
            (1, 1024 + 4 * TOPIC),
            (self.group_periods, 128),
            (self.group_pulls.saturating_add(1), 192),
            (self.group_publishers, 96),
        ]);
        sum(&[
            (1, 12 * FLOOR + DEDUP_COUNTERS),
            (self.links, link),
            (self.subscriptions, subscription),
            (self.lanes, lane),
            (topics, 2 * TOPIC + 512),
            (self.resting_lanes, 768),
            // An entry, and a range of missing numbers.
            (self.dedup_entries, 160 + 64),
            (BURST_ENTRIES, 16),
            (1, self.held_bytes),
            (self.tagged_sequences(), 768),
            (self.publishers, 1024),
            (self.pending_verifications, 1024),
            (self.tickets, 1024),
            (self.open_publishers, 1024 + 512 + 2 * TOPIC),
            (self.counters, 2 * TOPIC + 512),
            (self.sources.slots(), 512),
            // The terms of `invited`, which may outlast as many verdicts again.
            (self.sources.slots().saturating_mul(2), TERM_BYTES),
            (self.facts_per_share(), 512),
            // The lookup rate limits of each realm.
            (self.subscriptions, 512),
            (self.subscriptions.saturating_mul(self.links), 32),
            (self.groups, group),
            // Open requests for records.
            (RECORD_REQUESTS, RECORD_REQUEST_BYTES),
            // Refused unsealed facts.
            (CLEAR_SPANS, 128 + TOPIC),
            // Each lane may wait for a key.
            (self.lanes, 64),
        ])
    }
}
