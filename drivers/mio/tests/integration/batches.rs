//! Batch signatures with default settings.

use crate::common::{fact, node, number, numbered, open, station, subscribe};

#[test]
fn publications_of_one_call_are_batched() {
    let station = station();
    let mut facts = subscribe(&node(2, &station.address()), open("batch/burst"));
    let writer = node(3, &station.address());
    writer.with(|client, now| {
        for n in 0..200 {
            client.publish(now, numbered("batch/burst", n)).unwrap();
        }
    });
    for n in 0..200 {
        assert_eq!(number(&fact(&mut facts)), n);
    }
    assert!(station.status().counters.contains(&("batch_signed", 200)));
}
