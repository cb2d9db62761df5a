//! How far the application has read one publisher's numbered messages on a topic, now and at its
//! last commit.

use alloc::boxed::Box;
use core::cmp::Ordering;

use super::Key;
use crate::NodeId;
use crate::base::time::WallMs;
use crate::collections::list::{HeapList, List};
use crate::inbound::ledger::{Span, Spans};

type Ranges = HeapList<Span>;

/// The numbers of one sequence that the reader has had.
#[derive(Clone, Debug, Default)]
pub(super) struct Mark {
    pub(super) edge: u64,
    /// The numbers up to `edge` that the subscription still delivers after a restart.
    pub(super) holes: Ranges,
}

impl Mark {
    /// Moves the edge to `seq`. The numbers on the way, including `seq`, become a hole.
    pub(super) fn reach(&mut self, seq: u64) {
        if seq > self.edge {
            self.holes.include(self.edge + 1, seq);
            self.edge = seq;
        }
    }

    pub(super) fn pass(&mut self, seq: u64) {
        self.reach(seq.saturating_sub(1));
        match seq > self.edge {
            true => self.edge = seq,
            false => self.holes.exclude(seq),
        }
    }

    /// Moves the edge back to just before `seq`, unless it is there already.
    pub(super) fn move_before(&mut self, seq: u64) {
        self.edge = self.edge.min(seq.saturating_sub(1));
        while let Some(&(first, last)) = self.holes.first_from(self.edge + 1) {
            self.holes.delete(last);
            self.holes.include(first, self.edge);
        }
    }
}

#[derive(Debug)]
pub(super) struct Sequence {
    pub(super) publisher: NodeId,
    pub(super) topic: Box<str>,
    pub(super) epoch: u64,
    pub(super) read: Mark,
    /// The value of `read` at the last commit, while `generation` is the current one.
    pub(super) committed: Mark,
    pub(super) generation: u64,
    /// The numbers for which the application gets no item. `read` moves past them once the
    /// application has taken the earlier ones.
    pub(super) passed: Option<Box<Ranges>>,
    /// When its last fact expires.
    pub(super) until: WallMs,
}

impl Sequence {
    #[inline]
    pub(super) fn compare(&self, (publisher, topic, epoch): &Key<'_>) -> Ordering {
        if self.publisher == *publisher {
            return (self.topic.as_bytes(), self.epoch).cmp(&(topic, *epoch));
        }
        // The start of an id is faster to compare as a number, and sorts alike.
        let start = |id: &NodeId| id.as_bytes().first_chunk().copied().map(u64::from_be_bytes);
        (start(&self.publisher), &self.publisher).cmp(&(start(publisher), publisher))
    }

    /// Moves the edge over the passed numbers that directly follow it.
    #[inline]
    pub(super) fn absorb_passed(&mut self) {
        while let Some(passed) = &mut self.passed
            && let Some(&(first, last)) = passed.first_from(0)
            && first <= self.read.edge + 1
        {
            passed.delete(last);
            self.read.edge = self.read.edge.max(last);
        }
    }

    pub(super) fn holes(&self) -> usize {
        self.read.holes.count()
    }

    #[inline]
    pub(super) fn passed(&self) -> usize {
        self.passed.as_ref().map_or(0, |it| it.count())
    }

    /// Includes the spare capacity of the list.
    pub(super) fn memory(&self) -> usize {
        let passed = (self.passed.as_ref()).map_or(0, |it| size_of::<Ranges>() + it.memory());
        let holes = self.read.holes.memory() + self.committed.holes.memory();
        size_of::<Self>() * 5 / 4 + self.topic.len() + holes + passed
    }
}
