//! Counts how much a station may still send to one subscription on one link, which is called its
//! *credit* (WIRE.md section 9.10).
//!
//! Credit is flow control: a node allows its station only as many events (delivered publications)
//! and bytes as it has room for. The station and the node each keep an account, and count the same
//! events. The limits are totals since the subscription began and never fall, so a repeated grant
//! changes nothing.
//!
//! The station may send while both counts are below their limits, so its last event can exceed the
//! limit on bytes. It then waits until the node raises the limits.

use crate::wire::CreditLimits;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Credit {
    limits: CreditLimits,
    used: CreditLimits,
}

impl Credit {
    pub(crate) const UNLIMITED: Self = Self::new(CreditLimits {
        items: u64::MAX,
        bytes: u64::MAX,
    });

    pub(crate) const fn new(limits: CreditLimits) -> Self {
        let used = CreditLimits { items: 0, bytes: 0 };
        Self { limits, used }
    }

    pub(crate) fn limits(&self) -> CreditLimits {
        self.limits
    }

    /// Whether the station may send another event.
    #[inline]
    pub(crate) fn is_left(&self) -> bool {
        self.used.items < self.limits.items && self.used.bytes < self.limits.bytes
    }

    /// What is granted and not yet used.
    #[inline]
    pub(crate) fn left(&self) -> CreditLimits {
        CreditLimits {
            items: self.limits.items.saturating_sub(self.used.items),
            bytes: self.limits.bytes.saturating_sub(self.used.bytes),
        }
    }

    /// Counts events whose publications have `bytes` in all.
    #[inline]
    pub(crate) fn spend(&mut self, items: u64, bytes: usize) {
        self.used.items += items;
        self.used.bytes += bytes as u64;
    }

    /// Raises the limits, and returns whether one of them rose.
    pub(crate) fn raise(&mut self, to: CreditLimits) -> bool {
        let before = self.limits;
        self.limits.items = before.items.max(to.items);
        self.limits.bytes = before.bytes.max(to.bytes);
        self.limits != before
    }

    /// Raises the limits so that at least `room` is left. Returns whether one of them rose.
    pub(crate) fn grant(&mut self, room: CreditLimits) -> bool {
        let (used, left) = (self.used, self.left());
        let limit = |used, room, left| if room > left { used + room } else { 0 };
        self.raise(CreditLimits {
            items: limit(used.items, room.items, left.items),
            bytes: limit(used.bytes, room.bytes, left.bytes),
        })
    }
}
