//! A stream at its size.

use std::time::Duration;

use async_nats::jetstream::stream::DiscardPolicy;
use tidings::code::PublishRefusal;
use tidings::{Outcome, Publish};
use tidings_tokio::Node;

use crate::backbone::nats::{Nats, log_stream};
use crate::backbone::nodes::{connect, fact, publish, read_three, read_until, realm, subscribe};
use crate::backbone::watched::Watched;
use crate::common::avoid_midnight;

const NOT_STORED: Outcome = Outcome::Refused(PublishRefusal::NotStored);
const FOREVER: [&str; 2] = ["--keep=demo=forever", "--keep-bytes=1MiB"];

async fn send_large(node: &Node) -> Outcome {
    let large = Publish::new(realm(), "demo/large", &"x".repeat(100_000)).unwrap();
    node.publish(large).await.unwrap()
}

async fn is_routed(node: &Node) -> bool {
    matches!(send_large(node).await, Outcome::Routed { .. })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_refusing_stream_evicts_nothing_and_stays_unhealthy_until_it_has_room() {
    let Some(nats) = Nats::start("") else { return };
    avoid_midnight();
    let station = Watched::start(&nats.url(), &FOREVER);
    assert!(!station.log().contains("keep_full"));
    let (_, resume) = read_three(&station).await;
    let node = connect(&station).await;
    publish(&node, 3..5).await;
    let mut stored = 0;
    while is_routed(&node).await {
        stored += 1;
        assert!(stored <= 10);
    }
    station.reports("is full");

    // The station's own empty entries still fit.
    for _ in 0..15 {
        assert_eq!(node.publish(fact(5)).await.unwrap(), NOT_STORED);
        assert!(!station.is_healthy());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let mut reader = subscribe(&station, resume).await;
    assert_eq!(read_until(&mut reader, "4").await, "resumed 3 4");

    nats.edit(&log_stream(), |config| config.max_bytes *= 2)
        .await;
    station.reports("200 OK");
    assert!(is_routed(&node).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stream_that_evicted_by_default_goes_on_doing_so_only_if_it_is_full() {
    for (count, discard, decision) in [
        (5, DiscardPolicy::New, "now refuses"),
        (12, DiscardPolicy::Old, "is full already"),
    ] {
        let Some(nats) = Nats::start("") else { return };
        // A realm that is not kept has the stream that release 0.1.9 gave to every realm.
        let unkept = Watched::start(&nats.url(), &["--keep-bytes=1MiB"]);
        let node = connect(&unkept).await;
        for _ in 0..count {
            assert!(is_routed(&node).await);
        }
        Watched::start(&nats.url(), &["--keep=demo"]).logs(decision);
        assert_eq!(nats.config(&log_stream()).await.discard, discard);

        // The decision stands when the stream has room.
        let larger = ["--keep=demo", "--keep-bytes=8MiB"];
        for _ in 0..2 {
            assert!(
                !Watched::start(&nats.url(), &larger)
                    .log()
                    .contains("keep_full")
            );
        }
        assert_eq!(nats.config(&log_stream()).await.discard, discard);
    }
}
