//! The timer wheel and the free lists with which the duplicate table expires its entries and reuses
//! their slots. Both are intrusive FIFO lists.
//!
//! Most entries have the same lifetime. FIFO order therefore visits slots in memory order, which
//! lets the processor prefetch them.

use super::{DedupSlot, NONE, TICK};
use crate::base::time::Instant;

/// The number of lists in the wheel. They span 136 minutes, more than the longest lifetime.
pub(super) const WHEEL_LISTS: usize = 512;

/// The free lists for the front half and the back half of the slots.
pub(super) const FREE_FRONT: usize = WHEEL_LISTS;
pub(super) const FREE_BACK: usize = WHEEL_LISTS + 1;
const ALL_LISTS: usize = WHEEL_LISTS + 2;

/// The first slot of a list has `HEADS + list` as its backward link.
const HEADS: u32 = NONE - ALL_LISTS as u32;

/// Indexes into a slot's links.
const BEFORE: usize = 0;
const AFTER: usize = 1;

/// The last slot of each list. Its forward link points to the first slot.
#[derive(Debug)]
pub(super) struct ExpiryLists([u32; ALL_LISTS]);

impl ExpiryLists {
    pub(super) const EMPTY: Self = Self([NONE; ALL_LISTS]);

    pub(super) fn first(&self, slots: &[DedupSlot], list: usize) -> Option<u32> {
        Some(slots.get(self.0[list] as usize)?.links[AFTER])
    }

    /// Appends a slot to a list.
    #[inline]
    pub(super) fn attach(&mut self, slots: &mut [DedupSlot], list: usize, index: u32) {
        let last = core::mem::replace(&mut self.0[list], index);
        let links = match last {
            NONE => [HEADS + list as u32, index],
            _ => [
                last,
                core::mem::replace(&mut slots[last as usize].links[AFTER], index),
            ],
        };
        slots[index as usize].links = links;
    }

    /// Removes a slot from its list.
    #[inline]
    pub(super) fn detach(&mut self, slots: &mut [DedupSlot], index: u32) {
        let [before, after] = slots[index as usize].links;
        if let Some(list) = before.checked_sub(HEADS) {
            let last = &mut self.0[list as usize];
            if *last == index {
                *last = NONE;
            } else {
                slots[*last as usize].links[AFTER] = after;
                slots[after as usize].links[BEFORE] = before;
            }
            return;
        }
        slots[before as usize].links[AFTER] = after;
        match slots[after as usize].links[BEFORE].checked_sub(HEADS) {
            // The next slot is the first, so this one was the last.
            Some(list) => self.0[list as usize] = before,
            None => slots[after as usize].links[BEFORE] = before,
        }
    }
}

/// The tick of the wheel that contains `mono`.
pub(super) fn tick_of(mono: Instant) -> u64 {
    mono.as_micros() / TICK.as_micros() as u64
}
