//! The TLS session of the embedded node, against aws-lc on a line that changes bytes. Checks that:
//!
//! - however the stream is split, the node answers every ping;
//! - nothing in or behind a changed record reaches the node.
//!
//! Input: the size of a piece, the index of a write, a place in it, and the bytes that replace it
//! from there on. Keys are random, so only the lengths of the records repeat from run to run.

#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use tidings::crypto::SecretKey;
use tidings::embedded::{Config, Node, Storage};
use tidings::internal::fakes::{START, entropy};
use tidings::tls::embedded::Dialler;
use tidings::tls::{NodeKey, Tls};
use tidings::wire::Frame;
use tidings::{Instant, Now};
use tidings_fuzz::harness::device::Station;

const PINGS: u8 = 4;
const RECORD_HEAD: usize = 5;

fuzz_target!(|data: &[u8]| {
    if let [piece, write, high, low, new @ ..] = data {
        let place = u16::from_be_bytes([*high, *low]).into();
        run(1 + 4 * usize::from(*piece), (write % 8, place, new));
    }
});

fn run(piece: usize, (changed_write, place, new): (u8, usize, &[u8])) {
    let now = Now::new(Instant::ORIGIN, START);
    let key = NodeKey::new(SecretKey::from_seed([1; 32]));
    let station_key = NodeKey::new(SecretKey::from_seed([2; 32]));
    let tls = Tls::new(&station_key).unwrap();
    let mut server = tls.accept().unwrap();
    let mut session = Dialler::new(&key).unwrap().dial(now, tls.id()).unwrap();
    let mut storage = Storage::<512, 4, 2>::new();
    let mut node: Node<'_> = Node::new(Config::new(&key), &mut storage, entropy(0));

    let (mut station, mut line, mut pings) = (None::<Station>, Vec::new(), 0);
    // The most pings that may have an answer, and whether the line has changed anything.
    let (mut most, mut is_changed) = (PINGS, false);
    for write in 0..8 {
        let mut plain = BytesMut::new();
        loop {
            let taken = session.handle_input(&line[..piece.min(line.len())]);
            line.drain(..taken);
            let is_busy = session.turn(now, &mut node).unwrap_or(true);
            let written = session.output().len();
            _ = server.receive(session.output(), &mut plain);
            session.handle_written(written);
            if !is_busy && taken + written == 0 {
                break;
            }
        }
        let before = pings;
        if let Some(binding) = server.channel() {
            let station =
                station.get_or_insert_with(|| Station::new(now, binding, station_key.clone()));
            let mut frames = station.handle_input(now, &plain);
            if node.is_connected() && pings < PINGS {
                Frame::Ping(&[pings; 16]).encode_framed(&mut frames);
                pings += 1;
            }
            server.seal(&[&frames]);
        }
        let mut records = Vec::new();
        while server.wants_write() {
            server.write_to(&mut records).unwrap();
        }
        if write == changed_write && !new.is_empty() && !records.is_empty() {
            let (place, genuine) = (place % records.len(), records.clone());
            records.splice(
                place..genuine.len().min(place + new.len()),
                new.iter().copied(),
            );
            is_changed = true;
            // Only the first write has several records, and parts that no key protects.
            let body = RECORD_HEAD..genuine.len();
            if write > 0 && records[body.clone()] != genuine[body] {
                most = before;
            }
        }
        line.extend(records);
    }
    let pongs = station.map_or_else(Vec::new, |station| station.pongs);
    assert!(
        pongs
            .iter()
            .zip(0..)
            .all(|(nonce, number)| *nonce == [number; 16])
    );
    assert!(pongs.len() <= most.into(), "a changed record was read");
    assert!(
        is_changed || pongs.len() == usize::from(PINGS),
        "a ping has no answer"
    );
}
