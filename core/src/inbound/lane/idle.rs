//! Lets a subscriber follow many publishers in little memory. While nothing waits in a reorder
//! buffer (a *lane*), its owner needs only its ledgers.
//!
//! The owner takes them out of the lane, and returns them to an empty one with `wake`. In between,
//! `pass_next` handles a message (*fact*) that arrives in order, as the lane would.

use super::latest::until_of_date;
use super::{EpochGuess, Lane, Ledger, Ledgers, Mode, Offer, Slots, Span};
use crate::base::time::{Instant, WallMs};
use crate::collections::list::List;
use crate::inbound::epoch_guess::FIRST_REAL_EPOCH;

impl<R> Ledgers<R> {
    /// Passes the leader's next number, if `prepare` returns what the caller then delivers.
    /// `prepare` runs only for such a fact.
    #[inline]
    pub(crate) fn pass_next<L: List<Span>, T>(
        &mut self,
        mode: Mode,
        (offer, date): (&Offer, WallMs),
        prepare: impl FnOnce() -> Option<T>,
    ) -> Option<T>
    where
        R: List<Ledger<L>>,
    {
        let ledger = self.list.find_mut(!self.leader)?;
        if offer.anycast
            || offer.epoch != ledger.epoch
            || ledger.edge()?.checked_add(1)? != offer.seq
        {
            return None;
        }
        let prepared = prepare()?;
        match mode {
            Mode::LatestOnly => ledger.until = until_of_date(date),
            _ => ledger.handle_dates(Some(date), offer.until),
        }
        ledger.advance_to(offer.seq);
        Some(prepared)
    }

    /// The ledger for a fact. Without an epoch, that of the synthetic epoch that fits `seq`.
    pub(crate) fn of_fact<L: List<Span>>(
        &self,
        epoch: u64,
        seq: u64,
        is_sparse: bool,
    ) -> Option<&Ledger<L>>
    where
        R: List<Ledger<L>>,
    {
        if epoch != 0 {
            return self.get(epoch);
        }
        let (mut guess, known) = (EpochGuess::new(is_sparse), self.guesses());
        known.iter().for_each(|(epoch, _)| guess.commit(*epoch));
        self.get(guess.epoch_of(seq, &known))
    }
}

impl<T, S: Slots<T>> Lane<T, S> {
    /// Whether the lane knows something that its ledgers do not say, apart from its counters. It
    /// does while it watches two epochs, or has had to guess between epochs.
    pub(crate) fn knows_more(&self) -> bool {
        self.duplicate_publisher.has_two() || self.resync || self.is_guessing()
    }

    /// Whether a guess depends on evidence that matters until the lane's facts have expired.
    pub(crate) fn is_guessing(&self) -> bool {
        self.restart.is_pending() || self.guess.has_begun() && self.ledgers.list.count() > 1
    }

    pub(crate) fn last_seen(&self) -> Instant {
        self.last_seen
    }

    /// Continues with these ledgers. The lane must be new or renewed. `last_seen` is absent if the
    /// publisher has been silent for so long that its next epoch cannot overlap.
    pub(crate) fn wake(
        &mut self,
        now: Instant,
        ledgers: Ledgers<S::Ledgers>,
        last_seen: Option<Instant>,
    ) {
        (self.ledgers, self.clock) = (ledgers, now);
        self.last_seen = last_seen.unwrap_or(now);
        self.takeover.leader_seen = self.last_seen;
        if self.config.mode != Mode::LatestOnly {
            let order = &mut self.orders[0];
            (order.epoch, order.last_seen) = (self.ledgers.leader, self.last_seen);
        }
        let leader = self.ledgers.get(self.ledgers.leader);
        if let Some((last_seen, leader)) = last_seen.zip(leader) {
            let highest = leader.edge().unwrap_or(0);
            (self.duplicate_publisher).record(last_seen, leader.epoch, highest);
        }
        let latest = self.ledgers.up_to(FIRST_REAL_EPOCH - 1).next();
        for ledger in leader.into_iter().chain(latest) {
            self.until = self.until.max(ledger.until);
            self.guess.commit(ledger.epoch);
        }
        if latest.is_some_and(|latest| latest.epoch > self.ledgers.leader) {
            self.restart.mark_unconfirmed(self.ledgers.leader + 1);
        }
    }

    /// Forgets the synthetic epochs of a lane that has just woken, because their publisher has
    /// restarted. With `resync`, the next one begins with `Resynced`.
    pub(crate) fn forget_guesses(&mut self, resync: bool) {
        while let Some(ledger) = self.ledgers.list.first_from(!(FIRST_REAL_EPOCH - 1)) {
            let epoch = ledger.epoch;
            if let Some(index) = self.index_of(epoch) {
                self.orders[index].epoch = 0;
            }
            self.added_ranges -= self.ledgers.remove(epoch) as isize;
        }
        (self.restart, self.resync) = (Default::default(), resync);
        self.duplicate_publisher = Default::default();
    }

    /// Whether facts of `epoch` may wait in the lane, so that its ledger must stay.
    pub(crate) fn needs(&self, epoch: u64) -> bool {
        epoch == self.ledgers.leader || self.index_of(epoch).is_some()
    }

    /// The number of ledgers that the lane [needs](Self::needs).
    pub(crate) fn needed(&self) -> usize {
        let leader = self.ledgers.leader;
        let others = (self.orders.iter()).filter(|it| it.epoch != 0 && it.epoch != leader);
        others.count() + usize::from(leader != 0)
    }

    /// How the number of [extra ranges](Ledger::extra_ranges) has changed since the last call.
    pub(crate) fn take_added_ranges(&mut self) -> isize {
        core::mem::take(&mut self.added_ranges)
    }
}
