use alloc::collections as model;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Bound;

use proptest::prelude::*;

use super::map::{BTreeMap, Entry, MAX_LEAF};
use super::set::BTreeSet;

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
    /// Keeps the keys that this number does not divide.
    Retain(u16),
    /// Extracts at most so many of the keys that the number divides.
    Extract(Bounds, u16, usize),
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

fn apply(change: Change, map: &mut BTreeMap<u16, u32>, model: &mut model::BTreeMap<u16, u32>) {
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

proptest! {
    #[test]
    fn the_map_behaves_like_the_standard_one(
        steps in prop::collection::vec((change(), 0..KEYS, bounds()), 0..60),
    ) {
        let (map, model) = (&mut BTreeMap::new(), &mut model::BTreeMap::new());
        for (change, key, keys) in steps {
            apply(change, map, model);
            same!(map, model, |it| (it.len(), it.is_empty(), it.keys().len()));
            same!(map, model, |it| (it.contains_key(&key), it.get(&key).copied()));
            same!(map, model, |it| it.get_mut(&key).copied());
            assert!(map.iter().eq(model.iter()));
            assert!(map.keys().eq(model.keys()) && map.values().eq(model.values()));
            assert!(map.range(keys).eq(model.range(keys)));
        }
        assert!(map.clone().into_iter().eq(model.clone()));
    }

    #[test]
    fn the_set_behaves_like_the_standard_one(
        first in prop::collection::vec(0..KEYS, 0..300),
        second in prop::collection::vec(0..KEYS, 0..300),
        keys in bounds(),
    ) {
        let set = &mut BTreeSet::from_iter(first.clone());
        let model = &mut model::BTreeSet::from_iter(first);
        let other = BTreeSet::from_iter(second.clone());
        assert!(set.difference(&other).eq(model.difference(&second.iter().copied().collect())));
        assert!(set.range(keys).eq(model.range(keys)));
        for key in second {
            same!(set, model, |it| match key % 3 {
                0 => it.insert(key),
                1 => it.remove(&key),
                _ => it.contains(&key),
            });
        }
        same!(set, model, |it| (it.pop_first(), it.first().copied(), it.len()));
        assert!(set.clone().into_iter().eq(model.clone()));
    }
}

#[test]
fn a_thinned_map_returns_its_memory() {
    let mut map = BTreeMap::from_iter((0..10_000).map(|key| (key, ())));
    assert!(map.leaves.iter().all(|leaf| leaf.len() <= MAX_LEAF));
    map.retain(|key, ()| key % 100 == 0);
    let room: usize = map.leaves.iter().map(Vec::capacity).sum();
    assert!(map.leaves.len() == 100 && room <= 8 * map.len());
}
