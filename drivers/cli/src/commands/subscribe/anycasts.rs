//! Follows the jobs that `tidings sub --worker` has printed, until its output has taken them. The
//! run takes no further job meanwhile, so that other workers get those. A job's sender counts it as
//! accepted once this run has it, so nobody else would notice its loss.

use std::collections::VecDeque;

use tidings::Delivery;
use tidings_common::formats::parse::counted;

#[derive(Debug, Default)]
pub(super) struct Anycasts {
    /// The output offset after each printed one that the output may not have taken yet.
    untaken: VecDeque<u64>,
}

impl Anycasts {
    pub(super) fn handle_printed(&mut self, fact: &Delivery, offset: u64) {
        if fact.anycast() {
            self.untaken.push_back(offset);
        }
    }

    /// The offset that the output must reach before the run may take another job.
    pub(super) fn awaited(&self) -> Option<u64> {
        self.untaken.back().copied()
    }

    /// Notes that the output has taken everything before `offset`.
    pub(super) fn handle_taken(&mut self, offset: u64) {
        let taken = self.untaken.partition_point(|end| *end <= offset);
        self.untaken.drain(..taken);
    }

    /// The line for the end of the run, if jobs are lost. The node has counted the `unread` ones,
    /// but cannot count those that were still on their way.
    pub(super) fn report(&self, unread: u64) -> Option<String> {
        let discarded = unread + self.untaken.len() as u64;
        (discarded > 0).then(|| {
            format!(
                "discarded at least {}, which no other subscriber gets. publish again what is missing",
                counted(discarded, "anycast")
            )
        })
    }
}
