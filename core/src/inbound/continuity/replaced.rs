//! Keeps a subscription from waiting for a cluster of stations (a *mesh*) that is gone for good, so
//! that the application learns of a possible loss without delay.
//!
//! After an outage, `Continuity` normally waits for the lost mesh to return and replay what was
//! missed, before it reports a `Gap`. But a mesh cannot return once other meshes answer at all of
//! the client's addresses. That happens, for example, when a station without a stored key restarts,
//! because it comes back as another mesh. `Continuity` then reports the gap at once, and forgets
//! the offsets that it had for the old mesh.

use super::{Accepted, Carrier, CarrierSlot, Continuity, ContinuityEvent, earliest};
use crate::base::time::Now;
use crate::code::GapReason;

impl<L: Copy + Eq, S: AsRef<[CarrierSlot<L>]> + AsMut<[CarrierSlot<L>]>> Continuity<L, S> {
    /// Like `handle_accepted`, while another station has yet to accept. That one may still replay
    /// from an earlier run's position, so a mesh that the run did not use causes no gap.
    pub(crate) fn handle_accepted_first(
        &mut self,
        now: Now,
        accepted: Accepted<L>,
    ) -> Option<ContinuityEvent> {
        let is_known = |old: &Carrier<L>| {
            old.station == accepted.station || (old.mesh == accepted.mesh && !old.is_live())
        };
        // `latest_level` is set when a carrier ends. An interruption without it was therefore
        // opened by the positions of an earlier run.
        let is_new = self.latest_level.is_none() && !self.carriers().any(is_known);
        match (self.free_slot(), &mut self.interruption) {
            (Some(index), Some(interruption)) if is_new => {
                self.slots.as_mut()[index] = Some(Carrier::begin(now, &accepted));
                interruption.has_new_mesh = true;
                self.resume(now)
            }
            _ => self.handle_accepted(now, accepted),
        }
    }

    /// Forgets the replaced meshes after an acceptance that returned `event`. Returns the notice to
    /// report instead, which includes their gaps.
    pub(crate) fn forget_replaced(
        &mut self,
        now: Now,
        event: Option<ContinuityEvent>,
        is_replaced: impl Fn(&[u8; 32]) -> bool,
    ) -> Option<ContinuityEvent> {
        let has_new_mesh = self.interruption.is_some_and(|open| open.has_new_mesh);
        let may_return = |old: &Carrier<L>| old.is_waited_for() && !is_replaced(&old.mesh);
        let (reported, reason) = match event {
            Some(ContinuityEvent::Gap { from, reason, .. }) => (Some(from), reason),
            None if self.interruption.is_none() => (None, GapReason::Lost),
            // A replacement accepted first, and nothing else is left to wait for.
            None if has_new_mesh && !self.carriers().any(may_return) => {
                self.close();
                (None, GapReason::Lost)
            }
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
