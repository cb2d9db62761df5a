//! Keeps the ledgers of all subscriptions within the two limits that they share.
//!
//! Beyond `ClientLimits::resting_lanes`, `eviction` chooses the sequences to forget. Only the range
//! of their epochs remains for each subscription. If a message may continue one of them, the
//! application gets `Resynced`, which warns of a possible loss.
//!
//! The open ranges of all ledgers have one budget, which is as large as `dedup_entries`. Beyond it,
//! each ledger keeps an equal share of half the budget, so a publisher with many holes cannot push
//! out those of another.

use alloc::vec::Vec;

use super::Lanes;
use super::state::{LaneState, Ledger};
use crate::api::notice::SequenceId;
use crate::client::subscriptions::eviction::{self, Candidate};
use crate::client::subscriptions::shared::Shared;
use crate::collections::list::List;
use crate::collections::sort;

impl Lanes {
    /// Forgets the sequences that are least likely to continue.
    #[cold]
    pub(in crate::client::subscriptions) fn evict(all: &mut [&mut Self], shared: &mut Shared) {
        let mut found = Vec::with_capacity(shared.resting);
        for (owner, lanes) in all.iter().enumerate() {
            for (id, key, state) in lanes.table.iter() {
                let leader = state.ledgers().leader;
                for ledger in state.all_ledgers().filter(|it| state.may_evict(it.epoch)) {
                    let edge = ledger.edge().unwrap_or(0);
                    let mut candidate = Candidate::new(ledger.epoch, edge, ledger.until);
                    candidate.is_superseded = candidate.ends_before(leader);
                    found.push((owner, key, candidate, id));
                }
            }
        }
        sort::unstable_by_key(&mut found, |(owner, key, it, _)| (*owner, *key, it.epoch));
        let candidates =
            (found.iter()).map(|(at, key, it, _)| ((&key.publisher, (at, key.topic)), *it));
        let count = eviction::excess(found.len(), shared.limits.resting_lanes);
        let chosen = found.iter().zip(eviction::choose(candidates, count));
        let chosen = chosen.filter_map(|((at, _, it, id), is)| is.then_some((*at, *id, it.epoch)));
        for (owner, id, epoch) in Vec::from_iter(chosen) {
            let lanes = &mut all[owner];
            lanes.evicted.add(epoch);
            let Some((_, state)) = lanes.table.get_mut(id) else {
                continue;
            };
            (shared.resting, shared.has_evicted) = (shared.resting - 1, true);
            shared.ranges -= state.ledgers_mut().remove(epoch);
            if let LaneState::Active(lane) = state {
                lane.counted_ledgers -= 1;
            } else if state.rests() && state.ledgers().list.count() == 0 {
                lanes.remove(shared, id);
            }
        }
    }

    /// The number of ledgers that use the budget for open ranges.
    pub(in crate::client::subscriptions) fn count_holed(&self) -> usize {
        let ledgers = self.table.iter().flat_map(|(.., lane)| lane.all_ledgers());
        ledgers.filter(|ledger| ledger.extra_ranges() > 0).count()
    }

    /// Lets each ledger keep `share` extra ranges. Returns the sequences that need `Resynced`.
    #[cold]
    pub(in crate::client::subscriptions) fn give_up_ranges(
        &mut self,
        shared: &mut Shared,
        share: usize,
    ) -> Vec<SequenceId> {
        let mut resynced = Vec::new();
        let is_over = |ledger: &&Ledger| ledger.extra_ranges() > share;
        let over = self.table.iter().flat_map(|(id, _, state)| {
            (state.all_ledgers().filter(is_over)).map(move |ledger| (id, ledger.epoch))
        });
        for (id, epoch) in Vec::from_iter(over) {
            if let Some((key, state)) = self.table.get_mut(id)
                && let Some(ledger) = state.ledgers_mut().list.find_mut(!epoch)
            {
                shared.ranges -= ledger.extra_ranges();
                resynced.extend(ledger.give_up(share + 1).then(|| SequenceId {
                    publisher: key.publisher,
                    topic: shared.topics.name(key.topic).into(),
                    epoch,
                }));
                shared.ranges += ledger.extra_ranges();
            }
        }
        resynced
    }
}
