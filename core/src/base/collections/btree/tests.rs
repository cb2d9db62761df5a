use alloc::collections as model;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Bound;

use proptest::prelude::*;

use super::leaf::OneLeaf;
use super::map::{self, Entry};
use super::store::Store;
use super::tree::MAX_LEAF;
use super::{BTreeMap, BTreeSet};

/// Enough keys for several leaves.
const KEYS: u16 = 8 * MAX_LEAF as u16;

type Bounds = (Bound<u16>, Bound<u16>);

#[derive(Clone, Debug)]
enum Change {
    Insert(u16),
    /// Inserts all keys between the two.
    Fill(u16, u16),
    Remove(u16),
    Count(u16),
    RemoveEntry(u16),
    PopFirst(usize),
    RemoveFirstEntry,
    RemoveLastEntry,
    /// Keeps the keys that this number does not divide.
    Retain(u16),
    /// Extracts at most so many of the keys that the number divides.
    Extract(Bounds, u16, usize),
    Raise(Bounds),
    RaiseAll,
    Clear,
}

fn bounds() -> impl Strategy<Value = Bounds> {
    let bound = |kind, key| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][kind];
    (0..3_usize, 0..KEYS, 0..3_usize, 1..KEYS)
        .prop_map(move |(start, key, end, len)| (bound(start, key), bound(end, key + len)))
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        8 => (0..KEYS).prop_map(Change::Insert),
        4 => (0..KEYS, 0..KEYS).prop_map(|(from, to)| Change::Fill(from, to)),
        4 => (0..KEYS).prop_map(Change::Remove),
        4 => (0..KEYS).prop_map(Change::Count),
        4 => (0..KEYS).prop_map(Change::RemoveEntry),
        2 => (0..2 * MAX_LEAF).prop_map(Change::PopFirst),
        2 => Just(Change::RemoveFirstEntry),
        2 => Just(Change::RemoveLastEntry),
        2 => bounds().prop_map(Change::Raise),
        2 => (1..5_u16).prop_map(Change::Retain),
        4 => (bounds(), 1..4_u16, 0..KEYS as usize)
            .prop_map(|(keys, divisor, most)| Change::Extract(keys, divisor, most)),
        1 => Just(Change::RaiseAll),
        1 => Just(Change::Clear),
    ]
}

/// Evaluates one expression for each of two collections, and compares the results.
macro_rules! same {
    ($own:ident, $model:ident, |$it:ident| $call:expr) => {{
        let $it = &mut *$own;
        let own = $call;
        let $it = &mut *$model;
        assert_eq!(own, $call);
    }};
}

fn apply(
    change: Change,
    map: &mut map::Map<u16, u32, impl Store<u16, u32>>,
    model: &mut model::BTreeMap<u16, u32>,
) {
    match change {
        Change::Insert(key) => same!(map, model, |it| it.insert(key, key.into())),
        Change::Fill(from, to) => {
            map.extend((from..to).map(|key| (key, 0)));
            model.extend((from..to).map(|key| (key, 0)));
        }
        Change::Remove(key) => same!(map, model, |it| it.remove_entry(&key)),
        Change::Count(key) => same!(map, model, |it| {
            *it.entry(key).and_modify(|count| *count += 1).or_insert(7)
        }),
        Change::RemoveEntry(key) => match map.entry(key) {
            Entry::Occupied(entry) => assert_eq!(Some(entry.remove()), model.remove(&key)),
            Entry::Vacant(_) => assert!(!model.contains_key(&key)),
        },
        Change::PopFirst(count) => (0..count).for_each(|_| same!(map, model, |it| it.pop_first())),
        Change::RemoveFirstEntry => same!(map, model, |it| {
            (it.first_entry()).map(|first| (*first.key(), *first.get(), first.remove()))
        }),
        Change::RemoveLastEntry => same!(map, model, |it| {
            it.last_entry().map(|last| last.remove_entry())
        }),
        Change::Raise(keys) => same!(map, model, |it| {
            it.range_mut(keys).for_each(|(_, value)| *value += 1);
            it.range_mut(keys).next_back().map(|(key, _)| *key)
        }),
        Change::Retain(divisor) => same!(map, model, |it| {
            let mut asked = Vec::new();
            it.retain(|key, _| {
                asked.push(*key);
                key % divisor != 0
            });
            asked
        }),
        Change::Extract(keys, divisor, most) => same!(map, model, |it| {
            Vec::from_iter(it.extract_if(keys, |key, _| key % divisor == 0).take(most))
        }),
        Change::RaiseAll => same!(map, model, |it| {
            it.values_mut().map(|value| *value += 1).count()
        }),
        Change::Clear => {
            map.clear();
            model.clear();
        }
    }
}

fn compare<S: Store<u16, u32> + Clone>(
    mut map: map::Map<u16, u32, S>,
    steps: Vec<(Change, u16, Bounds)>,
) {
    let (map, model) = (&mut map, &mut model::BTreeMap::new());
    for (change, key, keys) in steps {
        apply(change, map, model);
        same!(map, model, |it| (it.len(), it.is_empty(), it.keys().len()));
        same!(map, model, |it| (
            it.contains_key(&key),
            it.get(&key).copied()
        ));
        same!(map, model, |it| it.get_mut(&key).copied());
        assert!(map.iter().eq(model.iter()));
        assert!(map.keys().eq(model.keys()) && map.values().eq(model.values()));
        assert!(map.range(keys).eq(model.range(keys)));
        assert!(map.range(keys).rev().eq(model.range(keys).rev()));
        assert!(map.keys().rev().eq(model.keys().rev()));
        assert_eq!(map.first_key_value(), model.first_key_value());
        assert_eq!(map.last_key_value(), model.last_key_value());
    }
    assert!(map.clone().into_iter().eq(model.clone()));
    // The copy has other leaves.
    let mut copy = map::Map::<_, _, S>::from_iter(model.clone());
    assert_eq!(*map, copy);
    *copy.entry(0).or_default() += 1;
    assert_ne!(*map, copy);
}

proptest! {
    #[test]
    fn the_map_behaves_like_the_standard_one(
        steps in prop::collection::vec((change(), 0..KEYS, bounds()), 0..60),
    ) {
        compare(BTreeMap::new(), steps);
    }

    #[test]
    fn the_map_of_firmware_behaves_like_the_standard_one(
        steps in prop::collection::vec((change(), 0..KEYS, bounds()), 0..60),
    ) {
        compare(map::Map::<_, _, OneLeaf<_, _>>::new(), steps);
    }

    #[test]
    fn the_set_behaves_like_the_standard_one(
        first in prop::collection::vec(0..KEYS, 0..300),
        second in prop::collection::vec(0..KEYS, 0..300),
        keys in bounds(),
    ) {
        let set = &mut BTreeSet::from_iter(first.clone());
        let model = &mut model::BTreeSet::from_iter(first);
        let mut other = BTreeSet::from_iter(second.clone());
        assert!(set.range(keys).eq(model.range(keys)));
        for key in second {
            same!(set, model, |it| match key % 3 {
                0 => it.insert(key),
                1 => it.remove(&key),
                _ => it.contains(&key),
            });
        }
        same!(set, model, |it| (it.pop_first(), it.first().copied(), it.len()));
        same!(set, model, |it| Vec::from_iter(it.extract_if(keys, |key| key % 2 == 0)));
        model.extend(&other);
        set.append(&mut other);
        assert!(other.is_empty());
        assert!(set.clone().into_iter().eq(model.clone()));
    }
}

/// The bytes that a map holds.
fn heap<K, V>(map: &BTreeMap<K, V>) -> usize {
    let entries: usize = map.store.leaves.iter().map(Vec::capacity).sum();
    entries * size_of::<(K, V)>() + map.store.leaves.capacity() * size_of::<Vec<(K, V)>>()
}

#[test]
fn ascending_keys_fill_their_leaves() {
    let map = BTreeMap::from_iter((0..10_000_u64).map(|key| (key, key)));
    assert!(heap(&map) <= map.len() * 17);
}

/// The machines report the memory of a map as twice that of its entries.
#[test]
fn a_thinned_map_returns_its_memory() {
    type Map = BTreeMap<u64, [u64; 7]>;
    let ways: [fn(&mut Map, u64); 2] = [
        |map, step| map.retain(|key, _| key % step == 0),
        |map, step| (0..10_000).for_each(|key| _ = (key % step != 0).then(|| map.remove(&key))),
    ];
    for thin in ways {
        for step in [2, 3, 5, 10, 30, 64, 100, 1000] {
            let mut map = Map::from_iter((0..10_000).map(|key| (key, [0; 7])));
            thin(&mut map, step);
            assert_eq!(map.len() as u64, 10_000_u64.div_ceil(step));
            let (held, needed) = (heap(&map), map.len() * 64);
            assert!(held <= 3 * needed, "{held} for {needed} bytes, step {step}");
        }
    }
}

#[test]
fn a_thinned_leaf_returns_its_memory() {
    type Map = map::Map<u32, u32, OneLeaf<u32, u32>>;
    let ways: [fn(&mut Map); 2] = [
        |map| map.retain(|key, _| *key < 10),
        |map| (10..1000).for_each(|key| _ = map.remove(&key)),
    ];
    for thin in ways {
        let mut map = Map::from_iter((0..1000).map(|key| (key, key)));
        thin(&mut map);
        assert_eq!(map.len(), 10);
        assert!(map.store.0.capacity() <= 20);
    }
}

/// A change can move the whole list of leaves, so that list must shrink with the map.
#[test]
fn the_leaves_of_a_thinned_map_merge() {
    type Map = BTreeMap<u32, u32>;
    const LEN: u32 = 100_000;
    fn remove(map: &mut Map, keys: impl Iterator<Item = u32>) {
        (keys.filter(|key| key % 64 != 0)).for_each(|key| _ = map.remove(&key));
    }
    let ways: [fn(&mut Map); 5] = [
        |map| remove(map, 0..LEN),
        |map| remove(map, (0..LEN).rev()),
        |map| remove(map, (0..LEN).map(|key| key * 7919 % LEN)),
        |map| map.retain(|key, _| key % 64 == 0),
        |map| _ = map.extract_if(.., |key, _| key % 64 != 0).count(),
    ];
    for (way, thin) in ways.into_iter().enumerate() {
        let mut map = Map::from_iter((0..LEN).map(|key| (key, key)));
        thin(&mut map);
        assert!(map.keys().copied().eq((0..LEN).step_by(64)));
        for key in (0..LEN).step_by(64) {
            let (leaves, len) = (map.store.leaves.len(), map.len());
            assert!(leaves <= 1 + len / 16, "{leaves} for {len}, way {way}");
            assert_eq!(map.pop_first(), Some((key, key)));
        }
    }
}

#[test]
fn a_long_queue_rarely_moves_its_leaves() {
    const LEN: u64 = 50_000;
    let mut queue = BTreeMap::from_iter((0..LEN).map(|key| (key, [key; 16])));
    let (mut moved, mut most_leaves) = (0, 0);
    for key in 0..10 * LEN {
        if key < 9 * LEN {
            queue.insert(key + LEN, [key + LEN; 16]);
        }
        let leaves = queue.store.leaves.len();
        assert_eq!(queue.pop_first(), Some((key, [key; 16])));
        // The list becomes shorter only if its leaves move.
        moved += if queue.store.leaves.len() < leaves {
            leaves
        } else {
            0
        };
        most_leaves = most_leaves.max(leaves);
    }
    assert!(moved as u64 <= LEN, "{moved} leaves have moved");
    assert!(most_leaves as u64 <= LEN / 4 + 2, "{most_leaves} leaves");
    assert_eq!((queue.store.leaves.len(), queue.len()), (1, 0));
}
