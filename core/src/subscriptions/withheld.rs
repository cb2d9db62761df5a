//! The facts that a later run could open with a new grant. A commit stays before them.

use alloc::collections::BTreeMap;
use alloc::string::String;

use super::checkpoint::LanePositions;
use crate::NodeId;
use crate::code::UnopenedReason;
use crate::delivery::Delivery;
use crate::time::WallMs;

/// The most sequences that are tracked. With more, a commit has no lane positions, and the next run
/// repeats everything since the station offsets.
const MAX_SEQUENCES: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Withheld {
    /// The lowest unopened number of each publisher, topic and epoch.
    first: BTreeMap<(NodeId, String, u64), u64>,
    /// When the last of the facts expires. No later run would deliver any of them.
    until: WallMs,
}

impl Withheld {
    pub(super) fn is_empty(&self) -> bool {
        self.first.is_empty()
    }

    /// Records a fact if it is unopened and a new grant would open it.
    pub(super) fn insert(&mut self, fact: &Delivery) {
        use UnopenedReason::{NotAMember, NotAuthorized, UnknownPeriod};
        let needs_grant = match fact.unopened() {
            Some((NotAuthorized | NotAMember, _)) => true,
            // After three refusals, the keyring gives this reason without asking.
            Some((UnknownPeriod, _)) => !self.is_empty(),
            _ => false,
        };
        if !needs_grant || fact.anycast() {
            return;
        }
        self.until = self.until.max(fact.expires_at());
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
