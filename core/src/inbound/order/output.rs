//! The output queue of an `Order`, which restores the order of a publisher's messages. It holds the
//! released messages and the ranges of skipped numbers until `poll`.
//!
//! An `Order` appends its decisions here. A skipped range shares the slot of the entry after it,
//! and `pop` returns the range first. Each entry has a rising *rank*, by which a `Lane` merges the
//! outputs for several runs of the publisher.
//!
//! A loss must be reported even when all slots are taken. Such a range goes to the *tail*, which
//! needs no slot and grows with each further loss.

use core::mem;

use super::buffer::ReorderBuffer;
use super::types::{Body, Front, Gap, OrderSlot, Release};

/// A skipped range for which no slot was free. It follows all ready entries.
#[derive(Clone, Copy, Debug)]
struct Tail {
    epoch: u64,
    gap: Gap,
    rank: u64,
}

#[derive(Debug)]
pub(super) struct Output<T, S> {
    pub(super) ready: ReorderBuffer<OrderSlot<T>, S>,
    tail: Option<Tail>,
    /// The rank of the latest decision.
    pub(super) rank: u64,
    pub(super) late: u64,
    pub(super) skips: u64,
}

impl<T, S: AsRef<[Option<OrderSlot<T>>]> + AsMut<[Option<OrderSlot<T>>]>> Output<T, S> {
    pub(super) fn new(ready: ReorderBuffer<OrderSlot<T>, S>) -> Self {
        Self {
            ready,
            tail: None,
            rank: 0,
            late: 0,
            skips: 0,
        }
    }

    /// Appends an entry and the gap before it. The caller has checked for room.
    pub(super) fn push(&mut self, epoch: u64, mut skipped: Gap, seq: u64, body: Body<T>) {
        self.skips += u64::from(!skipped.is_none());
        self.late += u64::from(matches!(body, Body::Fact { late: true, .. }));
        // The entry takes over the tail, so that the tail cannot grow across `seq`.
        if let Some(Tail { gap, .. }) = self.tail.take() {
            let last = gap.last.max(skipped.last);
            skipped = Gap { last, ..gap };
        }
        if matches!(body, Body::Fact { .. }) || !skipped.is_none() {
            self.rank += 1;
            let slot = OrderSlot {
                epoch,
                seq,
                stamp: self.rank,
                skipped,
                body,
            };
            self.ready.insert(self.ready.len(), slot);
        }
    }

    /// Appends a skipped range without using a slot. It must directly follow an existing tail.
    pub(super) fn extend_tail(&mut self, epoch: u64, first: u64, last: u64) {
        self.rank += 1;
        self.skips += u64::from(self.tail.is_none());
        let (gap, rank) = (Gap { first, last }, self.rank);
        self.tail.get_or_insert(Tail { epoch, gap, rank }).gap.last = last;
    }

    pub(super) fn pop(&mut self) -> Option<Release<T>> {
        let skip = |epoch, Gap { first, last }| Release::Skipped { epoch, first, last };
        let Some(slot) = self.ready.get_mut(0) else {
            return self.tail.take().map(|tail| skip(tail.epoch, tail.gap));
        };
        let OrderSlot { epoch, seq, .. } = *slot;
        let gap = mem::replace(&mut slot.skipped, Gap::NONE);
        if !gap.is_none() && matches!(slot.body, Body::Fact { .. }) {
            // The fact stays for the next call.
            return Some(skip(epoch, gap));
        }
        Some(match self.ready.pop()?.body {
            Body::Fact { item, late } => Release::Fact {
                epoch,
                seq,
                late,
                item,
            },
            Body::Closed | Body::Had => skip(epoch, gap),
        })
    }

    pub(super) fn front(&mut self) -> Option<Front<'_, T>> {
        let slot = self.ready.get_mut(0)?;
        match &mut slot.body {
            Body::Fact { item, late } if slot.skipped.is_none() => Some(Front {
                epoch: slot.epoch,
                seq: slot.seq,
                late: *late,
                item,
            }),
            _ => None,
        }
    }

    pub(super) fn front_rank(&self) -> Option<u64> {
        let ready = self.ready.get(0).map(|slot| slot.stamp);
        ready.or_else(|| self.tail.map(|tail| tail.rank))
    }

    pub(super) fn has_tail(&self) -> bool {
        self.tail.is_some()
    }

    pub(super) fn len(&self) -> usize {
        self.ready.len()
    }

    pub(super) fn slot_bytes(&self) -> usize {
        self.ready.slot_bytes()
    }
}
