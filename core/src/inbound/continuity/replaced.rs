//! Meshes that cannot return, because other meshes answer at their addresses.
//!
//! A station without a stored key is another mesh after each restart.

use super::{CarrierSlot, Continuity, ContinuityEvent, earliest};
use crate::base::time::Now;
use crate::code::GapReason;

impl<L: Copy + Eq, S: AsRef<[CarrierSlot<L>]> + AsMut<[CarrierSlot<L>]>> Continuity<L, S> {
    /// Forgets the replaced meshes after an acceptance that returned `event`. Returns the notice to
    /// report instead, which includes their gaps.
    pub(crate) fn forget_replaced(
        &mut self,
        now: Now,
        event: Option<ContinuityEvent>,
        is_replaced: impl Fn(&[u8; 32]) -> bool,
    ) -> Option<ContinuityEvent> {
        let (reported, reason) = match event {
            Some(ContinuityEvent::Gap { from, reason, .. }) => (Some(from), reason),
            None if self.interruption.is_none() => (None, GapReason::Lost),
            _ => return event,
        };
        let slots = self.slots.as_mut().iter_mut();
        let since = slots
            .filter_map(|slot| slot.take_if(|old| !old.is_live() && is_replaced(&old.mesh)))
            .filter(|old| old.has_gap)
            .fold(None, |since, old| earliest(since, Some(old.level)));
        let from = since.map(|since| self.shown(since, now));
        Some(ContinuityEvent::Gap {
            from: reported.into_iter().chain(from).min()?,
            to: now.wall,
            reason,
            count: None,
        })
    }
}
