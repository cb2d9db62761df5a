//! The rules of ordering that are stricter than the promise (WIRE.md sections 6.5 and 6.6).
//!
//! The promise lets a client give up early, as long as it says so. These checks forbid that for a
//! client that has room. Each applies only if all that was signed for a lane fits into its limits.

use std::collections::{BTreeMap, BTreeSet};

use tidings::{Duration, Instant, Mode, NodeId, Now, SequenceId};

use crate::input::draft::Sent;
use crate::models::reader::Reader;

/// The limit `order_max_buffer` of the target.
const MAX_HELD: usize = 8;

/// The publications of each publisher and topic, with the times at which they were first sent.
#[derive(Debug, Default)]
pub(crate) struct Lanes(BTreeMap<(NodeId, &'static str), Vec<(Sent, Instant)>>);

impl Lanes {
    pub(crate) fn signed(&mut self, sent: Sent, now: Now) {
        let lane = self.0.entry((sent.publisher, sent.topic)).or_default();
        lane.push((sent, now.mono));
    }

    fn of(&self, sent: &Sent) -> &[(Sent, Instant)] {
        &self.0[&(sent.publisher, sent.topic)]
    }

    /// Whether a publication must still be delivered after its number was skipped.
    pub(crate) fn keeps_holes(&self, sent: &Sent, now: Now) -> bool {
        now.wall <= sent.until && has_epochs(self.of(sent))
    }

    /// Whether this many readers may have more open ranges than their client's budget allows. Each
    /// fact adds at most one to each reader.
    pub(crate) fn may_exceed(&self, readers: usize, budget: usize) -> bool {
        readers * self.0.values().map(Vec::len).sum::<usize>() > budget
    }

    /// Checks a fact that a reader has not yet recorded.
    pub(crate) fn check_fact(
        &self,
        reader: &Reader,
        sent: &Sent,
        is_late: bool,
        (now, order_timeout): (Now, Duration),
    ) {
        let lane = self.of(sent);
        if sent.one || sent.epoch.is_none() || reader.passed.is_some() {
            return;
        }
        // Until `CaughtUp`, a lane begins at its first fact without waiting for earlier ones.
        let began_live =
            |history: &BTreeSet<_>| !lane.iter().any(|it| history.contains(&it.0.hash));
        let waits = reader.floor.is_none() || reader.history.as_ref().is_some_and(began_live);
        if reader.mode == Mode::Ordered && is_late && waits {
            // "Late facts": the reader has passed the number if it refused an unsealed first copy.
            let may_be_refused = |other: &Sent| {
                sent.seal.is_some() && other.seal.is_none() && other.has_number_of(sent)
            };
            let could_wait = |(other, at): &(Sent, Instant)| {
                other.epoch == sent.epoch
                    && !may_be_refused(other)
                    && (other.from..=other.until).contains(&now.wall)
                    && now.mono < at.saturating_add(order_timeout)
            };
            assert!(
                lane.len() > MAX_HELD || !lane.iter().all(could_wait),
                "{sent:?} is late, although it came within the order timeout"
            );
        }
        if reader.mode != Mode::LatestOnly {
            let is_alike = |(other, _): &(Sent, Instant)| {
                (other.epoch, other.seq, other.one) == (sent.epoch, sent.seq, false)
                    && reader.seen.contains(&other.hash)
            };
            assert!(
                !lane.iter().any(is_alike),
                "the number of {sent:?} comes twice"
            );
        }
        if reader.mode == Mode::LatestOnly {
            let replaces = |(other, _): &(Sent, Instant)| {
                other.epoch == sent.epoch
                    && other.seq >= sent.seq
                    && !other.one
                    && reader.seen.contains(&other.hash)
            };
            assert!(
                !lane.iter().any(replaces),
                "{sent:?} is not the latest of its epoch"
            );
        }
    }

    /// Checks that a lane had a reason to forget.
    pub(crate) fn check_resynced(&self, of: &SequenceId) {
        let mut lanes = self.0.iter();
        let lane = lanes.find(|(key, _)| **key == (of.publisher, of.topic.as_str()));
        let has_reason = lane.is_some_and(|(_, lane)| !has_epochs(lane));
        assert!(has_reason, "{of:?} is resynced below every limit");
    }
}

/// Whether a lane guesses no epoch.
fn has_epochs(lane: &[(Sent, Instant)]) -> bool {
    lane.iter().all(|(sent, _)| sent.epoch.is_some())
}
