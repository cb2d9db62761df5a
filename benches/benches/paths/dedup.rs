//! The deduplication table at a steady size.

use criterion::Criterion;
use tidings_benches::dedup::Table;

use crate::{group, stateful};

const ENTRIES: usize = 1024;

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    let group = &mut group(criterion, "dedup", ENTRIES);
    for live in [100_000, 1_000_000] {
        stateful(
            group,
            &format!("insert_and_expire/{live}"),
            || steady(live),
            |table| table.arrivals(ENTRIES),
            |table, arrivals| {
                table.commit(arrivals);
                assert!((live..=live + live / 10).contains(&table.dedup.len()));
            },
        );
    }
    stateful(
        group,
        "find_recent/100000",
        || steady(100_000),
        |table| {
            let arrivals = table.arrivals(ENTRIES);
            table.commit(&arrivals);
            arrivals
        },
        |table, arrivals| {
            for arrival in arrivals {
                assert!(table.dedup.check(&arrival.id).is_some());
            }
        },
    );
}

/// Fills a table until its entries expire as fast as they arrive.
fn steady(live: usize) -> Table {
    let mut table = Table::new(live, live + live / 4);
    for _ in 0..(live + live / 10).div_ceil(ENTRIES) {
        let arrivals = table.arrivals(ENTRIES);
        table.commit(&arrivals);
    }
    table
}
