//! CPU time of TLS without sockets: the mean per handshake, and the minimum of 25 samples per
//! frame.

use std::time::Duration;

use bytes::BytesMut;
use tidings::crypto::SecretKey;
use tidings_tls::{NodeKey, Session, Tls};

use super::raw::PER_WRITE;
use crate::harness::{ROUNDS, cpu, each};

const HANDSHAKES: u32 = 200;
/// Frames per sample.
const FRAMES: usize = 4_000;

/// The cost of one connection and of one frame.
#[derive(Debug)]
pub(super) struct Cost {
    /// A handshake at the dialler and at the station.
    pub(super) handshake: [Duration; 2],
    /// Handshake bytes in both directions.
    pub(super) bytes: usize,
    /// Nanoseconds per frame, written singly and in batches.
    pub(super) frame: [f64; 2],
}

/// Transfers pending output and returns its length.
fn carry(from: &mut Session, to: &mut Session, into: &mut BytesMut) -> usize {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_to(&mut bytes).expect("memory takes all");
    }
    to.receive(&bytes, into).expect("two good ends");
    bytes.len()
}

/// Completes a handshake. Returns both sessions, their CPU times and the bytes exchanged.
fn pair(node: &Tls, station: &Tls) -> (Session, Session, [Duration; 2], usize) {
    let mut none = BytesMut::new();
    let mut before = cpu();
    let mut dials = node.dial(station.id()).expect("a good key");
    // Charge the set-up to the dialler, which generates the first key share.
    let mut spent = [cpu() - before, Duration::ZERO];
    let mut answers = station.answer().expect("a good key");
    let mut bytes = 0;
    while answers.channel().is_none() {
        // Charge each transfer to the reader, which does most of the work.
        before = cpu();
        bytes += carry(&mut dials, &mut answers, &mut none);
        let between = cpu();
        bytes += carry(&mut answers, &mut dials, &mut none);
        spent[1] += between - before;
        spent[0] += cpu() - between;
    }
    (dials, answers, spent, bytes)
}

/// Measures frames of `length` bytes.
pub(super) fn cost(length: usize) -> Cost {
    let key = |part| NodeKey::new(SecretKey::from_seed([part; 32]));
    let tls = |part| Tls::new(&key(part)).expect("a good key");
    let (node, station) = (tls(1), tls(2));
    let (mut spent, mut bytes) = ([Duration::ZERO; 2], 0);
    for _ in 0..HANDSHAKES {
        let (_, _, each, length) = pair(&node, &station);
        spent = [spent[0] + each[0], spent[1] + each[1]];
        bytes = length;
    }
    let (mut dials, mut answers, ..) = pair(&node, &station);
    let frame = vec![7; length];
    let frame = [1, PER_WRITE].map(|batch| {
        let chunks = vec![&frame[..]; batch];
        let mut into = BytesMut::new();
        let samples = (0..ROUNDS).map(|_| {
            each(FRAMES, || {
                for _ in 0..FRAMES / batch {
                    dials.seal(&chunks);
                    carry(&mut dials, &mut answers, &mut into);
                    assert_eq!(into.len(), length * batch);
                    into.clear();
                }
            })
        });
        samples.fold(f64::INFINITY, f64::min)
    });
    Cost {
        handshake: spent.map(|spent| spent / HANDSHAKES),
        bytes,
        frame,
    }
}
