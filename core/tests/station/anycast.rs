//! Anycasts that wait at a station for their subscriber.

use tidings::crypto::Signer;
use tidings::wire::{self, Frame};
use tidings::{ClientConfig, Publish, Sources, StationConfig, StationLimits, Subscribe};
use tidings_sim::Net;

use crate::common::pubsub::{facts, subscribe};
use crate::common::{Fact, Far, TOPIC, at, counter, ms, realm, signer, station};

#[test]
fn an_anycast_whose_reader_leaves_before_it_was_written_is_a_dead_letter() {
    let mut station = station(StationConfig::new(signer(1)));
    let mut reader = Far::dial(&mut station, at(0), signer(2));
    let mut writer = Far::dial(&mut station, at(0), signer(7));
    for id in [1, 2] {
        let taken = reader.subscribe(&mut station, at(0), id, TOPIC);
        assert!(taken.is_ok());
    }
    reader.read(&mut station, at(0));
    for seq in 1..=4 {
        writer.publish_one(&mut station, at(1), seq);
    }
    let taken = reader.frame(&mut station, at(2), &Frame::Unsubscribe(1));
    assert!(taken.is_ok());
    let dead = |station: &tidings::Station| counter(&station.status().counters, "dead_letters");
    assert_eq!(dead(&station), 2);
    let goodbye = Frame::Goodbye(wire::Goodbye {
        reason: tidings::code::CloseReason::Normal,
        detail: "",
    });
    let taken = reader.frame(&mut station, at(3), &goodbye);
    assert!(taken.is_ok());
    assert_eq!(dead(&station), 4);
    let nothing: Vec<String> = Vec::new();
    assert_eq!(reader.types(&mut station, at(3)), nothing);
}

#[test]
fn anycasts_that_wait_take_a_bounded_number_of_bytes_at_all_links_together() {
    let mut limits = StationLimits::default();
    limits.publication_bytes = 4096;
    limits.ring_bytes = 8 * 1024;
    let mut station = station(StationConfig::new(signer(1)).limits(limits));
    let mut readers: Vec<Far> = (2..6)
        .map(|n| Far::dial(&mut station, at(0), signer(n)))
        .collect();
    for reader in &mut readers {
        let taken = reader.subscribe(&mut station, at(0), 1, TOPIC);
        assert!(taken.is_ok());
    }
    let mut writer = Far::dial(&mut station, at(0), signer(7));
    for seq in 1..=20 {
        writer.publish_one(&mut station, at(1), seq);
        let memory = station.memory();
        let line = memory.line("ones_bytes").expect("a line");
        assert!(line.used <= 1024, "{line:?}");
    }
    for reader in &mut readers {
        reader.read(&mut station, at(2));
    }
    let memory = station.memory();
    assert_eq!(memory.line("ones_bytes").expect("a line").used, 0);
    let told = writer.types(&mut station, at(2));
    let routed = told.iter().filter(|told| told.ends_with(" routed")).count();
    assert!(routed > 0 && routed < 20, "{told:?}");
}

#[test]
fn the_workers_of_each_topic_take_turns_when_topics_alternate() {
    let topics = ["demo/jobs/a", "demo/jobs/b"];
    let mut net = Net::new(1);
    let station = net.station(StationConfig::new(signer(1)));
    let client = |net: &mut Net, key| net.client(ClientConfig::new(signer(key)), &[station]);
    let publisher = client(&mut net, 2);
    let workers = [0, 1, 2, 3].map(|n| {
        let worker = client(&mut net, 3 + n as u64);
        let request = Subscribe::new(realm(), topics[n / 2], Sources::Open).worker();
        (worker, subscribe(&mut net, worker, request))
    });
    let mut jobs = [0; 4];
    // Each worker asks again as soon as it has taken a job.
    let mut work = |net: &mut Net| {
        for ((worker, id), jobs) in workers.iter().zip(&mut jobs) {
            *jobs += facts(&net.items(*worker, *id)).len();
        }
    };
    work(&mut net);
    for topic in topics.into_iter().cycle().take(20) {
        net.run_for(ms(100));
        let (now, job) = (net.now(), Publish::new(realm(), topic, &1).unwrap().one());
        net.at(publisher).publish(now, job).unwrap();
        net.run_for(ms(100));
        work(&mut net);
    }
    assert_eq!(jobs, [5; 4]);
}

/// A target that does not read subscribes 300 times, and each time unsubscribes after one request.
/// Its link queues only the first request, so the station holds the others.
fn close_mailboxes() -> (tidings::Station, Far) {
    let mut limits = StationLimits::default();
    (limits.ones_per_link, limits.answers) = (1, 1000);
    let mut station = station(StationConfig::new(signer(1)).limits(limits));
    let bits = wire::capability::CALLS | wire::capability::CREDIT;
    let mut target = Far::dial_with(&mut station, at(0), signer(2), bits);
    let mut caller = Far::dial_with(&mut station, at(0), signer(7), bits);
    let topic = &format!("_call/{}", signer(2).node_id());
    for id in 1..=300 {
        let subscribe = Frame::SubscribePaced(wire::SubscribePaced {
            subscribe: wire::Subscribe {
                id,
                realm: realm(),
                filter: topic,
                resume: None,
                worker: false,
            },
            limits: wire::CreditLimits {
                items: 32,
                bytes: 1 << 20,
            },
            paced: wire::Pace::Always,
            since: tidings::WallMs::new(0),
            history: None,
        });
        assert!(target.frame(&mut station, at(0), &subscribe).is_ok());
        let request = Fact {
            topic,
            one: true,
            ttl_ms: Some(300_000),
            ..Fact::numbered(id)
        };
        let publish = Frame::Publish(wire::Publish {
            id,
            route: wire::Route::One,
            publication: &request.sign(&signer(7)),
        });
        assert!(caller.frame(&mut station, at(0), &publish).is_ok());
        let unsubscribe = Frame::Unsubscribe(id);
        assert!(target.frame(&mut station, at(0), &unsubscribe).is_ok());
    }
    (station, target)
}

fn events(station: &mut tidings::Station, target: &mut Far) -> usize {
    let types = target.types(station, at(1));
    types.iter().filter(|it| it.starts_with("event")).count()
}

#[test]
fn a_station_delivers_the_accepted_requests_of_256_closed_mailboxes_of_a_link() {
    let (mut station, mut target) = close_mailboxes();
    let dropped = counter(&station.status().counters, "dead_letters");
    assert_eq!((events(&mut station, &mut target), dropped), (257, 43));
}

#[test]
fn a_purged_target_gets_no_request_that_was_held_for_it() {
    let (mut station, mut target) = close_mailboxes();
    station.purge(at(1), signer(2).node_id());
    assert_eq!(events(&mut station, &mut target), 1);
}

#[test]
fn a_closed_mailbox_keeps_its_requests_for_a_minute() {
    let (mut station, _target) = close_mailboxes();
    for (time, is_held) in [(59_000, true), (60_000, false)] {
        while station.handle_timeout(at(time)) == tidings::Turn::More {}
        let held = station.memory().line("request_bytes").unwrap().used;
        assert_eq!(held > 0, is_held);
    }
}

#[test]
fn the_requests_for_a_closed_mailbox_end_with_its_link() {
    let (mut station, mut target) = close_mailboxes();
    let goodbye = Frame::Goodbye(wire::Goodbye {
        reason: tidings::code::CloseReason::Normal,
        detail: "",
    });
    assert!(target.frame(&mut station, at(1), &goodbye).is_ok());
    for line in ["request_bytes", "ones_bytes"] {
        assert_eq!(station.memory().line(line).unwrap().used, 0, "{line}");
    }
}
