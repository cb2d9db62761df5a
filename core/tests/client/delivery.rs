//! End-to-end delivery through clients and stations, with a simulated clock.

use tidings::{Delivery, Item, Mode, Notice, OnFull, Outcome, Publish, Sources, StationConfig};
use tidings_sim::{Net, fake_signer};

use crate::common::pubsub::PubSub;
use crate::common::{TOPIC, base_config, lagging, ms, open, realm, secs};

fn two_stations() -> PubSub {
    PubSub::new(1, 2, |_| {})
}

fn number(delivery: &Delivery) -> u64 {
    delivery.decode().expect("a number")
}

/// The numbers of the facts; panics at a notice.
fn only_facts(items: Vec<Item>) -> Vec<u64> {
    let number = |item: &Item| match item {
        Item::Fact(delivery) => number(delivery),
        other => panic!("not a fact: {other:?}"),
    };
    items.iter().map(number).collect()
}

#[test]
fn every_fact_arrives_once_and_in_order_over_two_stations() {
    let mut pubsub = two_stations();
    pubsub.net.delay(pubsub.reader, 0, ms(40));
    pubsub.net.delay(pubsub.publisher, 1, ms(25));
    let stream = pubsub.subscribe(open());
    for number in 1..=100 {
        pubsub.publish(number);
        pubsub.net.run_for(ms(3));
    }
    pubsub.net.run_for(secs(2));
    assert_eq!(
        only_facts(pubsub.items(stream)),
        (1..=100).collect::<Vec<_>>()
    );
    let settled = pubsub.net.settled(pubsub.publisher);
    assert_eq!(settled.len(), 100);
    assert!(
        settled
            .iter()
            .all(|(_, outcome)| *outcome == Outcome::Routed { subscribers: 1 })
    );
    assert_eq!(pubsub.net.faults(), 0);
}

#[test]
fn a_subscription_is_carried_by_both_stations_and_the_first_copy_wins() {
    let mut pubsub = two_stations();
    let stream = pubsub.subscribe(open());
    let status = pubsub
        .net
        .at(pubsub.reader)
        .subscription(stream)
        .expect("it lives");
    assert_eq!(status.carriers, 2);
    pubsub.publish(7);
    pubsub.net.run_for(secs(1));
    assert_eq!(only_facts(pubsub.items(stream)), [7]);
    let faults = pubsub.net.at(pubsub.reader).status().faults;
    assert_eq!(faults.of(tidings::code::ObjectFault::Duplicate), 1);
}

#[test]
fn one_station_dies_and_nothing_is_lost_or_doubled() {
    let mut pubsub = two_stations();
    let stream = pubsub.subscribe(open());
    for number in 1..=50 {
        pubsub.publish(number);
        if number == 25 {
            pubsub.net.kill(0);
        }
        pubsub.net.run_for(ms(1));
    }
    pubsub.net.run_for(secs(10));
    assert_eq!(
        only_facts(pubsub.items(stream)),
        (1..=50).collect::<Vec<_>>()
    );
    let settled = pubsub.net.settled(pubsub.publisher);
    assert_eq!(settled.len(), 50);
    assert!(
        settled
            .iter()
            .all(|(_, outcome)| matches!(outcome, Outcome::Routed { .. }))
    );
}

#[test]
fn the_last_station_goes_and_comes_back_interrupted_then_resumed() {
    let mut pubsub = two_stations();
    let stream = pubsub.subscribe(open());
    pubsub.publish(1);
    pubsub.net.run_for(secs(1));
    pubsub.cut(0);
    pubsub.net.run_for(ms(1));
    assert_eq!(
        only_facts(pubsub.items(stream)),
        [1],
        "nothing while the other one carries it"
    );
    pubsub.cut(1);
    pubsub.cut(0);
    pubsub.net.run_for(ms(1));
    pubsub.publish(2);
    pubsub.net.run_for(secs(60));
    pubsub.publish(3);
    pubsub.net.run_for(secs(1));
    let items = pubsub.items(stream);
    let notices: Vec<&Notice> = items
        .iter()
        .filter_map(|item| match item {
            Item::Notice(notice) => Some(&**notice),
            _ => None,
        })
        .collect();
    assert!(
        matches!(notices[0], Notice::Interrupted { .. }),
        "{items:?}"
    );
    assert!(matches!(notices[1], Notice::Resumed { .. }), "{items:?}");
    let delivered = items.iter().filter(|item| matches!(item, Item::Fact(_)));
    assert_eq!(delivered.count(), 2, "{items:?}");
}

#[test]
fn modes_differ_and_each_accounts_for_every_fact() {
    for mode in [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives] {
        let mut pubsub = two_stations();
        pubsub.net.delay(pubsub.reader, 0, ms(30));
        let stream = pubsub.subscribe(open().mode(mode));
        for number in 1..=40 {
            pubsub.publish(number);
            pubsub.net.run_for(ms(1));
        }
        pubsub.net.run_for(secs(2));
        let got = only_facts(pubsub.items(stream));
        let status = pubsub
            .net
            .at(pubsub.reader)
            .subscription(stream)
            .expect("it lives");
        assert_eq!(got.len() as u64 + status.superseded, 40, "{mode:?}");
        let mut sorted = got.clone();
        sorted.sort_unstable();
        sorted.dedup();
        assert_eq!(sorted.len(), got.len(), "{mode:?}: one fact twice");
    }
}

#[test]
fn a_pausing_stream_loses_nothing_however_slow_its_reader_is() {
    let mut pubsub = two_stations();
    let stream = pubsub.subscribe(open().on_full(OnFull::Pause).queue_capacity(8));
    assert_eq!(crate::common::words(&pubsub.items(stream)), ["caught_up"]);
    let mut got = Vec::new();
    for number in 1..=600 {
        pubsub.publish(number);
        pubsub.net.run_for(ms(10));
        if number % 50 == 0 {
            let now = pubsub.net.now();
            while let Some(item) = pubsub.net.at(pubsub.reader).poll_item(stream) {
                got.extend(only_facts(vec![item]));
            }
            assert_eq!(now, pubsub.net.now());
        }
    }
    for _ in 0..200 {
        pubsub.net.run_for(ms(100));
        got.extend(only_facts(pubsub.items(stream)));
    }
    assert_eq!(got, (1..=600).collect::<Vec<_>>());
}

#[test]
fn a_slow_reader_gets_an_exact_lag_count() {
    let mut pubsub = two_stations();
    let stream = pubsub.subscribe(open().queue_capacity(4));
    for number in 1..=10 {
        pubsub.publish(number);
        pubsub.net.run_for(ms(2));
    }
    pubsub.net.run_for(secs(1));
    let items = pubsub.items(stream);
    let Some(Item::Notice(notice)) = items.first() else {
        panic!("{items:?}")
    };
    assert!(
        matches!(
            **notice,
            Notice::Lagged {
                missed: 6,
                notices: 0,
                ..
            }
        ),
        "{notice:?}"
    );
    assert_eq!(
        only_facts(items.into_iter().skip(1).collect()),
        [7, 8, 9, 10]
    );
}

#[test]
fn unsubscribed_streams_end_and_nothing_follows() {
    let mut pubsub = two_stations();
    let stream = pubsub.subscribe(open());
    pubsub.publish(1);
    pubsub.net.run_for(secs(1));
    let now = pubsub.net.now();
    pubsub
        .net
        .at(pubsub.reader)
        .unsubscribe(now, stream)
        .expect("it lives");
    pubsub.publish(2);
    pubsub.net.run_for(secs(1));
    let items = pubsub.items(stream);
    assert_eq!(items.len(), 2, "{items:?}");
    let Some(Item::Notice(last)) = items.last() else {
        panic!("{items:?}")
    };
    assert!(matches!(**last, Notice::Ended { .. }));
    assert!(pubsub.net.at(pubsub.reader).subscription(stream).is_none());
}

#[test]
fn only_named_publishers_are_admitted() {
    let mut pubsub = two_stations();
    let stranger = tidings::NodeId::new([9; 32]);
    let refused = pubsub.subscribe(lagging(realm(), TOPIC, Sources::Nodes(vec![stranger])));
    let publisher = pubsub.net.at(pubsub.publisher).id();
    let admitted = pubsub.subscribe(lagging(realm(), TOPIC, Sources::Nodes(vec![publisher])));
    pubsub.publish(1);
    pubsub.net.run_for(secs(1));
    assert!(pubsub.items(refused).is_empty());
    assert_eq!(only_facts(pubsub.items(admitted)), [1]);
}

#[test]
fn a_filter_and_a_topic_on_one_node_each_get_every_fact_once() {
    let mut pubsub = two_stations();
    let filter = pubsub.subscribe(lagging(realm(), "weather/*/app/**", Sources::Open));
    let exact = pubsub.subscribe(open());
    for number in 1..=20 {
        pubsub.publish(number);
        pubsub.net.run_for(ms(5));
    }
    pubsub.net.run_for(secs(1));
    assert_eq!(
        only_facts(pubsub.items(filter)),
        (1..=20).collect::<Vec<_>>()
    );
    assert_eq!(
        only_facts(pubsub.items(exact)),
        (1..=20).collect::<Vec<_>>()
    );
}

#[test]
fn a_publication_nobody_wants_is_answered_no_subscriber() {
    let mut pubsub = two_stations();
    pubsub.publish(1);
    pubsub.net.run_for(secs(1));
    let settled = pubsub.net.settled(pubsub.publisher);
    assert_eq!(settled[0].1, Outcome::NoSubscriber);
    assert_eq!(
        pubsub.net.at_station(0).status().topics,
        0,
        "it starts no ring"
    );
}

#[test]
fn two_runs_of_one_seed_give_the_same_trace_and_so_does_every_cut_of_the_bytes() {
    let run = |cut: usize| {
        let mut pubsub = two_stations();
        pubsub.net.cut_reads(cut);
        pubsub.net.delay(pubsub.reader, 0, ms(7));
        let stream = pubsub.subscribe(open());
        for number in 1..=30 {
            pubsub.publish(number);
            pubsub.net.run_for(ms(2));
        }
        pubsub.net.run_for(secs(1));
        (only_facts(pubsub.items(stream)), pubsub.net.trace())
    };
    let whole = run(usize::MAX);
    assert_eq!(whole, run(usize::MAX));
    assert_eq!(whole, run(1));
    assert_eq!(whole, run(7));
}

#[test]
fn an_anycast_goes_to_one_subscriber_and_enters_no_ring() {
    let mut pubsub = two_stations();
    let one = pubsub.subscribe(open().worker());
    let now = pubsub.net.now();
    let (other, request) = (pubsub.publisher, open().worker());
    let two = pubsub
        .net
        .at(other)
        .subscribe(now, request)
        .expect("accepted");
    pubsub.net.run_for(secs(1));
    let (mut first, mut second) = (Vec::new(), Vec::new());
    let mut work = |pubsub: &mut PubSub| {
        for _ in 0..10 {
            first.extend(only_facts(pubsub.items(one)));
            second.extend(only_facts(pubsub.net.items(other, two)));
            pubsub.net.run_for(ms(20));
        }
    };
    work(&mut pubsub);
    for number in 1..=10u64 {
        let now = pubsub.net.now();
        let request = Publish::new(realm(), TOPIC, &number)
            .expect("a number")
            .one();
        pubsub
            .net
            .at(pubsub.publisher)
            .publish(now, request)
            .expect("room");
        work(&mut pubsub);
    }
    assert_eq!(first.len() + second.len(), 10, "{first:?} {second:?}");
    assert!(!first.is_empty() && !second.is_empty(), "each has its turn");
    assert_eq!(pubsub.net.at_station(0).status().topics, 0);
    let settled = pubsub.net.settled(pubsub.publisher);
    assert!(
        settled
            .iter()
            .all(|(_, outcome)| *outcome == Outcome::Routed { subscribers: 1 })
    );
}

#[test]
fn the_fullest_stream_pays_for_the_shared_bytes() {
    let mut net = Net::new(3);
    let station = net.station(StationConfig::new(fake_signer(100)));
    let publisher = net.client(base_config(fake_signer(1)), &[station]);
    let mut limits = tidings::ClientLimits::default();
    limits.held_bytes = 64 * 1024;
    let config = base_config(fake_signer(2))
        .max_frame(16 * 1024)
        .limits(limits);
    let reader = net.client(config, &[station]);
    net.run_for(secs(1));
    let now = net.now();
    let asleep = net.at(reader).subscribe(now, open()).expect("accepted");
    let awake = net.at(reader).subscribe(now, open()).expect("accepted");
    net.run_for(secs(1));
    let mut got = 0;
    for number in 0..100u64 {
        let now = net.now();
        let value = (number, "x".repeat(4000));
        let request = Publish::new(realm(), TOPIC, &value).expect("a value");
        net.at(publisher).publish(now, request).expect("room");
        net.run_for(ms(5));
        for item in net.items(reader, awake) {
            assert!(matches!(item, Item::Fact(_)), "{item:?}");
            got += 1;
        }
    }
    assert_eq!(got, 100, "the reader that reads gets everything");
    let items = net.items(reader, asleep);
    let Some(Item::Notice(first)) = items.first() else {
        panic!("{items:?}")
    };
    let Notice::Lagged { missed, .. } = **first else {
        panic!("{first:?}")
    };
    assert_eq!(missed + items.len() as u64 - 1, 100);
}

#[test]
fn system_topics_are_refused_to_applications() {
    let mut pubsub = two_stations();
    let now = pubsub.net.now();
    for filter in ["_call/x", "_sys/**"] {
        let request = lagging(realm(), filter, Sources::Open);
        let refused = pubsub
            .net
            .at(pubsub.reader)
            .subscribe(now, request)
            .expect_err("a system one");
        assert_eq!(refused.reason, tidings::Refusal::SystemTopic);
    }
    let request = Publish::new(realm(), "_call/x", &1u64).expect("a number");
    let refused = pubsub
        .net
        .at(pubsub.publisher)
        .publish(now, request)
        .expect_err("a system one");
    assert_eq!(refused.reason, tidings::Refusal::SystemTopic);
}
