//! Checks that each start passes the slots that the earlier runs have written.
//!
//! Damage can change a value or empty it, but cannot bring an older one back. So an older value is
//! a breach at once, and an empty slot only if it was written again and is empty once more.

use alloc::vec::Vec;

use super::super::duties::Breach;
use super::{Fingerprint, fingerprint};

#[derive(Debug, Default)]
pub(super) struct Slots(Vec<Slot>);

#[derive(Debug, Default)]
struct Slot {
    /// The values that it has had or was asked to take, oldest first.
    values: Vec<Fingerprint>,
    /// The index of the last one that was called `done`.
    written: Option<usize>,
    /// Whether it was empty at the last start that should have had a value.
    was_lost: bool,
}

impl Slots {
    /// An update may change the number of slots, and a store may drop those that it no longer has.
    pub(super) fn check_start(&mut self, passed: &[Vec<u8>]) -> Result<(), Breach> {
        self.0.resize_with(passed.len(), Slot::default);
        let mut slots = self.0.iter_mut().zip(passed).enumerate();
        slots.try_for_each(|(index, (slot, bytes))| slot.check_start(index, bytes))
    }

    pub(super) fn begin_put(&mut self, index: usize, bytes: &[u8]) {
        self.0[index].values.push(fingerprint(bytes));
    }

    pub(super) fn end_put(&mut self, index: usize) {
        let slot = &mut self.0[index];
        slot.written = slot.values.len().checked_sub(1);
    }
}

impl Slot {
    fn check_start(&mut self, index: usize, bytes: &[u8]) -> Result<(), Breach> {
        let value = fingerprint(bytes);
        if let Some(written) = self.written {
            let (older, allowed) = self.values.split_at(written);
            if allowed.contains(&value) {
                self.was_lost = false;
                return Ok(());
            } else if older.contains(&value) {
                return Err(Breach::OldSlot(index));
            }
            // A later write may have emptied it before it failed.
            let is_lost = bytes.is_empty() && allowed.len() == 1;
            if core::mem::replace(&mut self.was_lost, is_lost) && is_lost {
                return Err(Breach::LostSlot(index));
            }
        }
        self.values = Vec::from_iter((!bytes.is_empty()).then_some(value));
        self.written = None;
        Ok(())
    }
}
