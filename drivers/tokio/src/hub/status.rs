//! The progress of routes.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings::{Notice, WallMs};
use tidings_common::Clock;
use tokio::sync::watch;

/// A snapshot of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RouteStatus {
    /// The total of messages that the destination accepted, and acknowledged if they were tracked.
    /// A route from a subscription updates it with each checkpoint.
    pub forwarded: u64,
    /// The total of failed attempts and of messages that the route missed by lagging.
    pub failed: u64,
    /// The reason for the latest failure.
    pub last_error: Option<String>,
    /// The total of notices that the route read from a topic.
    pub notices: u64,
    /// The latest of those notices. A route to the network cannot forward them.
    pub last_notice: Option<Arc<Notice>>,
    /// The latest checkpoint of a route from a subscription.
    pub checkpoint: Option<Vec<u8>>,
    /// Whether the route has stopped.
    pub ended: bool,
}

pub(super) type Statuses = BTreeMap<String, RouteStatus>;

/// Updates one route's status. Dropping it marks the route as ended.
pub(super) struct Progress {
    route: String,
    /// A time before the route subscribed.
    pub(super) started: WallMs,
    statuses: watch::Sender<Statuses>,
}

impl Progress {
    pub(super) fn new(route: &str, statuses: &watch::Sender<Statuses>) -> Self {
        statuses.send_modify(|all| _ = all.insert(route.into(), RouteStatus::default()));
        Self {
            route: route.into(),
            started: Clock::start().now().wall,
            statuses: statuses.clone(),
        }
    }

    pub(super) fn forwarded(&self, count: u64) {
        self.update(false, |status| status.forwarded += count);
    }

    pub(super) fn failed(&self, count: u64, reason: String) {
        self.update(true, |status| {
            status.failed += count;
            status.last_error = Some(reason);
        });
    }

    pub(super) fn notice(&self, notice: Arc<Notice>) {
        self.update(true, |status| {
            status.notices += 1;
            status.last_notice = Some(notice);
        });
    }

    pub(super) fn checkpoint(&self, bytes: Vec<u8>) {
        self.update(true, |status| status.checkpoint = Some(bytes));
    }

    fn update(&self, notify: bool, change: impl FnOnce(&mut RouteStatus)) {
        self.statuses
            .send_if_modified(|all| all.get_mut(&self.route).map(change).is_some() && notify);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.update(true, |status| status.ended = true);
    }
}
