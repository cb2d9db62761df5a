//! Which publications share a signature.

use tidings::tls::NodeKey;
use tidings::{Batches, Outcome};
use tidings_tokio::{Node, NodeBuilder};

use crate::common::{fact, key, number, numbered, open, station, subscribe, up};

/// Publishes a burst, checks its delivery, and returns how much of it was batch-signed.
async fn batch_signed(writer: NodeBuilder, reader: NodeBuilder, burst: u64) -> u64 {
    let station = station().start().await.unwrap();
    let reader = up(reader.station(&station.address()).unwrap()).await;
    let mut facts = subscribe(&reader, open("batch/burst")).await;
    let writer = up(writer.station(&station.address()).unwrap()).await;
    let publish = |n| writer.try_publish(numbered("batch/burst", n)).unwrap();
    let pending: Vec<_> = (0..burst).map(publish).collect();
    for (n, outcome) in (0..).zip(pending) {
        assert_eq!(outcome.await, Outcome::Routed { subscribers: 1 });
        assert_eq!(number(&fact(&mut facts).await), n);
    }
    let mut counters = station.status().counters.into_iter();
    counters
        .find(|(name, _)| *name == "batch_signed")
        .unwrap()
        .1
}

fn default(part: u8) -> NodeBuilder {
    Node::builder(key(part))
}

#[tokio::test]
async fn a_burst_is_batched_and_a_lone_publication_is_not() {
    for (burst, batched) in [(1, 0), (3, 3), (200, 200)] {
        assert_eq!(batch_signed(default(2), default(3), burst).await, batched);
    }
}

#[tokio::test]
async fn an_external_signer_signs_singly_but_receives_batches() {
    let external = || Node::builder_with_signer(NodeKey::new(key(2)));
    assert_eq!(batch_signed(external(), default(3), 20).await, 0);
    assert_eq!(batch_signed(default(3), external(), 20).await, 20);
}

#[tokio::test]
async fn either_end_can_turn_batches_off() {
    let off = || default(2).configure(|config| config.batches(Batches::Off));
    assert_eq!(batch_signed(off(), default(3), 20).await, 0);
    assert_eq!(batch_signed(default(3), off(), 20).await, 0);
}
