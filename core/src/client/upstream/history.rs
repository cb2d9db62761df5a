//! Decides which station (server) replays which part of the stored history that a subscription asks
//! for, so that the application does not get old messages once from every station (WIRE.md 9.11).
//!
//! The client's duplicate filter does not hold publications that have expired. A subscription
//! recognises their copies only by number, and a long replay can make it evict their sequences.
//! Only one station at a time therefore replays such publications. The others wait, and
//! then continue from the *level* of their mesh (cluster), the time up to which everything has been
//! received. If the replaying station's link ends, a waiting one takes over. The application gets
//! `CaughtUp` once, when every mesh that was asked has sent its history and no replay is running.
//!
//! If a station does not store the topics on disk, the client subscribes there without history,
//! provided that this can serve the subscription. Otherwise the application learns of the refusal
//! `NotKept`.

use super::{Target, Timer, Upstream, UpstreamEvent, UpstreamSubscription};
use crate::api::request::Start;
use crate::base::time::{Now, WallMs};
use crate::client::types::UpstreamId;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::wire::{History, MAX_TTL_MS, SKEW_MS};
use crate::{LinkId, SubscriptionId};

type MeshId = [u8; 32];

/// A station stores a publication at most this long after its date, even if its clock is behind.
const MAX_STORED_LATE_MS: u64 = MAX_TTL_MS as u64 + 2 * SKEW_MS;

/// The history that one station is asked for.
#[derive(Clone, Copy, Debug)]
pub(super) struct HistoryRequest {
    pub(super) start: History,
    /// The `since` of the request, by the station's clock.
    pub(super) since: WallMs,
    /// The subscription needs no publication from before this time.
    pub(super) level: WallMs,
    /// A publication must not have expired at this time.
    pub(super) floor: WallMs,
    /// Whether the stream begins at the floor, and not at the end of the log.
    pub(super) is_replay: bool,
    /// Whether a station that does not keep the realm can serve the subscription too.
    may_fall_back: bool,
}

/// What to request on one link.
pub(super) enum Decision {
    Ask(HistoryRequest),
    /// A subscription without history.
    Plain,
    /// Nothing, until another station has finished.
    Wait,
    /// Nothing, because the station cannot have the history.
    NotKept,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Reading,
    /// The stations have sent the history, and the reader is owed `CaughtUp`.
    Due,
    Announced,
}

#[derive(Debug)]
pub(super) struct HistoryPlan {
    /// Where the history starts at a mesh from which the subscription has not read yet.
    start: Start,
    progress: Progress,
    /// The meshes that have sent their history. It is emptied when the history is complete.
    served: BTreeSet<MeshId>,
    /// The links that wait for another station's replay to finish.
    waiting: BTreeMap<LinkId, MeshId>,
    /// The links whose stations do not keep the realm.
    not_kept: BTreeSet<LinkId>,
}

impl HistoryPlan {
    pub(super) fn new(start: Start) -> Self {
        Self {
            start,
            progress: Progress::Reading,
            served: BTreeSet::new(),
            waiting: BTreeMap::new(),
            not_kept: BTreeSet::new(),
        }
    }

    pub(super) fn wants_last_values(&self) -> bool {
        self.start == Start::Last
    }

    pub(super) fn is_due(&self) -> bool {
        self.progress == Progress::Due
    }

    pub(super) fn is_reading(&self) -> bool {
        self.progress == Progress::Reading
    }

    /// Notes the end of a replay. Last values are needed once, so later requests omit them.
    pub(super) fn handle_replayed(&mut self) {
        if self.wants_last_values() {
            self.start = Start::Now;
        }
    }

    /// Forgets a link, and returns whether it was waiting.
    pub(super) fn remove_link(&mut self, link: LinkId) -> bool {
        self.not_kept.remove(&link);
        self.waiting.remove(&link).is_some()
    }
}

impl UpstreamSubscription {
    /// Whether `until` excludes everything that a station has stored since `time`.
    pub(super) fn is_over_at(&self, time: WallMs) -> bool {
        self.until
            .is_some_and(|end| end.saturating_add(MAX_STORED_LATE_MS) <= time)
    }

    /// Chooses what to request from a station, and notes its link if it has to wait.
    pub(super) fn decide(&mut self, now: Now, to: &Target) -> Decision {
        let Some(plan) = &mut self.history else {
            return Decision::Plain;
        };
        let of_mesh = self.continuity.latest_level(now, Some(&to.mesh));
        // Without a start of its own, another mesh continues where the subscription has got to.
        let level = match plan.start {
            Start::Now => of_mesh.or_else(|| self.continuity.latest_level(now, None)),
            _ => of_mesh,
        };
        let (floor, since) = match (level, plan.start) {
            (Some(level), _) => (level, level.saturating_sub(to.behind_ms)),
            (None, Start::Time(time)) => (time.min(now.wall), time),
            (None, Start::Oldest) => (WallMs::new(0), WallMs::new(0)),
            (None, Start::Now) => (now.wall, now.wall.saturating_sub(to.behind_ms)),
            (None, Start::Last) => (now.wall, WallMs::new(0)),
        };
        let is_replay = level.is_some() || matches!(plan.start, Start::Time(_) | Start::Oldest);
        let start = match plan.start {
            Start::Last => History::Last,
            _ if is_replay => History::Since,
            _ => History::Now,
        };
        let may_fall_back = start != History::Last && (level.is_some() || !is_replay);
        plan.waiting.remove(&to.link);
        if !to.has_history() || plan.not_kept.contains(&to.link) {
            return if may_fall_back {
                Decision::Plain
            } else {
                Decision::NotKept
            };
        }
        // A kept log holds batch signatures. A backbone may have none.
        if may_fall_back && !to.has_batches() && to.backbone().is_none() {
            return Decision::Plain;
        }
        let may_be_expired = start == History::Last || floor.saturating_add(SKEW_MS) < now.wall;
        let another_replays = self.requests.values().any(|other| {
            let is_done = other.is_caught_up || other.is_replayed && other.mesh != to.mesh;
            other.history.is_some() && !is_done
        });
        if may_be_expired && another_replays {
            plan.waiting.insert(to.link, to.mesh);
            return Decision::Wait;
        }
        Decision::Ask(HistoryRequest {
            start,
            since,
            level: floor,
            // A peer's backlog can have newer values than the station's own last ones.
            floor: match (level, start) {
                (None, History::Last) => WallMs::new(0),
                _ => floor,
            },
            // Last values without a position have no time from which they continue.
            is_replay: is_replay
                && (start == History::Since || self.continuity.position_of(&to.station).is_some()),
            may_fall_back,
        })
    }

    /// Handles the refusal `not_kept`. Returns whether to ask that station again without history.
    pub(super) fn fall_back(&mut self, link: LinkId) -> bool {
        let asked = self.requests.get(&link).and_then(|request| request.history);
        let plan = self.history.as_mut();
        plan.filter(|_| asked.is_some_and(|asked| asked.may_fall_back))
            .is_some_and(|plan| plan.not_kept.insert(link))
    }
}

impl Upstream {
    /// Lets the waiting links try again, and finds out whether the history is complete.
    pub(super) fn review_history(&mut self, now: Now, id: UpstreamId) {
        let Some(subscription) = self.subscriptions.get_mut(id) else {
            return;
        };
        let requests = subscription.requests.values();
        let complete = requests.filter(|request| subscription.has_served(request));
        let complete: BTreeSet<_> = complete.map(|request| request.mesh).collect();
        let Some(plan) = &mut subscription.history else {
            return;
        };
        if plan.is_reading() {
            plan.served.extend(complete);
        }
        let retries = plan
            .waiting
            .keys()
            .map(|link| (id, UpstreamEvent::Retry(*link)));
        self.events.extend(retries);
        let asked = subscription.requests.values().map(|request| &request.mesh);
        let mut meshes = asked.chain(plan.waiting.values());
        let is_served = !plan.served.is_empty() && meshes.all(|mesh| plan.served.contains(mesh));
        if is_served && !subscription.continuity.is_replaying() {
            (plan.progress, plan.served) = (Progress::Due, BTreeSet::new());
            self.watched.insert(id);
            let tick = &mut subscription.pacing.tick;
            self.timers.advance(Timer::Tick(id), tick, Some(now.mono));
            if subscription.update_starved() {
                self.announce_replay(now, id);
            }
        }
    }

    /// The reader that is owed `CaughtUp` once it has all that the stations have sent.
    pub(crate) fn caught_up_reader(&self, id: UpstreamId) -> Option<SubscriptionId> {
        let subscription = self.subscriptions.get(id)?;
        subscription.history.as_ref().filter(|plan| plan.is_due())?;
        subscription.scope
    }

    /// Records that `CaughtUp` is in the reader's queue.
    pub(crate) fn mark_caught_up_announced(&mut self, id: UpstreamId) {
        let subscription = self.subscriptions.get_mut(id);
        if let Some(plan) = subscription.and_then(|s| s.history.as_mut()) {
            plan.progress = Progress::Announced;
        }
    }
}
