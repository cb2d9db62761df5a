//! SHA-2 (FIPS 180-4) of several messages at once, one in each lane of a 256-bit register.
//!
//! This speeds up the hashing of batches of publications. `sha2` hashes one message at a time and
//! has no such interface. The inputs are not secret.

use fearless_simd::prelude::*;
use fearless_simd::{Simd, u8x32, u32x8, u64x4};

/// Returns the SHA-384 of each message.
pub(super) fn sha384<S: Simd>(simd: S, inputs: [&[u8]; 4]) -> [[u8; 48]; 4] {
    simd.vectorize(
        #[inline(always)]
        || digests::<S, u64x4<S>, 128, _, _>(simd, inputs),
    )
}

/// Returns the SHA-256 of each message.
pub(super) fn sha256<S: Simd>(simd: S, inputs: [&[u8]; 8]) -> [[u8; 32]; 8] {
    simd.vectorize(
        #[inline(always)]
        || digests::<S, u32x8<S>, 64, _, _>(simd, inputs),
    )
}

// The functions below use vector instructions only if they are inlined into `vectorize`.

#[inline(always)]
fn digests<S: Simd, W: Words<S>, const BLOCK: usize, const LANES: usize, const DIGEST: usize>(
    simd: S,
    inputs: [&[u8]; LANES],
) -> [[u8; DIGEST]; LANES] {
    let mut messages = [Padded::<BLOCK>::EMPTY; LANES];
    for (message, input) in messages.iter_mut().zip(inputs) {
        message.fill(input);
    }
    let mut state = [W::splat(simd, W::Element::default()); 8];
    for (words, word) in state.iter_mut().zip(W::INITIAL_STATE) {
        *words = W::splat(simd, word);
    }
    let mut digests = [[0; DIGEST]; LANES];
    let longest = messages.iter().map(|message| message.blocks).max();
    for index in 0..longest.unwrap_or(0) {
        let blocks = messages.each_ref().map(|message| message.block(index));
        compress(&mut state, read_words(simd, blocks));
        for lane in (0..LANES).filter(|lane| messages[*lane].blocks == index + 1) {
            for (bytes, words) in digests[lane].chunks_exact_mut(BLOCK / 16).zip(&state) {
                bytes.copy_from_slice(W::big_endian(words[lane]).as_ref());
            }
        }
    }
    digests
}

/// A message with its padding (section 5.1).
struct Padded<'a, const BLOCK: usize> {
    whole: &'a [[u8; BLOCK]],
    tail: [[u8; BLOCK]; 2],
    blocks: usize,
}

impl<'a, const BLOCK: usize> Padded<'a, BLOCK> {
    const EMPTY: Self = Self {
        whole: &[],
        tail: [[0; BLOCK]; 2],
        blocks: 0,
    };

    /// The minimum padding: one marker byte, and two words for the length of the message.
    const PADDING: usize = 1 + BLOCK / 8;

    /// Fills an empty value in place, because it is too large to move cheaply.
    fn fill(&mut self, message: &'a [u8]) {
        let (whole, rest) = message.as_chunks();
        let tail_blocks = (rest.len() + Self::PADDING).div_ceil(BLOCK);
        let bytes = self.tail[..tail_blocks].as_flattened_mut();
        let (text, bits) = bytes.split_at_mut(bytes.len() - size_of::<u64>());
        text[..rest.len()].copy_from_slice(rest);
        text[rest.len()] = 0x80;
        bits.copy_from_slice(&(8 * message.len() as u64).to_be_bytes());
        (self.whole, self.blocks) = (whole, whole.len() + tail_blocks);
    }

    /// Past the end, this returns filler for a lane whose digest has already been taken.
    fn block(&self, index: usize) -> &[u8; BLOCK] {
        match index.checked_sub(self.whole.len()) {
            None => &self.whole[index],
            Some(index) => &self.tail[index.min(1)],
        }
    }
}

/// Reads the big-endian words of the blocks, so that each block occupies one lane.
#[inline(always)]
fn read_words<S: Simd, W: Words<S>, const BLOCK: usize, const LANES: usize>(
    simd: S,
    blocks: [&[u8; BLOCK]; LANES],
) -> [W; 16] {
    let mut words = [W::splat(simd, W::Element::default()); 16];
    for (index, rows) in words.as_chunks_mut::<LANES>().0.iter_mut().enumerate() {
        for (row, block) in rows.iter_mut().zip(blocks) {
            let bytes = u8x32::from_slice(simd, &block[32 * index..][..32]);
            *row = bytes.bitcast::<W>().swap_bytes();
        }
        // Interleaving the two halves this many times transposes the square.
        for _ in 0..LANES.ilog2() {
            let before = *rows;
            for at in 0..LANES / 2 {
                (rows[2 * at], rows[2 * at + 1]) = before[at].interleave(before[at + LANES / 2]);
            }
        }
    }
    words
}

/// Adds one block of each message to the state (sections 6.2.2 and 6.4.2).
#[inline(always)]
fn compress<S: Simd, W: Words<S>>(state: &mut [W; 8], mut schedule: [W; 16]) {
    // Constant indices let the compiler rename the variables instead of moving them.
    macro_rules! for_each_word {
        ($t:ident => $step:expr) => {
            for_each_word!($t => $step; 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15)
        };
        ($t:ident => $step:expr; $($index:literal)*) => {$(
            let $t: usize = $index;
            $step;
        )*};
    }
    let mut variables = *state;
    for (pass, constants) in W::ROUND_CONSTANTS.as_chunks::<16>().0.iter().enumerate() {
        if pass > 0 {
            for_each_word!(t => schedule[t] = next_word(&schedule, t));
        }
        for_each_word!(t => variables = round(variables, schedule[t] + constants[t]));
    }
    for (words, variable) in state.iter_mut().zip(variables) {
        *words += variable;
    }
}

/// Returns word `t + 16` of the message schedule. The ring holds the 16 words before it.
#[inline(always)]
fn next_word<S: Simd, W: Words<S>>(ring: &[W; 16], t: usize) -> W {
    let sigma0 = small_sigma(ring[(t + 1) % 16], W::SMALL_SIGMA[0]);
    let sigma1 = small_sigma(ring[(t + 14) % 16], W::SMALL_SIGMA[1]);
    ring[t] + sigma0 + ring[(t + 9) % 16] + sigma1
}

#[inline(always)]
fn round<S: Simd, W: Words<S>>([a, b, c, d, e, f, g, h]: [W; 8], input: W) -> [W; 8] {
    let choice = g ^ (e & (f ^ g));
    let majority = b ^ ((a ^ b) & (b ^ c));
    let t1 = h + input + choice + big_sigma(e, W::BIG_SIGMA[1]);
    let t2 = majority + big_sigma(a, W::BIG_SIGMA[0]);
    [t1 + t2, a, b, c, d + t1, e, f, g]
}

#[inline(always)]
fn big_sigma<S: Simd, W: Words<S>>(words: W, bits: [u32; 3]) -> W {
    rotate(words, bits[0]) ^ rotate(words, bits[1]) ^ rotate(words, bits[2])
}

#[inline(always)]
fn small_sigma<S: Simd, W: Words<S>>(words: W, bits: [u32; 3]) -> W {
    rotate(words, bits[0]) ^ rotate(words, bits[1]) ^ (words >> bits[2])
}

/// Rotates each word to the right.
#[inline(always)]
fn rotate<S: Simd, W: Words<S>>(words: W, bits: u32) -> W {
    (words >> bits) | (words << (8 * size_of::<W::Element>() as u32 - bits))
}

/// One word of each message. Its width selects the hash function.
trait Words<S: Simd>: SimdInt<S, ByteVector = u8x32<S>> {
    /// The distances of the rotations in Σ0 and Σ1 (section 4.1).
    const BIG_SIGMA: [[u32; 3]; 2];
    /// The distances of the two rotations and the shift in σ0 and σ1.
    const SMALL_SIGMA: [[u32; 3]; 2];
    const INITIAL_STATE: [Self::Element; 8];
    const ROUND_CONSTANTS: &[Self::Element];

    fn big_endian(word: Self::Element) -> impl AsRef<[u8]>;
}

/// SHA-256.
impl<S: Simd> Words<S> for u32x8<S> {
    const BIG_SIGMA: [[u32; 3]; 2] = [[2, 13, 22], [6, 11, 25]];
    const SMALL_SIGMA: [[u32; 3]; 2] = [[7, 18, 3], [17, 19, 10]];

    /// The fractional parts of the square roots of the first eight primes (section 5.3.3).
    #[rustfmt::skip]
    const INITIAL_STATE: [u32; 8] = [
        0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a,
        0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
    ];

    const ROUND_CONSTANTS: &[u32] = &{
        let (mut halves, mut at) = ([0; 64], 0);
        while at < halves.len() {
            halves[at] = (CUBE_ROOTS[at] >> 32) as u32;
            at += 1;
        }
        halves
    };

    fn big_endian(word: u32) -> impl AsRef<[u8]> {
        word.to_be_bytes()
    }
}

/// SHA-384.
impl<S: Simd> Words<S> for u64x4<S> {
    const BIG_SIGMA: [[u32; 3]; 2] = [[28, 34, 39], [14, 18, 41]];
    const SMALL_SIGMA: [[u32; 3]; 2] = [[1, 8, 7], [19, 61, 6]];

    /// The fractional parts of the square roots of the 9th to 16th primes (section 5.3.4).
    #[rustfmt::skip]
    const INITIAL_STATE: [u64; 8] = [
        0xcbbb9d5dc1059ed8, 0x629a292a367cd507, 0x9159015a3070dd17, 0x152fecd8f70e5939,
        0x67332667ffc00b31, 0x8eb44a8768581511, 0xdb0c2e0d64f98fa7, 0x47b5481dbefa4fa4,
    ];

    const ROUND_CONSTANTS: &[u64] = &CUBE_ROOTS;

    fn big_endian(word: u64) -> impl AsRef<[u8]> {
        word.to_be_bytes()
    }
}

/// The fractional parts of the cube roots of the first 80 primes (section 4.2).
#[rustfmt::skip]
const CUBE_ROOTS: [u64; 80] = [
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
