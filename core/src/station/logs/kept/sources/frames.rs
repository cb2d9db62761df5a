//! Handles the frames with which a *peer* (another station) sends its stored log, and advances this
//! station's position in that log, so that copying can resume there.
//!
//! A station copies a kept (persistent) realm by subscribing to it at a peer, and the coordinator
//! passes the frames of that subscription here. The station remembers a position and a *floor*, the
//! time by which it judges whether a copied publication has expired (see `reader.rs`). An event
//! moves the position only in `finish_event`, after the coordinator has tried to admit its
//! publication.
//!
//! A failed resume, a `skipped` or a lost publication leaves a *hole*, which the readers of this
//! log get as a gap. If the peer refuses for another reason than `draining`, the station falls back
//! to the peer's live feed. An unexpected frame, or an offset that does not rise, is a `LinkError`.

use super::{EVERYTHING, Peer, Sources};
use crate::base::time::Now;
use crate::code::SubscribeRefusal;
use crate::station::logs::kept::format::{PeerOrigin, Source, Standing};
use crate::wire::{Frame, Freshness, ResumeOutcome};
use crate::{LinkError, NodeId, WallMs};

/// A peer raises the floor every 10 s. With an older floor than this, the station is catching up.
const MAX_LAG_MS: u64 = 30_000;

/// What the station must do after a frame of a peer's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::station) enum FrameResult {
    Handled,
    /// Admit the publication if it had not expired at the floor, and then finish the event.
    Event {
        floor: WallMs,
        is_backlog: bool,
    },
    /// Report that the peer does not keep the realm.
    FellBack,
}

impl Sources {
    /// Handles a frame of a peer's log. The peer sent it no earlier than `sent_after`.
    pub(in crate::station) fn handle_frame(
        &mut self,
        now: Now,
        id: NodeId,
        frame: &Frame<'_>,
        sent_after: WallMs,
    ) -> Result<FrameResult, LinkError> {
        let peer = self.peers.get_mut(&id).ok_or(LinkError::UnexpectedFrame)?;
        let since = peer.source.complete_until();
        let Source {
            horizon, origin, ..
        } = &mut peer.source;
        // `absent_since` is `Some` until the peer has answered with `subscribed`.
        match (*frame, peer.absent_since, &mut *origin) {
            (Frame::Refused(refused), ..) => {
                peer.end_request(now.mono);
                self.has_news = true;
                if refused.reason != SubscribeRefusal::Draining && self.fall_back(id) {
                    return Ok(FrameResult::FellBack);
                }
            }
            (Frame::Subscribed(answer), Some(_), before) => {
                let (position, floor, is_complete) = match (answer.resume, *before) {
                    (ResumeOutcome::Resumed { .. }, PeerOrigin::Log(position, floor)) => {
                        (position, floor, true)
                    }
                    (_, PeerOrigin::Log(_, floor)) => (answer.position, floor, false),
                    (_, before) => (
                        answer.position,
                        WallMs::new(0),
                        before == PeerOrigin::Unknown,
                    ),
                };
                if !is_complete {
                    self.holes.add_reported(id, since);
                    peer.has_open_loss = true;
                }
                self.is_dirty |= *origin != PeerOrigin::Log(position, floor);
                *origin = PeerOrigin::Log(position, floor);
                (peer.absent_since, peer.uses_feed, peer.feed_hole) = (None, false, None);
            }
            (Frame::Event(event), None, PeerOrigin::Log(position, floor)) => {
                if event.offset <= position.offset {
                    return Err(LinkError::BadField);
                }
                let lags = floor.saturating_add(MAX_LAG_MS) < now.wall;
                return Ok(FrameResult::Event {
                    floor: *floor,
                    is_backlog: peer.rounds.answered == 0 || lags,
                });
            }
            (Frame::Progress(progress), None, PeerOrigin::Log(position, floor)) => {
                self.is_dirty |= progress.offset > position.offset;
                position.offset = position.offset.max(progress.offset);
                // A time in the future comes from a clock that was wrong.
                let raise = |old: WallMs, new: WallMs| match Freshness::at(now.wall).is_early(old) {
                    true => new,
                    false => new.max(old),
                };
                *floor = raise(*floor, sent_after.saturating_sub(progress.behind_ms));
                *horizon = raise(*horizon, *floor);
                if core::mem::take(&mut peer.has_open_loss) {
                    self.holes.end_reported(*floor);
                    self.is_dirty = true;
                }
            }
            (Frame::Checkpoint(checkpoint), None, PeerOrigin::Log(position, _)) => {
                (*position, self.is_dirty) = (checkpoint.position, true);
            }
            // What the peer had removed before it was added here is no hole.
            (Frame::Skipped(skipped), None, PeerOrigin::Log(_, floor))
                if *floor == WallMs::new(0) && now.wall.saturating_sub(skipped.to) < *horizon => {}
            // After a restore, the peer's progress passes the start of what it has lost.
            (Frame::Skipped(skipped), None, _) => {
                let from = sent_after.saturating_sub(skipped.from);
                self.holes.add_reported(id, since.min(from));
                // A first copy can begin with a loss of all that is older than the peer's log.
                peer.has_open_loss |= since.max(from) > EVERYTHING;
            }
            (Frame::Replayed(_), None, _) => {
                peer.rounds.handle_replayed();
                self.has_news = true;
            }
            (Frame::LogEnd(_), None, _) => {
                (peer.source.standing, self.is_dirty) = (Standing::Ended(now.wall), true);
            }
            (Frame::CaughtUp(_), None, _) => {}
            _ => return Err(LinkError::UnexpectedFrame),
        }
        Ok(FrameResult::Handled)
    }

    /// Moves past an event of a peer's log. `entry` is its number here, unless it was a copy. A
    /// publication that is lost leaves a hole.
    pub(in crate::station) fn finish_event(
        &mut self,
        id: NodeId,
        offset: u64,
        entry: Option<u64>,
        is_lost: bool,
    ) {
        if let Some(Peer { source, .. }) = self.peers.get_mut(&id)
            && let PeerOrigin::Log(position, _) = &mut source.origin
        {
            (position.offset, self.is_dirty) = (offset, true);
            source.newest = entry.unwrap_or(source.newest);
            source.resume_listing();
            self.holes.add(id, is_lost.then(|| source.complete_until()));
        }
    }
}
