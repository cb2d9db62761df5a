//! Which publications may overtake a parked one, and when the feed of a peer stops waiting.

use tidings::wire::capability::{BATCH, CREDIT, FLOW_CONTROL};
use tidings::wire::{FeedOpen, Frame};
use tidings::{Intake, Station, StationConfig, StationLimits};

use crate::common::{Fact, Far, TOPIC, at, id_of, move_to, signer, station};

/// A station with small queues, and a subscriber of `TOPIC` that has stopped reading.
fn with_idle_subscriber() -> (Station, Far) {
    let mut limits = StationLimits::default();
    (limits.ring_items, limits.ones_per_link) = (4, 1);
    // An anycast waits only on a link with batch signatures.
    let config = StationConfig::new(signer(100)).batch_signatures(true);
    let mut station = station(config.limits(limits));
    let mut subscriber = Far::dial_with(&mut station, at(0), signer(8), BATCH);
    let intake = subscriber.subscribe(&mut station, at(0), 1, TOPIC);
    assert_eq!(intake, Ok(Intake::Open));
    subscriber.read(&mut station, at(0));
    (station, subscriber)
}

#[test]
fn a_publication_with_room_stays_behind_a_parked_one_of_its_topic() {
    let (station, subscriber) = &mut with_idle_subscriber();
    let mut publisher = Far::dial_with(station, at(0), signer(7), BATCH | CREDIT | FLOW_CONTROL);
    publisher.publish_one(station, at(0), 1);
    assert_eq!(publisher.types(station, at(0)), ["published 1 routed"]);

    // The second anycast waits for the subscriber, although the ring of the topic is empty.
    publisher.publish_one(station, at(0), 2);
    for (id, topic) in [(3, TOPIC), (4, "other")] {
        let mut fact = Fact::numbered(id);
        fact.topic = topic;
        let intake = publisher.publish(station, at(0), id, &fact.sign(&signer(7)));
        assert_eq!(intake, Ok(Intake::Open));
    }
    let overtaking = publisher.types(station, at(0));
    assert_eq!(overtaking, ["published 4 no_subscriber"]);

    subscriber.read(station, at(0));
    move_to(station, at(100));
    let answers = publisher.types(station, at(100));
    assert_eq!(answers, ["published 2 routed", "published 3 routed"]);
}

#[test]
fn a_feed_that_lags_by_ten_seconds_no_longer_waits_for_a_subscriber() {
    for (lag_ms, expected) in [(9_900, Intake::Later), (10_100, Intake::Open)] {
        let (station, _subscriber) = &mut with_idle_subscriber();
        station.add_peer(at(0), id_of(&signer(1))).unwrap();
        let mut peer = Far::peer(station, at(0), signer(1));
        let open = Frame::FeedOpen(FeedOpen {
            mesh: None,
            resume: None,
        });
        assert_eq!(peer.frame(station, at(0), &open), Ok(Intake::Open));
        // The station follows this with a `feed_sync`, which the peer leaves unanswered.
        peer.accept(station, at(0), 1);
        move_to(station, at(lag_ms));

        let mut send = |seq| {
            let object = Fact::numbered(seq).sign(&signer(7));
            peer.event(station, at(lag_ms), 1, seq, &object).unwrap()
        };
        assert_eq!([1, 2, 3, 4].map(&mut send), [Intake::Open; 4]);
        assert_eq!(send(5), expected, "after {lag_ms} ms");
    }
}
