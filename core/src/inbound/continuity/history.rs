//! Lets a subscription fail over, without losing messages, to a station (server) that it has not
//! read from before. The station must store the topics on disk, so that it can replay from a time
//! instead of an offset in its log.
//!
//! The subscription asks for everything since its *level*, the time up to which it has received all
//! publications of that station's mesh (cluster). `Continuity` treats the acceptance as a
//! successful resume, and so reports no gap for that mesh unless the station then skips
//! publications.

use super::{Accepted, Carrier, CarrierSlot, Continuity, ContinuityEvent, Resume};
use crate::base::time::{Instant, Now, WallMs};

impl<L: Copy + Eq, S: AsRef<[CarrierSlot<L>]> + AsMut<[CarrierSlot<L>]>> Continuity<L, S> {
    /// Returns the latest level among the stations of `mesh`, or among all stations if it is
    /// `None`.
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
