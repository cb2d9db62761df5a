//! A hash map from publisher and topic to a value with a stable handle.
//!
//! `Lanes` stores its lanes (reorder buffers) here, so that each incoming publication finds its
//! own. Timers and key requests refer to them by `LaneId`.

use super::types::{LaneId, LaneKey};
use crate::NodeId;
use crate::base::rng::Rng;
use crate::collections::TableKey;
use crate::collections::arena::{Arena, Handle};
use crate::collections::hash_index::{HashIndex, MAX_SLOTS};
use crate::collections::list::{HeapList, Keyed, List};

/// How many lanes a publisher has. The start of its id, which is a hash, stands for it.
#[derive(Clone, Debug)]
struct Publisher {
    start: [u8; 8],
    lanes: u32,
}

impl Keyed for Publisher {
    fn key(&self) -> u64 {
        u64::from_le_bytes(self.start)
    }
}

#[derive(Debug)]
pub(super) struct LaneMap<V> {
    entries: Arena<LaneId, (LaneKey, V)>,
    index: HashIndex,
    publishers: HeapList<Publisher>,
    capacity: usize,
}

impl<V> LaneMap<V> {
    pub(super) fn new(capacity: usize, rng: &mut Rng) -> Self {
        let capacity = capacity.min(MAX_SLOTS);
        Self {
            entries: Arena::default(),
            index: HashIndex::new(capacity, rng),
            publishers: HeapList::default(),
            capacity,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn has_room(&self) -> bool {
        self.entries.has_room(self.capacity)
    }

    pub(super) fn find(&self, key: &LaneKey) -> Option<(LaneId, &V)> {
        let matches = |slot| self.entries.at(slot).is_some_and(|(_, e)| e.0 == *key);
        let (id, (_, value)) = self.entries.at(self.index.find(key.prefix(), matches)?)?;
        Some((id, value))
    }

    pub(super) fn has_publisher(&self, publisher: &NodeId) -> bool {
        let [start, _] = publisher.prefix();
        (self.publishers.first_from(start)).is_some_and(|found| found.key() == start)
    }

    pub(super) fn get(&self, id: LaneId) -> Option<&V> {
        self.entries.get(id).map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, id: LaneId) -> Option<(&LaneKey, &mut V)> {
        self.entries.get_mut(id).map(|(key, value)| (&*key, value))
    }

    /// Adds a new key. The caller has checked `has_room`.
    pub(super) fn insert(&mut self, key: LaneKey, value: V) -> LaneId {
        let id = self.entries.insert((key, value));
        let prefix = |slot| prefix_at(&self.entries, slot);
        self.index.insert(key.prefix(), id.parts().0, prefix);
        let [start, _] = key.publisher.prefix();
        match self.publishers.find_mut(start) {
            Some(publisher) => publisher.lanes += 1,
            None => self.publishers.add(Publisher {
                start: start.to_le_bytes(),
                lanes: 1,
            }),
        }
        id
    }

    pub(super) fn remove(&mut self, id: LaneId) -> Option<(LaneKey, V)> {
        let (key, value) = self.entries.remove(id)?;
        let prefix = |slot| prefix_at(&self.entries, slot);
        self.index.remove(key.prefix(), id.parts().0, prefix);
        let [start, _] = key.publisher.prefix();
        match self.publishers.find_mut(start) {
            Some(publisher) if publisher.lanes > 1 => publisher.lanes -= 1,
            _ => self.publishers.delete(start),
        }
        Some((key, value))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (LaneId, &LaneKey, &V)> {
        self.entries.iter().map(|(id, e)| (id, &e.0, &e.1))
    }

    pub(super) fn memory(&self) -> usize {
        self.entries.memory() + self.index.memory() + self.publishers.memory()
    }
}

fn prefix_at<V>(entries: &Arena<LaneId, (LaneKey, V)>, slot: u32) -> [u64; 2] {
    entries.at(slot).map_or([0; 2], |(_, e)| e.0.prefix())
}
