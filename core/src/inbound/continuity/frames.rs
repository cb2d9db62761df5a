//! Translates a station's frames about a subscription into the inputs of a [`Continuity`], which
//! tracks outages and reports what may be missing.
//!
//! A station promises a number of publications when it starts a replay. `ReplayOwed` turns a replay
//! that ends short of that number into a `Skip`, so that the loss is handled like one that the
//! station has reported.

use super::carrier::Carrier;
use super::{Accepted, Advance, CarrierSlot, Continuity, ContinuityEvent, Resume, Skip};
use crate::NodeId;
use crate::base::time::Now;
use crate::code::{GapReason, SkipReason};
use crate::link::Peer;
use crate::wire::capability::{CHECKED_POSITIONS, HISTORY};
use crate::wire::{ANY_PEER, LOST_ENTRIES, Position, ResumeOutcome, Skipped, Subscribed};

impl<L> Accepted<L> {
    /// `since` is the earliest time at which the station can have sent the frame.
    pub(crate) fn from_frame(link: L, station: &Peer, since: Now, frame: &Subscribed) -> Self {
        Self {
            link,
            station: station.id,
            mesh: station.mesh.unwrap_or(*station.id.as_bytes()),
            since,
            resume: match frame.resume {
                ResumeOutcome::Resumed { count } => Resume::Resumed { count },
                ResumeOutcome::Expired { .. } => Resume::Expired,
                ResumeOutcome::None => Resume::None,
            },
            position: frame.position,
        }
    }
}

impl Skip {
    /// The frame's ages count from when it was sent, which is no earlier than `sent_after`.
    pub(crate) fn from_frame(now: Now, sent_after: Now, frame: &Skipped) -> Self {
        // A pattern would compare an id byte by byte, which costs firmware much code.
        let is_peer = |id: NodeId| id != LOST_ENTRIES && id != ANY_PEER;
        let at_peer = frame.reason == SkipReason::PeerInterrupted && frame.peer.is_none_or(is_peer);
        Self {
            from: frame.from.saturating_add(age_ms(now, sent_after)),
            to: frame.to,
            count: frame.count,
            peer: frame.peer.filter(|_| at_peer),
        }
    }

    /// The reason that replaces `station_skipped` in the gap, if the frame shows a more exact one.
    pub(crate) fn cause(frame: &Skipped, station: &Peer, reads_history: bool) -> Option<GapReason> {
        match frame.reason {
            SkipReason::PeerInterrupted if frame.peer == Some(LOST_ENTRIES) => {
                Some(GapReason::Restored)
            }
            SkipReason::PeerInterrupted => Some(GapReason::PeerInterrupted),
            SkipReason::Expired if reads_history => Some(GapReason::Expired),
            // A ring in memory counts what it overwrites, so a loss without a count is from a disk.
            SkipReason::Overrun if may_keep_on_disk(station) && frame.count == 0 => {
                Some(GapReason::Damaged)
            }
            _ => None,
        }
    }
}

/// The publications that a running replay has yet to deliver.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplayOwed {
    count: u64,
    since: Now,
}

impl ReplayOwed {
    /// The loss to report if the next frame has ended the replay short of its promised count.
    pub(crate) fn shortfall(self, now: Now, advance: Advance) -> Option<Skip> {
        let count = match advance {
            Advance::Live | Advance::Replayed => 0,
            Advance::ReplayEnds => self.count.saturating_sub(1),
            Advance::LiveAfterReplay => self.count,
        };
        (count > 0).then(|| Skip {
            from: age_ms(now, self.since),
            to: 0,
            count,
            peer: None,
        })
    }
}

impl<L: Copy + Eq, S: AsRef<[CarrierSlot<L>]> + AsMut<[CarrierSlot<L>]>> Continuity<L, S> {
    /// The reason that replaces `expired` in the gap of a failed resume, if `frame` shows a more
    /// exact one. Call it before the acceptance, and only for a request for history.
    ///
    /// A log that has removed nothing after a position, and yet does not know it, has lost it. On a
    /// backbone, the request may have had the position of a `predecessor`.
    pub(crate) fn resume_cause(
        &self,
        station: &Peer,
        predecessor: Option<&Carrier<L>>,
        frame: &Subscribed,
    ) -> Option<GapReason> {
        let ResumeOutcome::Expired { oldest } = frame.resume else {
            return None;
        };
        let borrowed = predecessor.map(|carrier| carrier.position);
        let position = borrowed.or_else(|| self.position_of(&station.id))?;
        let is_lost = oldest.saturating_sub(1) <= position.offset;
        (is_lost && station.capabilities & HISTORY != 0).then_some(GapReason::Restored)
    }

    /// Replaces a link's position. Returns `None` if the link does not carry.
    pub(crate) fn handle_checkpoint(&mut self, link: L, position: Position) -> Option<()> {
        self.carrier_mut(link)?.position = position;
        Some(())
    }

    /// Returns `None` if the link is not replaying.
    #[inline]
    pub(crate) fn replay_owed(&self, link: L) -> Option<ReplayOwed> {
        let carrier = self.carrier(link)?;
        Some(ReplayOwed {
            count: carrier.replay_left()?,
            since: carrier.level(),
        })
    }
}

impl ContinuityEvent {
    /// Gives a gap the reason `cause`, if there is one.
    pub(crate) fn with_cause(mut self, cause: Option<GapReason>) -> Self {
        if let (Self::Gap { reason, .. }, Some(cause)) = (&mut self, cause) {
            *reason = cause;
        }
        self
    }
}

fn may_keep_on_disk(station: &Peer) -> bool {
    station.capabilities & (HISTORY | CHECKED_POSITIONS) == HISTORY
}

/// The time since `then` in milliseconds, rounded up, by the clock that shows more.
fn age_ms(now: Now, then: Now) -> u64 {
    u64::try_from(now.longest_since(then).as_micros().div_ceil(1000)).unwrap_or(u64::MAX)
}
