//! The closing ledger of `sub`. It checks the core by tracking sequence numbers in the stream
//! itself.
//!
//! Only refused, superseded and expired facts are taken from the core's status, because they never
//! appear in the stream.

use std::collections::BTreeMap;
use std::fmt::Write;

use tidings::{Delivery, Mode, NodeId, Notice, SubscriptionStatus};

use super::missing::MissingNumbers;
use crate::terminal::format::count;

/// The most lanes that are tracked. Facts of further lanes count as "not watched".
pub(crate) const MAX_LANES: usize = 65_536;

/// One publisher's numbers on one topic in one epoch.
#[derive(Debug)]
struct Lane {
    /// The number below the first one that this run has watched.
    start: u64,
    /// The highest number seen or reported.
    edge: u64,
    /// Numbers below it that were neither seen nor reported.
    holes: MissingNumbers,
    /// How many numbers were reported as skipped and have not arrived since.
    missing: u64,
}

/// Totals of the items received so far.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    lanes: BTreeMap<(NodeId, u64, String), Lane>,
    unwatched: u64,
    pub(crate) delivered: u64,
    late: u64,
    /// Skipped in lanes that are not watched.
    missing_elsewhere: u64,
    out_of_order: u64,
    gaps: u64,
    lagged: u64,
    dropped: u64,
    unopened: u64,
    conflicts: u64,
    interruptions: u64,
}

impl Audit {
    /// A fact was delivered.
    pub(crate) fn fact(&mut self, fact: &Delivery) {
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
        if late
            && !self
                .lanes
                .contains_key(&(publisher, epoch, topic.to_owned()))
        {
            return;
        }
        let Some(lane) = self.lane(publisher, epoch, topic, seq.saturating_sub(1)) else {
            self.unwatched += 1;
            return;
        };
        if seq > lane.edge {
            lane.holes.insert(lane.edge + 1, seq - 1);
            lane.edge = seq;
        } else if late {
            lane.missing = lane.missing.saturating_sub(u64::from(seq > lane.start));
        } else {
            // This is normal in `as_arrives` and an error in `ordered`.
            lane.holes.remove(seq, seq);
            self.out_of_order += 1;
        }
    }

    /// A notice was delivered.
    pub(crate) fn notice(&mut self, notice: &Notice) {
        match notice {
            Notice::Skipped { of, first, last } => {
                let total = last.saturating_sub(*first).saturating_add(1);
                let edge = first.saturating_sub(1);
                let Some(lane) = self.lane(of.publisher, of.epoch, &of.topic, edge) else {
                    self.missing_elsewhere = self.missing_elsewhere.saturating_add(total);
                    return;
                };
                lane.missing = lane.missing.saturating_add(total);
                if *last > lane.edge {
                    lane.holes.insert(lane.edge + 1, edge);
                    lane.edge = *last;
                } else {
                    lane.holes.remove(*first, *last);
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
            Notice::Gap { .. } => self.gaps += 1,
            Notice::Interrupted { .. } => self.interruptions += 1,
            Notice::Lagged { missed, .. } => self.lagged = self.lagged.saturating_add(*missed),
            Notice::Resynced { of } => {
                self.lanes
                    .remove(&(of.publisher, of.epoch, of.topic.clone()));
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
        let key = (publisher, epoch, topic.to_owned());
        if let Some(lane) = self.lanes.get_mut(&key) {
            lane.holes.remove(first, last);
        }
    }

    fn lane(&mut self, publisher: NodeId, epoch: u64, topic: &str, edge: u64) -> Option<&mut Lane> {
        let full = self.lanes.len() >= MAX_LANES;
        let key = (publisher, epoch, topic.to_owned());
        if full && !self.lanes.contains_key(&key) {
            return None;
        }
        Some(self.lanes.entry(key).or_insert_with(|| Lane {
            start: edge,
            edge,
            holes: MissingNumbers::default(),
            missing: 0,
        }))
    }

    /// How many numbers neither arrived nor were covered by a notice.
    fn silently_lost(&self) -> u64 {
        let holes = self.lanes.values().map(|lane| lane.holes.count());
        let holes = holes.fold(0, u64::saturating_add);
        // Conflicts are not subtracted, because their numbers did arrive.
        holes.saturating_sub(self.dropped.saturating_add(self.lagged))
    }

    /// Returns the ledger line, and whether anything may be missing. `clear_refused` counts the
    /// facts that were refused for being unsealed.
    pub(crate) fn close(
        &self,
        mode: Mode,
        status: Option<&SubscriptionStatus>,
        clear_refused: u64,
    ) -> (String, bool) {
        let mut text = format!("delivered {}", count(self.delivered));
        let missing = self
            .lanes
            .values()
            .fold(self.missing_elsewhere, |sum, lane| {
                sum.saturating_add(lane.missing)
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
            ("not watched", self.unwatched),
        ];
        for (name, number) in figures {
            if number > 0 || matches!(name, "late" | "missing" | "gaps" | "lagged") {
                write!(text, ", {name} {}", count(number)).unwrap_or_default();
            }
        }
        let reported = self.gaps + self.lagged + self.dropped + self.unopened + self.conflicts;
        let mut bad = missing + reported > 0;
        match mode {
            Mode::Ordered => {
                let wrong = self.out_of_order;
                bad |= silent + wrong > 0;
                if wrong > 0 {
                    write!(text, ", out of order {}", count(wrong)).unwrap_or_default();
                }
                write!(text, ", silently lost: {}", count(silent)).unwrap_or_default();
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
mod tests {
    use super::*;

    fn receive(audit: &mut Audit, topic: &str, seqs: &[u64]) {
        for seq in seqs {
            audit.number(NodeId::new([1; 32]), 7, topic, *seq, false);
        }
    }

    fn refused(audit: &mut Audit, topic: &str, first: u64, last: u64) {
        audit.refused(NodeId::new([1; 32]), 7, topic, (first, last));
    }

    #[test]
    fn late_facts_for_the_holes_of_an_earlier_run_are_no_loss_and_hide_none() {
        let mut audit = Audit::default();
        let late = |audit: &mut Audit, seq| audit.number(NodeId::new([1; 32]), 7, "a", seq, true);
        late(&mut audit, 2);
        late(&mut audit, 9);
        receive(&mut audit, "a", &[21, 22]);
        assert_eq!(audit.silently_lost(), 0);
        let of = tidings::SequenceId {
            publisher: NodeId::new([1; 32]),
            topic: "a".into(),
            epoch: 7,
        };
        let (first, last) = (23, 23);
        audit.notice(&Notice::Skipped { of, first, last });
        late(&mut audit, 12);
        assert!(audit.close(Mode::Ordered, None, 0).1, "23 is missing");
        late(&mut audit, 23);
        assert!(!audit.close(Mode::Ordered, None, 0).1);
    }

    #[test]
    fn unsealed_refusals_are_not_losses_and_hide_none() {
        let mut audit = Audit::default();
        receive(&mut audit, "a", &[3, 6, 8]);
        assert_eq!(audit.silently_lost(), 3);
        refused(&mut audit, "a", 4, 5);
        assert_eq!(audit.silently_lost(), 1, "7 is nowhere");
        // Refusals before the first fact, after the last or on another topic fill no hole.
        refused(&mut audit, "a", 1, 2);
        refused(&mut audit, "a", 9, 20);
        refused(&mut audit, "b", 7, 7);
        receive(&mut audit, "b", &[1, 2]);
        assert_eq!(audit.silently_lost(), 1);
        // The status repeats the whole range on every query.
        receive(&mut audit, "a", &[10]);
        refused(&mut audit, "a", 9, 9);
        refused(&mut audit, "a", 9, 9);
        assert_eq!(audit.silently_lost(), 1);
    }
}
