//! Routes behind a subscription, under backlogs, outages, lags and failing workers.

use std::time::Duration;

use tidings::{Delivery, Notice, Sources, Subscribe};
use tidings_tokio::hub::config::Wiring;
use tidings_tokio::hub::{Event, Feed, Hub, Message, Routes, Subscription, TopicOptions, Tracking};
use tidings_tokio::{Node, StationServer};
use tokio::time::{sleep, timeout};

use crate::common::{fact, node, number, numbered, open, station, subscribe, up};
use crate::hub::{soon, start, status, wiring};

const ONE_TOPIC: &str = "
topics: {t: {policies: {ack_propagation: {mode: auto}}}}
exporters: {to_t: {config: {topic: t}}}
receivers: {from_t: {config: {topic: t, subscription: {mode: balanced, group: g}}}}
routes:
  in: {from: {subscription: suite/in}, to: {exporter: to_t}}
";

async fn network() -> (StationServer, Node, Node) {
    let station = station().start().await.unwrap();
    let (router, peer) = (up(node(2, &station)).await, up(node(3, &station)).await);
    (station, router, peer)
}

async fn publish(node: &Node, numbers: impl IntoIterator<Item = u64>) {
    for n in numbers {
        _ = node.publish(numbered("suite/in", n)).await.unwrap();
    }
}

/// The next message, after any notices.
async fn job(worker: &mut Subscription<Delivery>) -> Message<Delivery> {
    loop {
        if let Event::Message(message) = soon(worker.recv()).await.unwrap() {
            return message;
        }
    }
}

async fn process(worker: &mut Subscription<Delivery>) -> u64 {
    let message = job(worker).await;
    worker.ack(message.id).unwrap();
    number(&message.payload)
}

async fn restart(
    routes: &mut Routes,
    name: &str,
    wiring: &Wiring<Delivery>,
    node: &Node,
) -> Result<(), String> {
    let restarted = routes.restart(name, wiring, node, |_, _, filter| Ok(open(filter)));
    restarted.await.map_err(|error| error.to_string())
}

async fn first_replayed(node: &Node, checkpoint: &[u8]) -> u64 {
    let mut facts = subscribe(node, open("suite/in").resume_from(checkpoint).unwrap()).await;
    loop {
        if let tidings::Item::Fact(fact) = soon(facts.next()).await.unwrap() {
            return number(&fact);
        }
    }
}

#[tokio::test]
async fn acknowledged_facts_move_the_checkpoint_inside_a_burst() {
    let (station, router, peer) = network().await;
    let wiring = wiring(ONE_TOPIC);
    let mut routes = start(&wiring, &router).await;
    publish(&peer, 1..=200).await;
    let mut worker = wiring.global["from_t"].subscribe().unwrap();
    for n in 1..=87 {
        assert_eq!(process(&mut worker).await, n);
    }
    let route = status(&mut routes, "routes.in", |route| route.forwarded == 87).await;
    let successor = up(node(4, &station)).await;
    let first = first_replayed(&successor, &route.checkpoint.unwrap()).await;
    assert!((70..=88).contains(&first), "{first}");
}

#[tokio::test]
async fn a_route_waits_for_workers_beyond_its_timeout() {
    let (_station, router, peer) = network().await;
    let wiring = wiring(&ONE_TOPIC.replace("auto", "auto, timeout: 200ms"));
    let mut routes = start(&wiring, &router).await;
    publish(&peer, 1..=2).await;
    sleep(Duration::from_millis(600)).await;
    let mut worker = wiring.global["from_t"].subscribe().unwrap();
    assert_eq!(process(&mut worker).await, 1);
    job(&mut worker).await;
    let route = status(&mut routes, "routes.in", |route| route.ended).await;
    assert_eq!((route.forwarded, route.failed), (1, 1));
    assert!(route.last_error.unwrap().contains("timed out"));
}

#[tokio::test]
async fn a_route_outlasts_the_absence_of_its_destinations_reader() {
    let (_station, router, peer) = network().await;
    let outbound = "  out: {from: {receiver: from_t}, to: {publisher: suite/out}}";
    let wiring = wiring(&[ONE_TOPIC, outbound].concat());
    let mut routes = start(&wiring, &router).await;
    publish(&peer, [7]).await;
    status(&mut routes, "routes.out", |route| route.failed >= 4).await;
    let mut output = subscribe(&peer, open("suite/out")).await;
    assert_eq!(number(&fact(&mut output).await), 7);
    let route = status(&mut routes, "routes.in", |route| route.forwarded == 1).await;
    assert_eq!((route.failed, route.ended), (0, false));
}

#[tokio::test]
async fn a_fact_that_ends_its_workers_is_skipped_after_its_attempts() {
    let (_station, router, peer) = network().await;
    let skipping = ONE_TOPIC.replace("to: {", "on_failure: skip, to: {");
    let two_hops = [
        crate::hub::TWO_TOPICS,
        &crate::hub::INBOUND.replace("to:", "on_failure: skip, to:"),
    ];
    for (yaml, receiver, attempts) in [(skipping, "from_t", 3), (two_hops.concat(), "from_b", 9)] {
        let wiring: Wiring<Delivery> = wiring(&yaml);
        let mut routes = start(&wiring, &router).await;
        let worker = || wiring.global[receiver].subscribe().unwrap();
        publish(&peer, [13]).await;
        for _ in 0..attempts {
            assert_eq!(number(&job(&mut worker()).await.payload), 13);
        }
        publish(&peer, [14]).await;
        assert_eq!(process(&mut worker()).await, 14);
        let route = status(&mut routes, "routes.in", |route| route.forwarded == 1).await;
        assert_eq!((route.failed, route.ended), (1, false));
    }
}

#[tokio::test]
async fn a_departing_broadcast_subscriber_makes_no_route_skip() {
    let (_station, router, peer) = network().await;
    let yaml = ONE_TOPIC.replace("to: {", "on_failure: skip, to: {");
    let wiring = wiring(&yaml.replace("mode: balanced, group: g", ""));
    let mut listener = wiring.global["from_t"].subscribe().unwrap();
    let mut routes = start(&wiring, &router).await;
    publish(&peer, [7]).await;
    job(&mut listener).await;
    drop(listener);
    status(&mut routes, "routes.in", |route| route.ended).await;
}

#[tokio::test]
async fn a_busy_route_leaves_its_backlog_at_the_station() {
    let (_station, router, peer) = network().await;
    let wiring = wiring(&ONE_TOPIC.replace("auto", "auto, max_in_flight: 2"));
    let started = Routes::start(&wiring, &router, |_, realm, filter| {
        Ok(Subscribe::new(realm, filter, Sources::Open).queue_capacity(4))
    });
    let routes = started.await.unwrap();
    publish(&peer, 1..=600).await;
    // The node's link still runs.
    let mut marker = subscribe(&router, open("suite/marker")).await;
    _ = peer.publish(numbered("suite/marker", 0)).await.unwrap();
    fact(&mut marker).await;

    let mut worker = wiring.global["from_t"].subscribe().unwrap();
    for n in 1..=600 {
        assert_eq!(process(&mut worker).await, n);
    }
    assert_eq!(routes.status()["routes.in"].failed, 0);
}

#[tokio::test]
async fn a_lag_ends_the_route_and_a_restart_recovers_the_facts() {
    let (_station, router, peer) = network().await;
    let wiring = wiring(&ONE_TOPIC.replace("auto", "auto, max_in_flight: 2"));
    let started = Routes::start(&wiring, &router, |_, realm, filter| {
        let request = Subscribe::new(realm, filter, Sources::Open).queue_capacity(4);
        Ok(request.on_full(tidings::OnFull::Lag))
    });
    let mut routes = started.await.unwrap();
    publish(&peer, 1..=20).await;
    // The marker arrives behind the facts.
    let mut marker = subscribe(&router, open("suite/marker")).await;
    _ = peer.publish(numbered("suite/marker", 0)).await.unwrap();
    fact(&mut marker).await;

    let mut worker = wiring.global["from_t"].subscribe().unwrap();
    assert_eq!(
        [process(&mut worker).await, process(&mut worker).await],
        [1, 2]
    );
    let route = status(&mut routes, "routes.in", |route| route.ended).await;
    assert!(route.failed > 0 && route.last_error.unwrap().contains("OnFull::Pause"));
    assert!(matches!(*route.last_notice.unwrap(), Notice::Lagged { .. }));
    assert!(!routes.changed().await || !routes.changed().await);

    restart(&mut routes, "routes.in", &wiring, &peer)
        .await
        .unwrap();
    for n in 3..=20 {
        assert_eq!(process(&mut worker).await, n);
    }
}

#[tokio::test]
async fn a_restarted_route_continues_with_the_fact_that_ended_it() {
    let (_station, router, peer) = network().await;
    let wiring = wiring(ONE_TOPIC);
    let mut routes = start(&wiring, &router).await;
    let mut worker = wiring.global["from_t"].subscribe().unwrap();
    publish(&peer, 1..=2).await;
    assert_eq!(process(&mut worker).await, 1);
    let second = job(&mut worker).await;
    worker.reject(second.id, "not yet").unwrap();
    status(&mut routes, "routes.in", |route| route.ended).await;
    publish(&peer, [3]).await;

    let error = restart(&mut routes, "in", &wiring, &router).await;
    assert!(error.unwrap_err().contains("unknown"));
    restart(&mut routes, "routes.in", &wiring, &router)
        .await
        .unwrap();
    let error = restart(&mut routes, "routes.in", &wiring, &peer)
        .await
        .unwrap_err();
    assert!(error.contains("still runs"), "{error}");
    assert_eq!(
        [process(&mut worker).await, process(&mut worker).await],
        [2, 3]
    );
    let route = status(&mut routes, "routes.in", |route| route.forwarded == 3).await;
    assert_eq!((route.failed, route.ended), (1, false));
}

#[tokio::test]
async fn a_route_reports_a_gap_and_continues() {
    let (_station, router, _) = network().await;
    let (other, earlier, _) = network().await;
    let checkpoint = subscribe(&earlier, open("suite/in").committing())
        .await
        .checkpoint();
    // Both stations have one key, so the router meets a restarted station.
    drop(other);
    let wiring = wiring(ONE_TOPIC);
    let started = Routes::start(&wiring, &router, |_, _, filter| {
        Ok(open(filter).resume_from(checkpoint.as_ref().unwrap())?)
    });
    let mut routes = started.await.unwrap();
    let route = status(&mut routes, "routes.in", |route| route.failed > 0).await;
    assert!(!route.ended && route.last_error.unwrap().starts_with("gap: "));
}

#[tokio::test]
async fn no_checkpoint_of_a_feed_passes_a_lag() {
    let (_station, router, peer) = network().await;
    let topic = Hub::new().create("t", TopicOptions::default()).unwrap();
    let mut worker = topic.join("g").unwrap();
    let lagging = open("suite/in").on_full(tidings::OnFull::Lag);
    let facts = subscribe(&router, lagging.committing().queue_capacity(4)).await;
    let mut feed = Feed::new(facts, &topic, Tracking::default()).checkpoint_every(Duration::ZERO);
    soon(feed.next()).await.unwrap();
    let mut marker = subscribe(&router, open("suite/marker")).await;
    publish(&peer, 1..=20).await;
    _ = peer.publish(numbered("suite/marker", 0)).await.unwrap();
    fact(&mut marker).await;
    tokio::select! {
        passed = feed.next() => panic!("{passed:?}"),
        () = async { while process(&mut worker).await < 20 {} } => {}
    }
    assert!(
        timeout(Duration::from_millis(100), feed.next())
            .await
            .is_err()
    );
    assert!((1..20).contains(&feed.passed()));
}

#[tokio::test]
async fn a_feed_takes_one_job_for_each_free_worker() {
    let (_station, router, peer) = network().await;
    let topic = Hub::new().create("t", TopicOptions::default()).unwrap();
    let [mut slow, mut quick] = [(); 2].map(|()| topic.join("g").unwrap());
    let jobs = subscribe(&router, open("suite/in").worker()).await;
    let mut feed = Feed::new(jobs, &topic, Tracking::default());
    tokio::spawn(async move { while feed.next().await.unwrap().is_some() {} });
    let send = async |n| peer.publish(numbered("suite/in", n).one()).await.unwrap();
    assert!(send(1).await.accepted().is_ok());
    let _held = job(&mut slow).await;
    for n in 2..5 {
        assert!(send(n).await.accepted().is_ok());
        assert_eq!(process(&mut quick).await, n);
    }
    assert!(send(5).await.accepted().is_ok());
    assert!(timeout(Duration::from_millis(300), send(6)).await.is_err());
}
