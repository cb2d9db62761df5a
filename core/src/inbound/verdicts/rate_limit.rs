//! Limits the rate at which a subscriber looks up publishers' membership in one realm (topic
//! namespace).
//!
//! Anyone can create keys, and each new publisher costs a lookup at a station. Unknown publishers
//! therefore get only half of a window's lookups, and those on one link only half of that. A flood
//! of strangers then cannot keep known publishers from renewing their admissions. Nothing is queued
//! here: at the limit, `take` returns `false`, and the `VerdictCache` answers `WindowSpent` for a
//! publication that needs the lookup.

use super::SourceLimits;
use crate::base::time::Instant;

/// A link and the number of lookups that its unknown publishers caused in this window.
pub type LinkShare<L> = Option<(L, u32)>;

/// A fixed-window rate limit. A window starts with the first lookup after the previous window has
/// ended.
///
/// ```
/// use tidings::Instant;
/// use tidings::inbound::verdicts::{SourceLimits, LookupRateLimit};
///
/// let limits = SourceLimits::default();
/// let mut window = LookupRateLimit::new([None; 4]);
/// let at = Instant::from_millis(5);
/// // Unknown publishers on one link get a quarter of the 64 lookups.
/// let unknown = (0..64).filter(|_| window.take(at, &limits, false, "one link"));
/// assert_eq!(unknown.count(), 16);
/// // Half of the lookups are reserved for known publishers.
/// assert!((0..32).all(|_| window.take(at, &limits, true, "one link")));
/// ```
#[derive(Clone, Debug)]
pub struct LookupRateLimit<L, W> {
    started_at: Option<Instant>,
    taken: u32,
    unknown: u32,
    shares: W,
    link: core::marker::PhantomData<fn() -> L>,
}

impl<L: Copy + Eq, W: AsRef<[LinkShare<L>]> + AsMut<[LinkShare<L>]>> LookupRateLimit<L, W> {
    /// Uses one slot per link. A link without a slot gets no lookups for unknown publishers.
    pub fn new(shares: W) -> Self {
        Self {
            started_at: None,
            taken: 0,
            unknown: 0,
            shares,
            link: core::marker::PhantomData,
        }
    }

    /// Counts a lookup if the limit allows it. `known` means that the publisher was admitted
    /// before.
    pub fn take(&mut self, now: Instant, limits: &SourceLimits, known: bool, link: L) -> bool {
        if !self.has(now, limits, known, link) {
            return false;
        }
        self.started_at.get_or_insert(now);
        self.taken += 1;
        if !known && let Some(at) = self.share(link) {
            self.shares.as_mut()[at].get_or_insert((link, 0)).1 += 1;
            self.unknown += 1;
        }
        true
    }

    /// Whether [`take`](Self::take) would succeed.
    pub fn has(&mut self, now: Instant, limits: &SourceLimits, known: bool, link: L) -> bool {
        if self.ends_at(limits).is_some_and(|end| end <= now) {
            self.started_at = None;
            (self.taken, self.unknown) = (0, 0);
            self.shares.as_mut().fill(None);
        }
        let on_link = || {
            let at = self.share(link)?;
            Some(self.shares.as_ref()[at].map_or(0, |(_, taken)| taken))
        };
        self.taken < limits.lookups_per_window
            && (known
                || self.unknown < limits.max_unknown()
                    && on_link().is_some_and(|on_link| on_link < limits.max_unknown_per_link()))
    }

    /// The end of the latest window.
    pub(crate) fn ends_at(&self, limits: &SourceLimits) -> Option<Instant> {
        Some(self.started_at?.saturating_add_millis(limits.window_ms))
    }

    /// The slot of `link`, or else a free one.
    fn share(&self, link: L) -> Option<usize> {
        let mut shares = self.shares.as_ref().iter();
        shares.position(|share| share.is_none_or(|(owner, _)| owner == link))
    }

    /// Bytes of the slots.
    pub fn memory(&self) -> usize {
        size_of_val(self.shares.as_ref())
    }
}
