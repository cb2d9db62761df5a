//! The mode `latest_only`: a fact is delivered only if it is newer than all earlier ones.
//!
//! Newer means a higher number in the current epoch, or a greater epoch. Nothing waits and no gap
//! is reported. An older fact is only counted as superseded.
//!
//! Two runs of one key can overlap, as when somebody publishes by hand with a service's key. A
//! lower epoch therefore *takes over* with a fact that is dated after the newest one, as it does at
//! a station (WIRE.md section 9.11). If the caller gives dates, the lane's `until` stands for that
//! of its newest fact, so that the compact and resting forms of a lane keep it too.
//!
//! An epoch comes from the publisher's clock, so a publisher that restarts with its clock set back
//! would be ignored from then on. A lower epoch therefore also takes over once it has sent
//! `TAKEOVER_FACTS` live facts and the current one has been silent for `TAKEOVER_SILENCE`. The lane
//! reports each change of epoch as `Restarted`. The filter remembers the last numbers of three
//! epochs, and never goes back within those.

use super::{Lane, LaneNotice, Mode, NOTICES_PER_CALL, Offer, OfferResult, OrderSlot};
use crate::base::time::{Duration, Instant, WallMs};
use crate::wire::LIFETIME_MS;

/// The number of facts that a lower epoch needs to take over.
const TAKEOVER_FACTS: u8 = 3;
/// How long the greater epoch must have been silent by then.
const TAKEOVER_SILENCE: Duration = Duration::from_secs(10);

/// The `until` of a lane whose newest fact has this date, whatever its time to live.
pub(crate) fn until_of_date(date: WallMs) -> WallMs {
    date.saturating_add(LIFETIME_MS)
}

/// The result of [`LatestFilter::judge`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
#[non_exhaustive]
pub enum LatestDecision {
    /// The fact is the newest so far and should be delivered.
    Newer {
        /// `Some` if the epoch changed. The value is `true` if the new epoch is greater.
        restarted: Option<bool>,
    },
    /// A fact with this number was already delivered.
    Same,
    /// A newer fact was already delivered.
    Superseded,
}

/// A lower epoch that may take over.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    epoch: u64,
    newest: u64,
    facts: u8,
    last_seen: Instant,
}

/// The newest (epoch, number) of one publisher on one topic.
#[derive(Clone, Copy, Debug, Default)]
pub struct LatestFilter {
    current: Option<(u64, u64)>,
    /// Every number from this one to the current one was delivered.
    pub(super) contiguous_from: u64,
    /// The last position of the previous epoch. It keeps alternating epochs from moving back.
    previous: Option<(u64, u64)>,
    /// The last position of the epoch before that. Dedup may have evicted the facts below it.
    replaced: Option<(u64, u64)>,
    /// Which of the three positions an earlier run has reached. Deduplication lacks those facts.
    pub(super) imported: [bool; 3],
    last_seen: Instant,
    candidate: Option<Candidate>,
    superseded: u64,
}

impl LatestFilter {
    /// Restores a filter from saved positions.
    pub(crate) fn after(epoch: u64, seq: u64, previous: Option<(u64, u64)>, now: Instant) -> Self {
        Self {
            current: Some((epoch, seq)),
            contiguous_from: seq,
            previous,
            last_seen: now,
            ..Self::default()
        }
    }

    /// The current position, if it was seen at `last_seen` and is the filter's only state.
    #[cfg(feature = "alloc")]
    pub(crate) fn only_position(&self, last_seen: Instant) -> Option<(u64, u64)> {
        let only_position = self.previous.is_none()
            && self.replaced.is_none()
            && self.candidate.is_none()
            && self.superseded == 0;
        self.current
            .filter(|_| only_position && self.last_seen == last_seen)
    }

    pub(crate) fn has_three_epochs(&self) -> bool {
        self.replaced.is_some()
    }

    /// The last position of the previous epoch.
    pub(crate) fn previous(&self) -> Option<(u64, u64)> {
        self.previous
    }

    /// The newest (epoch, number) that was delivered.
    pub fn current(&self) -> Option<(u64, u64)> {
        self.current
    }

    /// Facts that were not delivered because a newer one was.
    pub fn superseded(&self) -> u64 {
        self.superseded
    }

    /// Whether the fact was delivered or has been superseded.
    pub fn is_covered(&self, epoch: u64, seq: u64) -> bool {
        let covers = |at: Option<(u64, u64)>| at.is_some_and(|at| at.0 == epoch && seq <= at.1);
        self.positions().into_iter().any(covers)
    }

    /// Classifies and records a fact. A replayed fact never helps a lower epoch to take over.
    pub fn judge(&mut self, now: Instant, epoch: u64, seq: u64, replayed: bool) -> LatestDecision {
        let greater = self.current.is_none_or(|current| epoch > current.0);
        self.judge_ranked(now, (epoch, seq), replayed, greater, false)
    }

    /// Like `judge`. `greater` says whether the fact's epoch ranks above the current one, and
    /// `is_later` whether the fact is known to be dated after the newest one.
    fn judge_ranked(
        &mut self,
        now: Instant,
        (epoch, seq): (u64, u64),
        replayed: bool,
        greater: bool,
        is_later: bool,
    ) -> LatestDecision {
        let Some((current, newest)) = self.current else {
            self.deliver(epoch, seq);
            self.last_seen = now;
            return LatestDecision::Newer { restarted: None };
        };
        if epoch == current {
            self.last_seen = self.last_seen.max(now);
            if seq > newest {
                self.deliver(epoch, seq);
                return LatestDecision::Newer { restarted: None };
            }
            return self.not_newer(seq == newest);
        }
        let mut earlier = [self.previous, self.replaced].into_iter().flatten();
        let covers = |at: &(u64, u64)| at.0 == epoch && seq <= at.1;
        if let Some((_, previous)) = earlier.find(covers) {
            if !greater {
                self.count_candidate(now, epoch, seq, replayed);
            }
            return self.not_newer(seq == previous);
        }
        if greater || is_later || self.count_candidate(now, epoch, seq, replayed) {
            if self.previous.is_some_and(|previous| previous.0 != epoch) {
                self.replaced = self.previous;
                self.imported[2] = self.imported[1];
            }
            self.previous = self.current;
            self.imported[1] = self.imported[0];
            self.deliver(epoch, seq);
            self.last_seen = self.last_seen.max(now);
            self.candidate = None;
            return LatestDecision::Newer {
                restarted: Some(greater),
            };
        }
        self.not_newer(false)
    }

    /// Counts a fact of a lower epoch. Returns whether that epoch takes over.
    fn count_candidate(&mut self, now: Instant, epoch: u64, seq: u64, replayed: bool) -> bool {
        if replayed {
            return false;
        }
        // Of several lower epochs, the greatest active one is the candidate.
        let candidate = match self.candidate {
            Some(candidate) if candidate.epoch == epoch => Candidate {
                newest: candidate.newest.max(seq),
                facts: candidate.facts.saturating_add(1).min(TAKEOVER_FACTS),
                last_seen: now,
                ..candidate
            },
            Some(candidate)
                if candidate.epoch > epoch
                    && now.saturating_since(candidate.last_seen) < TAKEOVER_SILENCE =>
            {
                return false;
            }
            _ => Candidate {
                epoch,
                newest: seq,
                facts: 1,
                last_seen: now,
            },
        };
        self.candidate = Some(candidate);
        candidate.facts == TAKEOVER_FACTS
            && seq == candidate.newest
            && now.saturating_since(self.last_seen) >= TAKEOVER_SILENCE
    }

    fn deliver(&mut self, epoch: u64, seq: u64) {
        self.imported[0] = false;
        if self.current.replace((epoch, seq)) != Some((epoch, seq.wrapping_sub(1))) {
            self.contiguous_from = seq;
        }
    }

    /// Whether this number of the current epoch is known to have been delivered.
    pub(super) fn was_delivered(&self, epoch: u64, seq: u64) -> bool {
        self.current
            .is_some_and(|at| at.0 == epoch && (self.contiguous_from..=at.1).contains(&seq))
    }

    /// The last `(epoch, seq)` of the current epoch and the two before it.
    pub(super) fn positions(&self) -> [Option<(u64, u64)>; 3] {
        [self.current, self.previous, self.replaced]
    }

    /// Whether this is the last number that was delivered in one of those epochs.
    #[cfg(feature = "alloc")]
    pub(super) fn is_last_of_epoch(&self, epoch: u64, seq: u64) -> bool {
        self.positions().contains(&Some((epoch, seq)))
    }

    /// Whether other epochs may have pushed this one out.
    fn may_have_forgotten(&self, epoch: u64) -> bool {
        let mut known = self.positions().into_iter().flatten();
        self.previous.is_some() && known.all(|at| at.0 != epoch)
    }

    /// Whether an earlier run has delivered the last fact of this epoch.
    pub(super) fn is_imported(&self, epoch: u64) -> bool {
        let mut known = self.positions().into_iter().zip(self.imported);
        let found = known.find(|(at, _)| at.is_some_and(|at| at.0 == epoch));
        found.is_some_and(|(_, is_imported)| is_imported)
    }

    fn not_newer(&mut self, same: bool) -> LatestDecision {
        if same {
            return LatestDecision::Same;
        }
        self.superseded += 1;
        LatestDecision::Superseded
    }
}

impl<T, S: AsRef<[Option<OrderSlot<T>>]> + AsMut<[Option<OrderSlot<T>>]>> Lane<T, S> {
    pub(super) fn judge_latest(&mut self, epoch: u64, offer: &Offer, item: T) -> OfferResult<T> {
        if !self.latest_has_room(epoch) {
            return OfferResult::Busy(item);
        }
        if core::mem::take(&mut self.resync) {
            self.notify(LaneNotice::Resynced { epoch });
        }
        let current = self.latest.current.map(|at| self.restart.rank(at.0));
        let greater = Some(self.restart.rank(epoch)) > current;
        let until = self.dated_until(offer);
        let is_later = until.is_some_and(|until| until > self.until);
        let (now, number) = (self.clock, (epoch, offer.seq));
        // A client's duplicate table knows which numbers of a stated epoch it has evicted, and the
        // lane had passed those. That table has never seen an expired fact.
        let is_exact = self.keeps_stated && offer.epoch != 0 && !self.knowledge.by_number;
        let was_evicted = is_exact && offer.copy_possible;
        let decision = match was_evicted && self.latest.may_have_forgotten(epoch) {
            true => self.latest.not_newer(false),
            false => (self.latest).judge_ranked(now, number, offer.replayed, greater, is_later),
        };
        let result = match decision {
            LatestDecision::Newer { restarted } => {
                self.guess.commit(epoch);
                self.until = until.unwrap_or(self.until);
                if let Some(greater) = restarted {
                    self.stats.restarts += 1;
                    self.notify(LaneNotice::Restarted { epoch, greater });
                }
                self.bypass(epoch, offer.seq, item)
            }
            LatestDecision::Same if offer.copy_possible || self.latest.is_imported(epoch) => {
                OfferResult::Duplicate(item)
            }
            LatestDecision::Same => {
                self.record_conflict(epoch, offer.seq);
                OfferResult::Conflict(item)
            }
            LatestDecision::Superseded => OfferResult::Superseded(item),
        };
        if !offer.replayed {
            self.check_duplicate_publisher(epoch, offer.seq);
        }
        result
    }

    /// What `until` becomes if this fact is the newest. `None` if the fact's expiry counts instead:
    /// in another mode, or if it has no date or no epoch.
    #[inline]
    pub(super) fn dated_until(&self, offer: &Offer) -> Option<WallMs> {
        let is_dated = self.config.mode == Mode::LatestOnly && offer.epoch != 0;
        (self.knowledge.published_at.filter(|_| is_dated)).map(until_of_date)
    }

    pub(super) fn latest_has_room(&self, epoch: u64) -> bool {
        let known = self
            .latest
            .current()
            .is_some_and(|current| current.0 == epoch);
        let notices = if known {
            self.can_report_conflict(epoch)
        } else {
            self.has_notice_room(NOTICES_PER_CALL)
        };
        self.orders[0].has_room() && notices
    }
}

#[cfg(test)]
mod tests;
