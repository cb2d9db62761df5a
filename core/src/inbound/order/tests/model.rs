//! A naive model of an order, built from unsorted lists.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::super::{MISSING, OfferResult, OrderConfig, Release};
use crate::base::time::Instant;
use crate::wire::MAX_UNREPORTED;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::inbound) enum Body {
    Fact(u32),
    Delivered,
    Closed,
}

#[derive(Clone, Debug)]
enum Out {
    Fact {
        epoch: u64,
        seq: u64,
        late: bool,
        item: u32,
    },
    /// A gap that shares the slot of the following fact.
    Skipped { epoch: u64, first: u64, last: u64 },
    /// A gap before a closed or delivered number. It takes a slot.
    Alone { epoch: u64, first: u64, last: u64 },
    /// A gap from `give_up`. It takes no slot.
    Tail { epoch: u64, first: u64, last: u64 },
}

/// The edge, the unreported ranges with their floor, and whether history was lost.
pub(in crate::inbound) type EpochSummary = (u64, (Vec<(u64, u64)>, u64), bool);

pub(in crate::inbound) struct Model {
    config: OrderConfig,
    room: usize,
    pub(in crate::inbound) epoch: u64,
    pub(in crate::inbound) edge: Option<u64>,
    pub(in crate::inbound) held: Vec<(u64, Instant, Body)>,
    missing: Vec<(u64, u64)>,
    floor: u64,
    unreported: Vec<(u64, u64)>,
    unreported_floor: u64,
    history_lost: bool,
    out: VecDeque<Out>,
    clock: Instant,
    pub(in crate::inbound) outdated: bool,
    pub(in crate::inbound) late: u64,
    pub(in crate::inbound) skips: u64,
}

impl Model {
    pub(in crate::inbound) fn new(mut config: OrderConfig, room: usize) -> Self {
        config.max_held = config.max_held.min(room - usize::from(config.as_arrives));
        Self {
            config,
            room,
            epoch: 0,
            edge: None,
            held: Vec::new(),
            missing: Vec::new(),
            floor: 0,
            unreported: Vec::new(),
            unreported_floor: 0,
            history_lost: false,
            out: VecDeque::new(),
            clock: Instant::ORIGIN,
            outdated: false,
            late: 0,
            skips: 0,
        }
    }

    pub(in crate::inbound) fn due(&self) -> Option<Instant> {
        let oldest = self.held.iter().map(|held| held.1).min()?;
        Some(oldest.saturating_add(self.config.timeout))
    }

    pub(in crate::inbound) fn was_delivered(&self, seq: u64) -> bool {
        let missing = is_in(&self.missing, seq) || is_in(&self.unreported, seq);
        !missing && seq >= self.floor.max(self.unreported_floor)
    }

    pub(in crate::inbound) fn ranges(&self) -> Vec<(u64, u64)> {
        self.missing.clone()
    }

    pub(in crate::inbound) fn tick(&mut self, now: Instant) {
        self.clock = self.clock.max(now);
        while self.due().is_some_and(|due| due <= self.clock) {
            self.pass_gap();
            self.settle();
        }
    }

    pub(in crate::inbound) fn begin(&mut self, epoch: u64, at_one: bool) -> bool {
        if matches!(self.out.back(), Some(Out::Tail { .. })) {
            return false;
        }
        while !self.held.is_empty() {
            self.pass_gap();
            self.settle();
        }
        self.epoch = epoch;
        self.edge = if at_one { Some(0) } else { None };
        self.missing.clear();
        self.floor = u64::from(at_one);
        self.unreported.clear();
        self.unreported_floor = 0;
        self.history_lost = false;
        true
    }

    pub(in crate::inbound) fn begin_anew(&mut self, epoch: u64) {
        assert!(self.begin(epoch, false));
        self.history_lost = true;
    }

    /// Releases every held fact and returns the state for `begin_after`.
    pub(in crate::inbound) fn leave(&mut self) -> Option<EpochSummary> {
        while !self.held.is_empty() {
            self.pass_gap();
            self.settle();
        }
        let unreported = (self.unreported.clone(), self.unreported_floor);
        Some((self.edge?, unreported, self.history_lost))
    }

    /// Continues an epoch from its summary.
    pub(in crate::inbound) fn begin_after(&mut self, epoch: u64, left: EpochSummary) {
        assert!(self.begin(epoch, false));
        let (edge, unreported, history_lost) = left;
        self.edge = Some(edge);
        self.floor = edge.saturating_add(1);
        (self.unreported, self.unreported_floor) = unreported;
        self.history_lost = history_lost;
    }

    /// Whether delivering `seq` would overflow the unreported ranges.
    pub(in crate::inbound) fn would_overflow(&self, seq: u64) -> bool {
        let mut without = self.unreported.clone();
        take_out(&mut without, seq);
        self.edge.is_some_and(|edge| seq <= edge) && without.len() > MAX_UNREPORTED
    }

    pub(in crate::inbound) fn offer(
        &mut self,
        now: Instant,
        seq: u64,
        copy: bool,
        item: u32,
    ) -> OfferResult<u32> {
        self.tick(now);
        if copy && self.history_lost {
            return match self.close(now, seq) {
                true => OfferResult::Duplicate(item),
                false => OfferResult::Busy(item),
            };
        }
        if self.edge.is_some_and(|edge| seq <= edge) {
            let missing = is_in(&self.missing, seq) || is_in(&self.unreported, seq);
            return match (missing, copy, seq >= self.floor.max(self.unreported_floor)) {
                (false, true, _) => OfferResult::Duplicate(item),
                (false, false, true) => OfferResult::Conflict(item),
                _ if self.free() == 0 => OfferResult::Busy(item),
                _ => {
                    self.out(seq, true, item);
                    self.deliver_missing(seq);
                    OfferResult::Taken
                }
            };
        }
        let arrives = self.config.as_arrives;
        match self.held.iter().position(|held| held.0 == seq) {
            Some(at) if self.held[at].2 != Body::Closed => OfferResult::Conflict(item),
            Some(at) if !arrives => {
                self.held[at].2 = Body::Fact(item);
                OfferResult::Taken
            }
            Some(_) if self.free() == 0 => OfferResult::Busy(item),
            Some(at) => {
                self.held[at].2 = Body::Delivered;
                self.out(seq, self.outdated, item);
                OfferResult::Taken
            }
            None => {
                let needed = if arrives && !self.next(seq) { 2 } else { 1 };
                if self.free() < needed {
                    return OfferResult::Busy(item);
                }
                if arrives {
                    self.out(seq, self.outdated, item);
                    self.held.push((seq, self.clock, Body::Delivered));
                } else {
                    self.held.push((seq, self.clock, Body::Fact(item)));
                }
                self.settle();
                OfferResult::Taken
            }
        }
    }

    pub(in crate::inbound) fn close(&mut self, now: Instant, seq: u64) -> bool {
        self.tick(now);
        if self.edge.is_some_and(|edge| seq <= edge) {
            if is_in(&self.unreported, seq) && !self.would_overflow(seq) {
                take_out(&mut self.unreported, seq);
                self.miss(seq, seq);
            }
            return true;
        }
        if self.held.iter().any(|h| h.0 == seq) {
            return true;
        }
        let tail = matches!(self.out.back(), Some(Out::Tail { .. }));
        if self.free() == 0 && (tail || !self.next(seq)) {
            return false;
        }
        self.held.push((seq, self.clock, Body::Closed));
        self.settle();
        true
    }

    pub(in crate::inbound) fn give_up(&mut self, now: Instant, seq: u64) -> bool {
        self.tick(now);
        if self.edge.is_some_and(|edge| seq <= edge) || self.held.iter().any(|h| h.0 == seq) {
            return false;
        }
        self.give_up_to(seq);
        self.settle();
        true
    }

    pub(in crate::inbound) fn poll(&mut self) -> Option<Release<u32>> {
        Some(match self.out.pop_front()? {
            Out::Fact {
                epoch,
                seq,
                late,
                item,
            } => Release::Fact {
                epoch,
                seq,
                late,
                item,
            },
            Out::Skipped { epoch, first, last }
            | Out::Alone { epoch, first, last }
            | Out::Tail { epoch, first, last } => Release::Skipped { epoch, first, last },
        })
    }

    fn free(&self) -> usize {
        let places = |out: &&Out| matches!(out, Out::Fact { .. } | Out::Alone { .. });
        self.room - self.held.len() - self.out.iter().filter(places).count()
    }

    fn next(&self, seq: u64) -> bool {
        self.edge
            .map_or(seq <= 1, |edge| edge != u64::MAX && seq == edge + 1)
    }

    fn lowest(&self) -> Option<usize> {
        (0..self.held.len()).min_by_key(|at| self.held[*at].0)
    }

    fn settle(&mut self) {
        loop {
            while let Some(at) = self.lowest().filter(|at| self.next(self.held[*at].0)) {
                self.release(at, None);
            }
            if self.held.len() < self.config.max_held {
                return;
            }
            self.pass_gap();
        }
    }

    fn pass_gap(&mut self) {
        let Some(at) = self.lowest() else { return };
        let seq = self.held[at].0;
        let gap = self
            .edge
            .filter(|edge| seq - edge > 1)
            .map(|edge| (edge + 1, seq - 1));
        if let Some((first, last)) = gap {
            self.miss(first, last);
        }
        let reported = gap.filter(|_| !self.config.sparse);
        self.skips += u64::from(reported.is_some());
        self.release(at, reported);
    }

    fn release(&mut self, at: usize, mut gap: Option<(u64, u64)>) {
        let (seq, _, body) = self.held.remove(at);
        if self.edge.is_none() {
            self.join_at(seq);
        }
        self.edge = Some(seq);
        if body == Body::Closed {
            self.miss(seq, seq);
        }
        let epoch = self.epoch;
        if let Some(Out::Tail { first, last, .. }) = self.out.back().cloned() {
            self.out.pop_back();
            gap = Some((first, gap.map_or(last, |gap| gap.1)));
        }
        match (body, gap) {
            (Body::Fact(item), gap) => {
                if let Some((first, last)) = gap {
                    self.out.push_back(Out::Skipped { epoch, first, last });
                }
                self.out(seq, self.outdated, item);
            }
            (_, Some((first, last))) => self.out.push_back(Out::Alone { epoch, first, last }),
            (_, None) => (),
        }
    }

    fn out(&mut self, seq: u64, late: bool, item: u32) {
        let epoch = self.epoch;
        if let Some(Out::Tail { epoch, first, last }) = self.out.back().cloned() {
            self.out.pop_back();
            self.out.push_back(Out::Skipped { epoch, first, last });
        }
        self.late += u64::from(late);
        self.out.push_back(Out::Fact {
            epoch,
            seq,
            late,
            item,
        });
    }

    fn give_up_to(&mut self, seq: u64) {
        while self.lowest().is_some_and(|at| self.held[at].0 < seq) {
            self.pass_gap();
        }
        let start = match self.edge {
            Some(edge) => edge + 1,
            None => {
                self.join_at(seq);
                seq
            }
        };
        self.edge = Some(seq);
        self.miss(start, seq);
        if let Some(Out::Tail { last, .. }) = self.out.back_mut() {
            *last = seq;
        } else {
            self.skips += 1;
            self.out.push_back(Out::Tail {
                epoch: self.epoch,
                first: start,
                last: seq,
            });
        }
    }

    fn miss(&mut self, first: u64, last: u64) {
        self.missing.push((first.max(self.floor), last));
        self.missing.retain(|range| range.0 <= range.1);
        self.tidy();
    }

    /// Nothing before the first was delivered.
    fn join_at(&mut self, seq: u64) {
        self.floor = if self.history_lost { seq } else { seq.min(1) };
        if !self.history_lost && seq > 1 {
            self.unreported.push((1, seq - 1));
        }
    }

    fn deliver_missing(&mut self, seq: u64) {
        take_out(&mut self.missing, seq);
        if self.would_overflow(seq) {
            self.unreported_floor = self.unreported.last().unwrap().1 + 1;
            self.unreported.clear();
        }
        take_out(&mut self.unreported, seq);
        self.tidy();
    }

    fn tidy(&mut self) {
        tidy(&mut self.missing, MISSING, &mut self.floor);
        tidy(&mut self.unreported, usize::MAX, &mut 0);
    }
}

fn is_in(ranges: &[(u64, u64)], seq: u64) -> bool {
    ranges.iter().any(|r| r.0 <= seq && seq <= r.1)
}

fn take_out(ranges: &mut Vec<(u64, u64)>, seq: u64) {
    let Some(at) = ranges.iter().position(|r| r.0 <= seq && seq <= r.1) else {
        return;
    };
    let (first, last) = ranges.remove(at);
    if first < seq {
        ranges.push((first, seq - 1));
    }
    if seq < last {
        ranges.push((seq + 1, last));
    }
}

fn tidy(ranges: &mut Vec<(u64, u64)>, most: usize, floor: &mut u64) {
    ranges.sort_unstable();
    let mut joined: Vec<(u64, u64)> = Vec::new();
    for (first, last) in ranges.drain(..) {
        match joined.last_mut() {
            Some(before) if before.1.saturating_add(1) >= first => before.1 = before.1.max(last),
            _ => joined.push((first, last)),
        }
    }
    while joined.len() > most {
        *floor = joined.remove(0).1.saturating_add(1);
    }
    *ranges = joined;
}
