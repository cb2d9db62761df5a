//! Asks one station which members are connected, and holds its answers, the *claims*. A presence
//! view has one such *source* for each station, and combines their claims.
//!
//! A source has at most one open request, which has no deadline, because a station answers only
//! when something has changed. A new list replaces the claims only when it is complete. The claims
//! outlast the link, so that the view knows which members it can no longer see. The source forgets
//! such a claim once another station has later news of that member. After a refusal, the source
//! asks again with a growing pause.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::types::{Activity, Obstacle};
use crate::collections::btree::BTreeMap;
use crate::link::PROBE_EVERY;
use crate::wire::{Absence, ActivityRow, PresencePage, PresenceRow};
use crate::{Duration, Instant, LinkId, NodeId, Now};

/// How long a member has to replace a link that broke.
const GRACE_MS: u64 = 10_000;
/// How long a member may have been silent when its link times out.
const SILENCE: Duration = PROBE_EVERY.saturating_mul(3);
/// How long the news of a new link may take, because a station sends changes once a second.
const NEWS_MS: u64 = 1_300;
/// The shortest and the longest pause after a refusal.
const MIN_PAUSE_MS: u64 = 1_000;
const MAX_PAUSE_MS: u64 = 30_000;

/// The state of the client's link to a station.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reach {
    #[default]
    Away,
    Dialling,
    /// The link is established, but lacks the capability.
    Unsupported,
    Linked(LinkId),
}

/// A station's row, with its age converted to this node's clocks.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) name: Option<String>,
    pub(super) absence: Option<Absence>,
    pub(super) since: Now,
    /// Until then, an absent member may be about to return, here or at another station.
    pub(super) grace_ends: Instant,
    /// Only a list of all members has it, so it outlasts the rows of later changes.
    pub(super) activity: Option<Box<Activity>>,
}

impl Claim {
    fn new(now: Now, row: &PresenceRow<'_>, old: Option<Self>) -> Self {
        let grace = match row.absence {
            None => 0,
            // A member that has timed out has already been silent for longer than the grace.
            Some(Absence::Closed | Absence::TimedOut) => NEWS_MS,
            Some(Absence::NotSeen | Absence::Lost | Absence::Dropped) => GRACE_MS + NEWS_MS,
        };
        Self {
            name: row.name.map(String::from),
            absence: row.absence,
            since: now.before(Duration::from_millis(row.age_ms)),
            grace_ends: (now.mono).saturating_add_millis(grace.saturating_sub(row.age_ms)),
            activity: match row.activity {
                Some(row) => Some(Box::new(activity(now, row))),
                None => old.and_then(|old| old.activity),
            },
        }
    }

    /// Whether the member has a link at `now`, or is within the grace of one.
    pub(super) fn is_linked(&self, now: Instant) -> bool {
        self.absence.is_none() || self.was_seen() && now < self.grace_ends
    }

    pub(super) fn was_seen(&self) -> bool {
        self.absence != Some(Absence::NotSeen)
    }

    /// Among the claims about a member, the greatest decides: the oldest link, or else one within
    /// its grace, or else the one that ended last.
    pub(super) fn rank(&self, now: Instant) -> impl Ord {
        let link = self.absence.is_none().then_some(Reverse(self.since.wall));
        (link, self.is_linked(now), self.was_seen(), self.since.wall)
    }
}

fn activity(now: Now, row: ActivityRow<'_>) -> Activity {
    let ago = |ms| now.wall.saturating_sub(ms);
    Activity {
        has_published: row.has_published,
        silent_since: ago(row.silence_ms),
        clock_offset_ms: row.clock_offset_ms,
        last_refusal: row.refusal.map(|(age, reason)| (ago(age), reason.into())),
        refused_topic: row.refused_topic.map(Into::into),
    }
}

#[derive(Debug, Default)]
pub(super) struct Source {
    pub(super) reach: Reach,
    pub(super) claims: BTreeMap<NodeId, Claim>,
    /// The list that will replace `claims`.
    loading: Option<BTreeMap<NodeId, Claim>>,
    /// Whether `claims` follows the station.
    pub(super) is_current: bool,
    /// When `claims` stopped following it.
    lost_at: Option<Instant>,
    pub(super) obstacle: Option<Obstacle>,
    pub(super) request: Option<(LinkId, u64)>,
    cursor: Vec<u8>,
    pub(super) retry_at: Option<Instant>,
    pause_ms: u64,
}

impl Source {
    pub(super) fn set_reach(&mut self, now: Instant, reach: Reach) {
        if self.reach != reach {
            let obstacle = (reach == Reach::Unsupported).then_some(Obstacle::NotSupported);
            self.stop(now, obstacle);
            (self.reach, self.retry_at, self.pause_ms) = (reach, None, 0);
        }
    }

    /// Sends a request if one is due. `send` takes its cursor, and returns its id.
    pub(super) fn ask(&mut self, now: Instant, send: impl FnOnce(LinkId, &[u8]) -> Option<u64>) {
        self.retry_at.take_if(|at| *at <= now);
        if let (Reach::Linked(link), None, None) = (self.reach, self.request, self.retry_at) {
            self.request = send(link, &self.cursor).map(|id| (link, id));
        }
    }

    /// Applies a page, and returns whether it has completed a new list.
    pub(super) fn handle_page(&mut self, now: Now, page: &PresencePage<'_>, limit: usize) -> bool {
        if page.reset || self.cursor.is_empty() {
            self.loading = Some(BTreeMap::new());
        }
        (self.request, self.obstacle, self.cursor) = (None, None, page.cursor.into());
        let claims = self.loading.as_mut().unwrap_or(&mut self.claims);
        for row in page.rows() {
            if !row.is_member {
                claims.remove(&row.node);
            } else if claims.len() < limit || claims.contains_key(&row.node) {
                let old = claims.remove(&row.node);
                claims.insert(row.node, Claim::new(now, &row, old));
            } else {
                self.pause_ms = MAX_PAUSE_MS;
                self.handle_obstacle(now.mono, Obstacle::TooManyMembers);
                return false;
            }
        }
        let Some(complete) = self.loading.take_if(|_| !page.more) else {
            return false;
        };
        (self.claims, self.is_current, self.lost_at, self.pause_ms) = (complete, true, None, 0);
        true
    }

    pub(super) fn handle_obstacle(&mut self, now: Instant, obstacle: Obstacle) {
        self.stop(now, Some(obstacle));
        self.pause_ms = (2 * self.pause_ms).clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
        self.retry_at = Some(now.saturating_add_millis(self.pause_ms));
    }

    fn stop(&mut self, now: Instant, obstacle: Option<Obstacle>) {
        self.lost_at.get_or_insert(now);
        (self.is_current, self.obstacle) = (false, obstacle);
        (self.request, self.loading) = (None, None);
        self.cursor.clear();
    }

    /// Whether the station has sent its list, or has shown that it will send none.
    pub(super) fn has_answered(&self) -> bool {
        self.is_current || self.obstacle.is_some()
    }

    /// Learns that a member's last link to another station ended at `ended`, and forgets the link
    /// that it had to this one if that news is the later.
    ///
    /// A node that closes ends all its links. Any other end may be a part of the outage that hides
    /// this station, so it counts only if the member was still heard well after that had begun.
    pub(super) fn handle_end_elsewhere(&mut self, id: NodeId, absence: Absence, ended: Now) {
        let Some((lost_at, claim)) = self.lost_at.zip(self.claims.get(&id)) else {
            return;
        };
        let settled_at = lost_at.saturating_add_millis(GRACE_MS);
        let is_outdated = match absence {
            Absence::NotSeen => false,
            Absence::Closed => claim.since.wall < ended.wall,
            Absence::Lost | Absence::Dropped => settled_at < ended.mono,
            Absence::TimedOut => settled_at.saturating_add(SILENCE) < ended.mono,
        };
        if is_outdated {
            self.claims.remove(&id);
        }
    }

    /// Whether a member had a link to the station when the source stopped following that.
    pub(super) fn has_lost(&self, id: &NodeId) -> bool {
        let claim = |at| self.claims.get(id).is_some_and(|claim| claim.is_linked(at));
        self.lost_at.is_some_and(claim)
    }

    pub(super) fn len(&self) -> usize {
        self.claims.len() + self.loading.as_ref().map_or(0, BTreeMap::len)
    }
}
