//! Encodes each new entry of a topic's ring buffer into the memory of an evicted one, to keep the
//! station's heap from growing.
//!
//! Allocators keep a heap per thread. Without reuse, a full ring would grow again in the heap of
//! every thread that appends to it.
//!
//! `Rings` therefore hands back the entry that an append has evicted, and the next entry takes over
//! its buffer. There is at most one such spare. If a link still shares it, or if its size differs
//! too much, the next entry gets a new allocation instead.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::wire::{Via, event_rest};

/// The largest buffer that is kept. It does not count against `ring_bytes`.
const MAX_SPARE: usize = 64 * 1024;

/// glibc extends a thread's heap by no more than it is asked for, with a system call for each page.
/// So after this many new bytes, one entry allocates this size and then shrinks to fit. The
/// following entries use the part that it has freed.
const HEAP_STEP: usize = 60 * 1024;

#[derive(Debug, Default)]
pub(super) struct EntryBuffers {
    head: Vec<u8>,
    spare: Option<Bytes>,
    /// The bytes of new buffers since the last [`HEAP_STEP`].
    allocated: usize,
}

impl EntryBuffers {
    /// Returns the part of an `event` frame after the id, without spare capacity.
    pub(super) fn encode(&mut self, via: Via, offset: u64, object: &[u8]) -> Bytes {
        self.head.clear();
        event_rest(&mut self.head, via, offset);
        let len = self.head.len() + object.len();
        // Resizing by a large amount would copy the old bytes or fragment the heap.
        let spare = self
            .spare
            .take()
            .filter(|spare| spare.len().abs_diff(len) <= len / 8);
        let mut rest = spare.map_or_else(|| self.allocate(len), Vec::from);
        rest.clear();
        rest.reserve_exact(len);
        rest.extend_from_slice(&self.head);
        rest.extend_from_slice(object);
        rest.into_boxed_slice().into()
    }

    fn allocate(&mut self, len: usize) -> Vec<u8> {
        self.allocated += len;
        if self.allocated < HEAP_STEP {
            return Vec::with_capacity(len);
        }
        self.allocated = 0;
        Vec::with_capacity(len.max(HEAP_STEP))
    }

    /// Keeps the bytes of an evicted entry, unless a link is still writing them.
    pub(super) fn recycle(&mut self, evicted: Option<Bytes>) {
        self.spare = evicted.filter(|bytes| bytes.is_unique() && bytes.len() <= MAX_SPARE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reused_buffer_holds_exactly_the_new_entry() {
        for len in [10, 990, 1000, 1010, 5000] {
            let (mut buffers, object) = (EntryBuffers::default(), alloc::vec![2; len]);
            let old = buffers.encode(Via::Direct, 1, &[1; 1000]);
            buffers.recycle(Some(old));
            let mut expected = Vec::new();
            event_rest(&mut expected, Via::Direct, 2);
            expected.extend(&object);
            let counts = allocation_counter::measure(|| {
                let new = Vec::from(buffers.encode(Via::Direct, 2, &object));
                assert_eq!((&new, new.capacity()), (&expected, expected.len()));
            });
            assert_eq!(counts.count_total, u64::from(len != 1000));
        }
    }

    #[test]
    fn no_entry_keeps_the_room_of_a_heap_step() {
        let mut buffers = EntryBuffers::default();
        for _ in 0..3 * HEAP_STEP / 1000 {
            let entry = Vec::from(buffers.encode(Via::Direct, 1, &[1; 1000]));
            assert_eq!(entry.capacity(), entry.len());
        }
    }
}
