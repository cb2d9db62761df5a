//! `Cursor`, a station's state for one subscription, as far as it is the same whether the
//! publications come from memory, from disk or from a shared log.
//!
//! A cursor holds the subscriber's request, its *credit* (how much the station may still send), and
//! the frames that the station still owes it. The log holds the place at which it reads. A cursor
//! sends nothing until the station has answered `subscribed`. Without credit it is *starved*, and
//! its events stay in the log. A *paced* subscription, which is one that uses credit, gets
//! `caught_up` once: after it has first reached the end of the log, and after a `progress` has
//! stated that position.
//!
//! A *hole* is a time for which another station's publications may be missing. The cursor reports
//! its holes with the next `progress`. It merges those of one station, so a blocked link cannot
//! make the list grow.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::types::{FilterKey, Hole};
use crate::base::time::{Instant, Now, WallMs};
use crate::rules::credit::Credit;
use crate::wire::{EventStart, Freshness, History, MAX_TTL_MS, Pace, SKEW_MS, SubscribePaced};
use crate::{LinkId, NodeId, RealmId, topic};

/// The filter that matches every tally.
pub(super) const TALLIES: &str = "_tally/**";

/// Which anycasts a subscription gets. Each role gets all those of the roles before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AnycastRole {
    /// None, because the holder of a pass must not take a worker's jobs.
    Guest,
    /// Only those from a peer without the capability `workers`, if no worker is here.
    Reader,
    /// Its share of all.
    Worker,
}

/// What the link of a subscription supports, what it asks for, and what its pass limits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Support {
    /// Whether the link lacks the capability `batch` at a station that has it.
    pub(super) needs_single: bool,
    pub(super) checked_positions: bool,
    pub(super) history: bool,
    pub(super) peer_logs: bool,
    pub(super) expired_values: bool,
    /// Whether another station reads the log of a kept realm.
    pub(super) is_peer: bool,
    pub(super) has_tallies: bool,
    pub(super) role: AnycastRole,
    /// The `since` of the pass under which the subscription began.
    pub(super) not_before: Option<WallMs>,
}

impl Support {
    pub(super) fn is_worker(&self) -> bool {
        self.role == AnycastRole::Worker
    }
}

/// What a `subscribe_paced` asks for beyond a `subscribe`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pacing {
    pub(super) pace: Pace,
    /// The subscriber wants nothing from before this time.
    pub(super) since: WallMs,
    pub(super) history: Option<History>,
}

impl Pacing {
    pub(super) fn new(request: &SubscribePaced<'_>, support: Support) -> Self {
        Self {
            pace: request.paced,
            since: request
                .since
                .max(support.not_before.unwrap_or(request.since)),
            history: request.history,
        }
    }
}

/// The publications of a durable log that a subscription gets.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    pub(super) filter: Arc<str>,
    pub(super) has_tallies: bool,
}

impl Selection {
    #[inline]
    pub(super) fn matches(&self, name: &str) -> bool {
        topic::matches(&self.filter, name) || self.has_tallies && topic::is_tally(name)
    }

    /// The filters that together match the same topics.
    pub(super) fn filters(&self) -> impl Iterator<Item = &str> {
        let tallies = self.has_tallies.then_some(TALLIES);
        [&*self.filter].into_iter().chain(tallies)
    }
}

/// How far a cursor is from its `caught_up` frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CatchUp {
    Behind,
    /// The frame follows the next `progress`.
    Due,
    /// The frame was sent, or the subscription is not paced.
    Done,
}

/// One subscription. Its log keeps the place at which it reads.
#[derive(Debug)]
pub(super) struct Cursor {
    pub(super) link: LinkId,
    /// The id of the `subscribe`.
    pub(super) id: u64,
    /// The encoded prefix of this subscription's events.
    pub(super) start: EventStart,
    pub(super) node: NodeId,
    pub(super) key: FilterKey,
    pub(super) support: Support,
    pub(super) pacing: Option<Pacing>,
    pub(super) credit: Credit,
    pub(super) catch_up: CatchUp,
    /// Whether the cursor has output that waits for credit.
    pub(super) is_starved: bool,
    /// Whether the station has sent `subscribed`.
    pub(super) is_accepted: bool,
    /// Whether this station leaves, and has yet to send `log_end` to the peer that reads its log.
    pub(super) owes_end: bool,
    /// Whether the cursor is waiting for a turn on its link.
    pub(super) queued: bool,
    pub(super) progress_due: bool,
    pub(super) progress_at: Instant,
    /// Until then, the timer sends no `progress` while the cursor is idle.
    pub(super) quiet_until: Instant,
    /// When the subscription began. `None` if it continues an earlier one.
    pub(super) began: Option<Now>,
    /// The holes to report with the next `progress`, at most one per peer.
    pub(super) holes: Vec<Hole>,
}

impl Cursor {
    pub(super) fn realm(&self) -> &RealmId {
        &self.key.0
    }

    pub(super) fn filter(&self) -> &str {
        &self.key.1
    }

    pub(super) fn selection(&self) -> Selection {
        Selection {
            filter: Arc::clone(&self.key.1),
            has_tallies: self.support.has_tallies,
        }
    }

    pub(super) fn pace(&self) -> Option<Pace> {
        Some(self.pacing?.pace)
    }

    /// For history, the time before which expired publications are not wanted.
    #[inline]
    pub(super) fn floor(&self) -> Option<WallMs> {
        let pacing = self.pacing?;
        pacing.history.map(|_| pacing.since)
    }

    /// Whether a publication is older than the subscriber's pass allows. A peer's backlog is stored
    /// late, so its expiry counts too.
    #[inline]
    pub(super) fn is_too_old(
        &self,
        stored_at: impl FnOnce() -> WallMs,
        expires_at: WallMs,
    ) -> bool {
        let limit = self.support.not_before;
        limit.is_some_and(|at| stored_at() < at || Freshness::at(at).is_expired(expires_at))
    }

    /// Whether a log that does not record when it stored each entry could still hold a publication
    /// that is older than the pass allows.
    pub(super) fn may_meet_too_old(&self, now: WallMs) -> bool {
        let limit = self.support.not_before;
        limit.is_some_and(|at| now <= at.saturating_add(u64::from(MAX_TTL_MS) + 2 * SKEW_MS))
    }

    /// Whether the subscriber has been sent everything.
    pub(super) fn is_idle(&self) -> bool {
        self.catch_up == CatchUp::Done && !self.queued && !self.is_starved
    }

    /// Records a turn on the link. Returns whether to send `caught_up` now.
    #[inline]
    pub(super) fn finish_turn(&mut self, is_caught_up: bool, sent_progress: bool) -> bool {
        match self.catch_up {
            CatchUp::Behind if is_caught_up => {
                (self.catch_up, self.progress_due) = (CatchUp::Due, true);
            }
            CatchUp::Due if sent_progress => {
                self.catch_up = CatchUp::Done;
                if self.pace() == Some(Pace::Replay) {
                    self.credit = Credit::UNLIMITED;
                }
                return true;
            }
            _ => {}
        }
        false
    }

    /// Notes a hole for the next `progress`. It starts no earlier than a new subscription did.
    pub(super) fn add_hole(&mut self, mut hole: Hole) {
        hole.from = self
            .began
            .filter(|at| at.mono > hole.from.mono)
            .unwrap_or(hole.from);
        match self.holes.iter_mut().find(|old| old.peer == hole.peer) {
            Some(old) => old.from = core::cmp::min_by_key(old.from, hole.from, |at| at.mono),
            None => self.holes.push(hole),
        }
        self.progress_due = true;
    }

    pub(super) fn memory(&self) -> usize {
        self.filter().len() + self.holes.capacity() * size_of::<Hole>()
    }
}
