//! Applies the capability `slow_links` to the deadlines that a [`Link`] keeps itself: those of an
//! incomplete frame, of a probe and of a blocked write.
//!
//! The connection calls `extend_deadlines` just before the link checks its timers. A deadline that
//! has passed moves if enough bytes have crossed the link meanwhile, by the rule in `traffic.rs`.
//! Otherwise it stays, and the link handles it as any other timeout. The timer of a blocked write
//! restarts when the peer's `received` frames show that it is still reading.
//!
//! The peer's numbers are clamped: it cannot confirm more bytes than were queued, or make a station
//! adopt a probe interval above `MAX_NODE_INTERVAL`.

use crate::base::time::{Duration, Instant};
use crate::link::stall::FRAME_TIMEOUT;
use crate::link::traffic::{Extension, MIN_ADVANCE, Traffic};
use crate::link::{Link, PROBE_EVERY_MIN};
use crate::wire::Role;

/// The longest interval that a station adopts. A dead node keeps its link for three of them.
const MAX_NODE_INTERVAL: Duration = Duration::from_secs(15 * 60);

#[derive(Debug)]
pub(super) struct SlowLink {
    pub(super) traffic: Traffic,
    frame: Extension,
    probe: Extension,
    pub(super) node_interval: Option<Duration>,
}

impl SlowLink {
    pub(super) fn new(traffic: Traffic) -> Self {
        Self {
            traffic,
            frame: Extension::default(),
            probe: Extension::default(),
            node_interval: None,
        }
    }

    /// Call this before the link learns of an incomplete frame.
    pub(super) fn handle_partial(&mut self, link: &mut Link) {
        if link.frame_timeout.running().is_none() {
            self.frame = Extension::new(Some(&self.traffic), 0);
        }
    }

    pub(super) fn handle_probe_queued(&mut self, link: &Link) {
        self.probe = Extension::new(Some(&self.traffic), link.queued());
    }

    /// Handles the peer's byte count, and returns whether it has advanced. A station repeats its
    /// count while it waits for memory.
    pub(super) fn handle_received(&mut self, now: Instant, link: &mut Link, bytes: u64) -> bool {
        let rise = self.traffic.handle_confirmed(now, bytes.min(link.queued()));
        let is_held = rise == 0 && !is_to_node(link);
        if is_held {
            self.traffic.handle_held(now);
        }
        // A kernel frees its send buffer in large steps, so writes can block for minutes.
        if is_held || rise >= MIN_ADVANCE {
            link.writes.restart(now);
        }
        rise >= MIN_ADVANCE
    }

    /// Handles the peer's probe interval, and returns it within its limits.
    pub(super) fn handle_keepalive(&mut self, link: &mut Link, interval_ms: u64) -> Duration {
        let stated = Duration::from_millis(interval_ms).clamp(PROBE_EVERY_MIN, MAX_NODE_INTERVAL);
        if is_to_node(link) {
            self.node_interval = Some(stated);
            link.keepalive.follow(stated);
        }
        stated
    }

    /// Moves the deadlines that have passed, as far as the traffic allows.
    pub(super) fn extend_deadlines(&mut self, now: Instant, link: &mut Link) {
        if let Some(timer) = link.frame_timeout.running() {
            timer.extend(now, || self.frame.extend(now, &self.traffic, FRAME_TIMEOUT));
        }
        if let Some((timer, timeout)) = link.keepalive.outstanding() {
            timer.extend(now, || self.probe.extend(now, &self.traffic, timeout));
        }
    }
}

fn is_to_node(link: &Link) -> bool {
    link.peer().is_some_and(|peer| peer.role == Role::Node)
}
