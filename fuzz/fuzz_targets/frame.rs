//! Framing does not depend on how input is split, and CBOR faults take precedence. Accepted frames
//! encode to the same bytes, and a run expands to no more than the limit.
//!
//! Input: the phase, the number of chunk lengths, the lengths, then the stream.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::LinkError;
use tidings::wire::{
    DEFAULT_MAX_FRAME, Event, Frame, FrameFault, FrameSplit, HANDSHAKE_CAP, Object, Phase, Publish,
    Run, next_frame,
};
use tidings_fuzz::decoders::cbor;
use tidings_fuzz::input::cuts;

const PHASES: [Phase; 5] = [
    Phase::Established,
    Phase::Opener,
    Phase::Challenge,
    Phase::Connect,
    Phase::Hello,
];

fuzz_target!(|data: &[u8]| {
    let [phase, count, rest @ ..] = data else {
        return;
    };
    let phase = PHASES[usize::from(*phase) % PHASES.len()];
    let cap = if phase == Phase::Established {
        DEFAULT_MAX_FRAME
    } else {
        HANDSHAKE_CAP
    };
    let (recipe, stream) = rest.split_at(usize::from(*count).min(rest.len()));
    let whole = split(&[stream], cap);
    assert_eq!(whole, split(&cuts::pieces(stream, recipe), cap));
    for body in &whole.0 {
        check(body, phase, Frame::decode(body, phase));
        if phase == Phase::Established {
            check(body, phase, Frame::decode_with(body, u64::MAX));
        }
    }
});

/// Returns the complete bodies, and either the leftover byte count or the framing error.
fn split(pieces: &[&[u8]], cap: u32) -> (Vec<Vec<u8>>, Result<usize, FrameFault>) {
    let mut buffered = Vec::new();
    let mut bodies = Vec::new();
    for piece in pieces {
        buffered.extend_from_slice(piece);
        loop {
            match next_frame(&buffered, cap) {
                Ok(FrameSplit::Frame { body, taken }) => {
                    assert_eq!(taken, body.len() + 4);
                    bodies.push(body.to_vec());
                    buffered.drain(..taken);
                }
                Ok(FrameSplit::More(missing)) => {
                    assert!(missing > 0 && missing <= cap as usize + 4);
                    break;
                }
                Err(fault) => return (bodies, Err(fault)),
            }
        }
    }
    (bodies, Ok(buffered.len()))
}

fn check(body: &[u8], phase: Phase, decoded: Result<Frame<'_>, LinkError>) {
    if let Err(reason) = cbor::parse(body, false) {
        let Err(LinkError::Cbor(fault)) = decoded else {
            panic!("{reason} was not seen: {decoded:?}");
        };
        assert_eq!(fault.text(), reason);
        return;
    }
    let frame = match decoded {
        Ok(Frame::Unknown(_)) => {
            assert_eq!(phase, Phase::Established, "the handshake knows its frames");
            return;
        }
        Ok(frame) => frame,
        Err(LinkError::Cbor(fault)) => panic!("{fault} in bytes that keep the rule"),
        Err(_) => return,
    };
    check_run(&frame);
    let mut framed = Vec::new();
    frame.encode_framed(&mut framed);
    assert_eq!(framed[4..], *body, "a frame has one encoding");
    assert_eq!(frame.encoded_len(), body.len());
    let mut slice = vec![0; framed.len()];
    assert_eq!(frame.encode_framed_slice(&mut slice), Ok(framed.len()));
    assert_eq!(slice, framed);
    slice.pop();
    let short = frame
        .encode_framed_slice(&mut slice)
        .expect_err("one byte is missing");
    assert_eq!(short.needed, framed.len());
}

fn check_run(frame: &Frame<'_>) {
    const LIMIT: u32 = 4096;
    let mut run = Run::default();
    let is_run = run.expand(frame, LIMIT) == Ok(true);
    assert_eq!(run.frames().next().is_some(), is_run);
    let mut bytes = 0;
    for member in run.frames() {
        if let Frame::Event(Event { publication, .. })
        | Frame::Publish(Publish { publication, .. }) = member
        {
            Object::parse(publication).expect("a member is an object");
            bytes += publication.len();
        }
    }
    assert!(bytes <= LIMIT as usize && run.frames().count() <= 128);
}
