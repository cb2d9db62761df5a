//! Keeps the last position of each committing subscription whose reader has taken `Ended`.
//!
//! A program learns only from `Ended` that it has read everything, so it asks for the position
//! afterwards. The subscription itself is gone by then. Its position keeps its place among
//! `ClientLimits::subscriptions` until a new subscription needs that, and the oldest goes first.

use alloc::vec::Vec;

use crate::api::delivery::Delivery;
use crate::{Misuse, SubscriptionId};

#[derive(Debug)]
pub(super) struct LastPosition {
    pub(super) id: SubscriptionId,
    /// The queue position of the last fact that the reader took.
    pub(super) last_read: Option<u64>,
    pub(super) encoded: Vec<u8>,
}

/// The positions, oldest first.
#[derive(Debug, Default)]
pub(super) struct Finished(Vec<LastPosition>);

impl Finished {
    pub(super) fn add(&mut self, position: LastPosition) {
        self.0.push(position);
    }

    /// `last`, if given, must be the last fact that the reader took.
    pub(super) fn get(&self, id: SubscriptionId, last: Option<&Delivery>) -> Result<&[u8], Misuse> {
        let found = self.0.iter().find(|it| it.id == id);
        let position = found.ok_or(Misuse::DeadHandle)?;
        match last.is_none_or(|last| position.last_read == Some(last.place)) {
            true => Ok(&position.encoded),
            false => Err(Misuse::NotCommittable),
        }
    }

    pub(super) fn remove(&mut self, id: SubscriptionId) {
        self.0.retain(|it| it.id != id);
    }

    /// Forgets the oldest position if there are more than `room`.
    pub(super) fn make_room(&mut self, room: usize) {
        if self.0.len() > room {
            self.remove(self.0[0].id);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let encoded = self.0.iter().map(|it| it.encoded.capacity());
        encoded.sum::<usize>() + self.0.capacity() * size_of::<LastPosition>()
    }
}
