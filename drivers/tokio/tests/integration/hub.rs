//! The hub behind a subscription, and routes.

use std::time::Duration;

use tidings::code::SealPolicy;
use tidings::{Delivery, Group, Item, Notice, Sources, Subscribe};
use tidings_tokio::hub::config::{Config, Wiring};
use tidings_tokio::hub::{
    Event, Feed, Hub, Message, NackReason, Outcome, Payload, RouteStatus, Routes, Subscription,
    Topic, TopicOptions, Tracking,
};
use tidings_tokio::{Node, SharedKeys, StaticResolver};
use tokio::time::timeout;

use crate::common::{TIMEOUT, fact, node, number, numbered, open, realm, station, subscribe, up};

pub(crate) async fn soon<F: Future>(future: F) -> F::Output {
    timeout(TIMEOUT, future).await.expect("a result in time")
}

async fn message<T: Payload>(worker: &mut Subscription<T>) -> Message<T> {
    loop {
        match soon(worker.recv()).await {
            Some(Event::Message(message)) => return message,
            Some(Event::Notice(notice)) if *notice == Notice::CaughtUp => {}
            _ => panic!("expected a message"),
        }
    }
}

async fn feed(node: &Node) -> (Feed, Topic<Delivery>) {
    let topic = Hub::new().create("t", TopicOptions::default()).unwrap();
    let facts = subscribe(node, open("a").committing()).await;
    let feed = Feed::new(facts, &topic, Tracking::new(8, Duration::MAX));
    (feed.checkpoint_every(Duration::ZERO), topic)
}

/// Runs the feed until the worker has a message, and then cancels the feed's call.
async fn deliver(feed: &mut Feed, worker: &mut Subscription<Delivery>) -> Message<Delivery> {
    tokio::select! {
        biased;
        early = feed.next() => panic!("the feed passed an unacknowledged fact: {early:?}"),
        message = message(worker) => message,
    }
}

pub(crate) fn wiring<T: Payload>(yaml: &str) -> Wiring<T> {
    Config::from_yaml(yaml).unwrap().apply(&Hub::new()).unwrap()
}

pub(crate) async fn status(
    routes: &mut Routes,
    name: &str,
    done: fn(&RouteStatus) -> bool,
) -> RouteStatus {
    while !done(&routes.status()[name]) {
        assert!(soon(routes.changed()).await);
    }
    routes.status()[name].clone()
}

#[tokio::test]
async fn a_restart_replays_from_the_oldest_unacknowledged_fact() {
    let station = station().start().await.unwrap();
    let (reader, writer) = (up(node(2, &station)).await, up(node(3, &station)).await);
    let (mut feed, topic) = feed(&reader).await;
    let mut worker = topic.join("g").unwrap();
    let mut checkpoints = vec![soon(feed.next()).await.unwrap().unwrap()];
    for n in 1..=4 {
        _ = writer.publish(numbered("a", n)).await.unwrap();
        assert_eq!(deliver(&mut feed, &mut worker).await.id, n);
    }
    for id in [4, 3, 1] {
        worker.ack(id).unwrap();
    }
    checkpoints.push(soon(feed.next()).await.unwrap().unwrap());
    _ = writer.publish(numbered("a", 5)).await.unwrap();
    deliver(&mut feed, &mut worker).await;
    reader.abort().await;

    for (first, checkpoint) in (1..).zip(checkpoints) {
        let reader = up(node(2, &station)).await;
        let mut facts = subscribe(&reader, open("a").resume_from(&checkpoint).unwrap()).await;
        let mut replayed = Vec::new();
        while replayed.last() != Some(&5) {
            if let Item::Fact(fact) = soon(facts.next()).await.unwrap() {
                replayed.push(number(&fact));
            }
        }
        assert_eq!(replayed, Vec::from_iter(first..=5));
        reader.abort().await;
    }
}

#[tokio::test]
async fn a_failed_fact_holds_the_position_until_it_is_skipped() {
    let station = station().start().await.unwrap();
    let node = up(node(2, &station)).await;
    let (mut feed, topic) = feed(&node).await;
    soon(feed.next()).await.unwrap();
    _ = node.publish(numbered("a", 7)).await.unwrap();
    for _ in 0..2 {
        let error = soon(feed.next()).await.unwrap_err();
        assert_eq!(error.outcome, Outcome::Nack(NackReason::NoSubscribers));
    }
    let mut worker = topic.join("g").unwrap();
    feed.retry();
    let retried = deliver(&mut feed, &mut worker).await;
    worker.reject(retried.id, "invalid").unwrap();
    assert_eq!(number(&soon(feed.next()).await.unwrap_err().fact), 7);
    feed.skip();
    assert!(soon(feed.next()).await.unwrap().is_some());

    topic.close();
    _ = node.publish(numbered("a", 8)).await.unwrap();
    let error = soon(feed.next()).await.unwrap_err();
    assert_eq!((error.outcome, feed.passed()), (Outcome::Closed, 1));
}

#[tokio::test]
async fn every_worker_sees_the_subscriptions_notices() {
    let station = station().start().await.unwrap();
    let node = up(node(2, &station)).await;
    let (mut feed, topic) = feed(&node).await;
    let workers = [topic.join("g"), topic.join("g"), topic.subscribe()];
    node.abort().await;
    while soon(feed.next()).await.unwrap().is_some() {}
    for worker in workers {
        let mut worker = worker.unwrap();
        let event = match worker.try_recv().unwrap() {
            Event::Notice(notice) if *notice == Notice::CaughtUp => worker.try_recv().unwrap(),
            event => event,
        };
        assert!(matches!(event, Event::Notice(notice) if matches!(*notice, Notice::Ended { .. })));
    }
}

pub(crate) const TWO_TOPICS: &str = "
topics:
  a: {policies: {ack_propagation: {mode: auto}}}
  b: {policies: {ack_propagation: {mode: auto}, balanced: {queue_capacity: 1}}}
exporters: {to_a: {config: {topic: a}}, to_b: {config: {topic: b}}}
receivers:
  from_a: {config: {topic: a, subscription: {mode: balanced, group: relay}}}
  from_b: {config: {topic: b, subscription: {mode: balanced, group: relay}}}
routes:
  ab: {from: {receiver: from_a}, to: {exporter: to_b}}
";
const OUTBOUND: &str = "  out: {from: {receiver: from_b}, to: {publisher: suite/out}}";
pub(crate) const INBOUND: &str = "  in: {from: {subscription: suite/in}, to: {exporter: to_a}}\n";

pub(crate) async fn start(wiring: &Wiring<Delivery>, node: &Node) -> Routes {
    let started = Routes::start(wiring, node, |_, realm, filter| {
        Ok(Subscribe::new(realm, filter, Sources::Open))
    });
    started.await.unwrap()
}

#[tokio::test]
async fn answers_travel_upstream_while_the_destination_is_full() {
    let wiring = wiring::<u64>(TWO_TOPICS);
    let mut routes = Routes::local(&wiring).unwrap();
    let mut worker = wiring.global["from_b"].subscribe().unwrap();
    let source = wiring.global["a"].topic();
    let publisher = source.tracked(Tracking::default());
    let [mut one, two, ..] = [1, 2, 3, 4].map(|n| publisher.try_publish(n).unwrap());
    for n in [1, 2] {
        assert_eq!(message(&mut worker).await.payload, n);
    }
    worker.ack(2).unwrap();
    assert_eq!(soon(two).await, Outcome::Ack);
    assert_eq!(one.blocking_wait(Duration::ZERO), None);
    worker.reject(1, "invalid").unwrap();
    assert_eq!(
        soon(one).await,
        Outcome::Nack(NackReason::Rejected("invalid".into()))
    );

    source.close();
    for id in [3, 4] {
        message(&mut worker).await;
        worker.ack(id).unwrap();
    }
    let ended = status(&mut routes, "routes.ab", |route| route.ended).await;
    assert_eq!((ended.forwarded, ended.failed), (3, 1));
}

#[tokio::test]
async fn a_lagging_route_tells_its_destination() {
    let wiring = wiring::<u64>(&TWO_TOPICS.replacen("mode: balanced, group: relay", "", 1));
    let routes = Routes::local(&wiring).unwrap();
    let mut worker = wiring.global["from_b"].subscribe().unwrap();
    for n in 0..130 {
        wiring.global["a"].topic().try_publish(n).unwrap();
    }
    let Some(Event::Notice(notice)) = soon(worker.recv()).await else {
        panic!("expected a notice")
    };
    assert!(matches!(*notice, Notice::Lagged { missed: 2, .. }));
    let next = message(&mut worker).await;
    assert_eq!((next.payload, next.tracked), (2, false));
    assert_eq!(routes.status()["routes.ab"].failed, 2);
}

#[tokio::test]
async fn a_fact_crosses_two_topics_and_its_publication_moves_the_position() {
    let wiring = wiring(&[TWO_TOPICS, INBOUND, OUTBOUND].concat());
    let refused = Routes::local(&wiring).unwrap_err().to_string();
    assert!(refused.starts_with("routes.in: "), "{refused}");
    let station = station().start().await.unwrap();
    let (router, peer) = (up(node(2, &station)).await, up(node(3, &station)).await);
    let mut output = subscribe(&peer, open("suite/out")).await;
    let mut routes = start(&wiring, &router).await;
    let before = status(&mut routes, "routes.in", |route| route.checkpoint.is_some()).await;
    _ = peer.publish(numbered("suite/in", 7)).await.unwrap();
    let copy = fact(&mut output).await;
    assert_eq!((number(&copy), copy.publisher()), (7, router.id()));
    let after = status(&mut routes, "routes.in", |route| route.forwarded == 1).await;
    assert_ne!(after.checkpoint, before.checkpoint);
    router.abort().await;
    // `CaughtUp` comes first.
    let out = status(&mut routes, "routes.out", |route| route.notices == 2).await;
    assert!(matches!(*out.last_notice.unwrap(), Notice::Ended { .. }));
}

#[tokio::test]
async fn a_rejected_fact_stops_its_route_unless_the_route_skips() {
    let station = station().start().await.unwrap();
    let node = up(node(2, &station)).await;
    for policy in ["stop", "skip"] {
        let inbound = INBOUND.replace("to:", &format!("on_failure: {policy}, to:"));
        let wiring = wiring(&[TWO_TOPICS, &inbound].concat());
        let mut routes = start(&wiring, &node).await;
        let mut worker = wiring.global["from_b"].subscribe().unwrap();
        _ = node.publish(numbered("suite/in", 7)).await.unwrap();
        message(&mut worker).await;
        worker.reject(1, "invalid").unwrap();
        let route = status(&mut routes, "routes.in", |route| route.failed == 1).await;
        assert_eq!(route.ended, policy == "stop");
        assert!(route.last_error.unwrap().contains("invalid"));
    }
}

#[tokio::test]
async fn a_skipping_route_holds_its_position_when_a_later_destination_is_unavailable() {
    let station = station().start().await.unwrap();
    let node = up(node(2, &station)).await;
    let inbound = INBOUND.replace("to:", "on_failure: skip, to:");
    let base = [TWO_TOPICS, &inbound].concat();
    let base = base.replace("policies: {", "policies: {redelivery: {delay: 1ms}, ");
    let impatient = base.replace("}, balanced: {queue_capacity: 1}", ", timeout: 1ms}");
    for (cause, relay, yaml) in [
        ("closed", "routes.ab", base.clone()),
        ("timed out", "routes.ab", impatient),
        ("NoSubscriber", "routes.out", base + OUTBOUND),
    ] {
        let wiring = wiring(&yaml);
        let mut routes = start(&wiring, &node).await;
        let mut hung = wiring.global["from_b"].subscribe().unwrap();
        if cause == "closed" {
            wiring.global["b"].topic().close();
        } else if cause == "timed out" {
            tokio::spawn(async move { while hung.recv().await.is_some() {} });
        }
        let before = status(&mut routes, "routes.in", |route| route.checkpoint.is_some()).await;
        _ = node.publish(numbered("suite/in", 7)).await.unwrap();
        // Nine attempts would use up both topics.
        let retrying = status(&mut routes, relay, |route| route.failed > 9).await;
        assert!(retrying.last_error.unwrap().contains(cause), "{cause}");
        let after = &routes.status()["routes.in"];
        assert_eq!(
            (after.forwarded, after.failed, after.ended),
            (0, 0, false),
            "{cause}"
        );
        assert_eq!(after.checkpoint, before.checkpoint);
    }
}

#[tokio::test]
async fn a_route_never_publishes_a_sealed_fact() {
    let station = station().start().await.unwrap();
    let keys = SharedKeys::new(
        realm(),
        "suite/acme",
        SealPolicy::Required,
        60_000,
        &[9; 32],
    );
    let node = up(node(2, &station).resolver(StaticResolver::new().group(keys.unwrap()))).await;
    let group = node.join_group(Group::new(realm(), "suite/acme")).unwrap();
    let mut facts = subscribe(&node, open("suite/acme/a").group(group)).await;
    _ = node
        .publish(numbered("suite/acme/a", 7).group(group))
        .await
        .unwrap();

    let wiring = wiring(&[TWO_TOPICS, OUTBOUND].concat());
    let _routes = start(&wiring, &node).await;
    let receipt = wiring.global["a"].publish(fact(&mut facts).await).await;
    let outcome = soon(receipt.unwrap().unwrap()).await;
    assert!(matches!(outcome, Outcome::Nack(NackReason::Rejected(_))));
}
