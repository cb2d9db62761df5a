//! A naive model of a lane, built from lists.

use alloc::string::String;
use alloc::vec::Vec;

use super::show;
use crate::base::time::Instant;
use crate::inbound::lane::{LaneConfig, LaneItem, Mode, Offer, OfferResult};
use crate::inbound::order::tests::model::Model as Order;
use crate::inbound::order::{OrderConfig, Release};

struct Epoch {
    epoch: u64,
    last_seen: u64,
    /// The latest expiry of its facts.
    until: u64,
    is_guess: bool,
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
    /// The epochs in which facts can wait, as indices of `epochs`.
    rooms: [Option<usize>; 2],
    leader: Option<u64>,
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
            rooms: [None; 2],
            leader: None,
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
        let epoch = offer.epoch;
        let known = self.epochs.iter_mut().find(|known| known.epoch == epoch);
        let result = if let Some(known) = known.filter(|known| known.order.is_repeat(offer.seq)) {
            known.last_seen = self.clock;
            match offer.copy_possible {
                true => OfferResult::Duplicate(0),
                false => OfferResult::Conflict(0),
            }
        } else {
            let (at, now) = (self.follow(epoch), ms(self.gap_clock(self.clock)));
            let result = self.epochs[at].order.offer(now, offer.seq, 0);
            self.collect(at);
            result
        };
        for known in self.epochs.iter_mut().filter(|known| known.epoch == epoch) {
            known.until = known.until.max(offer.until.as_millis());
        }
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
            let rooms = self
                .rooms
                .iter()
                .zip(0..)
                .filter_map(|(at, room)| Some(((*at)?, room)));
            let gaps = rooms.map(|(at, room)| (self.gap_due(&self.epochs[at]), 0, room, at));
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
        let edge = |at: usize| Some((self.epochs[at].epoch, self.epochs[at].order.edge?));
        self.rooms.map(|at| edge(at?)).to_vec()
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
        let epochs = self.epochs.iter().map(|known| known.epoch);
        self.leader = epochs.max_by_key(|epoch| self.rank(*epoch));
        for epoch in &mut self.epochs {
            epoch.order.outdated = Some(epoch.epoch) != self.leader;
        }
    }

    fn made_up(&mut self, seq: u64, until: u64, copy: bool) -> u64 {
        let mut known = Vec::from_iter(self.epochs.iter().filter(|e| e.is_guess));
        known.sort_by_key(|e| (Some(e.epoch) == self.leader, e.until, e.epoch));
        let mut known = Vec::from_iter(known.iter().rev().map(|e| (e.epoch, e.order.edge)));
        known.truncate(if until > self.expiry { 2 } else { 3 });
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
        }
        if found.is_some() {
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
            self.epochs[at].order.expect(seq);
        }
    }

    /// Gives an epoch a room, and returns its index.
    fn follow(&mut self, epoch: u64) -> usize {
        if epoch < 1 << 32 {
            self.made_up = self.made_up.max(epoch);
        }
        let known = self.epochs.iter().position(|known| known.epoch == epoch);
        let at = known.unwrap_or(self.epochs.len());
        if !self.rooms.contains(&Some(at)) {
            let occupant = |room: &usize| self.rooms[*room].map(|at| &self.epochs[at]);
            let room = (0..2)
                .filter(|room| occupant(room).is_none_or(|it| Some(it.epoch) != self.leader))
                .min_by_key(|room| {
                    occupant(room).map(|it| (!it.order.held.is_empty(), it.last_seen, it.epoch))
                });
            let room = room.unwrap();
            if known.is_none() && epoch < 1 << 32 {
                self.forget_a_guess(room);
            }
            if let Some(old) = self.rooms[room].replace(at) {
                self.epochs[old].order.flush();
                self.collect(old);
            }
        }
        if known.is_none() {
            self.begin(epoch);
        }
        self.epochs[at].last_seen = self.clock;
        at
    }

    /// Leaves room for a third guess. One that has no room goes first, and then that of `vacated`.
    fn forget_a_guess(&mut self, vacated: usize) {
        let guesses = (0..self.epochs.len()).filter(|at| self.epochs[*at].is_guess);
        let spare = (guesses.clone())
            .filter(|at| Some(self.epochs[*at].epoch) != self.leader)
            .filter(|at| self.rooms[1 - vacated] != Some(*at))
            .min_by_key(|at| (self.rooms.contains(&Some(*at)), self.epochs[*at].until, *at));
        if let Some(at) = spare.filter(|_| guesses.count() >= 3) {
            self.epochs[at].is_guess = false;
        }
    }

    fn begin(&mut self, epoch: u64) {
        let config = OrderConfig {
            timeout: self.config.order_timeout,
            max_held: self.config.order_max_buffer,
            as_arrives: self.config.mode == Mode::AsArrives,
            sparse: self.config.sparse,
        };
        let mut order = Order::new(config, 1_000_000);
        let joined_us = (self.config.accepted_wall.as_millis() + 300_000) * 1000;
        assert!(order.begin(epoch, epoch >= 1 << 32 && epoch > joined_us));
        self.epochs.push(Epoch {
            epoch,
            last_seen: self.clock,
            until: 0,
            is_guess: epoch < 1 << 32,
            order,
        });
        self.mark_outdated();
        if self.epochs.len() > 1 {
            let greater = self.leader == Some(epoch);
            self.out.push(show(LaneItem::Restarted { epoch, greater }));
        }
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
                // A third report ends the oldest.
                if self.conflicts.len() == 2 {
                    self.end(0);
                }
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
