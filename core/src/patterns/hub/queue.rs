//! The bounded queue that holds an in-process topic's messages under consecutive ids.
//!
//! It gives the built-in ring buffer and an application's own backend the same interface.

use alloc::boxed::Box;

use super::{Entry, Message, Store};
use crate::ring::HeapRing;

/// The built-in ring has its own variant, which avoids a virtual call for each message.
enum Storage<T> {
    Ring(HeapRing<Entry<T>>),
    Custom(Box<dyn Store<T>>),
}

pub(super) struct Queue<T> {
    storage: Storage<T>,
    start: u64,
    len: usize,
    capacity: usize,
}

impl<T: Clone> Queue<T> {
    pub(super) fn new(store: Option<Box<dyn Store<T>>>, start: u64, capacity: usize) -> Self {
        let storage = match store {
            Some(store) => Storage::Custom(store),
            None => Storage::Ring(HeapRing::with_capacity(capacity, 0).starting_at(start)),
        };
        Self {
            storage,
            start,
            len: 0,
            capacity,
        }
    }

    /// The id of the oldest message, or of the next one if the queue is empty.
    pub(super) fn start(&self) -> u64 {
        self.start
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn room(&self) -> usize {
        self.capacity - self.len
    }

    /// Appends a message. A full queue evicts its oldest message.
    #[inline(always)]
    pub(super) fn push(&mut self, payload: T, tracked: bool) {
        let full = self.room() == 0;
        match &mut self.storage {
            Storage::Ring(ring) => _ = ring.push(Entry { payload, tracked }, 0),
            Storage::Custom(store) => {
                if full {
                    store.pop();
                }
                store.push(Entry { payload, tracked });
            }
        }
        if full {
            self.start += 1;
        } else {
            self.len += 1;
        }
    }

    /// Borrows a message from the built-in ring.
    #[inline]
    pub(super) fn get_ref(&self, id: u64) -> Option<Message<&T>> {
        let Storage::Ring(ring) = &self.storage else {
            return None;
        };
        let &Entry {
            ref payload,
            tracked,
        } = ring.get(id)?;
        Some(Message::first_attempt(id, Entry { payload, tracked }))
    }

    #[inline(always)]
    pub(super) fn pop(&mut self) -> Option<Message<T>> {
        let len = self.len.checked_sub(1)?;
        let entry = match &mut self.storage {
            Storage::Ring(ring) => ring.drop_oldest()?.0,
            Storage::Custom(store) => store.pop()?,
        };
        self.len = len;
        self.start += 1;
        Some(Message::first_attempt(self.start - 1, entry))
    }

    #[inline]
    pub(super) fn get(&self, id: u64) -> Option<Message<T>> {
        let entry = match &self.storage {
            Storage::Ring(ring) => ring.get(id)?.clone(),
            Storage::Custom(store) => store.get(id.checked_sub(self.start)? as usize)?,
        };
        Some(Message::first_attempt(id, entry))
    }
}
