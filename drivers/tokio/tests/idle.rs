//! Detects busy loops. This test has its own binary, because it measures the process's CPU time.
#![cfg(target_os = "linux")]

mod common;

use std::time::Duration;

use common::creditless::CreditlessStation;
use common::{fact, key, node, number, numbered, open, station, subscribe, until, up};
use tidings::OnFull;
use tidings_tokio::Node;

/// Processor time of this process so far, in ticks of 10 ms.
fn ticks() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    // The process name may contain spaces. User and system time are fields 12 and 13 after it.
    let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
    fields
        .skip(11)
        .take(2)
        .map(|field| field.parse::<u64>().unwrap())
        .sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_paused_lonely_and_closed_nodes_cost_no_time() {
    let station = station().start().await.unwrap();
    let mut streams = Vec::new();
    for part in 10..30 {
        let reader = up(node(part, &station)).await;
        streams.push(subscribe(&reader, open("idle/topic")).await);
    }
    let pausing = || open("idle/paused").on_full(OnFull::Pause).queue_capacity(4);
    // A node whose link is paused by a full queue.
    let mut creditless = CreditlessStation::start();
    let builder = Node::builder(key(6)).station(&creditless.address());
    let mut paused = subscribe(&up(builder.unwrap()).await, pausing()).await;
    creditless.send("idle/paused", 0..4);
    until("the queue is full", || paused.status().unwrap().queued >= 4);
    creditless.send("idle/paused", 4..50);
    creditless.ping();
    // A node that withholds credit.
    let mut full = subscribe(&up(node(2, &station)).await, pausing()).await;
    let writer = up(node(3, &station)).await;
    for n in 0..50 {
        _ = writer
            .try_publish(numbered("idle/paused", n))
            .unwrap()
            .await;
    }
    // A node without a reachable station, and a closed node.
    let lonely = Node::builder(key(4))
        .station(&common::closed_address())
        .unwrap()
        .start()
        .unwrap();
    let closed = up(node(5, &station)).await;
    closed.close().await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    let before = ticks();
    tokio::time::sleep(Duration::from_secs(3)).await;
    let spent = ticks() - before;
    assert!(spent < 30, "{spent} ticks of 300 were spent on nothing");
    assert!(!creditless.has_pong(), "the link is paused");
    for n in 0..50 {
        assert_eq!(number(&fact(&mut paused).await), n);
        assert_eq!(number(&fact(&mut full).await), n);
    }
    // A driver retries the link when a reader finds its queue empty.
    let polled = tokio::time::timeout(Duration::from_millis(10), paused.next());
    assert!(polled.await.is_err());
    until("the link runs again", || creditless.has_pong());
    drop((lonely, closed, streams));
}
