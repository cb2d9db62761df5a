//! Calls an endpoint in the order that some bytes dictate. The fuzz target `endpoint` shares this.
//!
//! The first byte chooses TLS and a dial timeout. Each further pair is a call and its argument.

use std::collections::BTreeSet;

use tidings::{Duration, RealmId, Sources, StationRef, Subscribe};
use tidings_tls::endpoint::Store;

use crate::rig::{Rig, STATION, settings};

/// Returns the number of facts that have arrived.
pub(crate) fn run(script: &[u8]) -> usize {
    let [options, calls @ ..] = script else {
        return 0;
    };
    let mut chosen = settings(options & 1 == 1);
    if options & 2 == 2 {
        chosen = chosen.dial_timeout(Duration::from_secs(10));
    }
    let mut rig = Rig::new(chosen, options & 1 == 1);
    let (mut submitted, mut readers) = (Vec::new(), Vec::new());
    for &[call, argument] in calls.as_chunks().0 {
        let (now, reader) = (rig.now, readers.last().copied());
        match (call % 24, reader) {
            (0..=2, _) => {
                let topic = format!("demo/{}/{}", readers.len(), argument % 2);
                submitted.extend(rig.node.submit(now, &topic, &submitted.len()));
            }
            // Each reader has its own topics, so that no fact arrives twice.
            (3, _) => {
                let filter = format!("demo/{}/*", readers.len() + 1);
                let request = Subscribe::new(RealmId::of_name("demo"), filter, Sources::Open);
                readers.extend(rig.node.read_with(now, request.committing()));
            }
            (4, Some(reader)) => _ = rig.node.commit(reader),
            (5, Some(reader)) => rig.node.hold_items(reader, argument < 64),
            (6, Some(reader)) if argument < 64 => rig.node.stop_reading(now, reader),
            (7, _) if argument < 16 => rig.node.finish(now),
            (8, _) if argument < 16 => rig.node.close(now),
            (9, _) => rig.connect(),
            (10, _) if argument < 128 => rig.node.disconnected(now, STATION),
            (11, _) => rig.store(),
            (12, _) => rig
                .stores
                .drain(..)
                .for_each(|it| rig.node.store_failed(it)),
            (13 | 14, _) => rig.advance(1 << (argument % 20)),
            (15, _) => rig.piece = usize::from(argument % 8).pow(5),
            (16, _) => misuse(&mut rig, argument),
            (17, _) => _ = rig.serve(),
            (18, _) => _ = rig.read(),
            (19, _) => rig.exchange(),
            (20 | 21, _) => rig.run(),
            _ => _ = rig.step(),
        }
        rig.is_dialling &= call % 24 != 10 || argument >= 128;
        check_stores(&rig);
    }
    rig.node.finish(rig.now);
    rig.is_finished = false;
    for _ in 0..submitted.len() * 70 + 100 {
        rig.run();
        if rig.is_finished {
            break;
        }
        rig.advance(5_000);
    }
    assert!(rig.is_finished, "finish never ends");

    let mut settled = Vec::from_iter(rig.results.iter().map(|(id, _)| *id));
    settled.sort();
    assert_eq!(settled, submitted, "each submission has one result");
    check_facts(&rig, submitted.len());
    rig.facts.len()
}

/// Reports what has not happened, to the station or to one that does not exist.
fn misuse(rig: &mut Rig, argument: u8) {
    let (now, station) = (rig.now, StationRef((argument & 1).into()));
    match argument >> 6 {
        0 => rig.node.received(now, station, &[argument >> 1; 9]),
        1 => rig.node.wrote(now, station, usize::MAX >> (argument & 63)),
        2 => assert!(rig.node.connected(now, StationRef(1)).is_err()),
        _ => rig.node.failed(now, StationRef(1), "unreachable"),
    }
}

fn check_stores(rig: &Rig) {
    let subject = |request: &Store| match request {
        Store::Position(reader, _) => Some(*reader),
        _ => None,
    };
    let subjects = BTreeSet::from_iter(rig.stores.iter().map(subject));
    assert_eq!(subjects.len(), rig.stores.len(), "two requests race");
    assert!(
        rig.node.client().last_epoch() <= rig.epoch,
        "an epoch is used before it is stored"
    );
}

fn check_facts(rig: &Rig, submitted: usize) {
    for (at, fact) in rig.facts.iter().enumerate() {
        let number: usize = fact.decode().unwrap();
        assert!(number < submitted);
        for earlier in rig.facts[..at]
            .iter()
            .filter(|it| it.topic() == fact.topic())
        {
            let earlier: usize = earlier.decode().unwrap();
            assert!(earlier < number || earlier > number && fact.late());
        }
    }
}
