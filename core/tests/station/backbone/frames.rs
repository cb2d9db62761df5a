//! What nodes without capabilities receive from one station.

use tidings::backbone::{Event, Request};
use tidings::code::PublishRefusal;
use tidings::wire::{Frame, Phase, Position, ResumeOutcome, Subscribed};
use tidings::{Action, Intake, Publish, Ready, RealmId, Refusal, StationConfig};
use tidings_sim::{ExternalLog, LogDriver};

use super::{MAX_ENTRY, config};
use crate::common::{Fact, NOTHING, TOPIC, at, closed, realm, signer, station};
use crate::scripted_nodes::{ScriptedNodes, on};

const PUBLISHER: u64 = 1;
const READER: u64 = 2;

struct BackboneStation {
    nodes: ScriptedNodes,
    log: ExternalLog,
    driver: LogDriver,
}

impl BackboneStation {
    /// Entry 1 is the station's first heartbeat.
    fn new(config: StationConfig) -> Self {
        let mut backbone = Self {
            nodes: ScriptedNodes::at(station(config)),
            log: ExternalLog::new(realm(), 0),
            driver: LogDriver::default(),
        };
        backbone.drive(2);
        backbone
    }

    /// Entry 2 accepts the subscription.
    fn with_reader() -> (Self, Position) {
        let mut backbone = Self::new(config(100));
        let position = backbone.subscribe(READER, None).position;
        (backbone, position)
    }

    fn drive(&mut self, steps: usize) {
        for _ in 0..steps {
            self.driver.step(
                &mut self.log,
                &mut self.nodes.station,
                at(self.nodes.now_ms),
            );
        }
    }

    fn subscribe(&mut self, node: u64, resume: Option<Position>) -> Subscribed {
        self.nodes.send_subscribe(node, TOPIC, resume);
        self.drive(50);
        // Answers have a call of their own, so the events stay unread.
        let body = self.nodes.next_body(node).expect("an answer");
        match Frame::decode(&body, Phase::Established) {
            Ok(Frame::Subscribed(answer)) => answer,
            other => panic!("{other:?}"),
        }
    }

    fn send(&mut self, node: u64, fact: Fact<'_>) {
        assert_eq!(self.nodes.send_publish(node, fact), Intake::Open);
    }

    fn store(&mut self, fact: Fact<'_>) {
        self.send(PUBLISHER, fact);
        self.drive(2);
        assert_eq!(self.nodes.read(PUBLISHER), ["routed 1"]);
    }

    fn handle(&mut self, event: Event) {
        self.nodes
            .station
            .handle_backbone(at(self.nodes.now_ms), event);
    }

    /// Takes the next append away from the driver, and returns its length.
    fn take_append(&mut self) -> usize {
        let mut requests = std::iter::from_fn(|| self.nodes.station.poll_backbone());
        let length = requests.find_map(|request| match request {
            Request::Append { bytes, .. } => Some(bytes.len()),
            _ => None,
        });
        length.expect("an append")
    }

    fn read(&mut self, node: u64) -> Vec<String> {
        let rounds = (0..50).flat_map(|_| {
            self.drive(1);
            self.nodes.read(node)
        });
        rounds.collect()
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
    let (mut backbone, _) = BackboneStation::with_reader();
    for seq in [1, 2, 1] {
        backbone.send(PUBLISHER, Fact::numbered(seq));
    }
    backbone.drive(1);
    assert_eq!(backbone.nodes.read(PUBLISHER), NOTHING);
    // The log loses the entry that it has acknowledged.
    backbone.log.roll_back(2);
    backbone.driver.next = None;
    assert_eq!(backbone.read(PUBLISHER), ["routed 1"; 3]);
    assert_eq!(backbone.read(READER), ["event 3073", "event 3074"]);
}

#[test]
fn a_shutdown_finishes_its_appends_and_leaves_later_publications_to_be_resent() {
    let mut backbone = BackboneStation::new(config(100));
    backbone.send(PUBLISHER, Fact::numbered(1));
    backbone.nodes.station.drain(at(0));
    backbone.send(PUBLISHER, Fact::numbered(2));
    assert_eq!(backbone.read(PUBLISHER), ["routed 1", "goodbye draining "]);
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
        let (mut backbone, start) = BackboneStation::with_reader();
        assert_eq!(backbone.read(READER), NOTHING);
        backbone.log.append(at(0), junk.into());
        backbone.log.append(at(0), entry(&[&valid]).into());
        let expected = ["skipped 0 overrun", "event 4097"];
        assert_eq!(backbone.read(READER), expected);
        assert_eq!(
            backbone.nodes.reports(),
            ["delivery_gap backbone_entry_invalid 1"]
        );
        backbone.subscribe(3, Some(start));
        assert_eq!(backbone.read(3), expected);
    }
}

#[test]
fn a_slow_reader_gets_what_the_log_still_has_and_costs_no_memory() {
    let (mut backbone, _) = BackboneStation::with_reader();
    (1..=100).for_each(|seq| backbone.store(Fact::numbered(seq)));
    let topic = backbone.nodes.station.topics(realm()).remove(0);
    assert_eq!((topic.published, topic.lag), (100, 100));
    let memory = backbone.nodes.station.memory();
    assert!(
        memory
            .lines
            .iter()
            .any(|line| line.name == "backbone" && line.bytes < 10_000),
        "{memory:?}"
    );
    backbone
        .log
        .entries
        .retain(|entry, _| *entry > 10 && *entry != 50);
    let skipped = || vec!["skipped 0 overrun".to_owned()];
    assert_eq!(
        backbone.read(READER),
        [skipped(), events(11..50), skipped(), events(51..103)].concat()
    );
}

#[test]
fn a_replay_counts_no_copies_and_reports_what_has_expired() {
    let (mut backbone, start) = BackboneStation::with_reader();
    for seq in (1..=30).chain(1..=30) {
        let ttl_ms = (seq <= 5).then_some(1);
        backbone.store(Fact {
            ttl_ms,
            ..Fact::numbered(seq)
        });
    }
    backbone.nodes.now_ms = 301_000;
    assert_eq!(
        backbone.subscribe(3, Some(start)).resume,
        ResumeOutcome::Resumed { count: 30 }
    );
    assert_eq!(
        backbone.read(3),
        [vec!["skipped 5 expired".to_owned()], events(8..33)].concat()
    );
}

#[test]
fn a_crowd_of_resumes_is_answered_in_turns() {
    let (mut backbone, start) = BackboneStation::with_reader();
    for _ in 0..70 {
        backbone.nodes.send_subscribe(3, TOPIC, Some(start));
    }
    backbone.drive(1);
    for answers in [32, 32, 6] {
        backbone.drive(1);
        assert_eq!(backbone.nodes.read(3).len(), answers);
    }
}

#[test]
fn an_unchecked_position_holds_until_the_log_changes() {
    let (mut backbone, start) = BackboneStation::with_reader();
    backbone.store(Fact::numbered(1));
    backbone.driver.next = None;
    assert_eq!(backbone.read(READER), ["event 3073"]);
    assert_eq!(
        backbone.subscribe(3, Some(start)).resume,
        ResumeOutcome::Resumed { count: 1 }
    );
    for (node, offset) in [(4, start.offset + 1), (5, (1 << 53) - 1)] {
        let answer = backbone.subscribe(node, Some(Position { offset, ..start }));
        assert!(
            matches!(answer.resume, ResumeOutcome::Expired { .. }),
            "{offset}"
        );
    }

    backbone.log.roll_back(2);
    backbone.driver.next = None;
    assert_eq!(backbone.read(READER), ["draining None"]);
    let answer = backbone.subscribe(READER, Some(start));
    assert!(matches!(answer.resume, ResumeOutcome::Expired { .. }));
    assert_ne!(answer.position.run, start.run);
    assert_eq!(backbone.nodes.counter("backbone_resets"), 1);
}

#[test]
fn an_outage_withdraws_refuses_and_closes_undecided_links() {
    let (mut backbone, start) = BackboneStation::with_reader();
    let mut intakes =
        (1..30).map(|seq| backbone.nodes.send_publish(PUBLISHER, Fact::numbered(seq)));
    assert!(
        intakes.any(|intake| intake == Intake::Later),
        "the queue has a limit"
    );
    backbone.nodes.wait(14_999);
    assert!(backbone.nodes.station.status().accepting);
    backbone.nodes.wait(1);
    assert!(!backbone.nodes.station.status().accepting);
    assert_eq!(backbone.nodes.read(PUBLISHER), ["goodbye draining "]);
    assert_eq!(backbone.nodes.read(READER), ["draining None"]);
    assert_eq!(backbone.nodes.publish(3, Fact::default()), "draining None");
    backbone.nodes.send_subscribe(3, TOPIC, None);
    assert_eq!(backbone.nodes.read(3), ["draining None"]);

    backbone.drive(2);
    assert_eq!(
        backbone.subscribe(READER, Some(start)).resume,
        ResumeOutcome::Resumed { count: 0 }
    );
    // An idle station notices the next outage too.
    backbone.nodes.wait(20_000);
    assert_eq!(backbone.nodes.counter("backbone_outages"), 2);
}

#[test]
fn an_anycast_bypasses_the_log_and_gets_the_answer_of_the_other_station() {
    let (mut worker, _) = BackboneStation::with_reader();
    assert!(worker.driver.interests.contains(TOPIC));
    let mut backbone = BackboneStation::new(config(101));
    for seq in 1..=4 {
        backbone.send(
            PUBLISHER,
            Fact {
                one: true,
                ..Fact::numbered(seq)
            },
        );
    }
    backbone.drive(2);
    assert_eq!(backbone.log.last, 1);

    let mut object = backbone.driver.forwards[0].1.to_vec();
    assert_eq!(
        backbone.nodes.station.accept_anycast(at(0), &object),
        Ok(false)
    );
    for expected in [Err(PublishRefusal::SignatureInvalid), Ok(true)] {
        *object.last_mut().unwrap() ^= 1;
        assert_eq!(
            worker.nodes.station.accept_anycast(at(0), &object),
            expected
        );
    }
    assert_eq!(worker.read(READER), ["event 0"]);
    worker.nodes.unsubscribe(READER, 1);
    worker.drive(1);
    assert!(worker.driver.interests.is_empty());

    let results = [
        (Some(Ok(true)), "routed 1"),
        (Some(Ok(false)), "no_subscriber 0"),
        (Some(Err(PublishRefusal::QueueFull)), "dedup_full None"),
        (None, "goodbye draining "),
    ];
    for (&(id, _), (result, answer)) in backbone.driver.forwards.iter().zip(results) {
        backbone
            .nodes
            .station
            .handle_backbone(at(0), Event::Forwarded { id, result });
        assert_eq!(backbone.nodes.read(PUBLISHER), [answer]);
    }
    assert_eq!(closed(&mut backbone.nodes.station).len(), 1);
    assert!(backbone.nodes.station.poll_dead_letter().is_some());
}

#[test]
fn each_topic_without_a_worker_is_announced_once_and_only_a_few_in_a_second() {
    let mut backbone = BackboneStation::new(config(101));
    for seq in 1..=40 {
        let topic = &format!("jobs/{}", seq / 2);
        let fact = Fact {
            one: true,
            topic,
            ..Fact::numbered(seq)
        };
        backbone.send(PUBLISHER, fact);
        backbone.drive(1);
        let ((id, _), result) = (backbone.driver.forwards.remove(0), Some(Ok(false)));
        backbone.handle(Event::Forwarded { id, result });
        assert_eq!(backbone.read(PUBLISHER), ["no_subscriber 0"]);
    }
    let announced = backbone.driver.unrouted.iter().map(|it| it.topic.clone());
    assert!(announced.eq((0..16).map(|topic| format!("jobs/{topic}"))));
}

#[test]
fn other_realms_and_readers_that_cannot_verify_batches_are_refused() {
    let other = config(100).backbone("test", [RealmId::of_name("other")], MAX_ENTRY);
    for (config, answer) in [
        (other, "not_the_publisher None"),
        (config(100).batch_signatures(true), "routed 1"),
    ] {
        let mut backbone = BackboneStation::new(config);
        backbone.nodes.send_subscribe(READER, TOPIC, None);
        backbone.send(READER, Fact::default());
        assert_eq!(backbone.read(READER), ["not_allowed None", answer]);
    }
}

#[test]
fn the_station_publishes_through_the_log() {
    let (mut backbone, _) = BackboneStation::with_reader();
    let mut publish = |realm, length| {
        let request = Publish::new(realm, TOPIC, &"x".repeat(length)).unwrap();
        backbone
            .nodes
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
    assert_eq!(backbone.read(READER), ["event 3073"]);
}

#[test]
fn a_publication_that_no_subscriber_wants_is_not_verified() {
    let (mut backbone, _) = BackboneStation::with_reader();
    let mut forged = on("other").sign(&signer(PUBLISHER));
    *forged.last_mut().unwrap() ^= 1;
    let valid = Fact::numbered(1).sign(&signer(PUBLISHER));
    backbone.log.append(at(0), entry(&[&forged, &valid]).into());
    assert_eq!(backbone.read(READER), ["event 3074"]);
    assert_eq!(backbone.nodes.counter("backbone_invalid_entries"), 0);
}

#[test]
fn a_full_log_refuses_publications_and_serves_subscribers() {
    let (mut backbone, start) = BackboneStation::with_reader();
    backbone.store(Fact::numbered(1));
    backbone.send(PUBLISHER, Fact::numbered(2));
    backbone.take_append();
    backbone.handle(Event::Full { realm: realm() });
    assert_eq!(backbone.nodes.read(PUBLISHER), ["goodbye draining "]);
    assert!(!backbone.nodes.station.status().accepting);
    assert_eq!(backbone.nodes.publish(3, Fact::default()), "draining None");

    backbone.nodes.send_subscribe(4, TOPIC, Some(start));
    backbone.take_append();
    backbone.handle(Event::Full { realm: realm() });
    assert_eq!(backbone.nodes.read(4).last().unwrap(), "event 3073");

    backbone.nodes.wait(1000);
    backbone.drive(2);
    backbone.send(3, Fact::default());
    assert_eq!(backbone.read(3), ["routed 2"]);
    assert_eq!(backbone.nodes.counter("backbone_outages"), 0);
}

#[test]
fn a_lower_limit_splits_the_waiting_entries_and_refuses_what_cannot_fit() {
    let (mut backbone, _) = BackboneStation::with_reader();
    let (realm, long) = (realm(), "x".repeat(250));
    for fact in [Fact::numbered(1), on(&long), Fact::numbered(2)] {
        backbone.send(PUBLISHER, fact);
    }
    let limit = Fact::numbered(1).sign(&signer(PUBLISHER)).len();
    let max_entry = limit + 28;
    assert!(backbone.take_append() > max_entry);
    backbone.handle(Event::Limit { realm, max_entry });
    backbone.handle(Event::Appended {
        realm,
        stored: false,
    });
    let too_large = format!("too_large Some({limit})");
    assert_eq!(
        backbone.read(PUBLISHER),
        [&too_large, "routed 1", "routed 1"]
    );
    assert_eq!(backbone.read(READER), events(3..5));
    assert_eq!(backbone.nodes.publish(PUBLISHER, on(&long)), too_large);
}

#[test]
fn a_slow_transfer_is_no_outage() {
    let (mut backbone, _) = BackboneStation::with_reader();
    backbone.send(PUBLISHER, Fact::numbered(1));
    for _ in 0..2 {
        backbone.nodes.wait(10_000);
        backbone.handle(Event::Transferring { realm: realm() });
    }
    assert_eq!(backbone.read(PUBLISHER), ["routed 1"]);
}

#[test]
fn a_waiting_link_is_woken_when_the_log_or_the_relay_has_room() {
    // No answer is due on this link, so nothing else would wake it.
    const QUIET: u64 = 3;
    for one in [false, true] {
        let mut backbone = BackboneStation::new(config(100));
        let fact = |seq| Fact {
            one,
            ..Fact::numbered(seq)
        };
        let nodes = &mut backbone.nodes;
        assert!((1..100).any(|seq| nodes.send_publish(PUBLISHER, fact(seq)) == Intake::Later));
        assert_eq!(nodes.send_publish(QUIET, fact(1)), Intake::Later);
        assert_eq!(nodes.read(QUIET), NOTHING);
        while nodes.station.poll_action().is_some() {}

        backbone.drive(50);
        for (id, _) in std::mem::take(&mut backbone.driver.forwards) {
            let result = Some(Ok(true));
            backbone.handle(Event::Forwarded { id, result });
        }
        let link = Ready::Link(backbone.nodes.links[&QUIET].id);
        let mut actions = std::iter::from_fn(|| backbone.nodes.station.poll_action());
        assert!(actions.any(|action| matches!(action, Action::Ready(ready) if ready == link)));
        assert_eq!(backbone.nodes.send(QUIET, None), Intake::Open);
    }
}
