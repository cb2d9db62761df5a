//! Stations that withhold, delay, reorder and repeat the events of some readers.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use tidings::wire::{Event, Frame, FrameSplit, Run, begin_frame, end_frame, next_frame};

use crate::frame_log::frames;
use crate::generate::{Draw, rng};

#[derive(Debug)]
pub(crate) struct Liar {
    draw: Draw,
    /// The hosts from this one on are deceived.
    first_host: usize,
    /// It lies about one in this many events.
    rarity: usize,
    /// The publications that each host may still get.
    held: BTreeMap<usize, Vec<Vec<u8>>>,
}

impl Liar {
    pub(crate) fn new(seed: u64, first_host: usize) -> Self {
        let mut draw = Draw(rng(seed, "liar"));
        Self {
            rarity: draw.of(&[2, 5, 20, 80]),
            draw,
            first_host,
            held: BTreeMap::new(),
        }
    }

    /// Returns what `host` gets in place of these frames.
    pub(super) fn rewrite(&mut self, host: usize, bytes: Vec<u8>) -> Vec<u8> {
        if host < self.first_host {
            return bytes;
        }
        let (mut rest, mut out, mut run) = (&bytes[..], Vec::new(), Run::default());
        while let Ok(FrameSplit::Frame { body, taken }) = next_frame(rest, u32::MAX) {
            let all = frames(body, &mut run);
            if !matches!(all.first(), Some(Frame::Event(_))) {
                out.extend(&rest[..taken]);
            }
            for frame in all {
                let Frame::Event(event) = frame else { break };
                if let Some(publication) = &self.choose(host, event.publication) {
                    let start = begin_frame(&mut out);
                    Frame::Event(Event {
                        publication,
                        ..event
                    })
                    .encode(&mut out);
                    end_frame(&mut out, start);
                }
            }
            rest = &rest[taken..];
        }
        out
    }

    /// Sends at most one publication for each, so that the reader's credit holds.
    fn choose(&mut self, host: usize, honest: &[u8]) -> Option<Vec<u8>> {
        let (held, draw) = (self.held.entry(host).or_default(), &mut self.draw);
        let lie = draw.once_in(self.rarity).then(|| draw.below(3));
        match lie {
            None if held.is_empty() => return Some(honest.to_vec()),
            Some(0) => return None,
            Some(1) => {
                held.push(honest.to_vec());
                return None;
            }
            Some(_) => held.extend([honest.to_vec(), honest.to_vec()]),
            None => held.push(honest.to_vec()),
        }
        let any = draw.below(held.len());
        Some(held.remove(draw.of(&[0, any, any])))
    }
}
