use std::vec::Vec;

use proptest::prelude::*;

use super::*;
use crate::Seed;

fn cache(capacity: usize) -> SubkeyCache<Vec<SubkeySlot>> {
    let slots = (0..capacity).map(|_| SubkeySlot::EMPTY).collect();
    SubkeyCache::new(slots, &mut Seed::new([9; 32]).fork("subkeys"))
}

/// A period whose id and secret depend on `number`.
fn period(number: u8) -> PeriodKey {
    PeriodKey::new([number; 8], [number ^ 0x55; 32])
}

fn node(number: u8) -> NodeId {
    NodeId::new([number; 32])
}

/// Whether `subkey` opens a message that this publisher sealed in this period.
fn is_of(subkey: &Subkey, number: u8, publisher: u8) -> bool {
    let place = crate::crypto::SealContext {
        realm: crate::RealmId::new([0; 32]),
        topic: "a",
        publisher: node(publisher),
        epoch: None,
        seq: 1,
        published_at: crate::WallMs::new(1),
        key_id: *period(number).id(),
    };
    let right = Subkey::derive(&period(number), &node(publisher));
    let mut ct = [0; 16];
    let (nonce, tag) = right.seal(&place, &[0; 32], &mut []).unwrap();
    ct.copy_from_slice(&tag);
    subkey.open(&place, &nonce, &mut ct).is_ok()
}

#[test]
fn a_slot_is_64_bytes() {
    assert_eq!(size_of::<SubkeySlot>(), 64);
    assert_eq!(cache(100).memory(), 6400);
}

#[test]
fn a_subkey_is_derived_once_per_period_and_publisher() {
    let mut cache = cache(1000);
    for _ in 0..3 {
        for number in 0..10 {
            for publisher in 0..100 {
                cache.subkey(&period(number), &node(publisher));
            }
        }
    }
    assert_eq!((cache.derivations(), cache.evictions()), (1000, 0));
    assert_eq!(cache.len(), 1000);
    assert!(is_of(cache.subkey(&period(3), &node(77)), 3, 77));
    assert!(!is_of(cache.subkey(&period(3), &node(77)), 3, 78));
}

#[test]
fn full_cache_evicts_an_unused_entry() {
    let mut cache = cache(3);
    for publisher in [1, 2, 3, 1, 4] {
        cache.subkey(&period(0), &node(publisher));
    }
    assert_eq!((cache.derivations(), cache.evictions()), (4, 1));
    for occupied in [1, 3, 4] {
        cache.subkey(&period(0), &node(occupied));
    }
    assert_eq!(cache.derivations(), 4);
    cache.subkey(&period(0), &node(2));
    assert_eq!((cache.derivations(), cache.len()), (5, 3));
}

#[test]
fn one_time_publishers_do_not_evict_an_active_one() {
    let mut cache = cache(4);
    for stranger in 10..110 {
        cache.subkey(&period(0), &node(stranger));
        cache.subkey(&period(0), &node(1));
    }
    assert_eq!(cache.derivations(), 101);
}

#[test]
fn slot_holds_subkey_and_period_index() {
    let mut cache = cache(8);
    for (number, publisher) in [(1, 7), (2, 7), (1, 8)] {
        assert_eq!(cache.find(period(number).id(), &node(publisher)), None);
        cache.subkey_in(&period(number), u16::from(number), &node(publisher));
    }
    for (number, publisher) in [(1, 7), (2, 7), (1, 8)] {
        let at = cache.find(period(number).id(), &node(publisher)).unwrap();
        let (subkey, found) = cache.used(at);
        assert!(is_of(subkey, number, publisher));
        assert_eq!(found, u16::from(number));
    }
    cache.forget(period(1).id());
    assert_eq!(cache.find(period(1).id(), &node(7)), None);
    assert!(cache.find(period(2).id(), &node(7)).is_some());
}

#[test]
fn without_slots_it_derives_each_time() {
    let mut cache = cache(0);
    for _ in 0..2 {
        assert!(is_of(cache.subkey(&period(1), &node(2)), 1, 2));
    }
    assert_eq!((cache.derivations(), cache.len()), (2, 0));
    assert_eq!(cache.forget(&[1; 8]), 0);
}

fn holds_nothing(slots: &[SubkeySlot]) -> bool {
    slots
        .iter()
        .all(|slot| slot.subkey.bytes() == &[0; 32] && slot.key == [0; 3])
}

#[test]
fn forget_wipes_the_slots() {
    let mut cache = cache(8);
    for number in 0..2 {
        for publisher in 0..4 {
            cache.subkey(&period(number), &node(publisher + 1));
        }
    }
    assert_eq!(cache.forget(period(0).id()), 4);
    assert_eq!(cache.forget(period(0).id()), 0);
    let (left, freed): (Vec<_>, Vec<_>) =
        cache.slots.slots().iter().partition(|slot| slot.occupied);
    assert_eq!(left.len(), 4);
    assert!(
        freed
            .iter()
            .all(|slot| slot.subkey.bytes() == &[0; 32] && slot.key == [0; 3])
    );
    assert_eq!(cache.forget(period(1).id()), 4);
    assert!(holds_nothing(cache.slots.slots()));
    assert!(cache.is_empty());
}

#[test]
fn drop_wipes_borrowed_storage() {
    let mut slots = [const { SubkeySlot::EMPTY }; 4];
    let mut rng = Seed::new([9; 32]).fork("subkeys");
    let mut cache = SubkeyCache::new(&mut slots[..], &mut rng);
    for publisher in 1..9 {
        cache.subkey(&period(1), &node(publisher));
    }
    assert_eq!(cache.len(), 4);
    drop(cache);
    assert!(holds_nothing(&slots));
}

/// A naive second-chance cache. Each slot holds a key and its reference bit.
struct Model {
    occupied: Vec<Option<((u8, u8), bool)>>,
    /// A stack of free slots.
    free: Vec<usize>,
    cursor: usize,
    derivations: u64,
    evictions: u64,
}

impl Model {
    fn new(capacity: usize) -> Self {
        Self {
            occupied: std::vec![None; capacity],
            free: (0..capacity).rev().collect(),
            cursor: 0,
            derivations: 0,
            evictions: 0,
        }
    }

    fn subkey(&mut self, wanted: (u8, u8)) {
        let mut occupied = self.occupied.iter_mut().flatten();
        if let Some((_, used)) = occupied.find(|(occupied, _)| *occupied == wanted) {
            *used = true;
            return;
        }
        self.derivations += 1;
        while self.free.is_empty() {
            let at = self.cursor;
            self.cursor = (at + 1) % self.occupied.len();
            match &mut self.occupied[at] {
                Some((_, used)) if *used => *used = false,
                place => {
                    *place = None;
                    self.free.push(at);
                    self.evictions += 1;
                }
            }
        }
        let at = self.free.pop().unwrap();
        self.occupied[at] = Some((wanted, false));
    }

    fn forget(&mut self, number: u8) -> usize {
        let before = self.free.len();
        for (at, place) in self.occupied.iter_mut().enumerate() {
            if place.is_some_and(|((of, _), _)| of == number) {
                *place = None;
                self.free.push(at);
            }
        }
        self.free.len() - before
    }
}

#[derive(Clone, Copy, Debug)]
enum Op {
    Subkey(u8, u8),
    Forget(u8),
}

fn any_op() -> impl Strategy<Value = Op> {
    prop_oneof![
        20 => (0u8..4, 0u8..12).prop_map(|(number, publisher)| Op::Subkey(number, publisher)),
        1 => (0u8..5).prop_map(Op::Forget),
    ]
}

proptest! {
    #[test]
    fn matches_the_model(
        capacity in prop::sample::select(&[1usize, 2, 3, 5, 8, 40][..]),
        ops in proptest::collection::vec(any_op(), 0..200),
    ) {
        let (mut cache, mut model) = (cache(capacity), Model::new(capacity));
        for op in ops {
            match op {
                Op::Subkey(number, publisher) => {
                    let subkey = cache.subkey(&period(number), &node(publisher));
                    prop_assert!(is_of(subkey, number, publisher));
                    model.subkey((number, publisher));
                }
                Op::Forget(number) => {
                    prop_assert_eq!(cache.forget(period(number).id()), model.forget(number));
                }
            }
            prop_assert_eq!(cache.derivations(), model.derivations);
            prop_assert_eq!(cache.evictions(), model.evictions);
            let mut wanted: Vec<(u8, u8)> = Vec::new();
            for ((number, publisher), _) in model.occupied.iter().flatten() {
                let found = cache.find(period(*number).id(), &node(*publisher));
                prop_assert!(found.is_some(), "{number} {publisher}");
                wanted.push((*number, *publisher));
            }
            prop_assert_eq!(cache.len(), wanted.len());
        }
    }
}
