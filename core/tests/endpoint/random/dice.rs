//! Random choices for a plan.

use tidings::{Rng, Seed};

pub(super) struct Dice(Rng);

impl Dice {
    /// Each `purpose` gets numbers of its own from the same seed.
    pub(super) fn new(seed: u64, purpose: &str) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        Self(Seed::new(bytes).fork(purpose))
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(super) fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// Chooses `count` times, so that some come more often and others not at all.
    pub(super) fn sample<T: Copy>(&mut self, all: &[T], count: usize) -> Vec<T> {
        (0..count).map(|_| self.choose(all)).collect()
    }
}
