//! Chooses the hosts that use batch signatures, and forges copies of batch-signed events.

use alloc::vec::Vec;

use tidings::Batches;
use tidings::internal::sim::is_batch_signed;
use tidings::wire::{Event, Frame, Object};

use super::generate::{Draw, rng};
use super::run::Run;

/// One event in this many is preceded by a forged copy.
const FORGE_EVERY: u64 = 3;

impl Run {
    /// The random choices for one host. They stay the same when it restarts.
    fn batch_draw(&self, kind: &str, index: usize) -> Draw {
        Draw(rng(
            self.plan.seed,
            &alloc::format!("batches {kind} {index}"),
        ))
    }

    pub(super) fn node_batches(&self, node: usize) -> Batches {
        use Batches::{Accept, Off, Sign};
        match self.options.batches {
            true => self
                .batch_draw("node", node)
                .of(&[Sign, Sign, Sign, Sign, Accept, Off, Off]),
            false => Off,
        }
    }

    pub(super) fn station_takes_batches(&self, station: usize) -> bool {
        self.options.batches && !self.batch_draw("station", station).once_in(8)
    }

    /// The number of publications that a paced burst makes at once.
    pub(super) fn publications_per_step(&self, burst: usize) -> u16 {
        match self.options.batches {
            true => self.batch_draw("burst", burst).of(&[1, 2, 3, 5, 9]),
            false => 1,
        }
    }
}

/// For some batch-signed events, returns a frame with a copy whose path is corrupted.
pub(super) fn forged_copy(frame: &Frame<'_>) -> Option<Vec<u8>> {
    let Frame::Event(event) = *frame else {
        return None;
    };
    if !event.offset.is_multiple_of(FORGE_EVERY)
        || !is_batch_signed(&Object::parse(event.publication).ok()?)
    {
        return None;
    }
    // Without an offset, the copy moves no position and does not count towards a replay.
    let mut frame = Vec::new();
    Frame::Event(Event { offset: 0, ..event }).encode_framed(&mut frame);
    // The path is the end of the object, and the object is the end of the frame.
    *frame.last_mut()? ^= 1;
    Some(frame)
}
