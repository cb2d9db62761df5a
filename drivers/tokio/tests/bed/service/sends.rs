//! How long `finish` waits for the calls of `send` that have begun before it.

use std::pin::pin;

use tidings::Accepted;
use tidings_tokio::testbed::{Bed, Host, Setup, Testbed};
use tidings_tokio::{Node, NodeError};
use tokio::time::{Duration, Instant};

use crate::{ORDERS, folder, open, private_bed, sleep_ms};

/// Polls a future once, as a `select!` does whose other branch then wins.
async fn begin(send: impl Future) {
    tokio::select! {
        biased;
        _ = send => panic!("the call has ended at once"),
        () = std::future::ready(()) => {}
    }
}

async fn time_finish(node: &Node) -> Duration {
    let began = Instant::now();
    node.finish().await.unwrap();
    began.elapsed()
}

fn open_bed(seed: u64) -> (Bed, Host) {
    let bed = Bed::new(Setup::open().keep("demo", Duration::from_secs(3600)), seed);
    let host = bed.with(Testbed::add_node);
    (bed, host)
}

#[tokio::test(start_paused = true)]
async fn finish_does_not_wait_for_a_send_to_an_outbox_that_nobody_polls() {
    let ((bed, host), folder) = (open_bed(0), folder());
    let node = Node::open(bed.node_with_outbox(host, folder.path()).unwrap());
    let node = node.await.unwrap();
    let mut send = pin!(node.send(ORDERS, &1));
    begin(send.as_mut()).await;
    assert!(time_finish(&node).await <= Duration::from_millis(500));
    assert_eq!(send.await.unwrap(), Accepted::Stored);
}

#[tokio::test(start_paused = true)]
async fn finish_waits_for_a_send_that_lacks_keys_even_if_nobody_polls_it() {
    for is_polled in [false, true] {
        let bed = private_bed(0);
        let host = bed.invite("pump");
        bed.with(|bed| bed.delay(bed.distributor(), Duration::from_secs(1)));
        let node = open(&bed, host).await;
        let mut send = pin!(node.send(ORDERS, &1));
        begin(send.as_mut()).await;
        let (sent, took) = if is_polled {
            tokio::join!(send, time_finish(&node))
        } else {
            let took = time_finish(&node).await;
            (send.await, took)
        };
        assert!(sent.is_ok() && took > Duration::from_secs(1), "{took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn finish_does_not_wait_for_a_send_that_was_cancelled() {
    let (bed, host) = open_bed(0);
    let node = open(&bed, host).await;
    node.send(ORDERS, &0).await.unwrap();
    bed.with(|bed| bed.cut(host));
    begin(node.send(ORDERS, &1)).await;
    assert!(time_finish(&node).await <= Duration::from_millis(500));
}

#[tokio::test(start_paused = true)]
async fn finish_waits_at_most_five_seconds_for_a_send_without_a_link() {
    let (bed, host) = open_bed(0);
    let node = open(&bed, host).await;
    bed.with(|bed| bed.cut(host));
    let (sent, took) = tokio::join!(biased; node.send(ORDERS, &1), time_finish(&node));
    assert!(matches!(sent, Err(NodeError::NotAccepted(_))), "{sent:?}");
    assert!((4500..=5000).contains(&took.as_millis()), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn finish_dials_each_second_while_it_waits_for_a_send() {
    for seed in 0..10 {
        let (bed, host) = open_bed(seed);
        let node = open(&bed, host).await;
        bed.with(|bed| bed.cut(host));
        // The pauses between dials grow to 8 s.
        sleep_ms(60_000).await;
        let restore = async {
            sleep_ms(3_100).await;
            bed.with(|bed| bed.restore(host));
        };
        let (sent, ..) = tokio::join!(biased; node.send(ORDERS, &1), time_finish(&node), restore);
        assert!(sent.is_ok(), "seed {seed}: {sent:?}");
    }
}
