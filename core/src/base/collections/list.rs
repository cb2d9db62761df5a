//! A set that is sorted by a numeric key, either in a fixed array or on the heap.
//!
//! The reader keeps its records and their open ranges in such lists, so that the same code serves a
//! node with an allocator and one without.

use core::fmt::Debug;

/// An entry of a [`List`].
pub trait Keyed: Clone + Debug {
    /// The key by which entries are sorted. No two entries of a list have the same.
    fn key(&self) -> u64;
}

/// Entries in the order of their keys.
pub trait List<E: Keyed>: Clone + Debug + Default {
    /// The most entries. The caller checks for room before it inserts.
    const CAPACITY: usize;

    /// The number of entries.
    fn count(&self) -> usize;

    /// The first entry whose key is at least `key`.
    fn first_from(&self, key: u64) -> Option<&E>;

    /// The entry with this key, which the caller must not change.
    fn find_mut(&mut self, key: u64) -> Option<&mut E>;

    /// Adds an entry with a new key.
    fn add(&mut self, entry: E);

    /// Removes the entry with this key, if there is one.
    fn delete(&mut self, key: u64);

    /// The entries from `key` on.
    fn iter_from<'a>(&'a self, key: u64) -> impl Iterator<Item = &'a E> + Clone
    where
        E: 'a,
    {
        core::iter::successors(self.first_from(key), |entry| {
            self.first_from(entry.key().checked_add(1)?)
        })
    }

    /// The allocated bytes, without those that the entries own.
    fn memory(&self) -> usize {
        0
    }
}

impl<E: Keyed, const N: usize> List<E> for heapless::Vec<E, N> {
    const CAPACITY: usize = N;

    fn count(&self) -> usize {
        self.len()
    }

    fn first_from(&self, key: u64) -> Option<&E> {
        self.iter().find(|entry| entry.key() >= key)
    }

    fn find_mut(&mut self, key: u64) -> Option<&mut E> {
        self.iter_mut().find(|entry| entry.key() == key)
    }

    fn add(&mut self, entry: E) {
        let at = self.iter().take_while(|it| it.key() < entry.key()).count();
        let result = self.insert(at, entry);
        debug_assert!(result.is_ok(), "the caller checks for room");
    }

    fn delete(&mut self, key: u64) {
        if let Some(at) = self.iter().position(|entry| entry.key() == key) {
            self.remove(at);
        }
    }
}

#[cfg(feature = "alloc")]
pub use heap::HeapList;

#[cfg(feature = "alloc")]
mod heap {
    use alloc::sync::Arc;

    use super::{Keyed, List};
    use crate::collections::sorted_list::SortedList;

    /// A list without a limit. Most have one entry, which needs no allocation. A clone shares the
    /// entries until either changes.
    #[derive(Clone, Debug)]
    pub struct HeapList<E>(Entries<E>);

    #[derive(Clone, Debug)]
    enum Entries<E> {
        None,
        One(E),
        Many(Arc<SortedList<E>>),
    }

    impl<E> Default for HeapList<E> {
        fn default() -> Self {
            Self(Entries::None)
        }
    }

    fn insert<E: Keyed>(list: &mut SortedList<E>, entry: E) {
        let key = entry.key();
        list.get_or_insert_with(|it| it.key().cmp(&key), || entry);
    }

    impl<E: Keyed> List<E> for HeapList<E> {
        const CAPACITY: usize = usize::MAX;

        #[inline]
        fn count(&self) -> usize {
            match &self.0 {
                Entries::None => 0,
                Entries::One(_) => 1,
                Entries::Many(list) => list.len(),
            }
        }

        #[inline]
        fn first_from(&self, key: u64) -> Option<&E> {
            match &self.0 {
                Entries::None => None,
                Entries::One(entry) => (entry.key() >= key).then_some(entry),
                Entries::Many(list) => list.first_from(|it| it.key().cmp(&key)),
            }
        }

        #[inline]
        fn find_mut(&mut self, key: u64) -> Option<&mut E> {
            match &mut self.0 {
                Entries::None => None,
                Entries::One(entry) => (entry.key() == key).then_some(entry),
                Entries::Many(list) => Arc::make_mut(list).get_mut(|it| it.key().cmp(&key)),
            }
        }

        fn add(&mut self, entry: E) {
            let mut list = match core::mem::take(self).0 {
                Entries::None => return self.0 = Entries::One(entry),
                Entries::One(first) => {
                    let mut list = SortedList::default();
                    insert(&mut list, first);
                    Arc::new(list)
                }
                Entries::Many(list) => list,
            };
            insert(Arc::make_mut(&mut list), entry);
            self.0 = Entries::Many(list);
        }

        fn delete(&mut self, key: u64) {
            match &mut self.0 {
                Entries::One(entry) if entry.key() == key => self.0 = Entries::None,
                Entries::None | Entries::One(_) => {}
                Entries::Many(list) => {
                    Arc::make_mut(list).remove(|it| it.key().cmp(&key));
                    let last = list.iter().next().filter(|_| list.len() == 1).cloned();
                    if let Some(last) = last {
                        self.0 = Entries::One(last);
                    }
                }
            }
        }

        fn memory(&self) -> usize {
            match &self.0 {
                Entries::None | Entries::One(_) => 0,
                Entries::Many(list) => size_of::<(usize, usize, SortedList<E>)>() + list.memory(),
            }
        }
    }
}
