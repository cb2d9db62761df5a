//! Writes and reads the sequences of a subscription's saved state, its *position*.
//!
//! A position says up to which number the application has read each publisher and topic. After the
//! program restarts, the subscription uses these numbers to drop the messages that a station
//! replays but the application has already had.

use alloc::vec::Vec;

use super::eviction::Evicted;
use crate::base::time::WallMs;
use crate::inbound::epoch_guess::EpochGuess;
use crate::inbound::lane::Mode;
use crate::wire::{
    LIFETIME_MS, LanePosition, LaneView, Positions, PositionsLayout, StationPosition,
    encode_positions,
};

/// A position with more sequences than this also says when each was last seen, so that the
/// restarted program evicts the right ones. A smaller one needs that only in `latest_only`.
const MAX_UNDATED: usize = 4096;

/// The sequences of a saved position, each with the time at which its last publication expires.
///
/// Without that time, a sequence counts as seen just now, or at its start if it has had only its
/// first fact. In `latest_only` it is always the start, because a guess that is too late would hide
/// the newer facts of a lower epoch.
pub(super) fn saved_sequences(
    now: WallMs,
    saved: &Positions,
    mode: Mode,
) -> impl Iterator<Item = (&LanePosition, WallMs)> {
    saved.lanes().iter().enumerate().map(move |(at, lane)| {
        let seen = match lane.seq <= 1 || mode == Mode::LatestOnly {
            true => now.min(WallMs::new(lane.epoch / 1000)),
            false => now,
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
    (evicted, mode): (Evicted, Mode),
    stations: Vec<StationPosition>,
    proofs: &[u8],
) -> Vec<u8> {
    let expiries = Vec::from_iter(sequences.clone().map(|(_, until)| until));
    let is_dated = mode == Mode::LatestOnly || expiries.len() > MAX_UNDATED;
    let lanes = sequences.map(|(lane, _)| lane);
    let stations = Positions::new(Vec::new(), stations);
    encode_positions(
        PositionsLayout::fitting(lanes.clone(), stations.stations()),
        lanes,
        stations.stations(),
        evicted.0,
        is_dated.then_some(&expiries),
        proofs,
    )
}
