//! Remembers the latest incoming publications that were refused for lack of a seal (encryption).
//!
//! If a group of topics requires encryption, the client discards its unsealed publications without
//! a notice. It lists their sequence numbers in `ClientStatus::refused_in_clear`, so that an
//! application can tell these refusals from losses. Consecutive numbers share a span, and the
//! oldest span is forgotten when there are more than `CLEAR_SPANS`. Anycasts, which go to a single
//! subscriber, are not listed.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::api::delivery::Delivery;
use crate::api::limits::CLEAR_SPANS;
use crate::client::status::RefusedUnsealed;

/// Spans of consecutive numbers, oldest first.
#[derive(Debug, Default)]
pub(in crate::client) struct Unsealed(VecDeque<RefusedUnsealed>);

impl Unsealed {
    /// Records the number of a refused fact.
    pub(in crate::client) fn record(&mut self, fact: &Delivery) {
        let seq = fact.seq();
        let continues = |span: &&mut RefusedUnsealed| {
            (span.first..=span.last + 1).contains(&seq)
                && (span.realm, span.publisher) == (fact.realm(), fact.publisher())
                && (&*span.topic, span.epoch) == (fact.topic(), fact.epoch())
        };
        if fact.anycast() {
            return;
        }
        if let Some(span) = self.0.iter_mut().rfind(continues) {
            span.last = span.last.max(seq);
            return;
        }
        if self.0.len() == CLEAR_SPANS {
            self.0.pop_front();
        }
        self.0.push_back(RefusedUnsealed {
            realm: fact.realm(),
            publisher: fact.publisher(),
            topic: fact.topic().into(),
            epoch: fact.epoch(),
            first: seq,
            last: seq,
        });
    }

    pub(in crate::client) fn list(&self) -> Vec<RefusedUnsealed> {
        self.0.iter().cloned().collect()
    }

    pub(super) fn memory(&self) -> usize {
        let topics: usize = self.0.iter().map(|span| span.topic.capacity()).sum();
        topics + self.0.capacity() * size_of::<RefusedUnsealed>()
    }
}
