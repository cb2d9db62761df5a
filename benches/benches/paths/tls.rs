//! A TLS handshake without sockets, at the node and at the station.

use std::time::{Duration, Instant};

use bytes::BytesMut;
use criterion::Criterion;
use tidings::crypto::SecretKey;
use tidings::tls::{NodeKey, Session, Tls};

use crate::group;

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let [node, station] = [1, 2].map(|byte| {
        let key = NodeKey::new(SecretKey::from_seed([byte; 32]));
        Tls::new(&key).expect("a valid key")
    });
    let mut group = group(criterion, "tls_handshake", 1);
    for (side, name) in ["node", "station"].into_iter().enumerate() {
        group.bench_function(name, |bencher| {
            bencher.iter_custom(|count| (0..count).map(|_| handshake(&node, &station)[side]).sum());
        });
    }
}

/// Returns the time of the node and of the station. A transfer counts for its reader, which does
/// most of the work.
fn handshake(node: &Tls, station: &Tls) -> [Duration; 2] {
    let start = Instant::now();
    let mut dialled = node.dial(station.id()).expect("a valid key");
    let mut spent = [start.elapsed(), Duration::ZERO];
    let mut answered = station.accept().expect("a valid key");
    for _ in 0..2 {
        spent[1] += transfer(&mut dialled, &mut answered);
        spent[0] += transfer(&mut answered, &mut dialled);
    }
    assert!(dialled.channel().is_some() && answered.channel().is_some());
    spent
}

fn transfer(from: &mut Session, to: &mut Session) -> Duration {
    let (start, mut bytes) = (Instant::now(), Vec::new());
    while from.wants_write() {
        from.write_to(&mut bytes).expect("a vector has room");
    }
    to.receive(&bytes, &mut BytesMut::new())
        .expect("valid records");
    start.elapsed()
}
