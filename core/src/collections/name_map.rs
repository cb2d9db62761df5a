//! A map from topic names that compares one name per lookup.
//!
//! A tree of strings follows a pointer for each comparison, and with many topics most of those miss
//! the cache. This tree is ordered by a hash of the name instead. The hash has no key, so the order
//! is repeatable. Names that a peer has chosen to collide go to a tree of strings.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::string::String;

use super::key::fold;

/// Values by name. The order of iteration is arbitrary.
#[derive(Debug)]
pub(crate) struct NameMap<V> {
    by_hash: BTreeMap<u64, (String, V)>,
    /// The names whose hash was taken when they were inserted.
    colliding: BTreeMap<String, V>,
}

impl<V> Default for NameMap<V> {
    fn default() -> Self {
        Self {
            by_hash: BTreeMap::new(),
            colliding: BTreeMap::new(),
        }
    }
}

impl<V> NameMap<V> {
    #[inline]
    pub(crate) fn get(&self, name: &str) -> Option<&V> {
        match self.by_hash.get(&hash(name)) {
            Some((known, value)) if known == name => Some(value),
            _ => self.colliding.get(name),
        }
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut V> {
        match self.by_hash.get_mut(&hash(name)) {
            Some((known, value)) if known == name => Some(value),
            _ => self.colliding.get_mut(name),
        }
    }

    /// Adds a name, or replaces its value.
    pub(crate) fn insert(&mut self, name: &str, value: V) {
        self.remove(name);
        match self.by_hash.entry(hash(name)) {
            Entry::Vacant(free) => drop(free.insert((name.into(), value))),
            Entry::Occupied(_) => drop(self.colliding.insert(name.into(), value)),
        }
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<V> {
        match self.by_hash.entry(hash(name)) {
            Entry::Occupied(found) if found.get().0 == name => Some(found.remove().1),
            _ => self.colliding.remove(name),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &V)> {
        let first = self.by_hash.values().map(|(name, value)| (name, value));
        first
            .chain(&self.colliding)
            .map(|(name, value)| (name.as_str(), value))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_hash.len() + self.colliding.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[inline]
fn hash(name: &str) -> u64 {
    let (words, rest) = name.as_bytes().as_chunks();
    let last = rest
        .iter()
        .fold(0, |word, byte| word << 8 | u64::from(*byte));
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    words.chain([last]).fold(1, |hash, word| {
        fold(u128::from(hash ^ word) * 0x9e37_79b9_7f4a_7c15)
    })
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
    fn similar_topics_do_not_collide() {
        let mut map = NameMap::default();
        for number in 0..10_000 {
            map.insert(&format!("demo/sensors/{number}/temperature"), ());
            map.insert(&format!("demo/{number}"), ());
        }
        assert_eq!((map.len(), map.colliding.len()), (20_000, 0));
    }
}
