//! Caches the old group keys that a member has fetched to decrypt history.
//!
//! A replay can cross many key periods, so a distributor (the key service) may return a whole
//! *range* of them in one answer. The ranges stay here, apart from the keyring with the current
//! keys, and never encrypt or decrypt a live publication. The archive holds at most `MAX_RANGES`,
//! and wipes the least recently used one to make room. It wipes them all after a whole `IDLE_AFTER`
//! without use. If a wiped key is needed later, the group requests it again.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::NodeId;
use crate::base::time::{Duration, Instant};
use crate::crypto::Subkey;
use crate::keyring::KeyPeriod;

/// The most ranges. They cover 42 days at the default rotation.
const MAX_RANGES: usize = 16;
/// How often the archive checks that it is still in use.
const IDLE_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Archive {
    /// The range that was used last comes first.
    ranges: VecDeque<Vec<KeyPeriod>>,
    /// The place of the last key in the first range, its publisher, and that publisher's subkey.
    last: Option<(usize, NodeId, Subkey)>,
    is_in_use: bool,
    check_at: Option<Instant>,
}

impl Archive {
    /// Adds a range, and wipes the least recently used one if there is no room.
    pub(super) fn insert(&mut self, now: Instant, range: Vec<KeyPeriod>) {
        self.ranges.truncate(MAX_RANGES - 1);
        self.ranges.push_front(range);
        (self.last, self.check_at) = (None, Some(now.saturating_add(IDLE_AFTER)));
    }

    /// Returns the period `id`, and the subkey of `publisher` in it.
    pub(super) fn find(
        &mut self,
        id: &[u8; 8],
        publisher: NodeId,
    ) -> Option<(&KeyPeriod, &Subkey)> {
        let has_id = |period: &KeyPeriod| period.key().id() == id;
        let is_last = |(at, last, _): &(usize, NodeId, Subkey)| {
            *last == publisher && has_id(&self.ranges[0][*at])
        };
        if !self.last.as_ref().is_some_and(is_last) {
            let mut ranges = self.ranges.iter().enumerate();
            let (number, at) = ranges
                .find_map(|(number, range)| Some((number, range.iter().position(has_id)?)))?;
            let range = self.ranges.remove(number)?;
            self.last = Some((at, publisher, Subkey::derive(range[at].key(), &publisher)));
            self.ranges.push_front(range);
        }
        self.is_in_use = true;
        let (at, _, subkey) = self.last.as_ref()?;
        Some((&self.ranges[0][*at], subkey))
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.check_at
    }

    /// Wipes all keys if none was used since the last check.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.check_at.is_some_and(|at| at <= now) {
            match core::mem::take(&mut self.is_in_use) {
                true => self.check_at = Some(now.saturating_add(IDLE_AFTER)),
                false => *self = Self::default(),
            }
        }
    }

    /// The number of keys.
    pub(super) fn len(&self) -> usize {
        self.ranges.iter().map(Vec::len).sum()
    }
}
