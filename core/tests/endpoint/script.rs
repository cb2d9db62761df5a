//! Calls an endpoint in the order that some bytes dictate. The fuzz target `endpoint` shares this.
//!
//! The first byte chooses TLS and a dial timeout. Each further pair is a call and its argument.

use std::collections::BTreeSet;

use tidings::endpoint::Store;
use tidings::internal::checker::{Checker, World, take_journal};
use tidings::{Duration, RealmId, Sources, StationRef, Subscribe};

use crate::driver::{Driver, STATION};

/// Returns the number of facts that have arrived.
pub(crate) fn run(script: &[u8]) -> usize {
    let [options, calls @ ..] = script else {
        return 0;
    };
    let mut driver = Driver::new(options & 1 == 1, |settings| match options & 2 {
        2 => settings.dial_timeout(Duration::from_secs(10)),
        _ => settings,
    });
    let (mut submitted, mut readers) = (Vec::new(), Vec::new());
    for &[call, argument] in calls.as_chunks().0 {
        let (now, reader) = (driver.now, readers.last().copied());
        match (call % 24, reader) {
            (0..=2, _) => {
                let topic = format!("demo/{}/{}", readers.len(), argument % 2);
                submitted.extend(driver.node.submit(now, &topic, &submitted.len()));
            }
            // Each reader has its own topics, so that no fact arrives twice.
            (3, _) => {
                let filter = format!("demo/{}/*", readers.len() + 1);
                let request = Subscribe::new(RealmId::of_name("demo"), filter, Sources::Open);
                readers.extend(driver.node.read_with(now, request.committing()));
            }
            (4, Some(reader)) => _ = driver.node.commit(reader),
            (5, Some(reader)) => driver.node.hold_items(reader, argument < 64),
            (6, Some(reader)) if argument < 64 => driver.node.stop_reading(now, reader),
            (7, _) if argument < 16 => driver.node.finish(now),
            (8, _) if argument < 16 => driver.node.close(now),
            (9, _) => driver.connect(),
            (10, _) if argument < 128 => driver.node.disconnected(now, STATION),
            (11, _) => driver.store(),
            (12, _) => driver
                .stores
                .drain(..)
                .for_each(|it| driver.node.store_failed(it)),
            (13 | 14, _) => driver.advance(1 << (argument % 20)),
            (15, _) => driver.piece = usize::from(argument % 8).pow(5),
            (16, _) => misuse(&mut driver, argument),
            (17, _) => _ = driver.serve(),
            (18, _) => _ = driver.read(),
            (19, _) => driver.exchange(),
            (20 | 21, _) => driver.run(),
            _ => _ = driver.step(),
        }
        driver.is_dialling &= call % 24 != 10 || argument >= 128;
        check_stores(&driver);
    }
    driver.node.finish(driver.now);
    driver.is_finished = false;
    for _ in 0..submitted.len() * 70 + 100 {
        driver.run();
        if driver.is_finished {
            break;
        }
        driver.advance(5_000);
    }
    assert!(driver.is_finished, "finish never ends");

    let mut settled = Vec::from_iter(driver.results.iter().map(|(id, _)| *id));
    settled.sort();
    assert_eq!(settled, submitted, "each submission has one result");
    check_numbering(&driver);
    check_streams(&mut driver);
    driver.facts.len()
}

/// Reports what has not happened, to the station or to one that does not exist.
fn misuse(driver: &mut Driver, argument: u8) {
    let (now, station) = (driver.now, StationRef((argument & 1).into()));
    match argument >> 6 {
        0 => driver.node.received(now, station, &[argument >> 1; 9]),
        1 => driver
            .node
            .wrote(now, station, usize::MAX >> (argument & 63)),
        2 => assert!(driver.node.connected(now, StationRef(1)).is_err()),
        _ => driver.node.failed(now, StationRef(1), "unreachable"),
    }
}

fn check_stores(driver: &Driver) {
    let subject = |request: &Store| match request {
        Store::Position(reader, _) => Some(*reader),
        _ => None,
    };
    let subjects = BTreeSet::from_iter(driver.stores.iter().map(subject));
    assert_eq!(subjects.len(), driver.stores.len(), "two requests race");
    assert!(
        driver.node.client().last_epoch() <= driver.epoch,
        "an epoch is used before it is stored"
    );
}

/// Each submission is published once, and in the order of the calls.
fn check_numbering(driver: &Driver) {
    let mut facts = Vec::from_iter(&driver.facts);
    facts.sort_by_key(|it| (it.topic(), it.epoch(), it.seq()));
    for topic in facts.chunk_by(|a, b| a.topic() == b.topic()) {
        let calls = topic.iter().map(|it| it.decode::<usize>().unwrap());
        assert!(calls.is_sorted_by(|a, b| a < b));
    }
}

/// The bed does not know the faults of this driver, so only the rules for streams apply.
fn check_streams(driver: &mut Driver) {
    let mut checker = Checker::new(World::new(driver.now.wall));
    let run = checker.start_run(driver.bed.id(driver.host));
    let mut journal = take_journal(driver.node.client_mut());
    journal.run = Some(run);
    checker.read_journal(journal, &|now| now.wall);
    for (now, reader, item) in driver.items.drain(..) {
        checker.consume(run, reader, item, now.wall, now.wall);
    }
    checker.stop_run(run);
    if let Some(violation) = checker.check_streams().first() {
        panic!("{violation}");
    }
}
