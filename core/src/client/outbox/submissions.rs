//! The publications whose outcomes the application collects together, with a flush.

use alloc::collections::BTreeSet;
use core::task::Poll;

use crate::outcome::{NotAccepted, Outcome};

#[derive(Debug, Default)]
pub(crate) struct Submissions {
    /// The numbers of the unsettled ones.
    open: BTreeSet<u64>,
    count: u64,
    /// The failures that no flush has returned yet.
    failed: Option<NotAccepted>,
}

impl Submissions {
    /// Returns the number of a new submission.
    pub(super) fn add(&mut self) -> u64 {
        self.count += 1;
        self.open.insert(self.count);
        self.count
    }

    pub(super) fn settle(&mut self, number: u64, outcome: Outcome) {
        self.open.remove(&number);
        if let Err(failed) = outcome.accepted() {
            self.failed = Some(self.failed.map_or(failed, |earlier| earlier.and(failed)));
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn failed(&self) -> Option<NotAccepted> {
        self.failed
    }

    /// Takes the failures once the first `count` submissions are settled.
    pub(crate) fn poll_flush(&mut self, count: u64) -> Poll<Result<(), NotAccepted>> {
        match self.open.first() {
            Some(oldest) if *oldest <= count => Poll::Pending,
            _ => Poll::Ready(self.failed.take().map_or(Ok(()), Err)),
        }
    }

    pub(super) fn memory(&self) -> usize {
        2 * self.open.len() * size_of::<u64>()
    }
}
