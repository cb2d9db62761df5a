//! Holds the progress that a subscription has restored from its saved position, for each sequence
//! (one publisher's numbered messages on a topic) until its next message arrives.
//!
//! No sequence is added after the start, so they stand in one sorted vector. It shrinks as they
//! leave for their lanes (reorder buffers), and a reader that resumes many publishers therefore
//! never pays for both forms at once.
//!
//! `Resting` keeps one of these for each subscription that resumes from a position. Nothing is
//! evicted from it, because the position already had a limit.

use alloc::vec::Vec;

use super::holes::Ranges;
use super::types::LaneKey;
use crate::NodeId;
use crate::base::time::WallMs;
use crate::collections::bulk::Bulk;
use crate::collections::sort;
use crate::inbound::lane::RestingEpoch;
use crate::wire::LanePosition;

/// The vector is compacted when more than one in this many of its slots is vacant.
const VACANCY: usize = 8;

#[derive(Debug)]
struct Saved {
    edge: u64,
    /// The numbers up to `edge` that the earlier run left for this one to deliver.
    untold: Ranges,
    until: WallMs,
}

impl Saved {
    fn resting(&self) -> RestingEpoch {
        RestingEpoch::saved(self.edge, self.untold.as_slice(), self.until)
    }
}

#[derive(Debug)]
struct Slot {
    key: LaneKey,
    epoch: u64,
    saved: Option<Saved>,
}

#[derive(Debug)]
pub(super) struct Restored {
    slots: Bulk<Slot>,
    vacant: usize,
}

impl Restored {
    /// Takes distinct sequences, each with its lane and the expiry of its last publication.
    pub(super) fn new<'a>(all: impl Iterator<Item = (LaneKey, &'a LanePosition, WallMs)>) -> Self {
        let mut slots = Vec::from_iter(all.map(|(key, lane, until)| Slot {
            key,
            epoch: lane.epoch,
            saved: Some(Saved {
                edge: lane.seq,
                untold: Ranges::of(&lane.untold),
                until,
            }),
        }));
        sort::unstable_by_key(&mut slots, |slot| (slot.key, slot.epoch));
        Self {
            slots: Bulk(slots),
            vacant: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.vacant
    }

    fn find(&self, key: &LaneKey, epoch: u64) -> Result<usize, usize> {
        (self.slots).binary_search_by(|slot| (&slot.key, slot.epoch).cmp(&(key, epoch)))
    }

    pub(super) fn get(&self, key: &LaneKey, epoch: u64) -> Option<RestingEpoch> {
        let slot = &self.slots[self.find(key, epoch).ok()?];
        slot.saved.as_ref().map(Saved::resting)
    }

    pub(super) fn epochs_of(&self, key: LaneKey) -> impl Iterator<Item = u64> {
        let (Ok(first) | Err(first)) = self.find(&key, 0);
        let own = self.slots[first..].iter();
        own.take_while(move |slot| slot.key == key)
            .filter_map(|slot| slot.saved.as_ref().map(|_| slot.epoch))
    }

    /// Whether the earlier run knew a publisher. It may be forgotten once its sequences leave.
    pub(super) fn has_publisher(&self, publisher: &NodeId) -> bool {
        let compare = |slot: &Slot| slot.key.publisher.cmp(publisher);
        self.slots.binary_search_by(compare).is_ok()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&LaneKey, u64, RestingEpoch)> {
        let slots = self.slots.iter();
        slots.filter_map(|slot| Some((&slot.key, slot.epoch, slot.saved.as_ref()?.resting())))
    }

    pub(super) fn remove(&mut self, key: &LaneKey, epoch: u64) -> Option<RestingEpoch> {
        let at = self.find(key, epoch).ok()?;
        let saved = self.slots[at].saved.take()?;
        self.vacant += 1;
        if self.vacant > self.slots.len() / VACANCY {
            self.slots.retain(|slot| slot.saved.is_some());
            self.slots.shrink_to_fit();
            self.vacant = 0;
        }
        Some(saved.resting())
    }

    pub(super) fn memory(&self) -> usize {
        let saved = self.slots.iter().flat_map(|slot| &slot.saved);
        size_of_val(&self.slots[..]) + saved.map(|it| it.untold.memory()).sum::<usize>()
    }
}
