//! Tracks the messages (*facts*) that this run of the program has lost but a later run could
//! deliver, so that the subscription's saved position does not move past them.
//!
//! A fact may be dropped or stay encrypted because of a temporary failure or a missing grant (the
//! entitlement to a key). The reader gets a notice and reads on, but its position must stay before
//! that fact. While this table has any entry, no new station offsets are recorded, and a position
//! that is taken from the lanes (reorder buffers) is moved back.
//!
//! An entry ends when another copy of its fact is delivered. All entries end once the last of them
//! has expired, so that the position does not stand still for ever. In history, they last for at
//! least `HISTORY_MS`. At its limits, the table errs towards an earlier position, and the next run
//! repeats facts.

use alloc::string::String;

use super::marks::{Marks, may_open_later};
use crate::NodeId;
use crate::api::delivery::Delivery;
use crate::api::limits::fleet::{SEQUENCES, room_for};
use crate::base::time::WallMs;
use crate::collections::btree::{Entry, TreeMap};
use crate::collections::list::{HeapList, List};
use crate::inbound::ledger::{Span, Spans};
use crate::keyring::ACCEPT_MS;
use crate::wire::SKEW_MS;

/// The most sequences that are tracked. With more, a commit has no lane positions, and the next run
/// repeats everything since the station offsets.
const MAX_SEQUENCES: usize = room_for(SEQUENCES);

/// How long facts of history are withheld. By default, a distributor keeps no key for longer.
const HISTORY_MS: u64 = ACCEPT_MS + SKEW_MS;

/// The most ranges of one sequence. Beyond that, the lowest merge, and stay until they expire.
const MAX_RANGES: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Withheld {
    sequences: TreeMap<(NodeId, String, u64), HeapList<Span>>,
    /// When the last of the facts expires.
    until: WallMs,
    /// Whether a later run gets expired facts too.
    reads_history: bool,
}

impl Withheld {
    pub(super) fn new(reads_history: bool) -> Self {
        Self {
            reads_history,
            ..Self::default()
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sequences.is_empty()
    }

    /// Records a fact if it is unopened and a later run may open it.
    pub(super) fn insert_unopened(&mut self, now: WallMs, fact: &Delivery) {
        let may_open = |(reason, _)| may_open_later(reason, !self.is_empty());
        if fact.unopened().is_some_and(may_open) {
            self.insert(now, fact);
        }
    }

    pub(super) fn insert(&mut self, now: WallMs, fact: &Delivery) {
        if fact.anycast() {
            return;
        }
        self.until = self.until.max(fact.expires_at());
        if self.reads_history {
            self.until = self.until.max(now.saturating_add(HISTORY_MS));
        }
        if self.sequences.len() <= MAX_SEQUENCES {
            let numbers = self.sequences.entry(sequence(fact)).or_default();
            numbers.include(fact.seq(), fact.seq());
            numbers.merge_lowest(numbers.count().saturating_sub(MAX_RANGES));
        }
    }

    /// Forgets a fact, because another copy of it is delivered.
    #[inline]
    pub(super) fn remove(&mut self, fact: &Delivery) {
        // Beyond the limit, the number of sequences records that some are not tracked.
        if (1..=MAX_SEQUENCES).contains(&self.sequences.len())
            && !fact.anycast()
            && let Entry::Occupied(mut entry) = self.sequences.entry(sequence(fact))
        {
            let numbers = entry.get_mut();
            numbers.exclude(fact.seq());
            numbers.merge_lowest(numbers.count().saturating_sub(MAX_RANGES));
            if numbers.count() == 0 {
                entry.remove();
            }
        }
    }

    /// Forgets the facts once all of them have expired.
    pub(super) fn expire(&mut self, now: WallMs) {
        if now > self.until {
            self.sequences.clear();
        }
    }

    /// Moves the lane positions back to just before the facts.
    pub(super) fn exclude_from(&self, lanes: &mut Marks) {
        if self.sequences.len() > MAX_SEQUENCES {
            lanes.clear();
        }
        for ((publisher, topic, epoch), numbers) in &self.sequences {
            let first = numbers.spans().next().map_or(0, |(first, _)| first);
            lanes.move_before((*publisher, topic.as_bytes(), *epoch), first);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let each = self.sequences.iter().map(|(key, numbers)| {
            2 * (size_of_val(key) + size_of_val(numbers)) + key.1.capacity() + numbers.memory()
        });
        each.sum()
    }
}

fn sequence(fact: &Delivery) -> (NodeId, String, u64) {
    (
        fact.publisher(),
        fact.topic().into(),
        fact.epoch().unwrap_or(0),
    )
}
