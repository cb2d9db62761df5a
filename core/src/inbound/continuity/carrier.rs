//! Records how far one subscription has read at one station (server), so that it can resume there
//! after a lost connection and work out which messages it may have missed.
//!
//! `Continuity` keeps one such record, a `Carrier`, for each station, and compares them after an
//! outage. A carrier is *live* while it has a connection, and remains afterwards. It has a position
//! in the station's log, and a *level*: the time up to which it has received everything. The level
//! stands still during a replay, so if the replay breaks off, the rest still counts as missing.
//!
//! A resume counts only if the station answers with the same log, which `Position::run` identifies,
//! and with an offset that is not lower. Otherwise a new carrier begins, and `Continuity` decides
//! whether to report a possible loss as a `Gap`.

use crate::NodeId;
use crate::base::time::{Instant, Now};
use crate::wire::Position;

/// A station's answer to a request to resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Resume {
    /// The station cannot replay the missed publications.
    Expired,
    /// No resume was requested.
    None,
    /// All missed publications follow.
    Resumed {
        /// The number of publications in the replay.
        count: u64,
    },
}

impl Resume {
    pub(super) const fn count(self) -> u64 {
        match self {
            Self::Resumed { count } => count,
            Self::Expired | Self::None => 0,
        }
    }
}

/// A station's confirmation that it has accepted a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accepted<L> {
    /// The link that now carries the subscription.
    pub link: L,
    /// The station's id.
    pub station: NodeId,
    /// The station's mesh. A standalone station is a mesh of its own.
    pub mesh: [u8; 32],
    /// A lower bound on the time at which the station sent the acceptance.
    pub since: Now,
    /// The outcome of the resume.
    pub resume: Resume,
    /// Where live reading begins.
    pub position: Position,
}

impl<L> Accepted<L> {
    /// Whether this continues the saved position. A lower offset never does, even if the station
    /// claims so.
    pub(super) fn continues(&self, saved: &Carrier<L>) -> bool {
        matches!(self.resume, Resume::Resumed { .. })
            && self.position.run == saved.position.run
            && self.position.offset >= saved.position.offset
    }
}

/// A replay in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    /// The last offset of the replay.
    pub(super) until: u64,
    pub(super) remaining: u64,
    /// The replay covers everything that the station accepted before this time.
    since: Now,
    /// The readers have received `Resumed` for this replay.
    pub(super) announced: bool,
}

/// A link that carries a subscription, or the saved position of a former one.
#[derive(Clone, Copy, Debug)]
pub struct Carrier<L> {
    pub(super) station: NodeId,
    pub(super) mesh: [u8; 32],
    pub(super) link: Option<L>,
    pub(super) position: Position,
    pub(super) level: Now,
    /// The level at the time of acceptance. A `progress` never sets a lower one.
    pub(super) floor: Now,
    /// The last `progress` reported a backlog.
    pub(super) lagging: bool,
    /// The time since which the station has sent, or promised to replay, everything.
    pub(super) covers_since: Instant,
    /// When a failed resume last made the position start afresh. The origin if none has.
    #[cfg_attr(
        not(feature = "alloc"),
        expect(dead_code, reason = "only a client uses a backbone")
    )]
    pub(super) expired_at: Instant,
    pub(super) replay: Option<Replay>,
    /// The time from which another carrier must cover for this one.
    pub(super) uncovered_from: Instant,
    pub(super) ended: Instant,
    /// Whether messages may be missing, because no other carrier was delivering them when this one
    /// ended.
    pub(super) has_gap: bool,
    /// A gap up to the level has been reported.
    pub(super) gap_reported: bool,
    /// The carrier was live at some time since the last interruption ended.
    pub(super) recently_live: bool,
}

impl<L> Carrier<L> {
    /// The station's id.
    pub const fn station(&self) -> NodeId {
        self.station
    }

    /// The station's mesh.
    pub const fn mesh(&self) -> [u8; 32] {
        self.mesh
    }

    /// The position up to which events have been received.
    pub const fn position(&self) -> Position {
        self.position
    }

    /// Everything that the station accepted before this time has been received.
    pub const fn level(&self) -> Now {
        self.level
    }

    /// Whether a link to the station carries the subscription now.
    pub const fn is_live(&self) -> bool {
        self.link.is_some()
    }

    /// The number of promised publications still to come. `None` if no replay is running.
    pub(crate) fn replay_left(&self) -> Option<u64> {
        self.replay.map(|replay| replay.remaining)
    }

    pub(super) fn begin(now: Now, accepted: &Accepted<L>) -> Self
    where
        L: Copy,
    {
        Self {
            station: accepted.station,
            mesh: accepted.mesh,
            link: Some(accepted.link),
            position: accepted.position,
            level: accepted.since,
            floor: accepted.since,
            lagging: false,
            covers_since: now.mono,
            expired_at: match accepted.resume {
                Resume::Expired => now.mono,
                _ => Instant::ORIGIN,
            },
            replay: None,
            uncovered_from: Instant::ORIGIN,
            ended: Instant::ORIGIN,
            has_gap: false,
            gap_reported: false,
            recently_live: true,
        }
    }

    pub(super) fn imported(
        station: NodeId,
        mesh: [u8; 32],
        position: Position,
        level: Now,
        ended: Instant,
    ) -> Self {
        Self {
            station,
            mesh,
            link: None,
            position,
            level,
            floor: level,
            lagging: false,
            covers_since: Instant::ORIGIN,
            expired_at: Instant::ORIGIN,
            replay: None,
            uncovered_from: Instant::ORIGIN,
            ended,
            has_gap: true,
            gap_reported: false,
            recently_live: true,
        }
    }

    /// Makes a saved position live again.
    pub(super) fn resume(self, accepted: &Accepted<L>) -> Self
    where
        L: Copy,
    {
        let count = accepted.resume.count();
        let mut resumed = Self {
            station: accepted.station,
            mesh: accepted.mesh,
            link: Some(accepted.link),
            floor: self.level,
            lagging: false,
            replay: Some(Replay {
                until: accepted.position.offset,
                remaining: count,
                since: accepted.since,
                announced: false,
            }),
            gap_reported: false,
            recently_live: true,
            ..self
        };
        // An empty replay ends at once.
        resumed.end_replay(self.position.offset);
        resumed
    }

    /// Ends the replay if its count or its last offset is reached. Returns whether it ended.
    pub(super) fn end_replay(&mut self, offset: u64) -> bool {
        let over = |replay: &mut Replay| replay.remaining == 0 || offset >= replay.until;
        let Some(replay) = self.replay.take_if(over) else {
            return false;
        };
        // The remaining offsets belong to other topics.
        self.position.offset = self.position.offset.max(replay.until);
        self.level = replay.since;
        true
    }

    /// Ends the carrier. Returns whether this breaks off a replay that readers expect.
    pub(super) fn end(&mut self, now: Now) -> bool {
        let replay = self.replay.take();
        self.link = None;
        self.ended = now.mono;
        self.uncovered_from = match self.lagging || replay.is_some() {
            true => self.level.mono,
            false => now.mono,
        };
        replay.is_some_and(|replay| replay.announced)
    }

    /// Whether the interruption lasts until this carrier's mesh returns.
    pub(super) fn is_waited_for(&self) -> bool {
        self.link.is_none() && self.has_gap && !self.gap_reported && self.recently_live
    }

    /// Whether the carrier has ended and left an unreported gap.
    pub(super) fn has_unreported_gap(&self) -> bool {
        self.link.is_none() && self.has_gap && !self.gap_reported
    }
}
