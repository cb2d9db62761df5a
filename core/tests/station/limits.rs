//! At every limit, the publisher gets a refusal or the subscriber gets a notice.
//!
//! `subscribers.rs` covers the per-link and realm limits. `link/read_budget.rs` covers
//! `read_bytes`.

mod fleet;

use tidings::code::PublishRefusal;
use tidings::wire::{Frame, ResumeOutcome};
use tidings::{Binding, Intake, LinkEvent, Misuse, Outcome, Publish, Refusal, Sources, Subscribe};
use tidings_sim::Net;

use crate::common::pubsub::subscribe;
use crate::common::{Fact, Far, TOPIC, at, id_of, realm, secs, signer};
use crate::scripted_nodes::{ScriptedNodes, Tune, config, on};

fn anycast(seq: u64) -> Fact<'static> {
    Fact {
        one: true,
        ..Fact::numbered(seq)
    }
}

#[test]
fn a_client_receives_the_precise_refusal() {
    let mut net = Net::new(4);
    let station = net.station(config(|limits| {
        (limits.topics, limits.ones_per_link) = (2, 0)
    }));
    let client = net.client(crate::common::base_config(signer(1)), &[station]);
    subscribe(
        &mut net,
        client,
        Subscribe::new(realm(), "**", Sources::Open).worker(),
    );
    let request = |topic| Publish::new(realm(), topic, &0).expect("a number");
    let routed = Outcome::Routed { subscribers: 1 };
    for (request, outcome) in [
        (request("weather/a"), routed),
        (request("weather/b"), routed),
        (
            request("weather/c"),
            Outcome::Refused(PublishRefusal::TopicsFull),
        ),
        (
            request("weather/a").one(),
            Outcome::Refused(PublishRefusal::QueueFull),
        ),
    ] {
        let now = net.now();
        let ticket = net.at(client).publish(now, request).expect("room");
        net.run_for(secs(3));
        assert_eq!(net.settled(client), [(ticket, outcome)]);
    }
}

#[test]
fn a_publication_refused_at_the_topic_limit_can_be_retried() {
    let mut nodes = ScriptedNodes::new(|limits| limits.topics = 1);
    let first = nodes.subscribe(2, "a");
    nodes.subscribe(2, "b");
    assert_eq!(nodes.publish(1, on("a")), "routed 1");
    // A node without `flow_control` receives the fallback code. The operator sees the real one.
    assert_eq!(nodes.publish(1, on("b")), "dedup_full Some(1)");
    assert_eq!(nodes.reports(), ["facts_dropped topics_full 1"]);
    assert_eq!(nodes.publish(1, on("c")), "no_subscriber 0");
    assert_eq!(nodes.read(2), ["event 1"]);
    nodes.unsubscribe(2, first.id);
    assert_eq!(nodes.publish(1, on("b")), "routed 1");
    assert_eq!(nodes.read(2), ["event 2"]);
}

#[test]
fn a_publication_that_cannot_be_recorded_for_a_resume_is_refused() {
    let mut nodes = ScriptedNodes::new(|limits| limits.topics = 1);
    let position = nodes.visit(2, "**");
    assert_eq!(nodes.publish(1, on("a")), "no_subscriber 0");
    assert_eq!(nodes.publish(1, on("b")), "dedup_full Some(1)");
    assert_eq!(
        nodes.resume(2, "**", position),
        ResumeOutcome::Resumed { count: 1 }
    );
}

#[test]
fn an_own_publication_without_a_ring_is_refused() {
    let mut nodes = ScriptedNodes::new(|limits| limits.topics = 1);
    nodes.subscribe(2, "**");
    assert_eq!(nodes.publish(1, on("a")), "routed 1");
    let results = ["b", "a"].map(|topic| {
        let request = Publish::new(realm(), topic, &0).expect("a number");
        nodes
            .station
            .publish(at(0), request)
            .map_err(|error| error.reason)
    });
    assert_eq!(results, [Err(Refusal::WouldBlock), Ok(1)]);
}

#[test]
fn a_copy_gets_the_outcome_of_the_original() {
    for fact in [Fact::numbered, anycast] {
        let mut nodes = ScriptedNodes::new(|_| {});
        assert_eq!(nodes.publish(1, fact(1)), "no_subscriber 0");
        nodes.subscribe(2, TOPIC);
        assert_eq!(nodes.publish(1, fact(2)), "routed 1");
        nodes.subscribe(3, TOPIC);
        assert_eq!(nodes.publish(1, fact(1)), "no_subscriber 0");
        assert_eq!(nodes.publish(1, fact(2)), "routed 1");
        assert_eq!((nodes.read(2).len(), nodes.read(3).len()), (1, 0));
    }
}

#[test]
fn a_sequence_number_whose_entry_was_evicted_is_refused() {
    let mut nodes = ScriptedNodes::new(|limits| limits.dedup_entries = 1);
    nodes.subscribe(2, TOPIC);
    for seq in [1, 2, 2] {
        assert_eq!(nodes.publish(1, Fact::numbered(seq)), "routed 1");
    }
    // The station cannot tell a copy from a clone's different publication.
    for value in [1, 99] {
        let fact = Fact {
            value,
            ..Fact::numbered(1)
        };
        assert_eq!(nodes.publish(1, fact), "dedup_full Some(1)");
    }
    assert_eq!(nodes.read(2), ["event 1", "event 2"]);
}

#[test]
fn a_full_dedup_table_refuses_and_opens_no_ring() {
    let mut nodes = ScriptedNodes::new(|limits| limits.dedup_entries = 1);
    nodes.subscribe(2, "**");
    assert_eq!(
        nodes.publish(
            1,
            Fact {
                epoch: None,
                ..on("a")
            }
        ),
        "routed 1"
    );
    assert_eq!(nodes.publish(1, on("b")), "dedup_full Some(1)");
    assert_eq!(nodes.station.status().topics, 1);
}

#[test]
fn an_anycast_without_room_is_refused_and_can_be_retried() {
    let cases: [(Tune, _); 2] = [
        (|limits| limits.ones_per_link = 1, "dedup_full Some(1)"),
        (
            |limits| (limits.ring_bytes, limits.publication_bytes) = (8 * 400, 400),
            "dedup_full None",
        ),
    ];
    for (tune, refusal) in cases {
        let mut nodes = ScriptedNodes::new(tune);
        nodes.subscribe(2, TOPIC);
        assert_eq!(nodes.publish(1, anycast(1)), "routed 1");
        assert_eq!(nodes.publish(1, anycast(2)), refusal);
        assert_eq!(nodes.read(2), ["event 0"]);
        assert_eq!(nodes.publish(1, anycast(2)), "routed 1");
        assert_eq!(nodes.read(2), ["event 0"]);
    }
}

#[test]
fn an_oversized_publication_is_refused_with_the_limit_that_applies() {
    let cases: [(Tune, _); 3] = [
        (|limits| limits.publication_bytes = 300, 300),
        (
            |limits| (limits.ring_bytes, limits.publication_bytes) = (800, 800),
            100,
        ),
        (|_| {}, 512 - 128),
    ];
    let topic = &"x".repeat(200);
    for (tune, limit) in cases {
        let mut nodes = ScriptedNodes::new(tune);
        let narrow = Far::reading(&mut nodes.station, at(0), signer(2), 512);
        nodes.links.insert(2, narrow);
        nodes.subscribe(2, "**");
        let answer = nodes.publish(
            1,
            Fact {
                topic,
                ..anycast(1)
            },
        );
        assert_eq!(answer, format!("too_large Some({limit})"));
    }
}

#[test]
fn the_byte_budget_reports_what_it_evicts() {
    let mut nodes =
        ScriptedNodes::new(|limits| (limits.ring_bytes, limits.publication_bytes) = (400, 400));
    nodes.subscribe(2, "**");
    for topic in ["longer", "b"] {
        assert_eq!(nodes.publish(1, on(topic)), "routed 1");
    }
    assert_eq!(nodes.read(2), ["skipped 1 budget", "event 2"]);
}

#[test]
fn a_full_window_refuses_and_a_purge_keeps_the_delayed_answer() {
    let mut nodes =
        ScriptedNodes::new(|limits| (limits.publish_window, limits.ring_items) = (1, 2));
    nodes.subscribe(2, TOPIC);
    let answers = [1, 2, 3].map(|seq| nodes.publish(1, Fact::numbered(seq)));
    assert_eq!(answers, ["routed 1", "", "window_full Some(1)"]);
    nodes.station.purge(at(0), id_of(&signer(1)));
    assert_eq!(nodes.read(2), ["event 1", "event 2"]);
    assert_eq!(nodes.read(1), ["routed 1"]);
    assert_eq!(nodes.publish(1, Fact::numbered(3)), "routed 1");
}

#[test]
fn the_key_cache_and_the_answer_limit_lose_nothing() {
    let mut nodes = ScriptedNodes::new(|limits| (limits.publishers, limits.answers) = (1, 2));
    nodes.subscribe(2, TOPIC);
    for (seq, intake) in [(1, Intake::Open), (2, Intake::Paused), (3, Intake::Paused)] {
        assert_eq!(nodes.send_publish(1, Fact::numbered(seq)), intake);
        assert_eq!(nodes.publish(3, Fact::numbered(seq)), "routed 1");
    }
    assert_eq!(nodes.read(1), ["routed 1"; 2]);
    assert_eq!(nodes.send(1, None), Intake::Open);
    assert_eq!(nodes.read(1), ["routed 1"]);
    assert_eq!(nodes.read(2).len(), 6);
}

#[test]
fn refused_subscriptions_are_reported_at_once_and_then_in_batches() {
    let mut nodes = ScriptedNodes::new(|limits| limits.subscribers_per_topic = 1);
    nodes.subscribe(2, TOPIC);
    for _ in 0..3 {
        nodes.send_subscribe(3, TOPIC, None);
        assert_eq!(nodes.read(3), ["too_many_subscriptions Some(1)"]);
    }
    assert_eq!(
        nodes.reports(),
        ["registration_refused too_many_subscriptions 1"]
    );
    nodes.wait(10_000);
    assert_eq!(
        nodes.reports(),
        ["registration_refused too_many_subscriptions 2"]
    );
}

#[test]
fn refused_connections_and_handshakes_are_reported() {
    let mut nodes = ScriptedNodes::new(|limits| limits.links = 1);
    let mut far = Far::new(&mut nodes.station, at(0), signer(2));
    let up = LinkEvent::Up {
        dialled: None,
        binding: Binding::Local,
    };
    assert_eq!(
        nodes.station.handle_link(at(0), up),
        Err(Misuse::TooManyLinks)
    );
    assert_eq!(nodes.reports(), ["handshake_failed full 1"]);
    let early = Frame::Unsubscribe(1);
    assert!(far.frame(&mut nodes.station, at(10_000), &early).is_err());
    assert_eq!(nodes.reports(), ["handshake_failed unexpected_frame 1"]);
}

#[test]
fn the_operator_is_warned_at_nine_tenths_of_the_topics() {
    let mut nodes = ScriptedNodes::new(|limits| limits.topics = 10);
    nodes.subscribe(1, "**");
    for n in 1..=9 {
        assert!(nodes.reports().is_empty());
        assert_eq!(nodes.publish(2, on(&format!("t{n}"))), "routed 1");
    }
    assert_eq!(nodes.reports(), ["near_limit topics 1"]);
}

#[test]
fn the_operator_is_warned_of_a_ring_only_when_its_reader_stalls() {
    let mut nodes = ScriptedNodes::new(|limits| limits.ring_items = 4);
    nodes.subscribe(1, "**");
    for seq in 1..=3 {
        nodes.publish(2, Fact::numbered(seq));
    }
    assert!(nodes.reports().is_empty());
    nodes.wait(1000);
    assert_eq!(nodes.reports(), ["near_limit ring_items 1"]);
    let topic = nodes.station.topics(realm()).pop().expect("a ring");
    assert_eq!((topic.published, topic.retained, topic.lag), (3, 3, 3));
}

#[test]
fn a_refusal_without_a_limit_is_reported_too() {
    let mut nodes = ScriptedNodes::new(|_| {});
    nodes.wait(1_000_000);
    assert_eq!(nodes.publish(1, Fact::default()), "expired None");
    assert_eq!(nodes.reports(), ["facts_dropped expired 1"]);
}
