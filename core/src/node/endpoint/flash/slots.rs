//! Keeps the signatures of the oldest facts in the store's slots, and notices when some are lost.
//!
//! Readers can report a `conflict` if a fact is signed again within the time to live of its earlier
//! signature. So a signature is written to a slot before it is sent, and that slot is free again
//! once its record has left the store. Every slot is written before the first record, and names the
//! number of slots. A slot that is empty, unreadable or absent may therefore have had a signature.
//!
//! The outbox is then *quiet*, and signs nothing until that time to live has passed. It stores the
//! end of the quiet time as it repairs the slots, so that a device that never runs for so long
//! still gets to send. An outbox of another node or version is quiet in the same way when it meets
//! our slots, so overwriting its slots costs it nothing.

use alloc::vec::Vec;

use super::format::{Checksum, SlotValue, Unreadable};
use crate::outbox::Signature;
use crate::wire::DEFAULT_TTL_MS;
use crate::{Duration, Instant, Now, WallMs};

/// A second more than the time to live of a fact that has none of its own.
const QUIET_MS: u64 = DEFAULT_TTL_MS as u64 + 1_000;

#[derive(Debug)]
pub(super) struct Slots {
    slots: Vec<Slot>,
    quiet: Option<Quiet>,
}

#[derive(Debug)]
struct Slot {
    record: Checksum,
    signatures: Vec<Signature>,
    /// Whether the store has a value that this node can read.
    is_intact: bool,
    must_write: bool,
}

/// The quiet time ends when either clock says so.
#[derive(Clone, Copy, Debug)]
struct Quiet {
    mono: Instant,
    /// `None` until a station has confirmed the wall clock. No slot is written before then, because
    /// that would hide the loss from the next run.
    wall: Option<WallMs>,
}

impl Slots {
    /// A slot names their number in one byte.
    pub(super) const MOST: usize = u8::MAX as usize;

    pub(super) fn new(now: Instant, values: Vec<Result<SlotValue, Unreadable>>) -> Self {
        let count = values.len();
        let intact = || values.iter().flatten();
        let earlier_count = intact().map(|it| usize::from(it.count)).max();
        let is_lost = |(at, value): (usize, &Result<_, _>)| match value {
            Ok(_) => false,
            // An update may have added it.
            Err(Unreadable::Empty) => earlier_count.is_none_or(|earlier| at < earlier),
            Err(_) => true,
        };
        let has_lost = earlier_count > Some(count) || values.iter().enumerate().any(is_lost);
        let quiet_until = intact().filter_map(|it| it.quiet_until).max();
        let quiet = (has_lost || quiet_until.is_some()).then(|| Quiet {
            mono: now.saturating_add(Duration::from_millis(QUIET_MS)),
            wall: quiet_until.filter(|_| !has_lost),
        });
        let slots = values.into_iter().map(|value| {
            let (is_intact, value) = (value.is_ok(), value.unwrap_or_default());
            Slot {
                must_write: usize::from(value.count) != count,
                record: value.record,
                signatures: value.signatures,
                is_intact,
            }
        });
        let slots = slots.collect();
        Self { slots, quiet }
    }

    /// Call it once the oldest records are known. A lost slot matters only if one may be ours.
    pub(super) fn start(&mut self, may_have_own_facts: bool) {
        if !may_have_own_facts {
            self.end_quiet();
        }
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.quiet.is_some()
    }

    pub(super) fn advance_quiet(&mut self, now: Now, is_clock_right: bool) {
        let Some(quiet) = &mut self.quiet else { return };
        if quiet.mono <= now.mono || is_clock_right && quiet.wall.is_some_and(|it| it <= now.wall) {
            self.end_quiet();
        } else if is_clock_right && quiet.wall.is_none() {
            let left = quiet.mono.saturating_since(now.mono).as_millis();
            quiet.wall = Some(now.wall.saturating_add(left as u64));
            self.write_all();
        }
    }

    fn end_quiet(&mut self) {
        if self.quiet.take().is_some() {
            self.write_all();
        }
    }

    fn write_all(&mut self) {
        for slot in &mut self.slots {
            slot.must_write = true;
        }
    }

    /// When the quiet time may end. That can be in the past.
    pub(super) fn deadline(&self, now: Now) -> Option<Instant> {
        let Quiet { mono, wall } = self.quiet?;
        let left = wall.and_then(|it| u64::try_from(it.since(now.wall)).ok());
        let by_wall = left.map(|ms| now.mono.saturating_add(Duration::from_millis(ms)));
        Some(by_wall.map_or(mono, |at| at.min(mono)))
    }

    /// Whether a record may be appended. Beside an unwritten slot, it would make the next run
    /// quiet.
    pub(super) fn are_prepared(&self) -> bool {
        self.is_quiet() || self.slots.iter().all(|slot| slot.is_intact)
    }

    /// Whether the store has every signature, and none may have been lost.
    pub(super) fn may_sign(&self) -> bool {
        !self.is_quiet() && !self.slots.iter().any(|slot| slot.must_write)
    }

    pub(super) fn next_write(&self) -> Option<(usize, SlotValue)> {
        let quiet_until = match self.quiet {
            Some(quiet) => Some(quiet.wall?),
            None => None,
        };
        let at = self.slots.iter().position(|slot| slot.must_write)?;
        let value = SlotValue {
            count: self.slots.len() as u8,
            quiet_until,
            record: self.slots[at].record,
            signatures: self.slots[at].signatures.clone(),
        };
        Some((at, value))
    }

    pub(super) fn handle_written(&mut self, at: usize) {
        (self.slots[at].is_intact, self.slots[at].must_write) = (true, false);
    }

    /// Two slots can name one record, if an update has brought back a slot that another had
    /// removed.
    pub(super) fn signatures_of(&self, record: Checksum) -> Vec<Signature> {
        let named = self.slots.iter().filter(|slot| slot.record == record);
        named.flat_map(|slot| slot.signatures.clone()).collect()
    }

    /// Replaces the signatures of a record. There is a slot for each record that `is_in_window`, so
    /// one of them is either this record's or free.
    pub(super) fn put(
        &mut self,
        record: Checksum,
        signatures: Vec<Signature>,
        is_in_window: impl Fn(Checksum) -> bool,
    ) {
        let slot_of = |record| self.slots.iter().position(|slot| slot.record == record);
        let is_free = |at: &usize| {
            let named = self.slots[*at].record;
            !is_in_window(named) || slot_of(named) != Some(*at)
        };
        if let Some(at) = slot_of(record).or_else(|| (0..self.slots.len()).find(is_free)) {
            let slot = &mut self.slots[at];
            (slot.record, slot.signatures, slot.must_write) = (record, signatures, true);
        }
    }
}
