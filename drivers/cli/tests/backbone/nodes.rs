//! Nodes in the test's own process.

use std::ops::Range;
use std::time::Duration;

use tidings::crypto::SecretKey;
use tidings::{Item, Outcome, Publish, RealmId, Sources, Subscribe};
use tidings_tokio::{Node, Subscription, generate_key};
use tokio::time::timeout;

use crate::common::{Station, TIMEOUT};

pub(crate) fn realm() -> RealmId {
    RealmId::of_name("demo")
}

pub(crate) fn fact(number: u64) -> Publish {
    Publish::new(realm(), "demo/a", &number).unwrap()
}

pub(crate) fn request(filter: &str) -> Subscribe {
    Subscribe::new(realm(), filter, Sources::Open).committing()
}

pub(crate) async fn connect(station: &Station) -> Node {
    connect_as(station, generate_key().unwrap()).await
}

/// The node does not resend, so that a test sees each refusal.
pub(crate) async fn connect_as(station: &Station, key: SecretKey) -> Node {
    let builder = Node::builder(key).resend_for(Duration::ZERO);
    let node = builder.station(&station.address).unwrap().start().unwrap();
    node.connected(1, TIMEOUT).await.unwrap();
    node
}

pub(crate) async fn subscribe(station: &Station, request: Subscribe) -> Subscription {
    let mut subscription = connect(station).await.subscribe(request).unwrap();
    subscription.wait_accepted(1, TIMEOUT).await.unwrap();
    subscription
}

/// Publishes each number in an entry of its own.
pub(crate) async fn publish(node: &Node, numbers: Range<u64>) {
    for number in numbers {
        let outcome = node.publish(fact(number)).await.unwrap();
        assert!(
            matches!(outcome, Outcome::Routed { .. }),
            "{number}: {outcome:?}"
        );
    }
}

/// The next item other than `CaughtUp`.
pub(crate) async fn next(subscription: &mut Subscription) -> Option<Item> {
    match subscription.next().await? {
        Item::Notice(notice) if *notice == tidings::Notice::CaughtUp => subscription.next().await,
        item => Some(item),
    }
}

/// Reads up to the word `last`. A fact appears as its number, and a notice as its code. `CaughtUp`
/// appears only if it is that word.
pub(crate) async fn read_until(subscription: &mut Subscription, last: &str) -> String {
    let mut words = Vec::new();
    while words.last().is_none_or(|word| word != last) {
        words.push(match timeout(TIMEOUT, subscription.next()).await {
            Ok(Some(Item::Fact(fact))) => fact.decode::<u64>().unwrap().to_string(),
            Ok(Some(Item::Notice(notice))) => notice.code().to_string(),
            other => panic!("{other:?} after {words:?}"),
        });
    }
    words.retain(|word| word != "caught_up" || word == last);
    words.join(" ")
}

/// Reads three publications, and returns a request that resumes after them.
pub(crate) async fn read_three(station: &Station) -> (Subscription, Subscribe) {
    let mut reader = subscribe(station, request("demo/a")).await;
    publish(&connect(station).await, 0..3).await;
    assert_eq!(read_until(&mut reader, "2").await, "0 1 2");
    let resume = request("demo/a").resume_from(&reader.checkpoint().unwrap());
    (reader, resume.unwrap())
}
