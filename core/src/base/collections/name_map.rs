//! A map from topic names that compares one name per lookup.
//!
//! A tree of strings follows a pointer for each comparison, and with many topics most of those miss
//! the cache. This table finds a name by its hash instead. The hash has no key, so the order is
//! repeatable. Names that a peer has chosen to collide go to a tree of strings.

use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::key::fold;
use crate::collections::btree::BTreeMap;

/// The most slots that a lookup examines.
const MAX_PROBES: usize = 32;

/// 2^64 divided by the golden ratio.
const MULTIPLIER: u128 = 0x9e37_79b9_7f4a_7c15;

#[derive(Debug)]
enum Slot<V> {
    Unused,
    /// A lookup continues past this slot.
    Vacated,
    /// A name with its hash.
    Taken(u64, String, V),
}

impl<V> Slot<V> {
    fn into_entry(self) -> Option<(String, V)> {
        match self {
            Self::Taken(_, name, value) => Some((name, value)),
            Self::Unused | Self::Vacated => None,
        }
    }
}

/// Values by name. The order of iteration is arbitrary.
#[derive(Debug)]
pub(crate) struct NameMap<V> {
    /// The length is zero or a power of two.
    slots: Vec<Slot<V>>,
    /// The names that found all their slots taken.
    colliding: BTreeMap<String, V>,
    len: usize,
    /// The removals since the slots were allocated.
    removed: usize,
}

impl<V> Default for NameMap<V> {
    fn default() -> Self {
        Self {
            slots: Vec::new(),
            colliding: BTreeMap::new(),
            len: 0,
            removed: 0,
        }
    }
}

impl<V> NameMap<V> {
    #[inline]
    pub(crate) fn get(&self, name: &str) -> Option<&V> {
        match self.find(name).map(|at| &self.slots[at]) {
            Some(Slot::Taken(.., value)) => Some(value),
            _ => self.colliding.get(name),
        }
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut V> {
        match self.find(name).map(|at| &mut self.slots[at]) {
            Some(Slot::Taken(.., value)) => Some(value),
            _ => self.colliding.get_mut(name),
        }
    }

    /// Adds a name, or replaces its value.
    pub(crate) fn insert(&mut self, name: &str, value: V) {
        self.remove(name);
        self.len += 1;
        if self.len + self.removed > self.slots.len() * 3 / 4 {
            self.rebuild();
        }
        self.place(name.into(), value);
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<V> {
        let (_, value) = match self.find(name) {
            Some(at) => mem::replace(&mut self.slots[at], Slot::Vacated).into_entry()?,
            None => self.colliding.remove_entry(name)?,
        };
        (self.len, self.removed) = (self.len - 1, self.removed + 1);
        if self.len < self.slots.len() / 8 {
            self.rebuild();
        }
        Some(value)
    }

    #[inline]
    fn find(&self, name: &str) -> Option<usize> {
        let hash = hash(name);
        for at in probes(hash, self.slots.len()) {
            match &self.slots[at] {
                Slot::Taken(of, known, _) if *of == hash && known == name => return Some(at),
                Slot::Unused => break,
                _ => {}
            }
        }
        None
    }

    fn place(&mut self, name: String, value: V) {
        let hash = hash(&name);
        let is_free = |at: &usize| !matches!(self.slots[*at], Slot::Taken(..));
        match probes(hash, self.slots.len()).find(is_free) {
            Some(at) => self.slots[at] = Slot::Taken(hash, name, value),
            None => drop(self.colliding.insert(name, value)),
        }
    }

    /// Moves all names to new slots, of which they fill between a third and two thirds.
    fn rebuild(&mut self) {
        let count = (self.len * 3 / 2 + 1).next_power_of_two();
        let slots = (0..count).map(|_| Slot::Unused).collect();
        let old = mem::replace(&mut self.slots, slots).into_iter();
        let colliding = mem::take(&mut self.colliding);
        for (name, value) in old.filter_map(Slot::into_entry).chain(colliding) {
            self.place(name, value);
        }
        self.removed = 0;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &V)> {
        let placed = self.slots.iter().filter_map(|slot| match slot {
            Slot::Taken(_, name, value) => Some((name, value)),
            Slot::Unused | Slot::Vacated => None,
        });
        placed
            .chain(&self.colliding)
            .map(|(name, value)| (name.as_str(), value))
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes of the slots and the names.
    pub(crate) fn memory(&self) -> usize {
        let slots = self.slots.len() + self.colliding.len();
        slots * size_of::<Slot<V>>() + self.iter().map(|(name, _)| name.len()).sum::<usize>()
    }
}

/// The slots in which a name with this hash can lie. The growing steps keep names from clustering.
#[inline]
fn probes(hash: u64, slots: usize) -> impl Iterator<Item = usize> {
    let place = move |step| (hash as usize).wrapping_add(step * (step + 1) / 2) & (slots - 1);
    (0..MAX_PROBES.min(slots)).map(place)
}

#[inline]
fn hash(name: &str) -> u64 {
    let (words, rest) = name.as_bytes().as_chunks();
    let last = rest
        .iter()
        .fold(0, |word, byte| word << 8 | u64::from(*byte));
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    words
        .chain([last])
        .fold(1, |hash, word| fold(u128::from(hash ^ word) * MULTIPLIER))
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec::Vec;

    use super::*;
    use crate::Seed;

    #[test]
    fn colliding_names_behave_as_in_an_ordered_map() {
        // Leading zeros of a short name do not change its hash.
        let name = |number: u64| format!("{}{}", "\0".repeat(number as usize % 4), number % 5);
        assert!(name(0) != name(5) && hash(&name(0)) == hash(&name(5)));
        let (mut map, mut model) = (NameMap::default(), BTreeMap::new());
        let mut rng = Seed::new([1; 32]).fork("names");
        for step in 0..5000 {
            let name = name(rng.next_u64() % 20);
            assert_eq!(map.get(&name), model.get(&name));
            assert_eq!(map.get_mut(&name), model.get_mut(&name));
            if rng.next_u64().is_multiple_of(2) {
                map.insert(&name, step);
                model.insert(name, step);
            } else {
                assert_eq!(map.remove(&name), model.remove(&name));
            }
            let mut all: Vec<_> = map.iter().collect();
            all.sort_unstable();
            let expected: Vec<_> = model.iter().map(|(name, at)| (&**name, at)).collect();
            assert_eq!((map.len(), all), (model.len(), expected));
        }
    }

    #[test]
    fn names_beyond_the_last_probe_survive_growth_and_shrinking() {
        // The second word of each name undoes the first, so that all have one hash.
        let colliding = (0..).filter_map(|number| {
            let first = format!("{number:08}");
            let word = u64::from_le_bytes(first.as_bytes().try_into().unwrap());
            let second = fold(u128::from(1 ^ word) * MULTIPLIER).to_le_bytes();
            Some(first + str::from_utf8(&second).ok()?)
        });
        let others = (0..1000).map(|number| format!("demo/{number}"));
        let names: Vec<_> = colliding.take(2 * MAX_PROBES).chain(others).collect();
        let mut map = NameMap::default();
        for (number, name) in names.iter().enumerate() {
            map.insert(name, number);
        }
        assert!(map.colliding.len() >= MAX_PROBES);
        for (number, name) in names.iter().enumerate().rev() {
            assert_eq!((map.iter().count(), map.len()), (number + 1, number + 1));
            assert_eq!((map.remove(name), map.get(name)), (Some(number), None));
        }
        assert!(map.slots.len() < 8);
    }

    #[test]
    fn changing_names_leave_most_lookups_short() {
        let mut map = NameMap::default();
        for number in 0..10_000 {
            map.insert(&format!("demo/{number}"), ());
            map.remove(&format!("demo/{}", number - 100));
            let unused = map.slots.iter().filter(|slot| matches!(slot, Slot::Unused));
            assert!(unused.count() >= map.slots.len() / 4 && map.slots.len() <= 256);
        }
    }

    #[test]
    fn memory_counts_names_and_free_slots() {
        let mut map = NameMap::default();
        for name in ["a", "bb", "ccc", "dddd"] {
            map.insert(name, 0u32);
        }
        assert_eq!(map.memory(), 8 * size_of::<Slot<u32>>() + 10);
        map.remove("dddd");
        assert_eq!(map.memory(), 8 * size_of::<Slot<u32>>() + 6);
    }

    #[test]
    fn similar_topics_do_not_collide() {
        let mut map = NameMap::default();
        for number in 0..10_000 {
            map.insert(&format!("demo/sensors/{number}/temperature"), ());
            map.insert(&format!("demo/{number}"), ());
        }
        assert_eq!((map.len(), map.colliding.len()), (20_000, 0));
    }
}
