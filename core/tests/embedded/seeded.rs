//! Random runs. `TIDINGS_EMBEDDED_SEEDS` sets their number.

use std::collections::BTreeSet;

use tidings::code::OutcomeCode;
use tidings::embedded::Refusal;
use tidings::wire::to_payload;
use tidings::{Item, Sources, Subscribe};

use crate::device::{Device, REALM, id_of};

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("TIDINGS_EMBEDDED_SEEDS").map_or(25, |count| count.parse().unwrap())
}

#[test]
fn cuts_and_a_slow_driver_lose_nothing() {
    let mut resumes = 0;
    for seed in seeds() {
        let mut device = Device::subscribed(seed);
        let request = Subscribe::new(REALM, "out/a", Sources::Open);
        let stream = device.clients[0].0.subscribe(device.now, request).unwrap();
        device.run(500);
        let (mut sent, mut tickets) = ([0; 4], Vec::new());
        for _ in 0..300 {
            match device.rng.below(60) as usize {
                0 => device.cut(),
                choice @ 1..=16 => {
                    sent[choice % 4] += 1;
                    device.client_publishes(choice % 4, &sent[choice % 4].to_string());
                }
                17..=24 => match device.publish("out/a", &[0x01]) {
                    Ok(ticket) => tickets.push(ticket),
                    Err(refusal) => {
                        assert!(matches!(refusal, Refusal::NoStation | Refusal::WouldBlock))
                    }
                },
                _ => {
                    (device.polls, device.writes) =
                        (device.rng.below(4) > 0, device.rng.below(4) > 0)
                }
            }
            let turns = device.rng.below(8) as usize;
            device.step(turns);
        }
        (device.polls, device.writes) = (true, true);
        let mut log = device.run(32_000);

        log.retain(|line| line.parse::<u64>().is_err());
        assert!(
            log.chunks(2).all(|pair| pair == ["interrupted", "resumed"]),
            "seed {seed}: {log:?}"
        );
        resumes += log.len() / 2;
        for (publisher, count) in (0..).map(id_of).zip(sent) {
            let expected =
                (1..=count).map(|seq: u64| (publisher, seq, to_payload(&seq.to_string()).unwrap()));
            let facts = device.facts.iter().filter(|fact| fact.0 == publisher);
            assert!(facts.cloned().eq(expected), "seed {seed}");
        }

        assert!(
            device.settled.iter().map(|(ticket, _)| ticket).eq(&tickets),
            "seed {seed}"
        );
        let mut arrived = BTreeSet::new();
        while let Some(item) = device.clients[0].0.poll_item(stream) {
            if let Item::Fact(fact) = item {
                arrived.insert(fact.seq());
            }
        }
        for (seq, (_, outcome)) in (1..).zip(&device.settled) {
            let routed = *outcome == OutcomeCode::Routed && arrived.contains(&seq);
            assert!(routed || *outcome == OutcomeCode::Unknown, "seed {seed}");
        }
    }
    assert!(resumes >= seeds().count());
}

#[test]
fn shuffled_copies_arrive_once_and_every_hole_is_reported() {
    for seed in seeds() {
        let mut device = Device::subscribed(seed);
        let mut numbers = vec![1];
        numbers.extend((0..40).map(|at| 1 + at / 2 + device.rng.below(5)));
        device.inject_numbers(0, &numbers);
        let mut next = 1;
        for line in device.run(10_000) {
            if let Some(last) = line.strip_prefix(&format!("skipped {next}-")) {
                next = last.parse::<u64>().unwrap() + 1;
            } else if line != "duplicate" && !line.ends_with(" late") {
                assert_eq!(line, next.to_string(), "seed {seed}");
                next += 1;
            }
        }
        device.facts.sort();
        let delivered = device.facts.iter().map(|fact| fact.1);
        assert!(delivered.eq(BTreeSet::from_iter(numbers)), "seed {seed}");
    }
}

#[test]
fn line_noise_delivers_nothing_false_and_the_node_recovers() {
    for seed in seeds() {
        let mut device = Device::subscribed(seed);
        device.inject_numbers(0, &[1, 2, 3]);
        let at = device.rng.below(device.downlink.len() as u64) as usize;
        match device.rng.below(10) {
            bit @ 0..8 => device.downlink[at] ^= 1 << bit,
            _ => drop(device.downlink.drain(at..=at)),
        }
        device.run(35_000);
        assert!(
            device
                .facts
                .drain(..)
                .all(|fact| fact.0 == id_of(0) && fact.1 <= 3 && fact.2 == [0x01])
        );
        device.client_publishes(1, "a");
        device.run(2000);
        assert_eq!(
            device.facts,
            [(id_of(1), 1, b"\x61a".to_vec())],
            "seed {seed}"
        );
    }
}
