//! Shrinks a reorder buffer to 40 bytes while its messages arrive in order, so that a subscriber
//! can follow many publishers in little memory.
//!
//! A subscriber has one such buffer, a *lane*, for each publisher and topic, and nearly all of them
//! only wait for their next sequence number. A lane can be compact only if it has no gaps and
//! nothing pending, and tracks only one *epoch*, the time from one start of its publisher to the
//! next.
//!
//! `after_next` handles the next message (*fact*) without the full `Lane`, and gives the same state
//! as the full lane would. For any other input, the caller calls `expand` first. Compacting loses
//! only the statistics: a lane whose state does not fit stays in its full form.

use core::num::NonZeroU64;

use super::{
    EpochGuess, EpochSummary, History, Lane, LatestFilter, Missing, Mode, Offer, OrderSlot,
    REST_AFTER, RestingEpoch, Unreported,
};
use crate::base::time::{Instant, WallMs};

/// The number of flag bits at the low end of [`CompactLane::until`].
const FLAGS: u32 = 3;
/// At least one fact arrived live instead of in a replay.
const SEEN_LIVE: u64 = 1;
const SPARSE: u64 = 2;

/// The lane joined in mid-sequence, and all earlier numbers are unreported.
const JOINED: u64 = 4;

/// The complete state of a lane with one epoch, no gaps since it joined, and nothing to poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CompactLane {
    /// The epoch plus 1.
    epoch: NonZeroU64,
    /// Always less than `u64::MAX`.
    edge: u64,
    last_seen: Instant,
    /// The latest expiry of a delivered fact in wall ms, shifted above the flags.
    until: u64,
    /// How many numbers up to the edge are known to be delivered.
    known: u32,
    /// How far `edge` has advanced since the subscription resumed from saved progress, plus 1. Zero
    /// if it did not resume.
    delivered_before: u32,
}

impl CompactLane {
    /// The lane after it has delivered the next live fact of its sequence. Returns `None` for any
    /// other offer, which needs the full lane.
    pub(crate) fn after_next(&self, now: Instant, offer: &Offer) -> Option<Self> {
        let is_next = offer.epoch != 0 && (offer.epoch, offer.seq) == (self.epoch(), self.edge + 1);
        let is_live = !offer.replayed && self.until & (SEEN_LIVE | SPARSE) == SEEN_LIVE;
        if !is_next || !is_live || offer.anycast || offer.seq == u64::MAX {
            return None;
        }
        let flags = self.until % (1 << FLAGS);
        Some(Self {
            epoch: self.epoch,
            edge: offer.seq,
            last_seen: self.last_seen.max(now),
            until: self.until.max(above_flags(offer.until)? | flags),
            known: self.known.checked_add(1)?,
            delivered_before: match self.delivered_before {
                0 => 0,
                distance => distance.checked_add(1)?,
            },
        })
    }

    /// As `Lane::covers`, for a publication with or without an epoch.
    pub(crate) fn covers(&self, epoch: u64, seq: u64) -> bool {
        let epoch = match epoch {
            0 => self
                .guess()
                .epoch_of(seq, &[(self.epoch(), Some(self.edge))]),
            epoch => epoch,
        };
        epoch == self.epoch() && seq <= self.edge
    }

    /// As `Lane::is_accounted_for`.
    pub(crate) fn is_accounted_for(&self, epoch: u64, seq: u64) -> bool {
        self.covers(epoch, seq) && (self.until & JOINED == 0 || seq >= self.first_known())
    }

    /// As `Lane::resting_epochs`.
    pub(crate) fn resting_epoch(&self) -> (u64, RestingEpoch) {
        let mut resting = RestingEpoch::new(self.edge, &self.history(), self.until());
        resting.was_leading = true;
        (self.epoch(), resting)
    }

    fn history(&self) -> History {
        let (unreported, floor) = match self.until & JOINED {
            0 => (Unreported::new(0), self.first_known()),
            _ => (
                Unreported::with_ranges(0, &[(1, self.first_known().saturating_sub(1))]),
                1,
            ),
        };
        let summary = EpochSummary {
            edge: self.edge,
            unreported,
            delivered_before: (self.delivered_before.checked_sub(1))
                .map(|below| self.edge - u64::from(below)),
            history_lost: false,
        };
        History::restore(&summary, Missing::new(floor))
    }

    /// When the last of its publications expires.
    pub(crate) fn until(&self) -> WallMs {
        WallMs::new(self.until >> FLAGS)
    }

    /// As `Lane::rest_at`.
    pub(crate) fn rest_at(&self) -> Instant {
        self.last_seen.saturating_add(REST_AFTER)
    }

    fn epoch(&self) -> u64 {
        self.epoch.get() - 1
    }

    /// The lowest number known to be delivered.
    fn first_known(&self) -> u64 {
        self.edge + 1 - u64::from(self.known)
    }

    fn guess(&self) -> EpochGuess {
        let mut guess = EpochGuess::new(self.until & SPARSE != 0);
        guess.commit(self.epoch());
        guess
    }
}

impl<T, S: AsRef<[Option<OrderSlot<T>>]> + AsMut<[Option<OrderSlot<T>>]>> Lane<T, S> {
    /// The compact form, or `None` if it would lose more than the counters.
    pub(crate) fn compact(&self) -> Option<CompactLane> {
        let is_quiet = self.front.is_none() && self.due.is_none() && self.gap_clock.is_running();
        if !is_quiet
            || self.restart.is_pending()
            || self.resync
            || self.replaced.is_some()
            || self.forgotten_epoch > 0
        {
            return None;
        }
        let mut flags = 0;
        let (epoch, edge, floor, delivered_before) = if self.config.mode == Mode::LatestOnly {
            let (epoch, edge) = self.latest.only_position(self.last_seen)?;
            let delivered_before = self.latest.is_imported(epoch).then_some(edge);
            (epoch, edge, self.latest.contiguous_from, delivered_before)
        } else {
            let index = match (self.tracked[0], self.tracked[1], self.tracked.len()) {
                (Some(_), None, 2) => 0,
                (None, Some(_), 2) => 1,
                _ => return None,
            };
            let (tracked, history) = (self.tracked[index]?, self.orders[index].history());
            if tracked.last_seen != self.last_seen {
                return None;
            }
            let (floor, joined) = history.contiguous_from()?;
            flags |= if joined { JOINED } else { 0 };
            (
                tracked.epoch,
                history.edge?,
                floor,
                history.delivered_before,
            )
        };
        if !self
            .duplicate_publisher
            .knows_only(self.last_seen, epoch, edge)
        {
            return None;
        }
        let seen_live = self.duplicate_publisher.has_seen_live();
        flags |= if seen_live { SEEN_LIVE } else { 0 };
        flags |= if self.config.sparse { SPARSE } else { 0 };
        Some(CompactLane {
            epoch: NonZeroU64::MIN.checked_add(epoch)?,
            edge,
            known: below(edge.checked_add(1)?, floor)?,
            delivered_before: match delivered_before {
                Some(delivered_before) => below(edge, delivered_before)?.checked_add(1)?,
                None => 0,
            },
            last_seen: self.last_seen,
            until: above_flags(self.until)? | flags,
        })
    }

    /// Restores a compacted lane, except its counters. This lane must be new or renewed.
    pub(crate) fn expand(&mut self, compact: &CompactLane) {
        let CompactLane {
            edge, last_seen, ..
        } = *compact;
        let epoch = compact.epoch();
        self.clock = self.clock.max(last_seen);
        (self.last_seen, self.until) = (last_seen, compact.until());
        self.guess.commit(epoch);
        if compact.until & SEEN_LIVE != 0 {
            self.duplicate_publisher.record(last_seen, epoch, edge);
        }
        if self.config.mode == Mode::LatestOnly {
            self.latest = LatestFilter::after(epoch, edge, None, last_seen);
            self.latest.imported[0] = compact.delivered_before == 1;
            self.latest.contiguous_from = compact.first_known();
            return;
        }
        self.restore_epoch(0, epoch, compact.history(), self.until);
    }
}

/// `edge - seq`, if it fits in 32 bits.
fn below(edge: u64, seq: u64) -> Option<u32> {
    edge.checked_sub(seq)?.try_into().ok()
}

/// Shifts a wall time above the flag bits, if it fits.
fn above_flags(until: WallMs) -> Option<u64> {
    until.as_millis().checked_mul(1 << FLAGS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::{Duration, Now};
    use crate::inbound::lane::{LaneConfig, OfferResult};

    const EPOCH: u64 = 1_000_000;

    #[test]
    fn after_next_agrees_with_the_full_lane() {
        for mode in [Mode::Ordered, Mode::AsArrives, Mode::LatestOnly] {
            for (first, resumes) in [(1, false), (7, false), (7, true)] {
                let mut lane = Lane::growing(LaneConfig {
                    mode,
                    accepted_wall: WallMs::new(2000),
                    sparse: false,
                    forgotten: false,
                    order_timeout: Duration::from_millis(250),
                    order_max_buffer: 8,
                });
                assert!(!resumes || lane.resume(EPOCH, first - 1, &[]));
                for seq in first..first + 5 {
                    let at = |millis| {
                        Now::new(Instant::from_millis(1000 * seq + millis), WallMs::new(2000))
                    };
                    let offer = Offer {
                        epoch: EPOCH,
                        seq,
                        until: WallMs::new(900_000 + seq % 3),
                        replayed: false,
                        anycast: false,
                        copy_possible: false,
                    };
                    let before = lane.compact();
                    assert!(matches!(lane.offer(at(0), offer, ()), OfferResult::Taken));
                    lane.handle_timeout(at(500));
                    while lane.poll().is_some() {}
                    if seq > first {
                        let after = before.and_then(|lane| lane.after_next(at(0).mono, &offer));
                        assert!(after.is_some(), "{mode:?} {seq}");
                        assert_eq!(after, lane.compact(), "{mode:?} {seq}");
                    }
                }
            }
        }
    }
}
