//! Keeps a slow but working link from timing out. With the capability `slow_links`, it extends the
//! deadlines that a [`Link`] keeps itself: those of an incomplete frame, of a probe (ping) and of a
//! blocked write.
//!
//! The connection calls `extend_deadlines` just before the link checks its timers. A deadline that
//! has passed moves if enough bytes have crossed the link meanwhile, by the rule in `traffic.rs`.
//! Otherwise it stays, and the link handles it as any other timeout. The timer of a blocked write
//! restarts when the peer's `received` frames show that it is still reading. Those frames queue
//! behind the peer's other output, so arriving bytes extend that timer too.
//!
//! A node whose timeout has grown (see `growth.rs`) probes at that interval and states it, so that
//! the station waits as long. When its probes have been answered promptly for `SUCCESS`, it states
//! its configured interval again. It shortens its own waits only once the station has followed.
//!
//! The peer's numbers are clamped: it cannot confirm more bytes than were queued, or make a station
//! adopt a probe interval above `MAX_NODE_INTERVAL`.

use crate::base::time::{Duration, Instant};
use crate::link::answer_timer::STATION_TIMEOUT;
use crate::link::growth::{LONGEST, SUCCESS};
use crate::link::stall::FRAME_TIMEOUT;
use crate::link::traffic::{Extension, MIN_ADVANCE, PROMPT_ANSWER, Traffic};
use crate::link::{Link, PROBE_EVERY, PROBE_EVERY_MIN, ProbeAnswer};
use crate::wire::Role;

/// The longest interval that a station adopts. A dead node keeps its link for three of them.
const MAX_NODE_INTERVAL: Duration = Duration::from_secs(15 * 60);

/// A station that has read a shorter interval sends its next `progress` within 70 s.
const FOLLOWING_TIME: Duration = Duration::from_secs(80);

/// How far a node's grown timeout is on its way back to the default.
#[derive(Clone, Copy, Debug)]
enum Recovery {
    /// No probe has been slow since this time.
    CalmSince(Instant),
    /// The node has stated its configured interval at this time.
    StatedAt(Instant),
}

#[derive(Debug)]
pub(super) struct SlowLink {
    pub(super) traffic: Traffic,
    recovery: Option<Recovery>,
    frame: Extension,
    /// The time that the incomplete frame has yet to get beyond `FRAME_TIMEOUT`.
    frame_grace: Duration,
    probe: Extension,
    /// The bytes of the output at which the latest probe ends, and the one before it.
    probe_end: u64,
    earlier_probe_end: u64,
    write: Extension,
    /// The deadline of the blocked write to which `write` belongs.
    write_deadline: Option<Instant>,
    pub(super) node_interval: Option<Duration>,
}

impl SlowLink {
    pub(super) fn new(traffic: Traffic) -> Self {
        Self {
            traffic,
            recovery: None,
            frame: Extension::default(),
            frame_grace: Duration::ZERO,
            probe: Extension::default(),
            probe_end: 0,
            earlier_probe_end: 0,
            write: Extension::default(),
            write_deadline: None,
            node_interval: None,
        }
    }

    /// Call this before the link learns of an incomplete frame.
    pub(super) fn handle_partial(&mut self, link: &mut Link) {
        if link.frame_timeout.running().is_none() {
            self.frame = Extension::new(Some(&self.traffic), 0);
            self.frame_grace = self.traffic.timeout.saturating_sub(FRAME_TIMEOUT);
        }
    }

    /// Lets both the probes and the other waits last this long. An operator who has configured less
    /// than the default interval wants dead links noticed early, so nothing changes then.
    fn wait_for(&mut self, link: &mut Link, time: Duration) {
        let configured = link.settings.probe_every;
        if configured >= PROBE_EVERY {
            link.keepalive.set_every(configured.max(time));
            self.traffic.timeout = time.clamp(STATION_TIMEOUT, LONGEST);
        }
    }

    /// Starts a node's link with a grown timeout. Returns the interval to state, if that is new.
    pub(super) fn grow(
        &mut self,
        now: Instant,
        link: &mut Link,
        timeout: Duration,
    ) -> Option<Duration> {
        self.wait_for(link, timeout);
        self.recovery = Some(Recovery::CalmSince(now));
        Some(link.probe_every()).filter(|every| *every != link.settings.probe_every)
    }

    /// Returns the interval that a node must state, if its timeout begins to return.
    pub(super) fn handle_probe_answered(
        &mut self,
        link: &mut Link,
        probe: ProbeAnswer,
    ) -> Option<Duration> {
        self.traffic.handle_probe_answered(probe);
        let now = probe.heard.mono;
        match self.recovery? {
            Recovery::CalmSince(_) if probe.round_trip() >= PROMPT_ANSWER => {
                self.recovery = Some(Recovery::CalmSince(now));
            }
            Recovery::CalmSince(since) if now.saturating_since(since) >= SUCCESS => {
                self.recovery = Some(Recovery::StatedAt(now));
                return Some(link.settings.probe_every);
            }
            Recovery::StatedAt(at) if probe.asked.mono.saturating_since(at) >= FOLLOWING_TIME => {
                self.recovery = None;
                self.wait_for(link, STATION_TIMEOUT);
            }
            _ => {}
        }
        None
    }

    pub(super) fn handle_probe_queued(&mut self, link: &Link) {
        self.probe = Extension::new(Some(&self.traffic), link.queued());
        self.earlier_probe_end = core::mem::replace(&mut self.probe_end, link.queued());
    }

    /// Handles the peer's byte count, and returns whether it has advanced. A station repeats its
    /// count while it waits for memory.
    pub(super) fn handle_received(&mut self, now: Instant, link: &mut Link, bytes: u64) -> bool {
        let rise = self.traffic.handle_confirmed(now, bytes.min(link.queued()));
        // A peer cannot answer a probe that has yet to reach it. If that miss counted, two short
        // outages within one backlog would end the link, however far apart they were.
        if rise >= MIN_ADVANCE && self.traffic.unconfirmed(self.earlier_probe_end) > 0 {
            link.keepalive.excuse_miss();
        }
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
            self.wait_for(link, stated);
        }
        stated
    }

    /// Moves the deadlines that have passed, as far as the traffic allows.
    pub(super) fn extend_deadlines(&mut self, now: Instant, link: &mut Link) {
        if let Some(timer) = link.frame_timeout.running() {
            timer.extend(now, || match core::mem::take(&mut self.frame_grace) {
                Duration::ZERO => self.frame.extend(now, &self.traffic, self.traffic.timeout),
                grace => Some(now.saturating_add(grace)),
            });
        }
        if let Some((timer, timeout)) = link.keepalive.outstanding() {
            timer.extend(now, || self.probe.extend(now, &self.traffic, timeout));
        }
        self.extend_write(now, link);
    }

    /// Arriving bytes count from the first timer that finds the write blocked, which keeps this
    /// work off the path of every write. While bytes arrive, each report is such a timer.
    fn extend_write(&mut self, now: Instant, link: &mut Link) {
        if link.write_deadline() != self.write_deadline {
            self.write = Extension::new(Some(&self.traffic), 0);
        }
        if let Some(due) = link.write_deadline().filter(|due| *due <= now)
            && let Some(later) = self.write.extend(now, &self.traffic, link.write_timeout())
        {
            link.writes.postpone(later.saturating_since(due));
        }
        self.write_deadline = link.write_deadline();
    }
}

fn is_to_node(link: &Link) -> bool {
    link.peer().is_some_and(|peer| peer.role == Role::Node)
}
