//! What nodes without capabilities receive from one station.

use tidings::backbone::Event;
use tidings::code::PublishRefusal;
use tidings::wire::{Frame, Phase, Position, ResumeOutcome, Subscribed};
use tidings::{Intake, Publish, RealmId, Refusal, StationConfig};

use super::log::{Driver, Log};
use super::{MAX_ENTRY, config};
use crate::common::{Fact, TOPIC, at, closed, counter, realm, signer, station};
use crate::rig::Rig;

const PUBLISHER: u64 = 1;
const READER: u64 = 2;
const NOTHING: [&str; 0] = [];

struct Site {
    rig: Rig,
    log: Log,
    driver: Driver,
}

impl Site {
    /// Entry 1 is the station's first heartbeat.
    fn new(config: StationConfig) -> Self {
        let mut rig = Rig::new(|_| ());
        rig.station = station(config);
        let mut site = Self {
            rig,
            log: Log::new(0),
            driver: Driver::default(),
        };
        site.drive(2);
        site
    }

    /// Entry 2 accepts the subscription.
    fn with_reader() -> (Self, Position) {
        let mut site = Self::new(config(100));
        let position = site.subscribe(READER, None).position;
        (site, position)
    }

    fn drive(&mut self, steps: usize) {
        for _ in 0..steps {
            self.driver
                .step(&mut self.log, &mut self.rig.station, at(self.rig.now_ms));
        }
    }

    fn subscribe(&mut self, node: u64, resume: Option<Position>) -> Subscribed {
        self.rig.send_subscribe(node, TOPIC, resume);
        self.drive(50);
        // Answers have a call of their own, so the events stay unread.
        let mut out = Vec::new();
        let link = self.rig.nodes[&node].id;
        self.rig.station.poll_transmit(link, &mut out);
        self.rig
            .station
            .handle_written(at(self.rig.now_ms), link, out.len());
        match Frame::decode(&out[4..], Phase::Established) {
            Ok(Frame::Subscribed(answer)) => answer,
            other => panic!("{other:?}"),
        }
    }

    fn send(&mut self, node: u64, fact: Fact<'_>) {
        assert_eq!(self.rig.send_publish(node, fact), Intake::Open);
    }

    fn store(&mut self, fact: Fact<'_>) {
        self.send(PUBLISHER, fact);
        self.drive(2);
        assert_eq!(self.rig.read(PUBLISHER), ["routed 1"]);
    }

    fn read(&mut self, node: u64) -> Vec<String> {
        let rounds = (0..50).flat_map(|_| {
            self.drive(1);
            self.rig.read(node)
        });
        rounds.collect()
    }

    fn counter(&self, name: &str) -> u64 {
        counter(&self.rig.station.status().counters, name)
    }
}

/// The first event of each entry.
fn events(entries: impl Iterator<Item = u64>) -> Vec<String> {
    entries
        .map(|entry| format!("event {}", 1024 * entry + 1))
        .collect()
}

fn entry(objects: &[&[u8]]) -> Vec<u8> {
    let mut bytes = b"TIDINGS\x01a writer\0\0\0\0\0\0\0\x01".to_vec();
    for object in objects {
        bytes.extend((object.len() as u32).to_be_bytes());
        bytes.extend(*object);
    }
    bytes
}

#[test]
fn a_publication_is_answered_only_after_it_was_read_back() {
    let (mut site, _) = Site::with_reader();
    for seq in [1, 2, 1] {
        site.send(PUBLISHER, Fact::numbered(seq));
    }
    site.drive(1);
    assert_eq!(site.rig.read(PUBLISHER), NOTHING);
    // The log loses the entry that it has acknowledged.
    site.log.roll_back(2);
    site.driver.next = None;
    assert_eq!(site.read(PUBLISHER), ["routed 1"; 3]);
    assert_eq!(site.read(READER), ["event 3073", "event 3074"]);
}

#[test]
fn a_shutdown_finishes_its_appends_and_leaves_later_publications_to_be_resent() {
    let mut site = Site::new(config(100));
    site.send(PUBLISHER, Fact::numbered(1));
    site.rig.station.drain(at(0));
    site.send(PUBLISHER, Fact::numbered(2));
    assert_eq!(site.read(PUBLISHER), ["routed 1", "goodbye draining "]);
}

#[test]
fn junk_is_reported_and_never_delivered() {
    let valid = Fact::numbered(1).sign(&signer(PUBLISHER));
    let mut forged = valid.clone();
    *forged.last_mut().unwrap() ^= 1;
    let anycast = Fact {
        one: true,
        ..Fact::default()
    }
    .sign(&signer(PUBLISHER));
    let mut next_version = entry(&[&valid]);
    next_version[7] = 2;
    let truncated = entry(&[&valid])[..100].to_vec();
    let overfull = entry(&[&valid[..]; 1024]);
    for junk in [
        vec![],
        b"junk".to_vec(),
        entry(&[&forged]),
        entry(&[&anycast]),
        next_version,
        truncated,
        overfull,
    ] {
        let (mut site, start) = Site::with_reader();
        assert_eq!(site.read(READER), NOTHING);
        site.log.append(at(0), junk.into());
        site.log.append(at(0), entry(&[&valid]).into());
        let expected = ["skipped 0 overrun", "event 4097"];
        assert_eq!(site.read(READER), expected);
        assert_eq!(
            site.rig.reports(),
            ["delivery_gap backbone_entry_invalid 1"]
        );
        site.subscribe(3, Some(start));
        assert_eq!(site.read(3), expected);
    }
}

#[test]
fn a_slow_reader_gets_what_the_log_still_has_and_costs_no_memory() {
    let (mut site, _) = Site::with_reader();
    (1..=100).for_each(|seq| site.store(Fact::numbered(seq)));
    let topic = site.rig.station.topics(realm()).remove(0);
    assert_eq!((topic.published, topic.lag), (100, 100));
    let memory = site.rig.station.memory();
    assert!(
        memory
            .lines
            .iter()
            .any(|line| line.name == "backbone" && line.bytes < 10_000),
        "{memory:?}"
    );
    site.log
        .entries
        .retain(|entry, _| *entry > 10 && *entry != 50);
    let skipped = || vec!["skipped 0 overrun".to_owned()];
    assert_eq!(
        site.read(READER),
        [skipped(), events(11..50), skipped(), events(51..103)].concat()
    );
}

#[test]
fn a_replay_counts_no_copies_and_reports_what_has_expired() {
    let (mut site, start) = Site::with_reader();
    for seq in (1..=30).chain(1..=30) {
        let ttl_ms = (seq <= 5).then_some(1);
        site.store(Fact {
            ttl_ms,
            ..Fact::numbered(seq)
        });
    }
    site.rig.now_ms = 301_000;
    assert_eq!(
        site.subscribe(3, Some(start)).resume,
        ResumeOutcome::Resumed { count: 30 }
    );
    assert_eq!(
        site.read(3),
        [vec!["skipped 5 expired".to_owned()], events(8..33)].concat()
    );
}

#[test]
fn a_crowd_of_resumes_is_answered_in_turns() {
    let (mut site, start) = Site::with_reader();
    for _ in 0..70 {
        site.rig.send_subscribe(3, TOPIC, Some(start));
    }
    site.drive(1);
    for answers in [32, 32, 6] {
        site.drive(1);
        assert_eq!(site.rig.read(3).len(), answers);
    }
}

#[test]
fn an_unchecked_position_holds_until_the_log_changes() {
    let (mut site, start) = Site::with_reader();
    site.store(Fact::numbered(1));
    site.driver.next = None;
    assert_eq!(site.read(READER), ["event 3073"]);
    assert_eq!(
        site.subscribe(3, Some(start)).resume,
        ResumeOutcome::Resumed { count: 1 }
    );
    for (node, offset) in [(4, start.offset + 1), (5, (1 << 53) - 1)] {
        let answer = site.subscribe(node, Some(Position { offset, ..start }));
        assert!(
            matches!(answer.resume, ResumeOutcome::Expired { .. }),
            "{offset}"
        );
    }

    site.log.roll_back(2);
    site.driver.next = None;
    assert_eq!(site.read(READER), ["draining None"]);
    let answer = site.subscribe(READER, Some(start));
    assert!(matches!(answer.resume, ResumeOutcome::Expired { .. }));
    assert_ne!(answer.position.run, start.run);
    assert_eq!(site.counter("backbone_resets"), 1);
}

#[test]
fn an_outage_withdraws_refuses_and_closes_undecided_links() {
    let (mut site, start) = Site::with_reader();
    let mut intakes = (1..30).map(|seq| site.rig.send_publish(PUBLISHER, Fact::numbered(seq)));
    assert!(
        intakes.any(|intake| intake == Intake::Later),
        "the queue has a limit"
    );
    site.rig.wait(14_999);
    assert!(site.rig.station.status().accepting);
    site.rig.wait(1);
    assert!(!site.rig.station.status().accepting);
    assert_eq!(site.rig.read(PUBLISHER), ["goodbye draining "]);
    assert_eq!(site.rig.read(READER), ["draining None"]);
    assert_eq!(site.rig.publish(3, Fact::default()), "draining None");
    site.rig.send_subscribe(3, TOPIC, None);
    assert_eq!(site.rig.read(3), ["draining None"]);

    site.drive(2);
    assert_eq!(
        site.subscribe(READER, Some(start)).resume,
        ResumeOutcome::Resumed { count: 0 }
    );
    // An idle station notices the next outage too.
    site.rig.wait(20_000);
    assert_eq!(site.counter("backbone_outages"), 2);
}

#[test]
fn an_anycast_bypasses_the_log_and_gets_the_answer_of_the_other_station() {
    let (mut worker, _) = Site::with_reader();
    assert!(worker.driver.interests.contains(TOPIC));
    let mut site = Site::new(config(101));
    for seq in 1..=4 {
        site.send(
            PUBLISHER,
            Fact {
                one: true,
                ..Fact::numbered(seq)
            },
        );
    }
    site.drive(2);
    assert_eq!(site.log.last, 1);

    let mut object = site.driver.forwards[0].1.to_vec();
    assert_eq!(site.rig.station.accept_anycast(at(0), &object), Ok(false));
    for expected in [Err(PublishRefusal::SignatureInvalid), Ok(true)] {
        *object.last_mut().unwrap() ^= 1;
        assert_eq!(worker.rig.station.accept_anycast(at(0), &object), expected);
    }
    assert_eq!(worker.read(READER), ["event 0"]);
    worker.rig.unsubscribe(READER, 1);
    worker.drive(1);
    assert!(worker.driver.interests.is_empty());

    let results = [
        (Some(Ok(true)), "routed 1"),
        (Some(Ok(false)), "no_subscriber 0"),
        (Some(Err(PublishRefusal::QueueFull)), "dedup_full None"),
        (None, "goodbye draining "),
    ];
    for (&(id, _), (result, answer)) in site.driver.forwards.iter().zip(results) {
        site.rig
            .station
            .handle_backbone(at(0), Event::Forwarded { id, result });
        assert_eq!(site.rig.read(PUBLISHER), [answer]);
    }
    assert_eq!(closed(&mut site.rig.station).len(), 1);
    assert!(site.rig.station.poll_dead_letter().is_some());
}

#[test]
fn other_realms_and_readers_that_cannot_verify_batches_are_refused() {
    let other = config(100).backbone("test", [RealmId::of_name("other")], MAX_ENTRY);
    for (config, answer) in [
        (other, "not_the_publisher None"),
        (config(100).batch_signatures(true), "routed 1"),
    ] {
        let mut site = Site::new(config);
        site.rig.send_subscribe(READER, TOPIC, None);
        site.send(READER, Fact::default());
        assert_eq!(site.read(READER), ["not_allowed None", answer]);
    }
}

#[test]
fn the_station_publishes_through_the_log() {
    let (mut site, _) = Site::with_reader();
    let mut publish = |realm, length| {
        let request = Publish::new(realm, TOPIC, &"x".repeat(length)).unwrap();
        site.rig
            .station
            .publish(at(0), request)
            .map_err(|refused| refused.reason)
    };
    assert_eq!(publish(realm(), 1), Ok(1));
    assert_eq!(
        publish(realm(), MAX_ENTRY),
        Err(Refusal::TooLarge { limit: 4068 })
    );
    assert_eq!(
        publish(RealmId::of_name("other"), 1),
        Err(Refusal::NoStation)
    );
    assert_eq!(site.read(READER), ["event 3073"]);
}
