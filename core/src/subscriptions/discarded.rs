//! The numbers of verified facts that were refused or dropped while they had no lane.
//!
//! A later lane must not report these numbers as `Skipped`. They get no lane of their own, because
//! anyone can create keys, and refused publishers would then use up `ClientLimits::lanes`.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use super::types::Fact;
use crate::NodeId;
use crate::limits::DISCARDED_RUNS;

/// Consecutive numbers of one sequence.
#[derive(Debug)]
struct Run {
    epoch: u64,
    publisher: NodeId,
    topic: Box<str>,
    numbers: Range<u64>,
}

impl Run {
    fn has_sequence_of(&self, fact: &Fact) -> bool {
        self.epoch == fact.offer.epoch
            && self.publisher == fact.key.publisher
            && *self.topic == *fact.delivery.topic()
    }
}

/// The most recent runs. The numbers of an evicted run may be reported a second time.
#[derive(Debug, Default)]
pub(super) struct DiscardedNumbers {
    runs: VecDeque<Run>,
}

impl DiscardedNumbers {
    pub(super) fn insert(&mut self, fact: &Fact) {
        // Without an epoch, the number could hide a gap in a later run of the publisher.
        let Some(epoch) = fact.delivery.epoch() else {
            return;
        };
        let seq = fact.offer.seq;
        let touches = |run: &&mut Run| {
            run.has_sequence_of(fact) && (run.numbers.start..=run.numbers.end).contains(&seq)
        };
        if let Some(run) = self.runs.iter_mut().rfind(touches) {
            run.numbers.end = run.numbers.end.max(seq + 1);
            return;
        }
        if self.runs.len() == DISCARDED_RUNS {
            self.runs.pop_front();
        }
        self.runs.push_back(Run {
            epoch,
            publisher: fact.key.publisher,
            topic: fact.delivery.topic().into(),
            numbers: seq..seq + 1,
        });
    }

    /// Removes and returns the numbers that precede `fact` in its sequence, in ascending order.
    pub(super) fn take_before(&mut self, fact: &Fact) -> impl Iterator<Item = u64> {
        let (seq, mut taken) = (fact.offer.seq, Vec::new());
        self.runs.retain_mut(|run| {
            if run.has_sequence_of(fact) && run.numbers.start <= seq {
                taken.push(run.numbers.start..run.numbers.end.min(seq));
                run.numbers.start = seq + 1;
            }
            !run.numbers.is_empty()
        });
        taken.sort_unstable_by_key(|numbers| numbers.start);
        taken.into_iter().flatten()
    }

    pub(super) fn memory(&self) -> usize {
        let topics: usize = self.runs.iter().map(|run| run.topic.len()).sum();
        self.runs.capacity() * size_of::<Run>() + topics
    }
}
