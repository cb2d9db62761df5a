//! Keeps a subscription from reporting a message as lost in transit when the client itself has
//! refused or dropped it.
//!
//! A *lane*, the reorder buffer for one publisher and topic, reports every sequence number that
//! does not reach it as `Skipped`. This table remembers the numbers of the verified messages
//! (*facts*) that were discarded while no such lane existed. The client does not create a lane for
//! them, because anyone can create keys, and refused publishers would then use up
//! `ClientLimits::lanes`. The table also has the numbers that were discarded while an earlier fact
//! of their sequence waited for a verdict on its publisher.
//!
//! When a later fact of the sequence does reach a lane, the subscriber takes the numbers from here
//! and tells the lane not to wait for them. The table holds `DISCARDED_SPANS` ranges of numbers,
//! and then forgets the oldest. That can cause a needless `Skipped`, but never hides a loss.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use super::types::Fact;
use crate::NodeId;
use crate::api::limits::DISCARDED_SPANS;
use crate::collections::sort;

/// Consecutive numbers of one sequence.
#[derive(Debug)]
struct Span {
    epoch: u64,
    publisher: NodeId,
    topic: Box<str>,
    numbers: Range<u64>,
    /// Whether the numbers precede the fact at which a lane joined the sequence.
    set_aside: bool,
}

impl Span {
    fn has_sequence_of(&self, fact: &Fact) -> bool {
        self.epoch == fact.offer.epoch
            && self.publisher == fact.key.publisher
            && *self.topic == *fact.delivery.topic()
    }
}

/// The most recent spans. The numbers of an evicted span may be reported a second time.
#[derive(Debug, Default)]
pub(super) struct DiscardedNumbers {
    spans: VecDeque<Span>,
}

impl DiscardedNumbers {
    pub(super) fn insert(&mut self, fact: &Fact) {
        // Without an epoch, the number could hide a gap in a later epoch of the publisher.
        if fact.delivery.epoch().is_none() {
            return;
        }
        let seq = fact.offer.seq;
        let touches = |span: &&mut Span| {
            !span.set_aside
                && span.has_sequence_of(fact)
                && (span.numbers.start..=span.numbers.end).contains(&seq)
        };
        if let Some(span) = self.spans.iter_mut().rfind(touches) {
            span.numbers.end = span.numbers.end.max(seq + 1);
            return;
        }
        self.push(fact, seq..seq + 1, false);
    }

    fn push(&mut self, fact: &Fact, numbers: Range<u64>, set_aside: bool) {
        if self.spans.len() == DISCARDED_SPANS {
            self.spans.pop_front();
        }
        self.spans.push_back(Span {
            epoch: fact.offer.epoch,
            publisher: fact.key.publisher,
            topic: fact.delivery.topic().into(),
            numbers,
            set_aside,
        });
    }

    /// Removes and returns the numbers that precede `fact` in its sequence, in ascending order.
    pub(super) fn take_before(&mut self, fact: &Fact) -> impl Iterator<Item = u64> {
        self.take(fact, false).into_iter().flatten()
    }

    /// Like `take_before`, for the numbers of that sequence up to and including `last`.
    pub(super) fn take_up_to(&mut self, fact: &Fact, last: u64) -> impl Iterator<Item = u64> {
        let end = last + 1;
        self.split(fact, end..end, false).into_iter().flatten()
    }

    /// Keeps the numbers that precede `fact`, in case an earlier fact moves the lane's start back.
    pub(super) fn set_aside_before(&mut self, fact: &Fact) {
        for numbers in self.take(fact, false) {
            self.push(fact, numbers, true);
        }
    }

    /// Removes and returns the numbers that were set aside and follow `fact`, in ascending order.
    pub(super) fn take_set_aside_after(&mut self, fact: &Fact) -> impl Iterator<Item = u64> {
        self.take(fact, true).into_iter().flatten()
    }

    fn take(&mut self, fact: &Fact, set_aside: bool) -> Vec<Range<u64>> {
        self.split(fact, fact.offer.seq..fact.offer.seq + 1, set_aside)
    }

    /// Cuts these numbers out of the spans of a fact's sequence. Takes the upper part of those set
    /// aside, or else the lower part.
    fn split(&mut self, fact: &Fact, cut: Range<u64>, set_aside: bool) -> Vec<Range<u64>> {
        let mut taken = Vec::new();
        self.spans.retain_mut(|span| {
            if span.set_aside == set_aside && span.has_sequence_of(fact) {
                let Range { start, end } = span.numbers;
                let (lower, upper) = (start..end.min(cut.start), start.max(cut.end)..end);
                let (take, keep) = if set_aside {
                    (upper, lower)
                } else {
                    (lower, upper)
                };
                taken.extend((!take.is_empty()).then_some(take));
                span.numbers = keep;
            }
            !span.numbers.is_empty()
        });
        sort::by_key(&mut taken, |numbers| numbers.start);
        taken
    }

    pub(super) fn memory(&self) -> usize {
        let topics: usize = self.spans.iter().map(|span| span.topic.len()).sum();
        self.spans.capacity() * size_of::<Span>() + topics
    }
}
