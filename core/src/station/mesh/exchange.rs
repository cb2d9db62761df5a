//! Tracks which kept (persistent) realms this station and a *peer*, another station of the mesh,
//! copy from each other on one link (WIRE.md section 9.12). The station uses this to match each
//! frame to its realm's log, and to send nothing twice.
//!
//! A station copies a peer's kept realm by subscribing to its whole history, with the highest
//! possible flow-control credit. These subscriptions share the link with the *feed*, which carries
//! the other realms, so each gets an id above `FEED_ID`. A frame with an id that was never
//! requested ends the link. `Exchange` also lists the realms that the peer copies from here, so
//! that the feed does not repeat them.
//!
//! Each link starts with an empty `Exchange`. The station's position in a peer's log is not here,
//! because it is committed with the entries.

use super::FEED_ID;
use crate::collections::btree::BTreeSet;
use crate::station::types::WHOLE_REALM;
use crate::wire::{
    CreditLimits, Frame, History, NUMBER_LIMIT, Pace, Position, Subscribe, SubscribePaced,
};
use crate::{RealmId, WallMs};

#[derive(Debug, Default)]
pub(in crate::station) struct Exchange {
    /// The number of this station's requests. Their ids follow that of the feed.
    requests: u64,
    /// The realms whose logs the peer has requested.
    pub(in crate::station) served: BTreeSet<RealmId>,
}

impl Exchange {
    /// The request for the peer's log of a realm, and its id.
    pub(in crate::station) fn request(
        &mut self,
        realm: RealmId,
        (resume, since): (Option<Position>, WallMs),
    ) -> (u64, Frame<'static>) {
        self.requests += 1;
        let id = FEED_ID + self.requests;
        let (filter, most) = (WHOLE_REALM, NUMBER_LIMIT - 1);
        let request = Frame::SubscribePaced(SubscribePaced {
            subscribe: Subscribe {
                id,
                realm,
                filter,
                resume,
                worker: false,
            },
            limits: CreditLimits {
                items: most,
                bytes: most,
            },
            paced: Pace::Replay,
            since,
            history: Some(History::Since),
        });
        (id, request)
    }

    /// Whether an id can belong to one of this station's requests.
    pub(in crate::station) fn has_sent(&self, id: u64) -> bool {
        id <= FEED_ID + self.requests
    }
}

/// The id of the request that a frame answers, unless the frame belongs to the feed.
pub(in crate::station) fn log_request_id(frame: &Frame<'_>) -> Option<u64> {
    let id = match frame {
        Frame::Subscribed(answer) => answer.id,
        Frame::Refused(refused) => refused.id,
        Frame::Event(event) => event.id,
        Frame::Progress(progress) => progress.id,
        Frame::Skipped(skipped) => skipped.id,
        Frame::Checkpoint(checkpoint) => checkpoint.id,
        Frame::CaughtUp(id) | Frame::LogEnd(id) | Frame::Replayed(id) => *id,
        _ => return None,
    };
    (id != FEED_ID).then_some(id)
}
