//! Guesses an epoch for publications that carry none, so that they can still be ordered across
//! their publisher's restarts.
//!
//! An epoch tells one run of a publisher from the next. Without it, a lane (reorder buffer) must
//! guess from the sequence numbers: one within [`JUMP`] of an expected number continues that epoch,
//! and any other begins a new one. The guess can be wrong in both directions. A longer loss looks
//! like a restart, and a restart after a short run looks like reused numbers, which the lane
//! detects by other evidence.

/// The greatest distance from the next expected number, in either direction, that still continues a
/// sequence.
pub const JUMP: u64 = 10_000;

/// Synthetic epochs are below this value. Epochs read from a clock (µs since 1970) are above it.
pub(crate) const FIRST_REAL_EPOCH: u64 = 1 << 32;

/// Assigns the synthetic epochs 1, 2, 3 and so on, one per detected restart.
///
/// If the publisher starts to send real epochs, those are greater than every synthetic one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EpochGuess {
    last: u64,
    sparse: bool,
}

impl EpochGuess {
    /// Creates the state for one publisher. If it is `sparse`, a jump never counts as a restart.
    pub const fn new(sparse: bool) -> Self {
        Self { last: 0, sparse }
    }

    /// Records that `epoch` is in use, so that it is not assigned again.
    pub fn commit(&mut self, epoch: u64) {
        if Self::made_up(epoch) {
            self.last = self.last.max(epoch);
        }
    }

    /// Whether `epoch` is synthetic.
    pub const fn made_up(epoch: u64) -> bool {
        epoch != 0 && epoch < FIRST_REAL_EPOCH
    }

    /// Chooses the epoch for `seq`. Call [`commit`](Self::commit) once the fact is accepted.
    ///
    /// `known` lists `(epoch, edge)` in order of preference. The edge is `None` while an epoch
    /// holds its first facts. The result is the first epoch whose next number is near, or else one
    /// without an edge, or else a new epoch.
    pub fn epoch_of(&self, seq: u64, known: &[(u64, Option<u64>)]) -> u64 {
        let mut synthetic = known.iter().filter(|known| Self::made_up(known.0));
        if self.sparse {
            return synthetic
                .next()
                .map_or_else(|| self.next_epoch(), |known| known.0);
        }
        let near = |edge: u64| edge.saturating_add(1).abs_diff(seq) <= JUMP;
        let continued = synthetic.clone().find(|known| known.1.is_some_and(near));
        continued
            .or_else(|| synthetic.find(|known| known.1.is_none()))
            .map_or_else(|| self.next_epoch(), |known| known.0)
    }

    /// Whether any synthetic epoch is in use.
    #[cfg(feature = "alloc")]
    pub(super) fn has_begun(&self) -> bool {
        self.last > 0
    }

    pub(super) fn next_epoch(&self) -> u64 {
        (self.last + 1).min(FIRST_REAL_EPOCH - 1)
    }
}

#[cfg(test)]
mod tests;
