//! Predicts whether a station has made a fact the last value of its topic.
//!
//! A station passes over a fact if its publisher has stored a later one before (WIRE.md section
//! 9.11). That happens when a fact is resent, signed again or relayed late. A view has not seen the
//! whole log, so it is certain only about the next number of a sequence that it has followed.
//!
//! Each topic of a view has one `Writers`. If the prediction for the topic's latest fact is not
//! `Certain`, the view asks the station for the topic's last value again, which is called a
//! *question*.

use alloc::vec::Vec;

use crate::inbound::lane::is_owed_from_one;
use crate::{Delivery, NodeId, WallMs};

/// The most sequences that one topic remembers. Forgetting one only costs a question.
const MAX_SEQUENCES: usize = 8;

/// Whether a fact has become the last value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Prediction {
    Certain,
    /// It follows everything that the view has seen of its publisher.
    Likely,
    Unlikely,
}

/// The greatest number and date that a view has seen in one epoch of a publisher.
#[derive(Clone, Copy, Debug)]
struct Sequence {
    publisher: NodeId,
    epoch: u64,
    seq: u64,
    published_at: WallMs,
    /// Whether one of its facts is known to have been the last value. The log then has no greater
    /// number from before the view began.
    is_confirmed: bool,
}

/// The recent sequences of one topic.
#[derive(Debug, Default)]
pub(super) struct Writers {
    /// The least recently used one comes first.
    sequences: Vec<Sequence>,
    /// This includes the forgotten sequences.
    greatest_epoch: u64,
}

impl Writers {
    /// Judges a fact of a stream that began at `since`.
    pub(super) fn predict(&self, fact: &Delivery, since: WallMs) -> Prediction {
        let Some(epoch) = fact.epoch() else {
            return Prediction::Certain;
        };
        let (publisher, seq, date) = (fact.publisher(), fact.seq(), fact.published_at());
        if seq == 1 && epoch > self.greatest_epoch && is_owed_from_one(epoch, Some(date), since) {
            return Prediction::Certain;
        }
        let mut prediction = Prediction::Likely;
        for known in self.sequences.iter().filter(|it| it.publisher == publisher) {
            let follows = match known.epoch == epoch {
                true => seq > known.seq,
                false => date > known.published_at,
            };
            if !follows {
                return Prediction::Unlikely;
            }
            if known.epoch == epoch && known.is_confirmed && seq - 1 == known.seq {
                prediction = Prediction::Certain;
            }
        }
        prediction
    }

    /// Learns of a fact whose number is unknown. It may outrank its publisher's next facts.
    pub(super) fn handle_unseen(&mut self, publisher: NodeId) {
        for known in &mut self.sequences {
            known.is_confirmed &= known.publisher != publisher;
        }
    }

    pub(super) fn record(&mut self, fact: &Delivery, prediction: Prediction) {
        let mut new = Sequence {
            publisher: fact.publisher(),
            epoch: fact.epoch().unwrap_or(0),
            seq: fact.seq(),
            published_at: fact.published_at(),
            is_confirmed: prediction == Prediction::Certain,
        };
        let is_same = |it: &Sequence| it.epoch == new.epoch && it.publisher == new.publisher;
        if let Some(index) = self.sequences.iter().position(is_same) {
            let known = self.sequences.remove(index);
            new.seq = new.seq.max(known.seq);
            new.published_at = new.published_at.max(known.published_at);
            new.is_confirmed |= known.is_confirmed;
        } else if self.sequences.len() == MAX_SEQUENCES {
            self.sequences.remove(0);
        }
        self.greatest_epoch = self.greatest_epoch.max(new.epoch);
        // Most topics only ever have one sequence.
        self.sequences.reserve_exact(1);
        self.sequences.push(new);
    }
}
