//! Runs between a publisher, stations and subscribers.

use tidings::code::ObjectFault;
use tidings::wire::cbor::Writer;
use tidings::wire::{
    DEFAULT_MAX_FRAME, Event, Frame, Object, Publication, PublishedRun, Run, Via, capability,
};
use tidings::{
    Batches, Intake, Item, LinkError, OnFull, Outcome, Publish, Sources, StationConfig,
    StationLimits, StationRef, Subscribe, Verification,
};
use tidings_sim::{FAKE_PROFILE, Net};

use crate::batch_verifying::{batch, verify};
use crate::common::pubsub::{facts, notices, publish_on, subscribe};
use crate::common::{self, Far, Node, at, base_config, lagging, ms, open, realm, secs, signer};

/// A subscriber whose two stations send runs, and know no credit.
fn reader(verification: Verification, request: Subscribe) -> Node {
    let config = base_config(signer(1)).batches(Batches::Accept);
    let config = config.verification(verification);
    let mut client = common::client(config.station(None).station(None));
    let links = [0, 1].map(|n| {
        let station = signer(100 + u64::from(n));
        Far::answer_as(&mut client, at(0), station, StationRef(n), |settings| {
            settings.capabilities = capability::BATCH | capability::RUNS;
        })
    });
    Node::over(client, links.into(), request)
}

/// Encodes an `event_run` in which each member has a single part.
fn run_of(offset: u64, objects: &[Vec<u8>]) -> Vec<u8> {
    let (mut run, mut frame) = (Vec::new(), Vec::new());
    let w = &mut Writer::new(&mut run);
    for (index, object) in objects.iter().enumerate() {
        let object = Object::parse(object).expect("an object");
        if index == 0 {
            w.bytes(object.key).bytes(&object.signature[..64]);
            w.unsigned(object.signature[65].into()).unsigned(0);
        } else {
            w.unsigned(0).unsigned(1);
        }
        w.unsigned(1).bytes(object.tbs);
    }
    let event = Event {
        id: 1,
        via: Via::Direct,
        offset,
        publication: &run,
    };
    Frame::EventRun(event).encode_framed(&mut frame);
    frame
}

fn send(node: &mut Node, link: usize, bytes: &[u8]) -> Result<Intake, LinkError> {
    node.links[link].append(&mut node.client, at(0), bytes)
}

#[test]
fn a_forged_run_delivers_nothing_and_suppresses_nothing() {
    for verification in [Verification::Here, Verification::Asked] {
        let (mut node, genuine) = (reader(verification, open()), batch(1..=4));
        let mut forged = genuine.clone();
        forged[2] = batch(5..=8).remove(2);
        assert_eq!(send(&mut node, 0, &run_of(1, &forged)), Ok(Intake::Open));
        assert_eq!(send(&mut node, 1, &run_of(1, &genuine)), Ok(Intake::Open));
        assert!(verify(&mut node) <= 2);
        assert_eq!(node.words(), ["1", "2", "3", "4"]);
        let rejected = [ObjectFault::SignatureInvalid, ObjectFault::Duplicate];
        assert_eq!(
            rejected.map(|fault| node.faults(fault)).iter().sum::<u64>(),
            4
        );
    }
}

#[test]
fn members_after_known_copies_are_delivered_with_their_paths() {
    for verification in [Verification::Here, Verification::Asked] {
        for known in 0..=5 {
            let (mut node, objects) = (reader(verification, open()), batch(1..=5));
            for object in &objects[..known] {
                node.object(at(0), 0, object);
                verify(&mut node);
            }
            assert_eq!(send(&mut node, 1, &run_of(1, &objects)), Ok(Intake::Open));
            verify(&mut node);
            let bytes = |item| match item {
                Item::Fact(fact) => fact.bytes().to_vec(),
                other => panic!("{other:?}"),
            };
            let items = common::items(&mut node.client, node.stream);
            assert_eq!(items.into_iter().map(bytes).collect::<Vec<_>>(), objects);
            assert_eq!(node.faults(ObjectFault::Duplicate), known as u64);
        }
    }
}

#[test]
fn a_run_with_a_missing_member_ends_its_link_before_any_delivery() {
    let mut node = reader(Verification::Here, open());
    let short = run_of(1, &batch(1..=4)[..3]);
    assert_eq!(send(&mut node, 0, &short), Err(LinkError::BadField));
    assert_eq!(facts(&common::items(&mut node.client, node.stream)), [0; 0]);
}

#[test]
fn links_that_pause_inside_their_runs_continue_at_the_next_member() {
    let request = open().on_full(OnFull::Pause).queue_capacity(2);
    let mut node = reader(Verification::Here, request);
    assert_eq!(node.words(), ["caught_up"]);
    let mut inputs = [run_of(1, &batch(1..=40)), run_of(1, &batch(1..=50))];
    let (mut words, mut pauses) = (Vec::new(), 0);
    for link in (0..200).map(|turn| turn % 2) {
        let intake = send(&mut node, link, &std::mem::take(&mut inputs[link]));
        pauses += u32::from(intake.expect("a valid run") != Intake::Open);
        words.extend(node.words());
    }
    let expected: Vec<_> = (1..=50).map(|seq: u32| seq.to_string()).collect();
    assert_eq!((words, pauses > 10), (expected, true));
    assert_eq!(node.faults(ObjectFault::Duplicate), 40);
}

#[test]
fn runs_wait_for_room_instead_of_overtaking_a_pending_check() {
    let mut node = reader(Verification::Asked, open().queue_capacity(4096));
    // The small batch waits for the driver, and the others are more than can wait behind it.
    let mut input = run_of(1, &batch(1..=2));
    for first in (3..3000).step_by(100) {
        input.extend(run_of(first, &batch(first..=first + 99)));
    }
    let mut intake = send(&mut node, 0, &input);
    assert_eq!((intake, node.words()), (Ok(Intake::Later), vec![]));
    assert!(
        node.client
            .poll_timeout()
            .is_some_and(|due| due <= at(5).mono)
    );
    let mut words = Vec::new();
    for _ in 0..20 {
        verify(&mut node);
        words.extend(node.words());
        intake = send(&mut node, 0, &[]);
    }
    let expected: Vec<_> = (1..=3002).map(|seq: u32| seq.to_string()).collect();
    assert_eq!((intake, words), (Ok(Intake::Open), expected));
}

/// Returns the size of the first run in each of two bursts. The first is answered after `millis`.
fn run_sizes(millis: u64) -> [usize; 2] {
    let config = base_config(signer(1)).batches(Batches::Sign);
    let mut client = common::client(config.station(None));
    let mut far = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |settings| {
        settings.capabilities = capability::BATCH | capability::RUNS;
    });
    [0, millis].map(|start| {
        for _ in 0..100 {
            let request = Publish::new(realm(), common::TOPIC, &"x".repeat(200));
            client.publish(at(start), request.unwrap()).expect("room");
        }
        let (bodies, mut run) = (far.read(&mut client, at(start)), Run::default());
        let first = Frame::decode_with(&bodies[0], capability::RUNS).expect("a frame");
        assert_eq!(run.expand(&first, DEFAULT_MAX_FRAME), Ok(true));
        let size = run.frames().count();
        let answer = Frame::PublishedRun(PublishedRun {
            id: 1,
            count: size as u8,
            subscribers: 1,
        });
        assert_eq!(
            far.frame(&mut client, at(millis), &answer),
            Ok(Intake::Open)
        );
        size
    })
}

#[test]
fn runs_are_short_until_a_link_has_shown_that_it_is_fast() {
    let ([first, fast], [_, slow]) = (run_sizes(10), run_sizes(3000));
    assert!((2..=12).contains(&first), "{first}");
    assert_eq!((fast, slow), (100, first));
}

fn crosses_a_station(publish_window: usize) {
    let (mut net, mut limits) = (Net::new(9), StationLimits::default());
    limits.publish_window = publish_window;
    let config = StationConfig::new(signer(100)).batch_signatures(true);
    let stations = [net.station(config.limits(limits))];
    let node = |key| base_config(signer(key)).batches(Batches::Sign);
    let publisher = net.client(node(1), &stations);
    let readers = ["weather/*", "weather/0", "weather/1"].map(|filter| {
        let reader = net.client(node(2), &stations);
        let request = lagging(realm(), filter, Sources::Open);
        (reader, subscribe(&mut net, reader, request))
    });
    net.run_for(secs(2));
    for number in 0..600 {
        let topic = format!("weather/{}", number % 3);
        publish_on(&mut net, publisher, &topic, number).expect("room");
        if number % 200 == 199 {
            net.run_for(ms(500));
        }
    }
    net.run_for(secs(3));
    for ((reader, stream), topic) in readers.into_iter().zip([None, Some(0), Some(1)]) {
        let items = net.items(reader, stream);
        let mut numbers = facts(&items);
        numbers.sort_by_key(|number| number % 3);
        let topics = (0..3).filter(|each| topic.is_none_or(|only| only == *each));
        assert!(
            numbers
                .into_iter()
                .eq(topics.flat_map(|first| (first..600).step_by(3)))
        );
        assert_eq!(notices(&items), []);
        for item in &items {
            let Item::Fact(fact) = item else {
                continue;
            };
            let alone = Publication::open(fact.bytes(), FAKE_PROFILE);
            assert!(alone.is_ok_and(|(publication, _)| publication.batch.is_some()));
        }
    }
    let routed = |(_, outcome): &&(_, Outcome)| matches!(outcome, Outcome::Routed { .. });
    assert_eq!(net.settled(publisher).iter().filter(routed).count(), 600);
}

#[test]
fn each_subscriber_gets_its_members_with_paths_that_verify_alone() {
    crosses_a_station(1024);
}

#[test]
fn a_station_pauses_inside_a_run_that_exceeds_its_window() {
    crosses_a_station(1);
}
