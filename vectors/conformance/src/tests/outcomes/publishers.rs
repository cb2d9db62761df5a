//! Publisher handles: ending, cancelling and announcements.

use std::collections::BTreeMap;

use tidings::wire::cbor;
use tidings::{Outcome, PublisherId, Refusal};

use super::{Rig, TOPIC, Written, config, limited, refused, request, routed};

const STARTED: &str = "pubsub.publish_started_v1";
const COMPLETED: &str = "pubsub.publish_completed_v1";

/// The texts of an announcement, and its `publish_id`.
fn announced(written: &Written) -> (BTreeMap<String, String>, Vec<u8>) {
    let mut texts = BTreeMap::new();
    let mut id = Vec::new();
    let mut entries = cbor::Reader::new(&written.payload)
        .entries()
        .expect("a map");
    while let Some(Some((key, value))) = entries.next_entry() {
        let key = String::from_utf8(key.to_vec()).expect("a text");
        match value {
            cbor::Value::Bytes(bytes) => {
                assert_eq!(key, "publish_id");
                id = bytes.to_vec();
            }
            cbor::Value::Text(text) => {
                texts.insert(key, text.to_owned());
            }
            other => panic!("{key}: {other:?}"),
        }
    }
    (texts, id)
}

fn topics(written: &[Written]) -> Vec<&str> {
    written.iter().map(|one| one.topic.as_str()).collect()
}

fn open(rig: &mut Rig, announce: bool) -> PublisherId {
    rig.client.open_publisher(announce).expect("room")
}

/// The outcome and reason in the final announcement.
fn completed(rig: &mut Rig) -> (String, Option<String>) {
    let last = rig.take_written().pop().expect("something was written");
    assert_eq!(last.topic, COMPLETED);
    let (mut texts, id) = announced(&last);
    assert_eq!(id.len(), 16);
    let outcome = texts.remove("outcome").expect("always there");
    (outcome, texts.remove("reason"))
}

#[test]
fn announcements_enclose_the_publications() {
    let mut rig = Rig::connected(config().replication_factor(1), 1);
    let publisher = open(&mut rig, true);
    assert_eq!(rig.written, [], "nothing has begun");
    rig.publish(request(1).by(publisher)).expect("room");
    rig.publish(request(2).by(publisher)).expect("room");
    assert!(rig.end_publisher(publisher));
    let written = rig.take_written();
    assert_eq!(topics(&written), [STARTED, TOPIC, TOPIC]);
    let (texts, id) = announced(&written[0]);
    assert_eq!(texts, BTreeMap::from([("topic".into(), TOPIC.into())]));
    rig.answer(0, written[0].id, refused()).unwrap();
    rig.answer(0, written[1].id, routed(1)).unwrap();
    assert_eq!(rig.written, [], "one is not settled");
    rig.answer(0, written[2].id, Outcome::NoSubscriber).unwrap();
    let (texts, again) = announced(&rig.written[0]);
    assert_eq!(again, id, "both name the same");
    assert_eq!(
        texts,
        BTreeMap::from([("outcome".into(), "completed".into())])
    );
    assert_eq!(rig.settled.len(), 2, "announcements have no tickets");
    assert!(!rig.end_publisher(publisher), "already finished");
}

#[test]
fn a_publisher_without_announcements_costs_nothing() {
    let bytes = |with: bool| {
        let mut rig = Rig::connected(config(), 2);
        let publisher = with.then(|| open(&mut rig, false));
        for number in 0..3 {
            let request = match publisher {
                Some(publisher) => request(number).by(publisher),
                None => request(number),
            };
            rig.publish(request).expect("room");
        }
        assert!(publisher.is_none_or(|publisher| rig.end_publisher(publisher)));
        let sum = rig.client.memory();
        let tickets = sum.lines.iter().find(|line| line.name == "tickets");
        (rig.take_written(), tickets.expect("a line").used)
    };
    assert_eq!(bytes(true), bytes(false));
}

#[test]
fn cancelling_a_publisher_settles_its_tickets_and_is_announced() {
    let mut rig = Rig::connected(config().replication_factor(1), 1);
    let (publisher, other) = (open(&mut rig, true), open(&mut rig, false));
    let done = rig.publish(request(1).by(publisher)).expect("room");
    let two = rig.publish(request(2).by(publisher)).expect("room");
    let three = rig.publish(request(3).by(publisher)).expect("room");
    rig.publish(request(4).by(other)).expect("room");
    rig.publish(request(5)).expect("room");
    let written = rig.take_written();
    rig.answer(0, written[1].id, routed(1)).unwrap();
    assert!(rig.cancel_publisher(publisher));
    let cancelled = Outcome::Cancelled;
    assert_eq!(
        rig.settled,
        [(done, routed(1)), (two, cancelled), (three, cancelled)]
    );
    assert_eq!(completed(&mut rig), ("cancelled".into(), None));
    assert!(!rig.cancel_publisher(publisher), "already finished");
    assert_eq!(
        rig.publish(request(6).by(publisher)),
        Err(Refusal::PublisherEnded)
    );
    // An answer to a cancelled publication is ignored.
    rig.answer(0, written[2].id, routed(1)).unwrap();
    assert_eq!(rig.settled.len(), 3);
}

#[test]
fn a_failed_publisher_announces_its_first_failure() {
    let mut rig = Rig::connected(config().replication_factor(1), 1);
    let publisher = open(&mut rig, true);
    rig.publish(request(1).by(publisher)).expect("room");
    rig.publish(request(2).by(publisher)).expect("room");
    rig.publish(request(3).by(publisher)).expect("room");
    let written = rig.take_written();
    rig.answer(0, written[1].id, routed(1)).unwrap();
    rig.answer(0, written[2].id, refused()).unwrap();
    assert!(rig.end_publisher(publisher));
    assert_eq!(rig.written, [], "the third is not settled");
    assert_eq!(
        rig.publish(request(4).by(publisher)),
        Err(Refusal::PublisherEnded)
    );
    rig.advance_to(5000).unwrap();
    assert_eq!(
        completed(&mut rig),
        ("failed".into(), Some("dedup_full".into()))
    );
}

#[test]
fn an_ended_publisher_can_be_cancelled_until_its_last_ticket_settles() {
    let mut rig = Rig::connected(config().replication_factor(1), 1);
    let publisher = open(&mut rig, true);
    let ticket = rig.publish(request(1).by(publisher)).expect("room");
    rig.end_publisher(publisher);
    assert!(rig.cancel_publisher(publisher));
    assert_eq!(rig.settled, [(ticket, Outcome::Cancelled)]);
    assert_eq!(completed(&mut rig), ("cancelled".into(), None));
}

#[test]
fn announcements_use_no_window_and_dropped_ones_are_counted() {
    let small = limited(|limits| {
        (limits.publish_window, limits.open_publishers) = (1, 2);
    });
    let mut rig = Rig::connected(small.replication_factor(1), 1);
    let publisher = open(&mut rig, true);
    rig.publish(request(1).by(publisher))
        .expect("the announcement takes no room");
    assert_eq!(topics(&rig.written), [STARTED, TOPIC]);
    rig.down(0).unwrap();
    rig.end_publisher(publisher);
    rig.advance_to(5000).unwrap();
    let counters = rig.client.status().counters;
    assert!(counters.contains(&("announcements_dropped", 1)));
    assert_eq!(rig.settled.len(), 1);
}

#[test]
fn a_refused_first_publication_announces_nothing() {
    let mut rig = Rig::disconnected(config(), 1);
    let publisher = open(&mut rig, true);
    assert_eq!(
        rig.publish(request(1).by(publisher)),
        Err(Refusal::NoStation)
    );
    rig.up(0).unwrap();
    assert_eq!(rig.written, []);
    rig.cancel_publisher(publisher);
    assert_eq!(rig.written, [], "no start, so no completion");
}

#[test]
fn open_publishers_are_limited() {
    let mut rig = Rig::disconnected(limited(|limits| limits.open_publishers = 2), 1);
    let first = open(&mut rig, false);
    open(&mut rig, true);
    assert_eq!(
        rig.client.open_publisher(false),
        Err(Refusal::TooManyPublishers)
    );
    rig.end_publisher(first);
    let third = open(&mut rig, false);
    assert_ne!(third, first, "a handle is never used again");
    rig.call(tidings::Client::close).unwrap();
    assert_eq!(rig.client.open_publisher(false), Err(Refusal::Closed));
}

#[test]
fn announcements_use_only_persisted_epochs() {
    let kept = super::START * 1000 + 2;
    let mut rig = Rig::connected(config().keep_epochs(true).replication_factor(1), 1);
    rig.client.epochs_kept(kept);
    let publisher = open(&mut rig, true);
    rig.publish(request(1).by(publisher)).expect("kept");
    let written = rig.take_written();
    rig.advance_to(60).unwrap();
    rig.answer(0, written[1].id, routed(1)).unwrap();
    rig.end_publisher(publisher);
    let epochs: Vec<u64> = written
        .iter()
        .chain(&rig.written)
        .map(|one| one.epoch)
        .collect();
    assert_eq!(epochs, [kept - 1, kept - 2, kept]);
}
