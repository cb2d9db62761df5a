//! The core's compact B-tree beside the standard one, in the patterns that change its list of
//! leaves most often.

use criterion::Criterion;

use crate::group;

// The tree is private to the core, so this benchmark compiles its files again.
#[allow(dead_code, reason = "the benchmark uses few of the methods")]
#[path = "../../../core/src/base/collections/btree"]
mod compact {
    mod iter;
    mod leaf;
    mod leaves;
    mod map;
    mod store;
    mod tree;

    pub(super) type BTreeMap<K, V> = map::Map<K, V, tree::Tree<K, V>>;
}

const THINNED: u64 = 100_000;
const QUEUED: u64 = 500_000;

/// Times one expression with each tree as the type `$Map`.
macro_rules! with_both_trees {
    ($criterion:ident, $name:literal, $entries:expr, $Map:ident => $run:block) => {
        let mut group = group($criterion, concat!("tree/", $name), $entries as usize);
        group.sample_size(10);
        group.bench_function("compact", |bencher| {
            use compact::BTreeMap as $Map;
            bencher.iter(|| $run);
        });
        group.bench_function("standard", |bencher| {
            use std::collections::BTreeMap as $Map;
            bencher.iter(|| $run);
        });
        group.finish();
    };
}

pub(crate) fn benchmarks(criterion: &mut Criterion) {
    with_both_trees!(criterion, "thinned", THINNED, Map => {
        let mut map = Map::new();
        map.extend((0..THINNED).map(|key| (key, key)));
        for key in (0..THINNED).filter(|key| key % 64 != 0) {
            assert_eq!(map.remove(&key), Some(key));
        }
        for key in (0..THINNED).step_by(64) {
            assert_eq!(map.pop_first(), Some((key, key)));
        }
    });
    with_both_trees!(criterion, "queue", QUEUED, Map => {
        let mut queue = Map::new();
        queue.extend((0..QUEUED).map(|key| (key, [key; 16])));
        for key in 0..QUEUED {
            assert_eq!(queue.pop_first(), Some((key, [key; 16])));
        }
    });
}
