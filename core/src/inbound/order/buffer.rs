//! A bounded queue that also supports insertion in the middle.
//!
//! An `Order`, which restores the order of a publisher's messages, has two: one for the messages
//! behind a gap, sorted by sequence number, and one for those that wait for `poll`. It checks for
//! room before it inserts.

use crate::collections::growth::Growth;

/// The number of slots in the first allocation.
const MIN_SLOTS: usize = 4;
/// An empty buffer frees its heap storage if it has more slots than this.
const MAX_SPARE_SLOTS: usize = 64;

/// The first entry is stored inline and the others in a ring, so one entry needs no allocation.
#[derive(Debug)]
pub(super) struct ReorderBuffer<E, S> {
    first: Option<E>,
    slots: S,
    /// The index of the second entry in `slots`.
    head: usize,
    len: usize,
    growth: Growth<S>,
}

impl<E, S: AsRef<[Option<E>]> + AsMut<[Option<E>]>> ReorderBuffer<E, S> {
    pub(super) fn new(slots: S) -> Self {
        let growth = Growth::fixed(slots.as_ref().len());
        Self {
            first: None,
            slots,
            head: 0,
            len: 0,
            growth,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn capacity(&self) -> usize {
        self.growth.max.saturating_add(1)
    }

    pub(super) fn slot_bytes(&self) -> usize {
        size_of_val(self.slots.as_ref())
    }

    pub(super) fn get(&self, at: usize) -> Option<&E> {
        match at {
            0 => self.first.as_ref(),
            _ if at < self.len => self.slots.as_ref()[self.index(at - 1)].as_ref(),
            _ => None,
        }
    }

    pub(super) fn get_mut(&mut self, at: usize) -> Option<&mut E> {
        (at < self.len).then(|| self.cell(at))?.as_mut()
    }

    /// The first position whose entry fails `below`. Entries that satisfy it must come first.
    pub(super) fn partition_point(&self, below: impl Fn(&E) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len);
        while low < high {
            let middle = low.midpoint(high);
            match self.get(middle).is_some_and(&below) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        low
    }

    /// Inserts `entry` at position `at` by shifting the shorter side. The buffer must have room.
    pub(super) fn insert(&mut self, at: usize, entry: E) {
        debug_assert!(self.len < self.capacity(), "the caller checks for room");
        let slots = self.slots.as_ref().len();
        if self.len > slots {
            self.slots.as_mut().rotate_left(self.head);
            self.head = 0;
            self.growth
                .resize(&mut self.slots, (slots * 2).max(MIN_SLOTS));
        }
        let mut carried = Some(entry);
        if at < self.len / 2 {
            // Moving the head back frees position 1. Move that hole to position 0 and fill it.
            self.head = self.index(self.slots.as_ref().len() - 1);
            *self.cell(1) = self.first.take();
            (0..=at)
                .rev()
                .for_each(|at| core::mem::swap(self.cell(at), &mut carried));
        } else {
            (at..=self.len).for_each(|at| core::mem::swap(self.cell(at), &mut carried));
        }
        self.len += 1;
    }

    /// Removes the first entry.
    pub(super) fn pop(&mut self) -> Option<E> {
        let first = self.first.take()?;
        self.len -= 1;
        if self.len > 0 {
            self.first = self.cell(1).take();
            self.head = self.index(1);
        } else if self.slots.as_ref().len() > MAX_SPARE_SLOTS {
            self.head = 0;
            self.growth.resize(&mut self.slots, 0);
        }
        Some(first)
    }

    fn cell(&mut self, at: usize) -> &mut Option<E> {
        match at.checked_sub(1).map(|offset| self.index(offset)) {
            Some(index) => &mut self.slots.as_mut()[index],
            None => &mut self.first,
        }
    }

    fn index(&self, offset: usize) -> usize {
        let (index, slots) = (self.head + offset, self.slots.as_ref().len());
        if index < slots { index } else { index - slots }
    }
}

#[cfg(feature = "alloc")]
impl<E> ReorderBuffer<E, alloc::vec::Vec<Option<E>>> {
    /// Creates a buffer that allocates up to `limit` slots (at least 1) on demand.
    pub(super) fn growing(limit: usize) -> Self {
        Self {
            growth: Growth::heap(limit.max(1)),
            ..Self::new(alloc::vec::Vec::new())
        }
    }

    pub(super) fn raise_limit(&mut self, limit: usize) {
        self.growth.max = self.growth.max.max(limit);
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::VecDeque;
    use proptest::prelude::*;

    use super::*;

    fn compare<S: AsRef<[Option<usize>]> + AsMut<[Option<usize>]>>(
        mut buffer: ReorderBuffer<usize, S>,
        script: &[(bool, usize)],
    ) {
        let mut model = VecDeque::new();
        for (step, (insert, at)) in script.iter().enumerate() {
            let at = at % (model.len() + 1);
            if *insert && model.len() < buffer.capacity() {
                buffer.insert(at, step);
                model.insert(at, step);
            } else {
                assert_eq!(buffer.pop(), model.pop_front());
            }
            assert_eq!(buffer.len(), model.len());
            assert!((0..).map_while(|at| buffer.get(at)).eq(&model));
            assert_eq!(buffer.get_mut(at), model.get_mut(at));
        }
    }

    proptest! {
        #[test]
        fn matches_a_deque(
            script in proptest::collection::vec((prop::bool::weighted(0.6), 0..40_usize), 0..120)
        ) {
            for slots in [0, 1, 2, 3, 5, 7, 8, 1000] {
                compare(ReorderBuffer::new(alloc::vec![None; slots]), &script);
                compare(ReorderBuffer::growing(slots), &script);
            }
        }
    }

    #[test]
    fn single_entry_needs_no_allocation() {
        let mut buffer = ReorderBuffer::growing(100);
        for step in 0..10 {
            buffer.insert(0, step);
            assert_eq!((buffer.slot_bytes(), buffer.pop()), (0, Some(step)));
        }
    }
}
