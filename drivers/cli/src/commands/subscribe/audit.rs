//! Counts what `tidings sub` has received and whether anything may be missing, for the *ledger*,
//! the line of totals with which it ends.
//!
//! The core promises a notice for every loss. The audit checks that by tracking the sequence
//! numbers in the stream itself, with one *lane* for each publisher, topic and epoch (run of the
//! publisher). A number that the stream passes without a *fact* (a delivered message) or a notice
//! is a *hole*. In ordered mode, the holes that no reported drop explains count as silently lost.
//! At `MAX_LANES`, the audit closes some lanes, and keeps only their totals.
//!
//! Only refused, superseded and expired facts are taken from the core's status, because they never
//! appear in the stream.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};

use tidings::tally::{Demand, Verdict};
use tidings::{Delivery, Mode, NodeId, Notice, SubscriptionStatus};

use super::missing::MissingNumbers;
use crate::terminal::format::count;

/// The most lanes that are tracked, which suits a fleet with 100,000 topics. At this limit, the
/// ledger closes a quarter of them.
const MAX_LANES: usize = 131_072;

/// One publisher's numbers on one topic in one epoch.
#[derive(Debug)]
struct Lane {
    /// The number below the first one that this run has watched.
    start: u64,
    /// The highest number seen or reported.
    edge: u64,
    /// Absent until a number is left out, which most lanes never see.
    losses: Option<Box<Losses>>,
    /// The value of `Audit::uses` at its last number or notice.
    used: u64,
}

#[derive(Debug, Default)]
struct Losses {
    /// Numbers below the edge that were neither seen nor reported.
    holes: MissingNumbers,
    /// How many numbers were reported as skipped and have not arrived since.
    missing: u64,
}

impl Lane {
    fn losses(&mut self) -> &mut Losses {
        self.losses.get_or_insert_default()
    }

    fn holes(&self) -> u64 {
        self.losses.as_ref().map_or(0, |it| it.holes.count())
    }

    fn missing(&self) -> u64 {
        self.losses.as_ref().map_or(0, |it| it.missing)
    }

    /// Moves the edge to `last`. The numbers between the old edge and `first` become holes.
    fn advance(&mut self, first: u64, last: u64) {
        let next = self.edge + 1;
        if next < first {
            self.losses().holes.insert(next, first - 1);
        }
        self.edge = last;
    }

    /// Sorts the lanes that need no late fact first, and then by their last use.
    fn rank(&self) -> (bool, u64) {
        (self.missing() > 0 || self.holes() > 0, self.used)
    }
}

/// Totals of the items received so far.
#[derive(Debug, Default)]
pub struct Audit {
    lanes: BTreeMap<[u64; 2], Lane>,
    hasher: RandomState,
    uses: u64,
    unwatched: u64,
    pub(crate) delivered: u64,
    late: u64,
    /// The missing numbers of the closed lanes.
    closed_missing: u64,
    /// The holes of the closed lanes.
    closed_holes: u64,
    out_of_order: u64,
    gaps: u64,
    lagged: u64,
    dropped: u64,
    unopened: u64,
    conflicts: u64,
    resynced: u64,
    unproven: u64,
    interruptions: u64,
    verdict: Verdict,
    has_loss: bool,
    /// Whether the history has ended without any of the proofs that were demanded.
    lacks_any_proof: bool,
    /// Whether `--until` leaves facts out. If a publisher's clock has gone back, they lie within
    /// its sequence, where the ledger cannot tell them from lost ones.
    pub(crate) filters_by_date: bool,
    /// The facts that had arrived when the run ended, but still waited, such as for a key.
    pub(crate) still_waiting: u64,
}

impl Audit {
    pub(crate) fn new(demand: Option<Demand>) -> Self {
        Self {
            verdict: Verdict::new(demand.unwrap_or_default()),
            ..Self::default()
        }
    }

    /// A tally or a conflicting publication was delivered.
    pub(crate) fn evidence(&mut self, publication: &Delivery) {
        self.verdict.handle_tally(publication);
    }

    /// A fact was delivered.
    pub fn fact(&mut self, fact: &Delivery) {
        self.delivered += 1;
        self.late += u64::from(fact.late());
        let (Some(epoch), false) = (fact.epoch(), fact.anycast()) else {
            self.unwatched += 1;
            return;
        };
        self.number(
            fact.publisher(),
            epoch,
            fact.topic(),
            fact.seq(),
            fact.late(),
        );
    }

    fn number(&mut self, publisher: NodeId, epoch: u64, topic: &str, seq: u64, late: bool) {
        // A late fact may fill a hole of an earlier run, so it says nothing about other numbers.
        if late && !self.lanes.contains_key(&self.key(publisher, epoch, topic)) {
            return;
        }
        let lane = self.lane(publisher, epoch, topic, seq.saturating_sub(1));
        if seq > lane.edge {
            return lane.advance(seq, seq);
        }
        let is_watched = seq > lane.start;
        let Losses { holes, missing } = lane.losses();
        if late && holes.contains(seq) {
            // Every fact of an older epoch is late, also one that was never skipped.
            holes.remove(seq, seq);
        } else if late {
            *missing = missing.saturating_sub(u64::from(is_watched));
        } else {
            // This is normal in `as_arrives` and an error in `ordered`.
            holes.remove(seq, seq);
            self.out_of_order += 1;
        }
    }

    /// A notice was delivered.
    pub fn notice(&mut self, notice: &Notice) {
        self.verdict.handle_notice(notice);
        self.has_loss |= notice.is_loss();
        match notice {
            Notice::CaughtUp => self.lacks_any_proof = self.verdict.lacks_any_proof(),
            Notice::Skipped { of, first, last } => {
                let total = last.saturating_sub(*first).saturating_add(1);
                let edge = first.saturating_sub(1);
                let lane = self.lane(of.publisher, of.epoch, &of.topic, edge);
                lane.losses().missing = lane.missing().saturating_add(total);
                if *last > lane.edge {
                    lane.advance(*first, *last);
                } else {
                    lane.losses().holes.remove(*first, *last);
                }
            }
            Notice::Conflict { count, .. } => {
                self.conflicts = self.conflicts.saturating_add(*count)
            }
            Notice::Dropped { count, .. } => self.dropped = self.dropped.saturating_add(*count),
            // An unopened fact arrived, so its number is not missing.
            Notice::Unopened { of, seq, .. } => {
                self.number(of.publisher, of.epoch, &of.topic, *seq, false);
                self.unopened += 1;
            }
            Notice::Unproven { .. } => self.unproven += 1,
            Notice::Gap { .. } => self.gaps += 1,
            Notice::Interrupted { .. } => self.interruptions += 1,
            Notice::Lagged { missed, .. } => self.lagged = self.lagged.saturating_add(*missed),
            Notice::Resynced { of } => {
                self.resynced += 1;
                let key = self.key(of.publisher, of.epoch, &of.topic);
                if let Some(lane) = self.lanes.remove(&key) {
                    self.close_lane(&lane);
                }
            }
            _ => {}
        }
    }

    /// Records a range of numbers that were refused for being unsealed. They are not lost.
    pub(crate) fn refused(
        &mut self,
        publisher: NodeId,
        epoch: u64,
        topic: &str,
        (first, last): (u64, u64),
    ) {
        let key = self.key(publisher, epoch, topic);
        if let Some(lane) = self.lanes.get_mut(&key) {
            lane.losses().holes.remove(first, last);
        }
    }

    /// A keyed hash of 128 bits stands for a lane, so that the ledger stores no topics.
    fn key(&self, publisher: NodeId, epoch: u64, topic: &str) -> [u64; 2] {
        let mut hasher = self.hasher.build_hasher();
        (publisher, epoch, topic).hash(&mut hasher);
        [0, 1].map(|half| {
            hasher.write_u8(half);
            hasher.finish()
        })
    }

    fn lane(&mut self, publisher: NodeId, epoch: u64, topic: &str, edge: u64) -> &mut Lane {
        let key = self.key(publisher, epoch, topic);
        if self.lanes.len() >= MAX_LANES && !self.lanes.contains_key(&key) {
            self.make_room();
        }
        let lane = self.lanes.entry(key).or_insert_with(|| Lane {
            start: edge,
            edge,
            losses: None,
            used: 0,
        });
        self.uses += 1;
        lane.used = self.uses;
        lane
    }

    /// A closed lane that continues is watched again from its next number.
    fn make_room(&mut self) {
        let mut ranks = Vec::from_iter(self.lanes.values().map(Lane::rank));
        let (_, &mut limit, _) = ranks.select_nth_unstable(MAX_LANES / 4);
        let mut lanes = std::mem::take(&mut self.lanes);
        for (_, lane) in lanes.extract_if(.., |_, lane| lane.rank() < limit) {
            self.close_lane(&lane);
        }
        self.lanes = lanes;
    }

    fn close_lane(&mut self, lane: &Lane) {
        self.closed_missing = self.closed_missing.saturating_add(lane.missing());
        self.closed_holes = self.closed_holes.saturating_add(lane.holes());
    }

    /// How many numbers neither arrived nor were covered by a notice.
    fn silently_lost(&self) -> u64 {
        let holes = self.lanes.values().map(Lane::holes);
        let holes = holes.fold(self.closed_holes, u64::saturating_add);
        // Conflicts are not subtracted, because their numbers did arrive.
        holes.saturating_sub(self.dropped.saturating_add(self.lagged))
    }

    /// Explains an exit code that the figures of the ledger would not suggest.
    pub(crate) fn explanation(&self) -> Option<&'static str> {
        if self.lacks_any_proof {
            Some(
                "unproven: the history has no tally at all, so no proof reaches the time of --complete. check that the station still has its log, and that the publishers set tally",
            )
        } else if self.has_loss && self.verdict.excuses_losses() {
            Some("every reported loss precedes --complete-from, and so fails nothing")
        } else {
            None
        }
    }

    /// Returns the ledger line, and whether anything may be missing. `clear_refused` counts the
    /// facts that were refused for being unsealed.
    pub fn close(
        &self,
        mode: Mode,
        status: Option<&SubscriptionStatus>,
        clear_refused: u64,
    ) -> (String, bool) {
        let mut text = format!("delivered {}", count(self.delivered));
        let missing = self.lanes.values().fold(self.closed_missing, |sum, lane| {
            sum.saturating_add(lane.missing())
        });
        let refused = status.map_or(0, |status| status.source_refused);
        let expired = status.map_or(0, |status| status.expired);
        let silent = self.silently_lost().saturating_sub(expired);
        let figures = [
            ("late", self.late),
            ("superseded", status.map_or(0, |status| status.superseded)),
            ("expired", expired),
            ("refused by source", refused),
            ("refused in the clear", clear_refused),
            ("interruptions", self.interruptions),
            ("missing", missing),
            ("gaps", self.gaps),
            ("lagged", self.lagged),
            ("dropped", self.dropped),
            ("unopened", self.unopened),
            ("conflicts", self.conflicts),
            ("resynced", self.resynced),
            ("unproven", self.unproven),
            ("still waiting", self.still_waiting),
            ("not watched", self.unwatched),
        ];
        for (name, number) in figures {
            if number > 0 || matches!(name, "late" | "missing" | "gaps" | "lagged") {
                write!(text, ", {name} {}", count(number)).unwrap_or_default();
            }
        }
        let reported = self.gaps + self.lagged + self.dropped + self.unopened + self.conflicts;
        let is_lossy = missing > 0 || reported + self.resynced + self.unproven > 0;
        let mut bad = self.lacks_any_proof || is_lossy && !self.verdict.excuses_losses();
        match mode {
            Mode::Ordered => {
                let wrong = self.out_of_order;
                let (name, lost) = match self.filters_by_date {
                    true => ("left out", 0),
                    false => ("silently lost", silent),
                };
                bad |= lost + wrong > 0;
                if wrong > 0 {
                    write!(text, ", out of order {}", count(wrong)).unwrap_or_default();
                }
                write!(text, ", {name}: {}", count(silent)).unwrap_or_default();
            }
            // An unreported number could still have arrived after the end of the run.
            Mode::AsArrives => {
                let awaited = count(silent);
                write!(text, ", still awaited: {awaited}").unwrap_or_default();
            }
            _ => {}
        }
        (text, bad)
    }
}

#[cfg(test)]
mod tests;
