//! The ordering of one publisher's facts in a lane.

use criterion::Criterion;
use tidings::inbound::lane::{Lane, LaneConfig, LaneItem, Offer, OrderSlot};
use tidings::inbound::order::OfferResult;
use tidings_benches::fixtures::{START, after};

use crate::group;

/// Facts per iteration, and the span within which they are shuffled.
const WINDOW: u64 = 64;

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let mut group = group(criterion, "order", WINDOW as usize);
    // An odd stride visits every number of the window once.
    for (name, stride) in [("in_order", 1), ("shuffled", 37)] {
        let mut lane: Lane<u64, Vec<Option<OrderSlot<u64>>>> = Lane::growing(LaneConfig::default());
        let (now, mut next) = (after(0), 1);
        group.bench_function(name, |bencher| {
            bencher.iter(|| {
                let first = next;
                for seq in (0..WINDOW).map(|index| first + index * stride % WINDOW) {
                    let offer = Offer {
                        epoch: START.as_millis() * 1000,
                        seq,
                        until: START,
                        replayed: false,
                        anycast: false,
                        copy_possible: false,
                    };
                    assert!(matches!(lane.offer(now, offer, seq), OfferResult::Taken));
                    while let Some(item) = lane.poll() {
                        assert!(matches!(item, LaneItem::Fact { item, .. } if item == next));
                        next += 1;
                    }
                }
                assert_eq!(next, first + WINDOW);
            });
        });
    }
}
