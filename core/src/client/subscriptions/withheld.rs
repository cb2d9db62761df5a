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

use super::lane_positions::LanePositions;
use crate::NodeId;
use crate::api::delivery::Delivery;
use crate::api::limits::fleet::{SEQUENCES, room_for};
use crate::base::time::WallMs;
use crate::code::UnopenedReason;
use crate::collections::RangeSet;
use crate::collections::btree::{Entry, TreeMap};
use crate::keyring::ACCEPT_MS;
use crate::wire::SKEW_MS;

/// The most sequences that are tracked. With more, a commit has no lane positions, and the next run
/// repeats everything since the station offsets.
const MAX_SEQUENCES: usize = room_for(SEQUENCES);

/// How long facts of history are withheld. By default, a distributor keeps no key for longer.
const HISTORY_MS: u64 = ACCEPT_MS + SKEW_MS;

/// The withheld numbers of one publisher, topic and epoch.
#[derive(Debug)]
struct Numbers {
    open: RangeSet<4>,
    /// The lowest number that was ever withheld. It counts once `open` has overflowed.
    lowest: u64,
}

impl Numbers {
    fn first(&self) -> Option<u64> {
        match self.open.floor() {
            0 => self.open.as_slice().first().map(|(first, _)| *first),
            _ => Some(self.lowest),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Withheld {
    sequences: TreeMap<(NodeId, String, u64), Numbers>,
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

    /// Whether a later run may open a fact that is unopened for this reason.
    pub(super) fn keeps(&self, reason: UnopenedReason) -> bool {
        match reason {
            // After three refusals, the keyring gives this reason without asking.
            UnopenedReason::UnknownPeriod => !self.is_empty(),
            _ => reason.is_passing() || reason.refuses_token(),
        }
    }

    /// Records a fact if it is unopened and a later run may open it.
    pub(super) fn insert_unopened(&mut self, now: WallMs, fact: &Delivery) {
        if fact
            .unopened()
            .is_some_and(|(reason, _)| self.keeps(reason))
        {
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
            let seq = fact.seq();
            let numbers = self
                .sequences
                .entry(sequence(fact))
                .or_insert_with(|| Numbers {
                    open: RangeSet::default(),
                    lowest: seq,
                });
            numbers.open.insert(seq, seq);
            numbers.lowest = numbers.lowest.min(seq);
        }
    }

    /// Forgets a fact, because another copy of it is delivered.
    #[inline]
    pub(super) fn remove(&mut self, fact: &Delivery) {
        // Beyond the limit, the number of sequences records that some are not tracked.
        if (1..=MAX_SEQUENCES).contains(&self.sequences.len())
            && !fact.anycast()
            && let Entry::Occupied(mut numbers) = self.sequences.entry(sequence(fact))
            && numbers.get_mut().open.remove(fact.seq())
            && numbers.get().first().is_none()
        {
            numbers.remove();
        }
    }

    /// Forgets the facts once all of them have expired.
    pub(super) fn expire(&mut self, now: WallMs) {
        if now > self.until {
            self.sequences.clear();
        }
    }

    /// Moves the lane positions back to just before the facts.
    pub(super) fn exclude_from(&self, lanes: &mut LanePositions<'_>) {
        if self.sequences.len() > MAX_SEQUENCES {
            lanes.clear();
        }
        for ((publisher, topic, epoch), numbers) in &self.sequences {
            let first = numbers.first().unwrap_or(numbers.lowest);
            lanes.move_before((*publisher, topic, *epoch), first);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let each = self
            .sequences
            .keys()
            .map(|key| 2 * (size_of_val(key) + size_of::<Numbers>()) + key.1.capacity());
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
