//! The facts that a later run could deliver, with a new grant or after a passing failure. A commit
//! stays before them.

use alloc::collections::BTreeMap;
use alloc::string::String;

use super::checkpoint::LanePositions;
use crate::NodeId;
use crate::code::UnopenedReason;
use crate::delivery::Delivery;
use crate::keyring::ACCEPT_MS;
use crate::time::WallMs;
use crate::wire::SKEW_MS;

/// The most sequences that are tracked. With more, a commit has no lane positions, and the next run
/// repeats everything since the station offsets.
const MAX_SEQUENCES: usize = 4096;

/// How long facts of history are withheld. A distributor keeps no key for longer.
const HISTORY_MS: u64 = ACCEPT_MS + SKEW_MS;

#[derive(Debug, Default)]
pub(super) struct Withheld {
    /// The lowest withheld number of each publisher, topic and epoch.
    first: BTreeMap<(NodeId, String, u64), u64>,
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
        self.first.is_empty()
    }

    /// Whether a later run may open a fact that is unopened for this reason.
    pub(super) fn keeps(&self, reason: UnopenedReason) -> bool {
        use UnopenedReason::{NotAMember, NotAuthorized, UnknownPeriod};
        match reason {
            NotAuthorized | NotAMember => true,
            // After three refusals, the keyring gives this reason without asking.
            UnknownPeriod => !self.is_empty(),
            _ => reason.is_passing(),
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
        if self.first.len() <= MAX_SEQUENCES {
            let epoch = fact.epoch().unwrap_or(0);
            let first = self
                .first
                .entry((fact.publisher(), fact.topic().into(), epoch));
            let first = first.or_insert(u64::MAX);
            *first = fact.seq().min(*first);
        }
    }

    /// Forgets the facts once all of them have expired.
    pub(super) fn expire(&mut self, now: WallMs) {
        if now > self.until {
            self.first.clear();
        }
    }

    /// Moves the lane positions back to just before the facts.
    pub(super) fn exclude_from<'a>(&'a self, lanes: &mut LanePositions<'a>) {
        if self.first.len() > MAX_SEQUENCES {
            *lanes = LanePositions::default();
        }
        for ((publisher, topic, epoch), first) in &self.first {
            lanes.move_before((*publisher, topic, *epoch), *first);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let each = self
            .first
            .keys()
            .map(|key| 2 * size_of_val(key) + key.1.capacity());
        each.sum()
    }
}
