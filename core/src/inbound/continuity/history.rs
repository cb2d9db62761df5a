//! Lets a subscription fail over without a gap to a station that keeps its realm (stores the topics
//! on disk), and can therefore replay from a time instead of a position.
//!
//! A subscription can move to such a station without having a position there. It asks for
//! everything since its *level*, the time up to which it has received all publications of that
//! station's mesh (cluster). `Continuity` treats the acceptance as a successful resume, and so
//! reports no gap for that mesh unless the station then skips publications.

use super::{Accepted, Carrier, CarrierSlot, Continuity, ContinuityEvent, Resume};
use crate::base::time::{Instant, Now, WallMs};

impl<L: Copy + Eq, S: AsRef<[CarrierSlot<L>]> + AsMut<[CarrierSlot<L>]>> Continuity<L, S> {
    /// The latest level of a mesh, or without one that of any mesh.
    pub(crate) fn latest_level(&self, now: Now, mesh: Option<&[u8; 32]>) -> Option<WallMs> {
        let carriers = self.carriers();
        let selected = carriers.filter(|carrier| mesh.is_none_or(|mesh| carrier.mesh == *mesh));
        selected.map(|carrier| self.shown(carrier.level, now)).max()
    }

    /// Records that a carrier brings everything that the subscription is still owed.
    pub(crate) fn cover_from_start(&mut self, link: L) {
        if let Some(carrier) = self.carrier_mut(link) {
            carrier.covers_since = Instant::ORIGIN;
        }
    }

    /// Like `handle_accepted`, for a station that replays everything since the level of its mesh.
    pub(crate) fn handle_accepted_since(
        &mut self,
        now: Now,
        accepted: Accepted<L>,
    ) -> Option<ContinuityEvent> {
        let of_mesh = self
            .carriers()
            .filter(|carrier| carrier.mesh == accepted.mesh);
        let Some(&furthest) =
            of_mesh.max_by_key(|carrier| (carrier.level.mono, carrier.level.wall))
        else {
            return self.handle_accepted(now, accepted);
        };
        let before = Carrier {
            position: accepted.position,
            ..furthest
        };
        let resume = Resume::Resumed { count: 0 };
        let accepted = Accepted { resume, ..accepted };
        let index = self.slot_for(&accepted)?;
        self.accept(now, &accepted, index, Some(before), |_, _| true)
    }
}
