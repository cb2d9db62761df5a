//! Decides whether the sequence numbers before the first message (*fact*) that a subscription gets
//! from a publisher count as lost.
//!
//! If the first fact has number 5, then 1 to 4 were either lost or published before the stream
//! began. This type keeps the time from which the stream is complete: the first acceptance by a
//! station, or the start of its history if that is earlier. An epoch (a publisher's run) that began
//! after that time, by more than the allowed clock skew, is *owed* from number 1. Its lane (reorder
//! buffer) waits for the earlier numbers, and reports them as `Skipped` if they do not come. In any
//! other case, the lane joins the sequence where it finds it, and does not report the earlier
//! numbers.

use super::types::Fact;
use crate::api::request::{Start, Subscribe};
use crate::base::time::WallMs;
use crate::inbound::lane::is_owed_from_one;

#[derive(Debug)]
pub(super) struct StreamStart {
    /// When a station first accepted the subscription.
    accepted_at: Option<WallMs>,
    replay: Replay,
}

/// Where the history of a stream begins.
#[derive(Clone, Copy, Debug)]
enum Replay {
    /// It has no history, or only last values.
    None,
    /// At its first fact, or at this time if that is later. The retention may have removed any
    /// earlier entry.
    AtFirstFact(WallMs),
    At(WallMs),
}

impl StreamStart {
    pub(super) fn new(request: &Subscribe) -> Self {
        let stations = request.resume.iter().flat_map(|saved| saved.stations());
        let replay = match (request.start(), stations.map(|station| station.from).max()) {
            (Some(_), Some(from)) if from > WallMs::new(0) => Replay::At(from),
            (Some(_), Some(_)) | (Some(Start::Oldest), _) => Replay::AtFirstFact(WallMs::new(0)),
            (Some(Start::Time(time)), _) => Replay::AtFirstFact(time),
            _ => Replay::None,
        };
        Self {
            accepted_at: None,
            replay,
        }
    }

    pub(super) fn handle_accepted(&mut self, now: WallMs) {
        self.accepted_at.get_or_insert(now);
    }

    pub(super) fn was_accepted(&self) -> bool {
        self.accepted_at.is_some()
    }

    /// Notes a verified fact of the stream.
    #[inline]
    pub(super) fn handle_fact(&mut self, fact: &Fact) {
        if let Replay::AtFirstFact(time) = self.replay
            && !fact.is_last
        {
            self.replay = Replay::At(time.max(fact.delivery.published_at()));
        }
    }

    /// Whether the stream is owed the epoch of `fact` from number 1. The epoch is new to the
    /// stream.
    pub(super) fn owes_from_one(&self, now: WallMs, fact: &Fact) -> bool {
        let live = self.accepted_at.unwrap_or(now);
        let since = match self.replay {
            Replay::At(time) => time.min(live),
            Replay::None | Replay::AtFirstFact(_) => live,
        };
        let date = fact.delivery.published_at();
        !fact.is_last && is_owed_from_one(fact.offer.epoch, Some(date), since)
    }
}
