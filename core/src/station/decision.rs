//! Shows the simulator the moment at which a station accepts or refuses a publication.
//!
//! The wire does not show that moment. The station may park the publication first, and its answer
//! may be delayed or lost.

use alloc::vec::Vec;

use crate::LinkId;

/// What a station has done with one `publish` frame.
#[derive(Clone, Copy, Debug)]
pub struct Decision {
    /// The link on which the frame arrived.
    pub link: LinkId,
    /// The frame's id.
    pub id: u64,
    /// Whether it refused the publication or turned it back.
    pub refused: bool,
}

impl Decision {
    /// Records a decision if the simulator observes the station.
    pub(crate) fn record(log: &mut Option<Vec<Self>>, (link, id): (LinkId, u64), refused: bool) {
        if let Some(log) = log {
            log.push(Self { link, id, refused });
        }
    }
}
