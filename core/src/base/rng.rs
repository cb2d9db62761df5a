//! Two separate sources of randomness, which the driver seeds because the core does no I/O.
//!
//! [`Seed`] drives jitter and hash keys, and makes runs repeatable. [`Entropy`] produces nonces and
//! run ids. It is not `Clone`, and its `Debug` output hides its state.

use sha2::{Digest, Sha256};
use zeroize::{Zeroize, Zeroizing};

use crate::crypto::sha256;

/// The seed for non-cryptographic randomness. Keep it from peers, because it also keys hash tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed([u8; 32]);

impl Seed {
    /// Creates a seed from 32 bytes.
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Derives an independent generator for `label`. Adding a label leaves the other generators
    /// unchanged.
    pub fn fork(&self, label: &str) -> Rng {
        let digest: [u8; 32] = Sha256::new()
            .chain_update(self.0)
            .chain_update(label.as_bytes())
            .finalize()
            .into();
        Rng::from_bytes(&digest)
    }
}

/// A non-cryptographic generator (xoshiro256++ by Blackman and Vigna).
#[derive(Clone, Debug)]
pub struct Rng([u64; 4]);

impl Rng {
    fn from_bytes(bytes: &[u8; 32]) -> Self {
        let mut state = [0u64; 4];
        for (word, chunk) in state.iter_mut().zip(bytes.chunks_exact(8)) {
            let mut eight = [0u8; 8];
            eight.copy_from_slice(chunk);
            *word = u64::from_le_bytes(eight);
        }
        // An all-zero state would produce zeros for ever.
        if state == [0; 4] {
            state[0] = 0x9e37_79b9_7f4a_7c15;
        }
        Self(state)
    }

    /// The next 64 bits.
    pub fn next_u64(&mut self) -> u64 {
        let s = &mut self.0;
        let result = s[0].wrapping_add(s[3]).rotate_left(23).wrapping_add(s[0]);
        let t = s[1] << 17;
        s[2] ^= s[0];
        s[3] ^= s[1];
        s[1] ^= s[2];
        s[0] ^= s[3];
        s[2] ^= t;
        s[3] = s[3].rotate_left(45);
        result
    }

    /// Returns a nearly uniform number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.next_u64()) * u128::from(bound)) >> 64) as u64
    }

    /// Returns a number in `low..=high`, or `low` if the range is empty.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low.saturating_add(self.below(high.saturating_sub(low).saturating_add(1)))
    }
}

/// A pool of secret randomness for nonces, ephemeral keys and run ids.
pub struct Entropy {
    pool: [u8; 32],
    drawn: u64,
    /// Where [`refresh`](Self::refresh) gets fresh bytes.
    #[cfg(feature = "alloc")]
    pub(crate) source: Option<RandomSource>,
}

/// Returns fresh random bytes, or `None` if it has failed.
#[cfg(feature = "alloc")]
pub(crate) type RandomSource = fn() -> Option<[u8; 32]>;

impl Entropy {
    /// Seeds the pool from a hardware generator. Never pass a constant, a clock reading or a
    /// [`Seed`].
    pub const fn from_hardware(bytes: [u8; 32]) -> Self {
        Self::from_os(bytes)
    }

    /// Seeds the pool from the operating system's generator.
    pub const fn from_os(bytes: [u8; 32]) -> Self {
        Self {
            pool: bytes,
            drawn: 0,
            #[cfg(feature = "alloc")]
            source: None,
        }
    }

    /// Mixes in fresh random bytes. Call this after a snapshot is restored or a machine is cloned.
    ///
    /// Exactly 32 bytes are the cheapest, because they need no hash.
    pub fn top_up(&mut self, bytes: &[u8]) {
        if bytes.len() == self.pool.len() {
            // Adding bytes that do not depend on the pool keeps it as secret as it was, and every
            // draw hashes it. Unlike with XOR, bytes that come twice do not cancel each other.
            let words = self.pool.as_chunks_mut().0.iter_mut();
            for (own, fresh) in words.zip(bytes.as_chunks().0) {
                let sum = u128::from_le_bytes(*own).wrapping_add(u128::from_le_bytes(*fresh));
                *own = sum.to_le_bytes();
            }
        } else {
            self.pool = Sha256::new()
                .chain_update(self.pool)
                .chain_update([0])
                .chain_update(bytes)
                .finalize()
                .into();
        }
    }

    /// Lets the test bed tell whether two runs start with the same pool.
    #[cfg(feature = "testbed")]
    pub(crate) fn fingerprint(&self) -> [u8; 32] {
        let hash = Sha256::new().chain_update(b"fingerprint");
        hash.chain_update(self.pool).finalize().into()
    }

    /// Tops the pool up from its source, if an endpoint or one of our drivers has given it one.
    #[cfg(feature = "alloc")]
    pub(crate) fn refresh(&mut self) {
        if let Some(fresh) = self.source.and_then(|source| source()) {
            self.top_up(&*Zeroizing::new(fresh));
        }
    }

    /// The next 32 bytes; each draw is independent of those before it.
    pub fn draw(&mut self) -> [u8; 32] {
        let out = self.draw_for_nonce();
        // Ratchet the pool, so that a later memory dump does not reveal earlier output.
        self.pool = Sha256::new()
            .chain_update(self.pool)
            .chain_update([2])
            .finalize()
            .into();
        out
    }

    /// Like [`draw`](Self::draw), at half the cost, for bytes whose only use is to derive a public
    /// nonce. A later memory dump may reveal them.
    pub(crate) fn draw_for_nonce(&mut self) -> [u8; 32] {
        self.drawn = self.drawn.wrapping_add(1);
        let mut input = Zeroizing::new([1; 32 + 1 + 8]);
        input[..32].copy_from_slice(&self.pool);
        input[33..].copy_from_slice(&self.drawn.to_be_bytes());
        sha256(&*input)
    }
}

impl Drop for Entropy {
    fn drop(&mut self) {
        self.pool.zeroize();
    }
}

impl core::fmt::Debug for Entropy {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Entropy")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clones_draw_apart_after_any_difference_in_their_fresh_bytes() {
        let draw = |pool, fresh: &[u8; 32]| {
            let mut entropy = Entropy::from_os(pool);
            entropy.top_up(fresh);
            entropy.draw_for_nonce()
        };
        let first = draw([7; 32], &[0; 32]);
        for at in 0..32 {
            let fresh = core::array::from_fn(|index| u8::from(index == at));
            assert_ne!(draw([7; 32], &fresh), first);
        }
        // A generator that has failed leaves the pool as secret as it was.
        assert_ne!(draw([8; 32], &[0; 32]), first);
    }

    #[test]
    fn clones_stay_apart_if_each_repeats_its_own_bytes() {
        let mut clones = [1, 2].map(|byte| (Entropy::from_os([7; 32]), [byte; 32]));
        for _ in 0..300 {
            let [first, second] = clones.each_mut().map(|(entropy, own)| {
                entropy.top_up(own);
                entropy.draw_for_nonce()
            });
            assert_ne!(first, second);
        }
    }

    #[test]
    fn no_draw_of_either_kind_repeats_another() {
        let mut entropy = Entropy::from_os([7; 32]);
        let mut draws: [_; 12] = core::array::from_fn(|turn| match turn % 4 < 2 {
            true => entropy.draw_for_nonce(),
            false => entropy.draw(),
        });
        draws.sort_unstable();
        assert!(draws.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
