//! Holds back the last values that may be older than those which a view has from another station.
//!
//! A station that has yet to copy a write from its peer serves the value before it. Numbers show
//! that only within one sequence, and dates hardly do, because the publishers' clocks differ. So
//! the load after a move holds such a value back, until its station proves that it has copied what
//! the view had. If the station does not, the view shows the value and reports a gap.

use alloc::vec::Vec;

use crate::{Delivery, WallMs};

#[derive(Debug)]
pub(super) struct HeldValues {
    /// Each value, with a time by which a station had stored the one that it would replace.
    values: Vec<(Delivery, WallMs)>,
    bytes: usize,
    max_bytes: usize,
}

impl HeldValues {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            values: Vec::new(),
            bytes: 0,
            max_bytes,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Returns false if there is no room.
    pub(super) fn insert(&mut self, value: &Delivery, stored_by: WallMs) -> bool {
        let fits = self.bytes + value.weight() <= self.max_bytes;
        if fits {
            self.bytes += value.weight();
            self.values.push((value.clone(), stored_by));
        }
        fits
    }

    /// Takes the values that need not wait any longer.
    pub(super) fn take_if(&mut self, is_due: impl Fn(&Delivery, WallMs) -> bool) -> Vec<Delivery> {
        let due = (self.values).extract_if(.., |(value, stored_by)| is_due(value, *stored_by));
        let due = Vec::from_iter(due.map(|(value, _)| value));
        self.bytes -= due.iter().map(Delivery::weight).sum::<usize>();
        due
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.max_bytes);
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes + size_of_val(&*self.values)
    }
}
