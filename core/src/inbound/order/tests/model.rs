//! A naive model of an order, built from unsorted lists.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::super::{OfferResult, OrderConfig, Release};
use crate::base::time::Instant;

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

pub(in crate::inbound) struct Model {
    config: OrderConfig,
    room: usize,
    pub(in crate::inbound) epoch: u64,
    pub(in crate::inbound) edge: Option<u64>,
    pub(in crate::inbound) held: Vec<(u64, Instant, Body)>,
    pub(in crate::inbound) open: Vec<(u64, u64)>,
    pub(in crate::inbound) most_open: usize,
    /// The number at which it has joined.
    first: u64,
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
            open: Vec::new(),
            most_open: usize::MAX,
            first: 0,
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
        Some(seq) <= self.edge && !is_in(&self.open, seq)
    }

    pub(in crate::inbound) fn is_repeat(&self, seq: u64) -> bool {
        let is_held = |held: &(u64, Instant, Body)| held.0 == seq && held.2 != Body::Closed;
        self.was_delivered(seq) || self.held.iter().any(is_held)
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
        self.flush();
        (self.epoch, self.edge) = (epoch, None);
        self.open.clear();
        if at_one {
            self.expect(1);
        }
        true
    }

    pub(in crate::inbound) fn flush(&mut self) {
        while !self.held.is_empty() {
            self.pass_gap();
            self.settle();
        }
    }

    /// Joins at `seq`. Nothing before it was delivered.
    pub(in crate::inbound) fn expect(&mut self, seq: u64) {
        (self.edge, self.first) = (Some(seq.saturating_sub(1)), seq);
        self.open.extend((seq > 1).then(|| (1, seq - 1)));
    }

    pub(in crate::inbound) fn offer(
        &mut self,
        now: Instant,
        seq: u64,
        item: u32,
    ) -> OfferResult<u32> {
        self.tick(now);
        if self.is_repeat(seq) {
            return OfferResult::Duplicate(item);
        }
        if self.edge.is_some_and(|edge| seq <= edge) {
            if self.free() == 0 {
                return OfferResult::Busy(item);
            }
            self.out(seq, true, item);
            take_out(&mut self.open, seq);
            self.tidy();
            return OfferResult::Taken;
        }
        let arrives = self.config.as_arrives;
        match self.held.iter().position(|held| held.0 == seq) {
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
            self.expect(seq);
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
                self.expect(seq);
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
        self.open.push((first, last));
        self.tidy();
    }

    /// Joins the ranges that touch, and gives up the lowest that has had its notice.
    fn tidy(&mut self) {
        self.open.sort_unstable();
        self.open.dedup_by(|next, before| {
            let touches = before.1.saturating_add(1) >= next.0;
            before.1 = if touches { next.1 } else { before.1 };
            touches
        });
        if self.open.len() > self.most_open {
            let told = self.open.iter().position(|range| range.0 >= self.first);
            self.open
                .remove(told.expect("no script splits the first range so often"));
        }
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
