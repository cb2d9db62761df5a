//! Counts the anycasts that `tidings sub` receives and does not pass on. A station gives each to
//! only one subscriber, and never repeats it, so nobody else would notice their loss.

use std::collections::VecDeque;

use tidings::Delivery;
use tidings_common::formats::parse::counted;

#[derive(Debug, Default)]
pub(super) struct Anycasts {
    pub(super) printed: u64,
    /// The output offset after each printed one that the output may not have taken yet.
    untaken: VecDeque<u64>,
    unprinted: u64,
}

impl Anycasts {
    pub(super) fn handle_printed(&mut self, fact: &Delivery, offset: u64) {
        if fact.anycast() {
            self.printed += 1;
            self.untaken.push_back(offset);
        }
    }

    pub(super) fn handle_unprinted(&mut self, fact: &Delivery) {
        self.unprinted += u64::from(fact.anycast());
    }

    /// Notes that the output has taken everything before `offset`.
    pub(super) fn handle_taken(&mut self, offset: u64) {
        let taken = self.untaken.partition_point(|end| *end <= offset);
        self.untaken.drain(..taken);
    }

    /// The line for the end of the run. It cannot count those that were still on their way.
    pub(super) fn report(&self) -> Option<String> {
        let discarded = self.unprinted + self.untaken.len() as u64;
        (discarded > 0).then(|| {
            format!(
                "discarded at least {}, which no other subscriber gets. publish again what is missing",
                counted(discarded, "anycast")
            )
        })
    }
}
