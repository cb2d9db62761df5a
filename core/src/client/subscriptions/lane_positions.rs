//! Saves and restores the sequence number up to which a subscription has read each publisher and
//! topic. After the program restarts, the subscription uses these numbers to drop the messages that
//! a station replays but the application has already had.
//!
//! They are part of the subscription's saved state, its *position*. Some subscriptions take them
//! from their reorder buffers (*lanes*), and `LanePositions` is a snapshot of those for one save.
//! The lanes are ahead of the application, so the caller moves the snapshot back before each
//! message that is unread or was lost for a temporary reason. It also cuts the snapshot to the size
//! limit.
//!
//! The other subscriptions record each message as the application takes it, in `marks.rs`. They use
//! only the free functions of this file.

use alloc::vec::Vec;

use super::eviction::{self, Candidate, Evicted};
use super::types::Sequence;
use crate::api::notice::{Item, Notice};
use crate::base::time::WallMs;
use crate::collections::sort;
use crate::inbound::epoch_guess::EpochGuess;
use crate::wire::{
    LIFETIME_MS, LanePosition, LaneView, Positions, PositionsLayout, StationPosition,
    encode_positions,
};

/// A position with more sequences than this also says when each was last seen, so that the
/// restarted program evicts the right ones. Smaller ones omit that, and earlier releases can read
/// them.
const MAX_UNDATED: usize = 4096;

/// The holes that a position has room for. Beyond that the lowest merge, which can repeat a message
/// but not lose one.
pub(super) const MAX_HOLES: usize = 16_384;

/// The sequences of a saved position, each with the time at which its last publication expires.
///
/// Without that time, a sequence counts as seen just now, unless it has had only its first fact.
pub(super) fn saved_sequences(
    now: WallMs,
    saved: &Positions,
) -> impl Iterator<Item = (&LanePosition, WallMs)> {
    saved.lanes().iter().enumerate().map(move |(at, lane)| {
        let seen = match lane.seq {
            ..=1 => now.min(WallMs::new(lane.epoch / 1000)),
            _ => now,
        };
        let known = saved.expiries().and_then(|all| all.get(at).copied());
        (
            lane,
            known.unwrap_or_else(|| seen.saturating_add(LIFETIME_MS)),
        )
    })
}

/// Whether the publisher itself has stated this epoch, the number that tells its restarts apart.
/// One that the subscriber has guessed means nothing after the subscriber restarts.
pub(super) fn is_stated(epoch: u64) -> bool {
    epoch != 0 && !EpochGuess::made_up(epoch)
}

/// Encodes sorted sequences, each with the time at which its last publication expires.
pub(super) fn encode<'a>(
    sequences: impl Iterator<Item = (LaneView<'a>, WallMs)> + Clone,
    evicted: Evicted,
    stations: Vec<StationPosition>,
    proofs: &[u8],
) -> Vec<u8> {
    let expiries = Vec::from_iter(sequences.clone().map(|(_, until)| until));
    let lanes = sequences.map(|(lane, _)| lane);
    let stations = Positions::new(Vec::new(), stations);
    encode_positions(
        PositionsLayout::fitting(lanes.clone(), stations.stations()),
        lanes,
        stations.stations(),
        evicted.0,
        (expiries.len() > MAX_UNDATED).then_some(&expiries),
        proofs,
    )
}

/// How far one sequence has been read.
#[derive(Debug)]
pub(super) struct Progress<'a> {
    pub(super) sequence: Sequence<'a>,
    pub(super) seq: u64,
    /// The ranges of numbers up to `seq` that the subscription still delivers after a restart.
    pub(super) open: Vec<(u64, u64)>,
    /// When its last publication expires.
    pub(super) until: WallMs,
}

/// The sequences of one commit, in the order of the format.
#[derive(Debug)]
pub(super) struct LanePositions<'a> {
    lanes: Vec<Progress<'a>>,
    evicted: Evicted,
}

impl<'a> LanePositions<'a> {
    pub(super) fn new(mut lanes: Vec<Progress<'a>>, evicted: Evicted) -> Self {
        lanes.retain(|lane| is_stated(lane.sequence.2));
        sort::by(&mut lanes, |one, other| one.sequence.cmp(&other.sequence));
        for Progress { open, .. } in lanes.iter_mut().filter(|it| it.open.len() > MAX_HOLES) {
            let excess = open.len() - MAX_HOLES;
            open[excess].0 = open[0].0;
            open.drain(..excess);
        }
        Self { lanes, evicted }
    }

    /// Leaves out all sequences, so that a restart repeats everything since the station offsets.
    pub(super) fn clear(&mut self) {
        self.lanes.clear();
    }

    /// Moves a position back to just before an item that the reader has not taken.
    pub(super) fn exclude(&mut self, item: &Item) {
        let (sequence, seq) = match item {
            Item::Fact(fact) => match fact.epoch().filter(|_| !fact.anycast()) {
                Some(epoch) => ((fact.publisher(), fact.topic(), epoch), fact.seq()),
                None => return,
            },
            Item::Notice(notice) => match &**notice {
                Notice::Skipped { of, first: seq, .. } | Notice::Unopened { of, seq, .. } => {
                    ((of.publisher, of.topic.as_str(), of.epoch), *seq)
                }
                _ => return,
            },
        };
        self.move_before(sequence, seq);
    }

    /// Moves a position back to just before `seq`.
    pub(super) fn move_before(&mut self, sequence: Sequence<'_>, seq: u64) {
        let found = (self.lanes).binary_search_by(|lane| lane.sequence.cmp(&sequence));
        let Some(lane) = found.ok().map(|at| &mut self.lanes[at]) else {
            return;
        };
        lane.seq = lane.seq.min(seq.saturating_sub(1));
        if lane.open.last().is_some_and(|(_, last)| *last > lane.seq) {
            lane.open.retain_mut(|(first, last)| {
                *last = (*last).min(lane.seq);
                first <= last
            });
        }
    }

    pub(super) fn encode(self, stations: Vec<StationPosition>, proofs: &[u8]) -> Vec<u8> {
        let lanes = self.lanes.iter().map(|lane| {
            let view = LaneView {
                publisher: &lane.sequence.0,
                topic: lane.sequence.1,
                epoch: lane.sequence.2,
                seq: lane.seq,
                untold: &lane.open,
            };
            (view, lane.until)
        });
        encode(lanes, self.evicted, stations, proofs)
    }

    /// Evicts the sequences beyond `limit`.
    pub(super) fn truncate(&mut self, limit: usize) {
        let count = self.lanes.len().saturating_sub(limit);
        if count == 0 {
            return;
        }
        let candidates = self.lanes.iter().map(|lane| {
            let (publisher, topic, epoch) = &lane.sequence;
            (
                (publisher, topic),
                Candidate::new(*epoch, lane.seq, lane.until),
            )
        });
        let mut chosen = eviction::choose(candidates, count).into_iter();
        for lane in self.lanes.extract_if(.., |_| chosen.next() == Some(true)) {
            self.evicted.add(lane.sequence.2);
        }
    }
}
