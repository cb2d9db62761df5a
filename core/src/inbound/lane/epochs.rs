//! Lets a reorder buffer (a *lane*) handle the restarts of its publisher. Each restart begins a new
//! *epoch*, whose messages (*facts*) are numbered from 1 again and can overtake those of the old
//! one. This file gives each epoch its ledger, and lends it an order in which its facts can wait.
//!
//! The first fact of an epoch causes `Restarted`, or `Resynced` if the lane may have known the
//! epoch and forgotten it. Facts of any epoch but the *leader*, which is the greatest, are late.
//!
//! An epoch needs an order only while it brings facts. If none is free, the one that was used least
//! recently releases its facts, and reports its missing ones as `Skipped`. The leader never has to.
//! Without room for the notices, `track` changes nothing and the caller must poll.
//!
//! A lane on fixed storage has three ledgers. Of the epochs that it has forgotten, it remembers
//! only the greatest.

use super::{EpochGuess, Lane, LaneNotice, Ledger, Mode, NOTICES_PER_CALL, Order, Slots};
use crate::base::time::WallMs;
use crate::collections::list::List;
use crate::inbound::epoch_guess::FIRST_REAL_EPOCH;
use crate::wire::SKEW_MS;

/// A fact without an epoch can continue this many synthetic ones (WIRE.md section 6.3).
const GUESSES: usize = 3;

/// How the lane begins an epoch of which it has no ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Beginning {
    /// The reader is owed all of its facts.
    AtOne,
    /// The reader joins it at its first facts.
    Anywhere,
    /// Like `Anywhere`, but the reader may have had it before, and gets `Resynced`.
    Evicted,
}

/// Whether a subscription that is complete from `since` on should get all messages of this epoch,
/// starting with number 1. That is so if the epoch began after `since`, by more than the allowed
/// clock skew.
///
/// An epoch can be ahead of its publisher's clock, so the date of a fact also bounds its start.
pub fn is_owed_from_one(epoch: u64, published_at: Option<WallMs>, since: WallMs) -> bool {
    let joined = since.saturating_add(SKEW_MS);
    !EpochGuess::made_up(epoch)
        && epoch > joined.as_millis().saturating_mul(1000)
        && published_at.is_none_or(|date| date > joined)
}

impl<T, S: Slots<T>> Lane<T, S> {
    /// Returns the index of the order that serves `epoch`, and finds it one if necessary. Returns
    /// `None` if the caller must poll first.
    pub(super) fn track(&mut self, epoch: u64) -> Option<usize> {
        if let Some(index) = self.index_of(epoch) {
            return Some(index);
        }
        let index = self.vacancy()?;
        self.with_order(index, Order::flush);
        self.begin(epoch, Some(index));
        (self.orders[index].epoch, self.orders[index].last_seen) = (epoch, self.clock);
        Some(index)
    }

    /// The index of the order that can best serve another epoch.
    pub(super) fn vacancy(&self) -> Option<usize> {
        let leader = self.index_of(self.ledgers.leader);
        let usable = self.orders.iter().enumerate().filter(|(index, order)| {
            Some(*index) != leader && order.can_switch() && order.has_room()
        });
        let (index, _) = usable.min_by_key(|(_, it)| (it.held() > 0, it.last_seen, it.epoch))?;
        self.has_notice_room(NOTICES_PER_CALL).then_some(index)
    }

    /// Gives `epoch` a ledger if it has none. The order at `vacated` needs its own no longer.
    pub(super) fn begin(&mut self, epoch: u64, vacated: Option<usize>) {
        if self.ledgers.get(epoch).is_some() {
            return;
        }
        let (date, since) = (self.knowledge.published_at, self.config.accepted_wall);
        let beginning = match self.knowledge.beginning {
            Some(beginning) => beginning,
            // Such an epoch may be a forgotten one or a new one. The lane cannot tell which.
            None if self.resync || epoch <= self.forgotten_epoch => Beginning::Evicted,
            None if is_owed_from_one(epoch, date, since) => Beginning::AtOne,
            None => Beginning::Anywhere,
        };
        self.make_room(epoch, vacated);
        let mut ledger = Ledger::new(epoch);
        let (is_ordered, leader) = (self.config.mode != Mode::LatestOnly, self.ledgers.leader);
        if beginning == Beginning::AtOne && is_ordered {
            ledger.join_at(1);
        }
        self.ledgers.list.add(ledger);
        self.guess.commit(epoch);
        self.resync = false;
        self.elect(epoch);
        if beginning == Beginning::Evicted {
            self.notify(LaneNotice::Resynced { epoch });
        } else if is_ordered && leader != 0 {
            self.report_restart(epoch, self.ledgers.leader == epoch);
        }
    }

    /// Forgets a ledger if the storage is full, or if `epoch` is one guess too many.
    fn make_room(&mut self, epoch: u64, vacated: Option<usize>) {
        let guessed = || self.ledgers.up_to(FIRST_REAL_EPOCH - 1).count();
        let greatest = if self.ledgers.list.count() == S::Ledgers::CAPACITY {
            u64::MAX
        } else if EpochGuess::made_up(epoch) && guessed() >= GUESSES {
            FIRST_REAL_EPOCH - 1
        } else {
            return;
        };
        let age = |it: &Ledger<_>| EpochGuess::made_up(it.epoch).then_some(it.until);
        let spare = (self.ledgers.up_to(greatest))
            .filter(|ledger| ledger.epoch != self.ledgers.leader)
            .map(|ledger| (self.index_of(ledger.epoch), age(ledger), ledger.epoch))
            .filter(|(index, ..)| index.is_none() || *index == vacated);
        if let Some((_, age, epoch)) = spare.min() {
            self.added_ranges -= self.ledgers.remove(epoch) as isize;
            // No guess leads to a forgotten synthetic epoch, so it cannot return.
            if age.is_none() {
                self.forgotten_epoch = self.forgotten_epoch.max(epoch);
            }
        }
    }

    pub(super) fn report_restart(&mut self, epoch: u64, greater: bool) {
        self.stats.restarts += 1;
        self.notify(LaneNotice::Restarted { epoch, greater });
    }

    /// Lets a known epoch lead if it ranks above the leader. `latest_only` has its own rule.
    #[inline]
    pub(super) fn elect(&mut self, epoch: u64) {
        if epoch != self.ledgers.leader
            && self.config.mode != Mode::LatestOnly
            && self.outranks_leader(epoch)
            && self.ledgers.get(epoch).is_some()
        {
            self.ledgers.leader = epoch;
        }
    }

    pub(super) fn outranks_leader(&self, epoch: u64) -> bool {
        let leader = self.ledgers.leader;
        leader == 0 || self.restart.rank(epoch) > self.restart.rank(leader)
    }

    #[inline]
    pub(super) fn index_of(&self, epoch: u64) -> Option<usize> {
        (self.orders.iter()).position(|order| order.epoch == epoch && epoch != 0)
    }

    /// The epoch of a publication. Without one, the newest synthetic epoch that fits `seq`.
    #[inline]
    pub(super) fn epoch_of(&self, epoch: u64, seq: u64) -> u64 {
        match epoch {
            0 => self.guess.epoch_of(seq, &self.ledgers.guesses()),
            _ => epoch,
        }
    }
}

impl<R> super::Ledgers<R> {
    /// The `(epoch, edge)` of three synthetic epochs: the leader, and then those whose facts
    /// expire last. An absent one is 0.
    pub(crate) fn guesses<L: List<super::Span>>(&self) -> [(u64, Option<u64>); GUESSES]
    where
        R: List<Ledger<L>>,
    {
        let leader = self
            .get(self.leader)
            .filter(|it| EpochGuess::made_up(it.epoch));
        let others = (self.up_to(FIRST_REAL_EPOCH - 1)).filter(|it| it.epoch != self.leader);
        let age = |it: &Ledger<L>| (it.until, it.epoch);
        let before = |later: Option<&Ledger<L>>| {
            let is_earlier = |it: &&Ledger<L>| later.is_none_or(|later| age(it) < age(later));
            others.clone().filter(is_earlier).max_by_key(|it| age(it))
        };
        let others = core::iter::successors(before(None), |later| before(Some(later)));
        let mut all = leader.into_iter().chain(others);
        [(); GUESSES].map(|()| all.next().map_or((0, None), |it| (it.epoch, it.edge())))
    }
}
