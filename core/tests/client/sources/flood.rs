//! A flood of unknown publishers.

use std::collections::BTreeSet;

use tidings::code::DropReason;

use super::lookup_node::{LookupNode, admitted};
use crate::common::at;

const STRANGERS: u64 = 100_000;

/// Keys are free. Each new key sends one correctly signed fact.
#[test]
fn a_hundred_thousand_fresh_keys_cost_the_realms_window_and_nothing_else() {
    let mut reader = LookupNode::new();
    for member in 2..10 {
        reader.publisher(member);
        reader.admit(1000 * member, 1);
    }
    reader.words();
    let bytes = |reader: &LookupNode, name| {
        reader
            .node
            .client
            .memory()
            .line(name)
            .map_or(0, |line| line.bytes)
    };
    let start = 20_000;
    let (mut lookups, mut seconds) = (0, BTreeSet::new());
    let mut most = 0;
    for stranger in 0..STRANGERS {
        // Ten thousand in a second.
        let millis = start + stranger / 10;
        reader.publisher(1_000_000 + stranger);
        reader.fact(millis, 1);
        seconds.insert(stranger / 10_000);
        if stranger % 1000 == 0 {
            lookups += reader.asked().len();
            // Members are still served.
            reader.publisher(2 + stranger / 1000 % 8);
            reader.fact(millis, 2 + stranger / 8000);
            let told = reader.words();
            assert!(
                told.contains(&(2 + stranger / 8000).to_string()),
                "{told:?}"
            );
            reader.node.time(at(millis));
            most = most.max(
                bytes(&reader, "sources")
                    + bytes(&reader, "source_holds")
                    + bytes(&reader, "lanes"),
            );
        }
    }
    lookups += reader.asked().len();
    // Unknown publishers on one link get a quarter of the 64 lookups per window.
    assert_eq!(lookups, 16 * seconds.len());
    let dropped = reader.dropped(DropReason::LookupsFull) + reader.dropped(DropReason::Unanswered);
    assert_eq!(dropped + reader.counts().0 as u64, STRANGERS);
    assert!(most < 256 << 10, "{most} bytes");
    // They leave no entries in the duplicate table.
    assert!(bytes(&reader, "dedup") < 64 << 10);
    // A member with an expired verdict can still use the reserved half.
    reader.publisher(2);
    reader.fact(400_000, 1000);
    for stranger in 0..100 {
        reader.publisher(5_000_000 + stranger);
        reader.fact(400_000, 1);
    }
    reader.publisher(3);
    reader.fact(400_000, 1000);
    let asked = reader.asked();
    assert_eq!(asked.len(), 1 + 16 + 1);
    reader.told(400_001, asked[17].ask, admitted());
    assert!(reader.later(400_400).contains(&"1000".to_string()));
}
