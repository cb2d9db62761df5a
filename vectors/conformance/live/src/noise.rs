//! Mixes *noise* into what the conformance cases send: traffic that is legal but unusual, and that
//! an implementation must therefore tolerate. It consists of pings, unknown frames, large frames
//! and split writes.
//!
//! A seed decides all of it, so a failure can be replayed. Noise only precedes a burst of frames. A
//! pause inside a burst could outlast the time for which a subscriber waits for a missing
//! publication, and fail a correct program.

use fastrand::Rng;
use tidings::wire::{Frame, PREFIX};

use crate::raw;

/// The number of bursts on one link that get noise, so that long cases stay quick.
const BURSTS: u32 = 12;
/// Enough for a length that needs more than 16 bits.
const LARGE: u32 = 70_000;
/// No release has given these capability bits a meaning.
const UNKNOWN_CAPABILITIES: [u64; 3] = [0, 1 << 31, 1 << 52];

/// Decides the noise of one case.
#[derive(Clone, Copy, Default)]
pub struct Seed(u64);

impl Seed {
    /// Each case of a run gets other noise. The run with the seed 0 gets none.
    pub fn new(run: u64, case: &str) -> Self {
        let mix = |state: u64, byte| Rng::with_seed(state ^ u64::from(byte)).u64(1..);
        match run {
            0 => Self(0),
            _ => Self(case.bytes().fold(run, mix)),
        }
    }

    /// A seed for a run that is short enough to type.
    pub fn for_new_run() -> u64 {
        fastrand::u64(1..1_000_000)
    }

    pub(crate) fn rng(self) -> Rng {
        Rng::with_seed(self.0)
    }

    /// The noise for the next link.
    pub(crate) fn next_noise(&mut self) -> Option<Noise> {
        (self.0 != 0).then(|| {
            let mut rng = self.rng();
            self.0 = rng.u64(1..);
            Noise {
                rng,
                bursts_left: BURSTS,
                probes: Vec::new(),
            }
        })
    }
}

pub(crate) struct Noise {
    rng: Rng,
    bursts_left: u32,
    /// The nonces of the unanswered probes.
    probes: Vec<[u8; 16]>,
}

impl Noise {
    pub(crate) fn capabilities(&mut self) -> u64 {
        self.rng.choice(UNKNOWN_CAPABILITIES).unwrap_or_default()
    }

    /// Puts noise before the first `frame` of a burst. Returns what to write before a pause,
    /// and leaves the rest in `frame`.
    pub(crate) fn mix(&mut self, frame: &mut Vec<u8>, max_frame: u32) -> Option<Vec<u8>> {
        self.bursts_left = self.bursts_left.checked_sub(1)?;
        let mut noise = Vec::new();
        for _ in 0..self.rng.u8(..3) {
            match self.rng.u8(..4) {
                0 => noise.extend(self.probe()),
                1 => Frame::Pong(&[0xaa; 16]).encode_framed(&mut noise),
                2 => noise.extend(raw::framed(&raw::frame("from_the_future").encode())),
                _ => noise.extend(raw::framed(&raw::unknown_frame(max_frame.min(LARGE)))),
            }
        }
        let cut = match self.rng.u8(..3) {
            0 => self.rng.usize(..=PREFIX),
            _ => self.rng.usize(..frame.len()),
        };
        noise.extend(frame.drain(..cut));
        Some(noise)
    }

    pub(crate) fn probe(&mut self) -> Vec<u8> {
        let (nonce, mut frame) = (self.rng.u128(..).to_be_bytes(), Vec::new());
        self.probes.push(nonce);
        Frame::Ping(&nonce).encode_framed(&mut frame);
        frame
    }

    /// Whether a `pong` with this nonce is the first answer to a probe of the noise.
    pub(crate) fn takes_answer(&mut self, nonce: &[u8; 16]) -> bool {
        let index = self.probes.iter().position(|probe| probe == nonce);
        index.map(|index| self.probes.remove(index)).is_some()
    }
}
