//! Queues the read positions that `tidings sub --resume` saves for its next run, until the output
//! before each has been consumed.
//!
//! A printed message may still be in a buffer or a pipe, and a position that was saved too early
//! would skip it in the next run. So each position is queued with the number of bytes printed so
//! far, and `advance` releases it when that many have been consumed. Beyond `MAX_BYTES`, a new
//! position replaces the newest one. The next run may then repeat more messages, but misses none.

use std::collections::VecDeque;

use tidings::internal::Bulk;

/// The least output between two checkpoints of a busy stream, in bytes. If a pipe's reader dies,
/// the next run repeats about this much.
const MIN_SPACING: usize = 1 << 10;
/// The most memory that waiting positions take. Beyond it, checkpoints become sparser.
const MAX_BYTES: usize = 16 << 20;
/// Below this, it is not worth a system call to learn which positions are obsolete.
const FEW_BYTES: usize = 1 << 20;

/// A queue of positions, each with the output offset at which it was taken.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    waiting: VecDeque<(u64, Bulk<u8>)>,
    bytes: usize,
    next_offset: u64,
}

impl Checkpoints {
    /// Whether enough output has been produced for another checkpoint.
    pub(super) fn is_due(&self, produced: u64) -> bool {
        produced >= self.next_offset
    }

    /// Drops all but the newest of the positions that the `consumed` output has reached. A fleet's
    /// take megabytes each, and the next save may be a minute away.
    pub(super) fn make_room(&mut self, consumed: impl FnOnce() -> u64) {
        if self.bytes < FEW_BYTES {
            return;
        }
        let consumed = consumed();
        let reached = self
            .waiting
            .partition_point(|(offset, _)| *offset <= consumed);
        for (_, positions) in self.waiting.drain(..reached.saturating_sub(1)) {
            self.bytes -= positions.len();
        }
    }

    pub(super) fn push(&mut self, produced: u64, positions: Vec<u8>) {
        // Large positions are spaced further apart, so their cost stays proportional to the output.
        self.next_offset = produced + positions.len().max(MIN_SPACING) as u64;
        let is_replaced =
            |(offset, _): &mut (u64, _)| *offset == produced || self.bytes > MAX_BYTES;
        if let Some((_, replaced)) = self.waiting.pop_back_if(is_replaced) {
            self.bytes -= replaced.len();
        }
        self.bytes += positions.len();
        self.waiting.push_back((produced, Bulk(positions)));
    }

    /// Removes the positions that cover no more than `consumed` bytes of output, and returns the
    /// newest of them.
    pub(super) fn advance(&mut self, consumed: u64) -> Option<Bulk<u8>> {
        let mut reached = None;
        while let Some((_, positions)) =
            self.waiting.pop_front_if(|(offset, _)| *offset <= consumed)
        {
            self.bytes -= positions.len();
            reached = Some(positions);
        }
        reached
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn making_room_keeps_the_newest_position_that_can_be_saved() {
        let mut checkpoints = Checkpoints::default();
        for n in 1..=3u8 {
            checkpoints.push(u64::from(n) * 10, vec![n; FEW_BYTES]);
        }
        checkpoints.make_room(|| 29);
        assert_eq!(checkpoints.bytes, 2 * FEW_BYTES);
        assert_eq!(checkpoints.advance(29).map(|bytes| bytes[0]), Some(2));
    }

    #[test]
    fn positions_never_pass_the_reader_even_when_memory_runs_out() {
        let mut checkpoints = Checkpoints::default();
        for n in 1..=6u8 {
            checkpoints.push(u64::from(n) * 10, vec![n; MAX_BYTES / 2]);
        }
        let reached =
            [9, 10, 29, 59, 60].map(|consumed| checkpoints.advance(consumed).map(|bytes| bytes[0]));
        assert_eq!(reached, [None, Some(1), Some(2), None, Some(6)]);
    }
}
