//! Whether a limit of a node or of the stations can have been reached, which rule 8 asks of each
//! notice that blames one.
//!
//! The checker does not ask a node how full its tables were, because a faulty one would agree with
//! its own notice. It counts the facts that can have been in a table, and calls the limit *near* if
//! they would fill half of it.

use super::facts::{FactId, Item};
use super::readers::Reader;
use super::{Checker, Moment, World};
use crate::code::DropReason;
use crate::collections::btree::BTreeSet;
use crate::{ClientLimits, OnFull, SequenceId, Subscribe};

/// The most that a publication needs beside its payload, in bytes.
const OVERHEAD: usize = 2048;
/// The least room for notices that a queue has beyond its capacity.
const NOTICE_RESERVE: usize = 256;
/// How many ranges of late facts a reader remembers for one sequence.
const LATE_RANGES: usize = 16;

fn is_near(count: usize, limit: usize) -> bool {
    count.saturating_mul(2) >= limit
}

/// What can have filled the tables when a reader got a notice.
pub(super) struct Load<'a> {
    checker: &'a Checker,
    reader: &'a Reader,
    limits: &'a ClientLimits,
    at: Moment,
}

impl<'a> Load<'a> {
    pub(super) fn new(checker: &'a Checker, reader: &'a Reader, at: Moment) -> Self {
        Self {
            checker,
            reader,
            limits: checker.limits(reader.run),
            at,
        }
    }

    /// False for a reason that is no limit.
    pub(super) fn explains_drop(&self, reason: DropReason) -> bool {
        let (limits, facts) = (self.limits, &self.checker.facts);
        let (sources, readers) = (
            &limits.sources,
            self.checker.count_subscriptions(self.reader.run),
        );
        let copies = || self.backlog() * self.checker.world.count_stations().max(1);
        match reason {
            DropReason::BytesFull => self.is_lane_full() || self.is_memory_full(),
            DropReason::DedupFull => is_near(facts.count(), limits.dedup_entries),
            DropReason::HoldFull => is_near(copies(), sources.held_per_key as usize),
            DropReason::LanesFull => is_near(readers * facts.count_sequences(), limits.lanes),
            // The unknown publishers on one link have a quarter of this limit.
            DropReason::LookupsFull => is_near(4 * copies(), sources.lookups_per_window as usize),
            DropReason::VerdictsFull => {
                is_near(readers * facts.count_sequences(), sources.max_publishers)
            }
            DropReason::VerifyFull => {
                is_near(copies(), limits.pending_verifications) || self.is_memory_full()
            }
            _ => false,
        }
    }

    /// `notices` is the number of notices that the `lagged` replaces.
    pub(super) fn explains_lag(&self, request: &Subscribe, notices: u64) -> bool {
        let returned = self.reader.returned.iter();
        let kept = returned.filter(|(_, item)| matches!(item, Item::Notice(_)));
        let notices = kept.count().saturating_add(notices as usize);
        // A queue that pauses loses nothing, unless notices overflow it.
        if request.on_full == OnFull::Pause {
            return is_near(notices, NOTICE_RESERVE);
        }
        let capacity = request.queue_capacity.unwrap_or(self.limits.queue_capacity);
        let items = self.unread(self.reader).saturating_add(notices);
        is_near(items, capacity) || self.is_memory_full()
    }

    /// "What a subscriber forgets", in this run or in one that it resumes.
    pub(super) fn explains_resync(&self, of: &SequenceId) -> bool {
        let (checker, facts) = (self.checker, &self.checker.facts);
        let lineage = checker.readers.lineage(self.reader);
        let may_forget = |reader: &&Reader| {
            let position = reader.request.as_ref().and_then(|it| it.resume.as_ref());
            let sequences = checker.count_subscriptions(reader.run) * facts.count_sequences();
            is_near(sequences, checker.limits(reader.run).resting_lanes)
                || position.is_some_and(|it| it.evicted().is_some())
        };
        let late = (lineage.iter().flat_map(|it| &it.returned)).filter(
            |(_, item)| matches!(item, Item::Fact { id, is_late: true } if facts[*id].fact.of == *of),
        );
        lineage.iter().any(may_forget) || is_near(late.count(), LATE_RANGES)
    }

    /// Whether a lane can have had no room for a fact that waits behind others.
    pub(super) fn is_lane_full(&self) -> bool {
        let epochs = self.checker.facts.most_epochs();
        is_near(self.unread(self.reader), self.limits.order_max_buffer)
            || is_near(epochs, self.limits.lane_epochs)
    }

    /// One publisher may use a quarter of `held_bytes`.
    fn is_memory_full(&self) -> bool {
        is_near(self.bytes(4 * self.backlog()), self.limits.held_bytes)
    }

    /// Whether a station that has the realm in memory can have lacked the room for a fact, or the
    /// reader's frames can have been too short for one.
    pub(super) fn explains_station_skip(&self) -> bool {
        let (limits, facts) = (self.checker.world.station_limits(), &self.checker.facts);
        let max_frame = self.checker.runs[self.reader.run.0].max_frame;
        is_near(self.backlog(), limits.ring_items)
            || is_near(self.bytes(facts.count()), limits.ring_bytes)
            || is_near(facts.count_sequences(), limits.topics)
            || is_near(self.bytes(1), max_frame as usize)
    }

    /// Whether a station can have lacked the room for what its peer was to get.
    pub(super) fn explains_peer_skip(&self) -> bool {
        let (limits, count) = (
            self.checker.world.station_limits(),
            self.checker.facts.count(),
        );
        is_near(count, limits.peer_ring_items)
            || is_near(self.bytes(count), limits.peer_ring_bytes)
            || is_near(self.checker.readers.iter().count(), limits.claims_per_peer)
    }

    fn bytes(&self, facts: usize) -> usize {
        facts.saturating_mul(self.checker.largest_payload + OVERHEAD)
    }

    /// The most facts that can have waited for the node's readers and views.
    fn backlog(&self) -> usize {
        let (checker, run) = (self.checker, self.reader.run);
        let readers = checker.readers.iter().filter(|it| it.run == run);
        let unread: usize = readers.map(|reader| self.unread(reader)).sum();
        unread + checker.runs[run.0].views * checker.facts.count()
    }

    /// How many facts of a reader's filter were published, and had not reached its application.
    fn unread(&self, reader: &Reader) -> usize {
        let Some(request) = &reader.request else {
            return 0;
        };
        let earlier = reader
            .consumed
            .iter()
            .filter(|(at, _)| at.precedes(self.at));
        let mut read: BTreeSet<FactId> = self.checker.readers.covered_facts(reader);
        read.extend(earlier.filter_map(|(_, item)| item.fact()));
        let unread = self.checker.facts.published().filter(|(at, known)| {
            !self.at.precedes(*at)
                && !read.contains(&known.id)
                && World::may_want(request, &known.fact)
        });
        unread.count()
    }
}
