//! SHA-384 (FIPS 180-4) of four messages at once, one in each 64-bit lane of a 256-bit register.
//!
//! `sha2` hashes one message at a time and has no such interface. The inputs are not secret.

use fearless_simd::prelude::*;
use fearless_simd::{Simd, u8x32, u64x4};

use super::WIDTH;

const BLOCK: usize = 128;

/// The minimum padding: one marker byte and the length of the message.
const PADDING: usize = 1 + size_of::<u128>();

type Block = [u8; BLOCK];

/// One word of each message.
type Words<S> = u64x4<S>;

/// Returns the digest of each message.
pub(super) fn digests(simd: impl Simd, inputs: [&[u8]; WIDTH]) -> [[u8; 48]; WIDTH] {
    let mut messages = [Padded::EMPTY; WIDTH];
    for (message, input) in messages.iter_mut().zip(inputs) {
        message.fill(input);
    }
    let mut state = INITIAL_STATE.map(|word| [word; WIDTH]);
    let mut digests = [[0; 48]; WIDTH];
    let longest = messages.iter().map(|message| message.blocks).max();
    for index in 0..longest.unwrap_or(0) {
        let blocks = messages.each_ref().map(|message| message.block(index));
        simd.vectorize(
            #[inline(always)]
            || compress(simd, &mut state, blocks),
        );
        for lane in (0..WIDTH).filter(|lane| messages[*lane].blocks == index + 1) {
            for (bytes, words) in digests[lane].as_chunks_mut().0.iter_mut().zip(&state) {
                *bytes = words[lane].to_be_bytes();
            }
        }
    }
    digests
}

/// A message with its padding (section 5.1.2).
struct Padded<'a> {
    whole: &'a [Block],
    tail: [Block; 2],
    blocks: usize,
}

impl<'a> Padded<'a> {
    const EMPTY: Self = Self {
        whole: &[],
        tail: [[0; BLOCK]; 2],
        blocks: 0,
    };

    /// Fills an empty value in place, because it is too large to move cheaply.
    fn fill(&mut self, message: &'a [u8]) {
        let (whole, rest) = message.as_chunks();
        let tail_blocks = (rest.len() + PADDING).div_ceil(BLOCK);
        let bytes = self.tail[..tail_blocks].as_flattened_mut();
        let (text, bits) = bytes.split_at_mut(bytes.len() - size_of::<u128>());
        text[..rest.len()].copy_from_slice(rest);
        text[rest.len()] = 0x80;
        bits.copy_from_slice(&(8 * message.len() as u128).to_be_bytes());
        (self.whole, self.blocks) = (whole, whole.len() + tail_blocks);
    }

    /// Past the end, this returns filler for a lane whose digest has already been taken.
    fn block(&self, index: usize) -> &Block {
        match index.checked_sub(self.whole.len()) {
            None => &self.whole[index],
            Some(index) => &self.tail[index.min(1)],
        }
    }
}

// The functions below use vector instructions only if they are inlined into `vectorize`.

/// Adds one block of each message to the state (section 6.4.2).
#[inline(always)]
fn compress<S: Simd>(simd: S, state: &mut [[u64; WIDTH]; 8], blocks: [&Block; WIDTH]) {
    let mut schedule = transpose(simd, blocks);
    let mut variables = [Words::splat(simd, 0); 8];
    for (variable, words) in variables.iter_mut().zip(&*state) {
        *variable = Words::from_slice(simd, words);
    }
    for (pass, constants) in ROUND_CONSTANTS.as_chunks::<16>().0.iter().enumerate() {
        // Constant indices let the compiler rename the variables instead of moving them.
        macro_rules! rounds {
            ($($t:literal)*) => {$(
                variables = round(variables, schedule[$t] + constants[$t]);
                if pass < 4 {
                    schedule[$t] = next_word(&schedule, $t);
                }
            )*};
        }
        rounds!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    }
    for (variable, words) in variables.into_iter().zip(state) {
        (variable + Words::from_slice(simd, words)).store_slice(words);
    }
}

/// Reads the big-endian words of the blocks, so that each block occupies one lane.
#[inline(always)]
fn transpose<S: Simd>(simd: S, blocks: [&Block; WIDTH]) -> [Words<S>; 16] {
    let mut words = [Words::splat(simd, 0); 16];
    for (index, rows) in words.as_chunks_mut::<WIDTH>().0.iter_mut().enumerate() {
        for (row, block) in rows.iter_mut().zip(blocks) {
            let bytes = u8x32::from_slice(simd, &block[32 * index..][..32]);
            *row = bytes.bitcast::<Words<S>>().swap_bytes();
        }
        let (even, odd) = (rows[0].interleave(rows[2]), rows[1].interleave(rows[3]));
        (rows[0], rows[1]) = even.0.interleave(odd.0);
        (rows[2], rows[3]) = even.1.interleave(odd.1);
    }
    words
}

/// Returns word `t + 16` of the message schedule. The ring holds the 16 words before it.
#[inline(always)]
fn next_word<S: Simd>(ring: &[Words<S>; 16], t: usize) -> Words<S> {
    let (x, y) = (ring[(t + 1) % 16], ring[(t + 14) % 16]);
    let sigma0 = rotate(x, 1) ^ rotate(x, 8) ^ (x >> 7);
    let sigma1 = rotate(y, 19) ^ rotate(y, 61) ^ (y >> 6);
    ring[t] + sigma0 + ring[(t + 9) % 16] + sigma1
}

#[inline(always)]
fn round<S: Simd>([a, b, c, d, e, f, g, h]: [Words<S>; 8], input: Words<S>) -> [Words<S>; 8] {
    let choice = g ^ (e & (f ^ g));
    let majority = b ^ ((a ^ b) & (b ^ c));
    let t1 = h + input + choice + (rotate(e, 14) ^ rotate(e, 18) ^ rotate(e, 41));
    let t2 = majority + (rotate(a, 28) ^ rotate(a, 34) ^ rotate(a, 39));
    [t1 + t2, a, b, c, d + t1, e, f, g]
}

/// Rotates each word to the right.
#[inline(always)]
fn rotate<S: Simd>(words: Words<S>, bits: u32) -> Words<S> {
    (words >> bits) | (words << (64 - bits))
}

/// The fractional parts of the square roots of the 9th to 16th primes (section 5.3.4).
#[rustfmt::skip]
const INITIAL_STATE: [u64; 8] = [
    0xcbbb9d5dc1059ed8, 0x629a292a367cd507, 0x9159015a3070dd17, 0x152fecd8f70e5939,
    0x67332667ffc00b31, 0x8eb44a8768581511, 0xdb0c2e0d64f98fa7, 0x47b5481dbefa4fa4,
];

/// The fractional parts of the cube roots of the first 80 primes (section 4.2.3).
#[rustfmt::skip]
const ROUND_CONSTANTS: [u64; 80] = [
    0x428a2f98d728ae22, 0x7137449123ef65cd, 0xb5c0fbcfec4d3b2f, 0xe9b5dba58189dbbc,
    0x3956c25bf348b538, 0x59f111f1b605d019, 0x923f82a4af194f9b, 0xab1c5ed5da6d8118,
    0xd807aa98a3030242, 0x12835b0145706fbe, 0x243185be4ee4b28c, 0x550c7dc3d5ffb4e2,
    0x72be5d74f27b896f, 0x80deb1fe3b1696b1, 0x9bdc06a725c71235, 0xc19bf174cf692694,
    0xe49b69c19ef14ad2, 0xefbe4786384f25e3, 0x0fc19dc68b8cd5b5, 0x240ca1cc77ac9c65,
    0x2de92c6f592b0275, 0x4a7484aa6ea6e483, 0x5cb0a9dcbd41fbd4, 0x76f988da831153b5,
    0x983e5152ee66dfab, 0xa831c66d2db43210, 0xb00327c898fb213f, 0xbf597fc7beef0ee4,
    0xc6e00bf33da88fc2, 0xd5a79147930aa725, 0x06ca6351e003826f, 0x142929670a0e6e70,
    0x27b70a8546d22ffc, 0x2e1b21385c26c926, 0x4d2c6dfc5ac42aed, 0x53380d139d95b3df,
    0x650a73548baf63de, 0x766a0abb3c77b2a8, 0x81c2c92e47edaee6, 0x92722c851482353b,
    0xa2bfe8a14cf10364, 0xa81a664bbc423001, 0xc24b8b70d0f89791, 0xc76c51a30654be30,
    0xd192e819d6ef5218, 0xd69906245565a910, 0xf40e35855771202a, 0x106aa07032bbd1b8,
    0x19a4c116b8d2d0c8, 0x1e376c085141ab53, 0x2748774cdf8eeb99, 0x34b0bcb5e19b48a8,
    0x391c0cb3c5c95a63, 0x4ed8aa4ae3418acb, 0x5b9cca4f7763e373, 0x682e6ff3d6b2b8a3,
    0x748f82ee5defb2fc, 0x78a5636f43172f60, 0x84c87814a1f0ab72, 0x8cc702081a6439ec,
    0x90befffa23631e28, 0xa4506cebde82bde9, 0xbef9a3f7b2c67915, 0xc67178f2e372532b,
    0xca273eceea26619c, 0xd186b8c721c0c207, 0xeada7dd6cde0eb1e, 0xf57d4f7fee6ed178,
    0x06f067aa72176fba, 0x0a637dc5a2c898a6, 0x113f9804bef90dae, 0x1b710b35131c471b,
    0x28db77f523047d84, 0x32caab7b40c72493, 0x3c9ebe0a15c9bebc, 0x431d67c49c100d4c,
    0x4cc5d4becb3e42b6, 0x597f299cfc657e2a, 0x5fcb6fab3ad6faec, 0x6c44198c4a475817,
];
