//! A naive model of a lane, built from lists.

use alloc::string::String;
use alloc::vec::Vec;

use super::show;
use crate::base::time::Instant;
use crate::inbound::lane::{LaneConfig, LaneItem, Mode, Offer, OfferResult};
use crate::inbound::order::tests::model::{EpochSummary, Model as Order};
use crate::inbound::order::{OrderConfig, Release};

struct Epoch {
    epoch: u64,
    last_seen: u64,
    order: Order,
}

struct Conflict {
    epoch: u64,
    seqs: Vec<u64>,
    began: u64,
    latest: u64,
}

/// Times in ms.
pub(super) struct Model {
    config: LaneConfig,
    epochs: Vec<Epoch>,
    replaced: Option<(u64, EpochSummary)>,
    /// Epochs that were replaced and forgotten.
    forgotten_epoch: Vec<u64>,
    made_up: u64,
    /// The latest expiry so far, and its value when the last synthetic epoch began.
    expiry: u64,
    expiry_at_restart: u64,
    unconfirmed: Vec<u64>,
    /// The `(epoch, seq, expiry before it)` of each fresh fact in a row below the edge.
    fresh: Vec<(u64, u64, u64)>,
    conflicts: Vec<Conflict>,
    /// The `(time, epoch, seq)` of every live fact since the pair of counters last changed.
    history: Vec<(u64, u64, u64)>,
    reported: bool,
    /// The pauses of the gap clock. The last may end in the future.
    pauses: Vec<(u64, u64)>,
    clock: u64,
    pub(super) out: Vec<String>,
}

fn ms(ms: u64) -> Instant {
    Instant::from_millis(ms)
}

impl Model {
    pub(super) fn new(config: LaneConfig) -> Self {
        Self {
            config,
            epochs: Vec::new(),
            replaced: None,
            forgotten_epoch: Vec::new(),
            made_up: 0,
            expiry: 0,
            expiry_at_restart: 0,
            unconfirmed: Vec::new(),
            fresh: Vec::new(),
            conflicts: Vec::new(),
            history: Vec::new(),
            reported: false,
            pauses: Vec::new(),
            clock: 0,
            out: Vec::new(),
        }
    }

    pub(super) fn offer(&mut self, now: u64, mut offer: Offer) -> OfferResult<u32> {
        self.tick(now);
        if offer.epoch == 0 && !offer.anycast {
            offer.epoch = self.made_up(offer.seq, offer.until.as_millis(), offer.copy_possible);
            self.detect_restart(&mut offer);
        }
        self.expiry = self.expiry.max(offer.until.as_millis());
        if offer.anycast {
            let Offer { epoch, seq, .. } = offer;
            self.out.push(show(LaneItem::Fact {
                epoch,
                seq,
                late: false,
                item: 0,
            }));
            return OfferResult::Taken;
        }
        let at = self.follow(offer.epoch);
        let now = ms(self.gap_clock(self.clock));
        if self.epochs[at].order.would_overflow(offer.seq) {
            let epoch = self.epochs[at].epoch;
            self.out.push(show(LaneItem::Resynced { epoch }));
        }
        let result = self.epochs[at]
            .order
            .offer(now, offer.seq, offer.copy_possible, 0);
        self.collect(at);
        let epoch = self.epochs[at].epoch;
        if matches!(result, OfferResult::Conflict(_)) {
            self.conflict(epoch, offer.seq);
        }
        if !offer.replayed {
            self.count(epoch, offer.seq);
        }
        result
    }

    pub(super) fn close(&mut self, now: u64, epoch: u64, seq: u64) {
        self.tick(now);
        let epoch = if epoch == 0 {
            self.made_up(seq, 0, false)
        } else {
            epoch
        };
        let at = self.follow(epoch);
        let now = ms(self.gap_clock(self.clock));
        assert!(self.epochs[at].order.close(now, seq), "there is room");
        self.collect(at);
        self.count(self.epochs[at].epoch, seq);
    }

    pub(super) fn progress(&mut self, now: u64) {
        self.tick(now);
        let until = self.clock + 10_000;
        match self
            .pauses
            .last_mut()
            .filter(|pauses| pauses.1 > self.clock)
        {
            Some(pauses) => pauses.1 = until,
            None => self.pauses.push((self.clock, until)),
        }
    }

    pub(super) fn replay_end(&mut self, now: u64) {
        self.tick(now);
        if let Some(pauses) = self.pauses.last_mut() {
            pauses.1 = pauses.1.min(self.clock);
        }
    }

    pub(super) fn tick(&mut self, now: u64) {
        self.clock = self.clock.max(now);
        loop {
            let gaps = self
                .epochs
                .iter()
                .enumerate()
                .map(|(at, e)| (self.gap_due(e), 0, 0, at));
            let ends = self
                .conflicts
                .iter()
                .enumerate()
                .map(|(at, c)| (Some(end(c)), 1, c.epoch, at));
            let due = gaps
                .chain(ends)
                .filter_map(|(due, kind, tie, at)| Some((due?, kind, tie, at)));
            // At equal times, gaps come first by index, and then conflict reports by epoch.
            let Some((due, kind, _, at)) = due.min() else {
                return;
            };
            if due > self.clock {
                return;
            }
            if kind == 0 {
                let due = self.epochs[at].order.due().unwrap();
                self.epochs[at].order.tick(due);
                self.collect(at);
            } else {
                self.end(at);
            }
        }
    }

    pub(super) fn due(&self) -> Option<u64> {
        let gaps = self.epochs.iter().filter_map(|epoch| self.gap_due(epoch));
        gaps.chain(self.conflicts.iter().map(end)).min()
    }

    pub(super) fn edges(&self) -> Vec<Option<(u64, u64)>> {
        let mut edges: Vec<_> = self
            .epochs
            .iter()
            .map(|e| e.order.edge.map(|edge| (e.epoch, edge)))
            .collect();
        edges.resize(2, None);
        edges
    }

    /// The gap time at `now`.
    fn gap_clock(&self, now: u64) -> u64 {
        let pauses = self
            .pauses
            .iter()
            .map(|(from, to)| now.min(*to).saturating_sub(*from));
        now - pauses.sum::<u64>()
    }

    /// The first moment at which the gaps' clock shows the deadline.
    fn gap_due(&self, epoch: &Epoch) -> Option<u64> {
        let mut due = epoch.order.due()?.as_micros() / 1000;
        for (from, to) in &self.pauses {
            if *from < due {
                due += to - from;
            }
        }
        Some(due)
    }

    fn rank(&self, epoch: u64) -> (bool, u64) {
        (!self.unconfirmed.contains(&epoch), epoch)
    }

    fn mark_outdated(&mut self) {
        let greatest = self
            .epochs
            .iter()
            .map(|e| self.rank(e.epoch))
            .max()
            .map(|rank| rank.1);
        for epoch in &mut self.epochs {
            epoch.order.outdated = Some(epoch.epoch) != greatest;
        }
    }

    fn made_up(&mut self, seq: u64, until: u64, copy: bool) -> u64 {
        let mut known: Vec<_> = self
            .epochs
            .iter()
            .map(|e| (e.epoch, e.order.edge))
            .collect();
        known.sort_by_key(|known| core::cmp::Reverse(self.rank(known.0)));
        if until <= self.expiry {
            known.extend(
                self.replaced
                    .iter()
                    .map(|(epoch, summary)| (*epoch, Some(summary.0))),
            );
        }
        known.retain(|known| known.0 < 1 << 32);
        let distance = |edge: u64| edge.saturating_add(1).abs_diff(seq);
        if until <= self.expiry_at_restart {
            known.sort_by_key(|known| core::cmp::Reverse(self.rank(known.0)));
            known.sort_by_key(|known| {
                known.1.map(|edge| {
                    if copy && seq <= edge {
                        0
                    } else {
                        distance(edge)
                    }
                })
            });
        }
        let near = known.iter().find(|known| {
            self.config.sparse || known.1.is_some_and(|edge| distance(edge) <= 10_000)
        });
        let found = near.or_else(|| known.iter().find(|known| known.1.is_none()));
        let epoch = found.map_or(self.made_up + 1, |known| known.0);
        if found.is_none() && !self.epochs.is_empty() {
            self.expiry_at_restart = self.expiry;
            self.unconfirmed.push(epoch);
        }
        if until >= self.expiry {
            self.unconfirmed.retain(|other| *other > epoch);
            self.mark_outdated();
        }
        epoch
    }

    fn detect_restart(&mut self, offer: &mut Offer) {
        let Offer { epoch, seq, .. } = *offer;
        let live = !offer.replayed && !offer.copy_possible;
        let mut run = self.fresh.clone();
        if run.iter().any(|fresh| fresh.0 != epoch || fresh.1 >= seq) {
            run.clear();
        }
        run.push((epoch, seq, self.expiry));
        let newer = offer.until.as_millis() > run[0].2;
        let is_fresh = |e: &Epoch| {
            e.epoch == epoch
                && Some(seq) <= e.order.edge
                && (newer || live && e.order.was_delivered(seq))
        };
        if !self.epochs.iter().any(is_fresh) {
            return self.fresh.retain(|fresh| fresh.0 != epoch || !live);
        }
        (offer.copy_possible, self.fresh) = (false, run);
        if let [first, _, _] = self.fresh[..] {
            self.fresh.clear();
            self.unconfirmed.clear();
            (offer.epoch, self.expiry_at_restart) = (self.made_up + 1, first.2);
            let at = self.follow(offer.epoch);
            self.epochs[at]
                .order
                .begin_after(offer.epoch, (seq - 1, (Vec::new(), 0), false));
        }
    }

    fn follow(&mut self, epoch: u64) -> usize {
        if epoch < 1 << 32 {
            self.made_up = self.made_up.max(epoch);
        }
        if let Some(at) = self.epochs.iter().position(|known| known.epoch == epoch) {
            self.epochs[at].last_seen = self.clock;
            return at;
        }
        let known = !self.epochs.is_empty();
        let greater = self
            .epochs
            .iter()
            .all(|known| self.rank(known.epoch) < self.rank(epoch));
        let joined_us = (self.config.accepted_wall.as_millis() + 300_000) * 1000;
        let at_one = epoch >= 1 << 32 && epoch > joined_us;
        let at = if self.epochs.len() < 2 {
            let order = Order::new(
                OrderConfig {
                    timeout: self.config.order_timeout,
                    max_held: self.config.order_max_buffer,
                    as_arrives: self.config.mode == Mode::AsArrives,
                    sparse: self.config.sparse,
                },
                1_000_000,
            );
            self.epochs.push(Epoch {
                epoch,
                last_seen: self.clock,
                order,
            });
            self.epochs.len() - 1
        } else {
            (0..2)
                .min_by_key(|at| (self.epochs[*at].last_seen, self.epochs[*at].epoch))
                .unwrap()
        };
        let old = self.epochs[at].epoch;
        let back = self.replaced.take_if(|replaced| replaced.0 == epoch);
        let history_lost = back.is_none()
            && self
                .forgotten_epoch
                .iter()
                .any(|forgotten_epoch| epoch <= *forgotten_epoch);
        if old != epoch {
            // The replaced epoch releases its facts and ends its conflict report.
            if let Some(left) = self.epochs[at].order.leave() {
                self.forgotten_epoch.extend(
                    self.replaced
                        .replace((old, left))
                        .map(|forgotten_epoch| forgotten_epoch.0),
                );
            }
        }
        match back {
            Some((_, left)) => self.epochs[at].order.begin_after(epoch, left),
            None if history_lost => self.epochs[at].order.begin_anew(epoch),
            None => assert!(self.epochs[at].order.begin(epoch, at_one)),
        }
        self.collect(at);
        if let Some(conflict) = self
            .conflicts
            .iter()
            .position(|c| c.epoch == old && old != epoch)
        {
            self.end(conflict);
        }
        self.epochs[at].epoch = epoch;
        self.epochs[at].last_seen = self.clock;
        self.mark_outdated();
        if history_lost {
            self.out.push(show(LaneItem::Resynced { epoch }));
        } else if known {
            self.out.push(show(LaneItem::Restarted { epoch, greater }));
        }
        at
    }

    fn collect(&mut self, at: usize) {
        while let Some(release) = self.epochs[at].order.poll() {
            self.out.push(show(match release {
                Release::Fact {
                    epoch,
                    seq,
                    late,
                    item,
                } => LaneItem::Fact {
                    epoch,
                    seq,
                    late,
                    item,
                },
                Release::Skipped { epoch, first, last } => LaneItem::Skipped { epoch, first, last },
            }));
        }
    }

    fn conflict(&mut self, epoch: u64, seq: u64) {
        match self
            .conflicts
            .iter_mut()
            .find(|conflict| conflict.epoch == epoch)
        {
            Some(conflict) => {
                conflict.seqs.push(seq);
                conflict.latest = self.clock;
            }
            None => {
                let (began, latest) = (self.clock, self.clock);
                self.conflicts.push(Conflict {
                    epoch,
                    seqs: [seq].to_vec(),
                    began,
                    latest,
                });
            }
        }
    }

    fn end(&mut self, at: usize) {
        let Conflict { epoch, seqs, .. } = self.conflicts.remove(at);
        let (first, last) = (*seqs.iter().min().unwrap(), *seqs.iter().max().unwrap());
        let count = seqs.len() as u64;
        self.out.push(show(LaneItem::Conflict {
            epoch,
            first,
            last,
            count,
        }));
    }

    /// Reports two counters once both have advanced a minute after the second appeared.
    fn count(&mut self, epoch: u64, seq: u64) {
        let mut known: Vec<u64> = self.history.iter().map(|last_seen| last_seen.1).collect();
        known.sort_unstable();
        known.dedup();
        if known.len() == 2 && !known.contains(&epoch) {
            let last = |epoch: u64| {
                (
                    self.history
                        .iter()
                        .filter(|h| h.1 == epoch)
                        .map(|h| h.0)
                        .max(),
                    epoch,
                )
            };
            let gone = if last(known[0]) < last(known[1]) {
                known[0]
            } else {
                known[1]
            };
            // The remaining counter keeps its highest number and must advance again.
            let stays = known[0] + known[1] - gone;
            let stayed = self.history.iter().filter(|last_seen| last_seen.1 == stays);
            let highest = stayed.clone().map(|last_seen| last_seen.2).max().unwrap();
            let last_seen = stayed.map(|last_seen| last_seen.0).max().unwrap();
            self.history = [(last_seen, stays, highest)].to_vec();
            self.reported = false;
        }
        self.history.push((self.clock, epoch, seq));
        let first = |wanted: u64| {
            self.history
                .iter()
                .find(|last_seen| last_seen.1 == wanted)
                .unwrap()
                .0
        };
        let Some(other) = self
            .history
            .iter()
            .map(|last_seen| last_seen.1)
            .find(|e| *e != epoch)
        else {
            return;
        };
        // The time at which the second counter appeared.
        let since = if self.history[0].1 == epoch {
            first(other)
        } else {
            first(epoch)
        };
        let goes_on = |wanted: u64| {
            let mut highest = None;
            self.history
                .iter()
                .filter(|last_seen| last_seen.1 == wanted)
                .any(|last_seen| {
                    let new = highest.is_some_and(|highest| last_seen.2 > highest);
                    highest = highest.max(Some(last_seen.2));
                    new && last_seen.0 >= since + 60_000
                })
        };
        if !self.reported && goes_on(epoch) && goes_on(other) {
            self.reported = true;
            self.out.push(show(LaneItem::TwoCounters {
                epoch: epoch.max(other),
            }));
        }
    }
}

fn end(conflict: &Conflict) -> u64 {
    (conflict.latest + 1000).min(conflict.began + 10_000)
}
