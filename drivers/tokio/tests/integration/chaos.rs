//! Stations restart one at a time under load, without losses or duplicates.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::common::{TIMEOUT, key, number, numbered, open};
use tidings::code::GapReason;
use tidings::{Item, Notice, Outcome, Refusal};
use tidings_suite::help::reserve_port;
use tidings_tokio::{Node, StationServer};

async fn start(part: u8, at: &str) -> StationServer {
    let builder = StationServer::builder(key(part)).listen(at).unwrap();
    builder.start().await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stations_that_die_in_turn_lose_nothing() {
    const DEATHS: u8 = 6;
    let ports = [reserve_port(), reserve_port()];
    let at = ports.each_ref().map(|(at, _)| at.to_string());
    let mut stations = [start(1, &at[0]).await, start(2, &at[1]).await];
    let both = |part| {
        let builder = Node::builder(key(part))
            .station(&stations[0].address())
            .unwrap();
        builder
            .station(&stations[1].address())
            .unwrap()
            .start()
            .unwrap()
    };
    let (reader, writer) = (both(3), both(4));
    reader.connected(2, TIMEOUT).await.unwrap();
    writer.connected(2, TIMEOUT).await.unwrap();
    let mut facts = reader.subscribe(open("chaos/facts")).unwrap();
    facts.wait_accepted(2, TIMEOUT).await.unwrap();
    let mut watch = reader.subscribe(open("chaos/none")).unwrap();

    let over = Arc::new(AtomicBool::new(false));
    let publishing = tokio::spawn({
        let (writer, over) = (writer.clone(), Arc::clone(&over));
        async move {
            let mut published = 0;
            while !over.load(Ordering::SeqCst) {
                match writer.publish(numbered("chaos/facts", published)).await {
                    Ok(outcome) => {
                        assert!(matches!(outcome, Outcome::Routed { .. }), "{outcome:?}");
                        published += 1;
                    }
                    Err(refused) => assert_eq!(refused.reason, Refusal::NoStation),
                }
            }
            published
        }
    });
    let reading = tokio::spawn(async move {
        let mut expected = 0;
        loop {
            // The stations are independent, so a crash is reported as a possible gap.
            let item = facts.next().await.expect("the stream goes on");
            let fact = match item {
                Item::Fact(fact) => fact,
                item if crate::common::is_caught_up(&item) => continue,
                Item::Notice(notice) => {
                    let expired = GapReason::Expired;
                    assert!(
                        matches!(*notice, Notice::Gap { reason, .. } if reason == expired),
                        "{notice:?}"
                    );
                    continue;
                }
                other => panic!("{other:?}"),
            };
            if fact.decode::<String>().is_ok() {
                return expected;
            }
            assert_eq!(number(&fact), expected, "{fact:?}");
            expected += 1;
        }
    });
    for death in 0..DEATHS {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let dies = usize::from(death % 2);
        stations[dies].kill().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        stations[dies] = start(u8::try_from(dies).unwrap() + 1, &at[dies]).await;
        // Wait until both stations carry the subscription before the next crash.
        watch.wait_accepted(2, TIMEOUT).await.unwrap();
        reader.connected(2, TIMEOUT).await.unwrap();
        writer.connected(2, TIMEOUT).await.unwrap();
    }
    over.store(true, Ordering::SeqCst);
    let published = publishing.await.unwrap();
    let last = tidings::Publish::new(crate::common::realm(), "chaos/facts", "last").unwrap();
    _ = writer.publish(last).await.unwrap();
    assert_eq!(reading.await.unwrap(), published);
    assert!(
        published > 100,
        "{published} facts went through {DEATHS} deaths"
    );
    println!("{published} facts through {DEATHS} deaths");
}
