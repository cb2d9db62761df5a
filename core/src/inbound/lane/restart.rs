//! Detects restarts of a publisher whose publications carry no epoch, the number that normally
//! tells its runs apart.
//!
//! The evidence is the sequence number and the expiry of each fact (message). The expiry stands in
//! for the time of publication: a fact that expires after all earlier ones cannot be a copy of any
//! of them. The rules are listed in the documentation of [`Lane`].
//!
//! Such a publisher numbers from the start again, and its new facts would all look like repeats. A
//! *streak* of `RESTART_FACTS` fresh facts with old numbers therefore begins a synthetic epoch. The
//! facts before the last of them are still judged in the old epoch. An epoch that a jump in the
//! numbers began is *unconfirmed* while it brings only old facts, so that a straggler cannot
//! displace the current epoch. If the lane (reorder buffer) is `Busy`, the evidence is rolled back.

use super::{EpochGuess, Lane, Mode, Offer, OfferResult, Slots};
use crate::base::time::WallMs;

/// The number of fresh facts in a row at or below the edge that prove a restart.
const RESTART_FACTS: u8 = 3;

/// Fresh facts with rising numbers at or below the edge of one epoch.
#[derive(Clone, Copy, Debug)]
struct Streak {
    epoch: u64,
    last: u64,
    count: u8,
    /// The lane's latest expiry before the first fact of the streak.
    expiry_before: WallMs,
}

/// A lane's evidence of restarts, in addition to the edges of its epochs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RestartEvidence {
    streak: Option<Streak>,
    /// The lane's latest expiry before the last synthetic epoch began.
    expiry_before: WallMs,
    /// Synthetic epochs from this one on have brought only old facts.
    unconfirmed_from: Option<u64>,
}

impl RestartEvidence {
    /// The sort key of an epoch. An unconfirmed epoch ranks below all others.
    pub(super) fn rank(&self, epoch: u64) -> (bool, u64) {
        (!self.is_unconfirmed(epoch), epoch)
    }

    pub(super) fn mark_unconfirmed(&mut self, epoch: u64) {
        self.unconfirmed_from.get_or_insert(epoch);
    }

    pub(super) fn confirm(&mut self, epoch: u64) {
        if self.is_unconfirmed(epoch) {
            self.unconfirmed_from = Some(epoch + 1);
        }
    }

    /// Whether a possible restart is being counted.
    #[cfg(feature = "alloc")]
    pub(super) fn is_pending(&self) -> bool {
        self.streak.is_some()
    }

    fn is_unconfirmed(&self, epoch: u64) -> bool {
        EpochGuess::made_up(epoch) && self.unconfirmed_from.is_some_and(|from| epoch >= from)
    }

    /// Counts a fact at or below the edge and returns its streak if fresh. `reused` means that
    /// its number was already delivered, and `latest` is the lane's latest expiry.
    fn count(&mut self, epoch: u64, offer: &Offer, reused: bool, latest: WallMs) -> Option<Streak> {
        let streak = self
            .streak
            .filter(|streak| streak.epoch == epoch && streak.last < offer.seq);
        let (count, expiry_before) = streak.map_or((1, latest), |streak| {
            (streak.count + 1, streak.expiry_before)
        });
        if offer.until <= expiry_before && !(reused && is_first_sighting(offer)) {
            self.end_streak(epoch, offer);
            return None;
        }
        self.streak = Some(Streak {
            epoch,
            last: offer.seq,
            count,
            expiry_before,
        });
        self.streak
    }

    /// Records a fact that continues `epoch` in the ordinary way.
    fn end_streak(&mut self, epoch: u64, offer: &Offer) {
        self.streak
            .take_if(|streak| streak.epoch == epoch && is_first_sighting(offer));
    }
}

fn is_first_sighting(offer: &Offer) -> bool {
    !offer.replayed && !offer.copy_possible
}

impl<T, S: Slots<T>> Lane<T, S> {
    pub(super) fn judge_without_epoch(&mut self, mut offer: Offer, item: T) -> OfferResult<T> {
        let before = (self.restart, self.ledgers.leader);
        let mut epoch = self.assign_epoch(offer.seq, offer.until, offer.copy_possible);
        self.elect(epoch);
        let reused = self.was_delivered(epoch, offer.seq);
        if !self.covers(epoch, offer.seq) {
            self.restart.end_streak(epoch, &offer);
        } else if let Some(streak) = self.restart.count(epoch, &offer, reused, self.until) {
            offer.copy_possible = false;
            if streak.count == RESTART_FACTS {
                epoch = self.restart_at(streak);
            }
        }
        let result = self.judge(epoch, &offer, item);
        if matches!(result, OfferResult::Busy(_)) {
            (self.restart, self.ledgers.leader) = before;
        }
        result
    }

    /// Chooses the epoch of a fact that expires at `until`, and updates that epoch's rank.
    pub(super) fn assign_epoch(&mut self, seq: u64, until: WallMs, copy_possible: bool) -> u64 {
        let mut known = self.ledgers.guesses();
        if until > self.until {
            known[2] = (0, None);
        } else if until <= self.restart.expiry_before {
            // The fact may predate the last restart, so the nearest epoch is the likeliest.
            known.sort_unstable_by_key(|&(epoch, edge)| {
                let distance = edge.map(|edge| match copy_possible && seq <= edge {
                    true => 0,
                    false => edge.saturating_add(1).abs_diff(seq),
                });
                (distance, core::cmp::Reverse(self.restart.rank(epoch)))
            });
        }
        let epoch = self.guess.epoch_of(seq, &known);
        if epoch == self.guess.next_epoch() && self.ledgers.leader != 0 {
            self.restart.expiry_before = self.until;
            self.restart.mark_unconfirmed(epoch);
        }
        if until >= self.until {
            self.restart.confirm(epoch);
        }
        epoch
    }

    /// Begins a new epoch at the last number of `streak` and returns it.
    fn restart_at(&mut self, streak: Streak) -> u64 {
        let epoch = self.guess.next_epoch();
        (self.restart.streak, self.restart.expiry_before) = (None, streak.expiry_before);
        self.restart.confirm(epoch);
        if self.config.mode != Mode::LatestOnly && self.track(epoch).is_some() {
            // The epoch needs an edge at once, or its next facts would go to the old epoch.
            self.with_ledger(epoch, |ledger| ledger.join_at(streak.last));
        }
        epoch
    }

    fn was_delivered(&self, epoch: u64, seq: u64) -> bool {
        (self.ledgers.get(epoch)).is_some_and(|ledger| match self.config.mode {
            Mode::LatestOnly => ledger.is_among_latest(seq),
            _ => ledger.has_had(seq),
        })
    }
}
