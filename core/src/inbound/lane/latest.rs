//! The mode `latest_only`: a fact is delivered only if it is newer than all earlier ones.
//!
//! A newer fact lies above the edge of its ledger, and its epoch is not below the *leader*, which
//! has delivered last. Nothing waits and no gap is reported. An older fact is only counted as
//! superseded. The lane reports each change of the leader as `Restarted`.
//!
//! Two runs of one key can overlap, as when somebody publishes by hand with a service's key. A
//! lower epoch therefore *takes over* with a fact that is dated after the leader's, as it does at a
//! station (WIRE.md section 9.11). In this mode, a ledger's `until` stands for that date. A saved
//! position has these dates, and the ledger with the latest one leads in the next run.
//!
//! Facts without a date or an epoch cannot be compared in that way, and a publisher that restarts
//! with its clock set back would be ignored. For them, a lower epoch takes over once it has sent
//! `TAKEOVER_FACTS` live facts and the leader has been silent for `TAKEOVER_SILENCE`.

use super::{Lane, NOTICES_PER_CALL, Offer, OfferResult, Slots};
use crate::base::time::{Duration, Instant, WallMs};
use crate::wire::LIFETIME_MS;
#[cfg(feature = "alloc")]
use crate::{
    collections::list::List,
    inbound::ledger::{Ledger, Span},
};

const TAKEOVER_FACTS: u8 = 3;
const TAKEOVER_SILENCE: Duration = Duration::from_secs(10);

/// The `until` of a ledger whose newest fact has this date, whatever its time to live.
pub(super) fn until_of_date(date: WallMs) -> WallMs {
    date.saturating_add(LIFETIME_MS)
}

/// A lower epoch without dates that may take over.
#[derive(Clone, Copy, Debug)]
struct Rival {
    epoch: u64,
    facts: u8,
    last_seen: Instant,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Takeover {
    /// When the leader's last fact arrived.
    pub(super) leader_seen: Instant,
    rival: Option<Rival>,
}

impl Takeover {
    /// Counts a live fact of a lower epoch. Returns whether that epoch takes over.
    fn count(&mut self, now: Instant, epoch: u64) -> bool {
        let is_silent = |since| now.saturating_since(since) >= TAKEOVER_SILENCE;
        // Of several lower epochs, the greatest active one is the rival.
        let facts = match self.rival {
            Some(rival) if rival.epoch == epoch => rival.facts.saturating_add(1),
            Some(rival) if rival.epoch > epoch && !is_silent(rival.last_seen) => return false,
            _ => 1,
        };
        self.rival = Some(Rival {
            epoch,
            facts,
            last_seen: now,
        });
        facts >= TAKEOVER_FACTS && is_silent(self.leader_seen)
    }
}

#[cfg(feature = "alloc")]
impl<R> super::Ledgers<R> {
    /// The `until` with which a position saves a ledger. A greater epoch leads even with an earlier
    /// date, so the others are set back until the dates name the leader. Only its date is compared.
    pub(crate) fn until_to_save<L: List<Span>>(&self, ledger: &Ledger<L>) -> WallMs
    where
        R: List<Ledger<L>>,
    {
        let leader = self.get(self.leader).unwrap_or(ledger);
        let wins_a_tie = ledger.epoch > leader.epoch;
        (ledger.until).min(leader.until.saturating_sub(wins_a_tie.into()))
    }

    /// Adds the ledger of an earlier run. The latest date leads, and then the greatest epoch.
    pub(crate) fn resume_latest<L: List<Span>>(&mut self, epoch: u64, edge: u64, until: WallMs)
    where
        R: List<Ledger<L>>,
    {
        if Some((until, epoch)) > self.get(self.leader).map(|it| (it.until, it.epoch)) {
            self.leader = epoch;
        }
        self.list.add(Ledger::resumed(epoch, edge, &[], until));
    }
}

impl<T, S: Slots<T>> Lane<T, S> {
    /// Judges a fact that is no repeat.
    pub(super) fn judge_latest(&mut self, epoch: u64, offer: &Offer, item: T) -> OfferResult<T> {
        if !self.latest_has_room(epoch) {
            return OfferResult::Busy(item);
        }
        self.begin(epoch, None);
        let (leader, greater) = (self.ledgers.leader, self.outranks_leader(epoch));
        let dated = self.knowledge.published_at.filter(|_| offer.epoch != 0);
        let until = dated.map(until_of_date);
        let is_newer = greater
            || epoch == leader
            || match until {
                Some(_) => until > self.ledgers.get(leader).map(|it| it.until),
                None => !offer.replayed && self.takeover.count(self.clock, epoch),
            };
        self.with_ledger(epoch, |ledger| {
            ledger.jump_to(offer.seq, is_newer);
            ledger.until = until.unwrap_or_else(|| ledger.until.max(offer.until));
        });
        if !is_newer {
            return OfferResult::Superseded(item);
        }
        if epoch != leader {
            (self.ledgers.leader, self.takeover.rival) = (epoch, None);
            if leader != 0 {
                self.report_restart(epoch, greater);
            }
        }
        self.bypass(epoch, offer.seq, item)
    }

    pub(super) fn latest_has_room(&self, epoch: u64) -> bool {
        let notices = match epoch == self.ledgers.leader {
            true => self.can_report_conflict(epoch),
            false => self.has_notice_room(NOTICES_PER_CALL),
        };
        self.orders[0].has_room() && notices
    }
}
