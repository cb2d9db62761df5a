//! The items that an endpoint has returned, and that its application has yet to consume.

use alloc::collections::VecDeque;

use super::duties::Debt;
use crate::endpoint::driver_log::ItemId;
use crate::{Instant, SubscriptionId};

/// Each item has the time at which it was returned. The oldest comes first.
#[derive(Debug, Default)]
pub(super) struct Items(VecDeque<(SubscriptionId, ItemId, Instant)>);

impl Items {
    pub(super) fn add(&mut self, reader: SubscriptionId, item: ItemId, now: Instant) {
        self.0.push_back((reader, item, now));
    }

    /// The checker judges the order of the items, and any that is consumed twice.
    pub(super) fn consume(&mut self, reader: SubscriptionId, item: &ItemId) {
        let place = self.0.iter().position(|it| it.0 == reader && it.1 == *item);
        if let Some(place) = place {
            self.0.remove(place);
        }
    }

    /// An application that stops a reader may discard the items that it has not committed.
    pub(super) fn forget(&mut self, reader: SubscriptionId) {
        self.0.retain(|it| it.0 != reader);
    }

    pub(super) fn has_any_of(&self, reader: SubscriptionId) -> bool {
        self.0.iter().any(|it| it.0 == reader)
    }

    pub(super) fn debt(&self) -> Option<(Debt, Instant)> {
        self.0.front().map(|(_, _, since)| (Debt::Consume, *since))
    }
}
