//! Writes and reads the sequences of a subscription's saved state, its *position*.
//!
//! A position says up to which number the application has read each publisher and topic. After the
//! program restarts, the subscription uses these numbers to drop the messages that a station
//! replays but the application has already had.

use alloc::vec::Vec;

use super::eviction::Evicted;
use crate::base::time::WallMs;
use crate::inbound::epoch_guess::EpochGuess;
use crate::wire::{
    LIFETIME_MS, LanePosition, LaneView, Positions, PositionsLayout, StationPosition,
    encode_positions,
};

/// A position with more sequences than this also says when each was last seen, so that the
/// restarted program evicts the right ones. Smaller ones omit that.
const MAX_UNDATED: usize = 4096;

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
