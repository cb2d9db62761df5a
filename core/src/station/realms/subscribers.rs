//! The list of the subscriptions to one topic filter at a station (server), in the order of their
//! arrival. Removing one is cheap, even if many subscribers disconnect at once.
//!
//! The station's routing table, `Realms`, keeps one list for each filter. It gives every
//! subscription a rising *arrival* number, by which the list finds it again.

use alloc::vec::Vec;

use crate::station::types::CursorId;

/// A subscription that leaves only vacates its place. Closing the gap each time would take
/// quadratic time when a whole fleet disconnects.
#[derive(Debug, Default)]
pub(super) struct Subscribers {
    /// Sorted by the number of arrival. At most half of the places are vacant.
    places: Vec<(u64, Option<CursorId>)>,
    len: usize,
}

impl Subscribers {
    /// Adds a subscription whose number of arrival is above all earlier ones.
    pub(super) fn push(&mut self, arrival: u64, cursor: CursorId) {
        // Most filters never get a second subscription.
        if self.places.is_empty() {
            self.places.reserve_exact(1);
        }
        self.places.push((arrival, Some(cursor)));
        self.len += 1;
    }

    pub(super) fn remove(&mut self, arrival: u64) {
        if let Ok(at) = self.places.binary_search_by_key(&arrival, |(own, _)| *own)
            && self.places[at].1.take().is_some()
        {
            self.len -= 1;
        }
        if self.places.len() > 2 * self.len {
            self.places.retain(|(_, cursor)| cursor.is_some());
            self.places.shrink_to(2 * self.len);
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = CursorId> {
        self.places.iter().filter_map(|(_, cursor)| *cursor)
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }
}
