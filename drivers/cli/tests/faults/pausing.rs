//! A library node whose subscription pauses, at a station in another process.

use std::ops::Range;
use std::time::Duration;

use tidings::call::Call;
use tidings::{Item, Notice, OnFull, Outcome, Publish, RealmId, Refusal, Sources, Subscribe};
use tidings_tokio::{Node, Subscription, generate_key};
use tokio::time::{sleep, timeout};

use crate::common::{Station, TIMEOUT, folder};

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

async fn connect(station: &Station) -> Node {
    let builder = Node::builder(generate_key().unwrap());
    let node = builder.station(&station.address).unwrap().start().unwrap();
    node.connected(1, TIMEOUT).await.unwrap();
    node
}

async fn subscribe(node: &Node, filter: &str, on_full: OnFull) -> Subscription {
    let request = Subscribe::new(realm(), filter, Sources::Open).on_full(on_full);
    let mut subscription = node.subscribe(request).unwrap();
    subscription.wait_accepted(1, TIMEOUT).await.unwrap();
    subscription
}

async fn publish(node: &Node, numbers: Range<u64>) {
    let mut outcomes = Vec::new();
    for number in numbers {
        let request = || Publish::new(realm(), "demo/a", &number).unwrap();
        loop {
            match node.try_publish(request()) {
                Ok(outcome) => break outcomes.push(outcome),
                Err(refused) => assert_eq!(refused.reason, Refusal::WouldBlock),
            }
            node.ready_to_publish().await;
        }
    }
    for outcome in outcomes {
        let outcome = outcome.await;
        assert!(matches!(outcome, Outcome::Routed { .. }), "{outcome:?}");
    }
}

async fn expect(subscription: &mut Subscription, numbers: Range<u64>) {
    for number in numbers {
        let mut item = timeout(TIMEOUT, subscription.next()).await.unwrap();
        if matches!(&item, Some(Item::Notice(notice)) if **notice == Notice::CaughtUp) {
            item = timeout(TIMEOUT, subscription.next()).await.unwrap();
        }
        match item {
            Some(Item::Fact(fact)) => assert_eq!(fact.decode::<u64>().unwrap(), number),
            other => panic!("expected {number}, got {other:?}"),
        }
    }
}

/// In each of 60 rounds, the node publishes, calls, and reads an overlapping subscription.
async fn pause_for(station: Station, round: Duration, per_round: u64) {
    let (node, target) = (connect(&station).await, connect(&station).await);
    let service = target.serve(realm(), "echo", TIMEOUT).await.unwrap();
    tokio::spawn(async move {
        while let Some(call) = service.next().await {
            let body = call.body().to_vec();
            call.reply(body).unwrap();
        }
    });
    let mut paused = subscribe(&node, "demo/a", OnFull::Pause).await;
    let mut overlapping = subscribe(&node, "demo/*", OnFull::Lag).await;
    for first in (0..60).map(|index| index * per_round) {
        publish(&node, first..first + per_round).await;
        expect(&mut overlapping, first..first + per_round).await;
        let call = Call::new(realm(), target.id(), "echo", "hello");
        assert_eq!(node.call(&call).await.unwrap(), b"hello");
        sleep(round).await;
    }
    let queued = paused.status().unwrap().queued as u64;
    assert!(queued < 30 * per_round, "{queued} facts are queued");
    expect(&mut paused, 0..60 * per_round).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_paused_subscription_holds_back_nothing_else_on_its_node() {
    pause_for(Station::start(&[]), Duration::ZERO, 60).await;
}

#[tokio::test]
#[ignore = "pauses for a minute"]
async fn a_pause_of_a_minute_loses_nothing_within_the_ring() {
    pause_for(Station::start(&[]), Duration::from_secs(1), 150).await;
}

#[tokio::test]
#[ignore = "pauses for a minute"]
async fn a_pause_of_a_minute_loses_nothing_in_a_kept_realm() {
    let data = folder("pausing").display().to_string();
    let station = Station::start(&["--data", &data, "--keep", "demo=1d"]);
    pause_for(station, Duration::from_secs(1), 1000).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_slow_node_that_publishes_to_its_own_topic_gets_everything() {
    const FACTS: u64 = 5000;
    let station = Station::start(&["--ring", "100"]);
    let node = connect(&station).await;
    let mut own = subscribe(&node, "demo/a", OnFull::Pause).await;
    let read_slowly = async {
        for first in (0..FACTS).step_by(250) {
            sleep(Duration::from_millis(100)).await;
            expect(&mut own, first..first + 250).await;
        }
    };
    tokio::join!(publish(&node, 0..FACTS), read_slowly);
}
