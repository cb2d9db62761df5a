//! The counters and the state of each *route*, a task that forwards messages into, out of or
//! between in-process topics. The task updates them, and the application reads them for monitoring.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidings::{Notice, WallMs};
use tidings_common::Clock;
use tokio::sync::watch;

/// A snapshot of a route. Totals continue across restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RouteStatus {
    /// The total of messages that the destination accepted, and acknowledged if they were tracked.
    /// A route from a subscription updates it with each checkpoint.
    pub forwarded: u64,
    /// The total of failed attempts and of messages that the route missed. A loss of unknown size
    /// counts as 1.
    pub failed: u64,
    /// The reason for the latest failure.
    pub last_error: Option<String>,
    /// The total of notices that the route read from its source.
    pub notices: u64,
    /// The latest of those notices. A route to the network cannot forward them.
    pub last_notice: Option<Arc<Notice>>,
    /// The latest checkpoint of a route from a subscription.
    pub checkpoint: Option<Vec<u8>>,
    /// Whether the route has stopped.
    pub ended: bool,
}

pub(super) type Statuses = BTreeMap<String, RouteStatus>;

/// Updates one route's status. Dropping it marks the route as ended, and logs that.
pub(super) struct Progress {
    route: String,
    /// A time before the route subscribed.
    pub(super) started: WallMs,
    statuses: watch::Sender<Statuses>,
    /// The failure that ends this run of the route.
    fatal: Option<String>,
    /// Whether the last attempt failed. Only the first of a series is logged.
    failing: AtomicBool,
}

impl Progress {
    pub(super) fn new(route: &str, statuses: &watch::Sender<Statuses>) -> Self {
        statuses.send_modify(|all| all.entry(route.into()).or_default().ended = false);
        Self {
            route: route.into(),
            started: Clock::start().now().wall,
            statuses: statuses.clone(),
            fatal: None,
            failing: AtomicBool::new(false),
        }
    }

    pub(super) fn forwarded(&self, count: u64) {
        if count > 0 {
            self.failing.store(false, Ordering::Relaxed);
            self.update(false, |status| status.forwarded += count);
        }
    }

    /// Records a failed attempt, which may be repeated.
    pub(super) fn failed(&self, reason: String) {
        if !self.failing.swap(true, Ordering::Relaxed) {
            tracing::warn!(target: "tidings", route = self.route, reason, "route is failing");
        }
        self.count_failures(1, reason);
    }

    /// Records messages that the route continues without.
    pub(super) fn missed(&self, count: u64, reason: String) {
        tracing::warn!(target: "tidings", route = self.route, reason, "route missed messages");
        self.count_failures(count, reason);
    }

    /// Records the failure that ends the route.
    pub(super) fn fatal(&mut self, count: u64, reason: String) {
        self.fatal = Some(reason.clone());
        self.count_failures(count, reason);
    }

    fn count_failures(&self, count: u64, reason: String) {
        self.update(true, |status| {
            status.failed = status.failed.saturating_add(count);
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
        let route = &self.route;
        match &self.fatal {
            Some(reason) => tracing::error!(target: "tidings", route, reason, "route ended"),
            None => tracing::info!(target: "tidings", route, "route ended"),
        }
        self.update(true, |status| status.ended = true);
    }
}
