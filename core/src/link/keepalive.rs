//! Keepalive: probes the peer and detects when it stops answering.
//!
//! One timer per link starts when a probe is written, and stops while this side is not reading.
//! When it expires, the next probe is sent, and an unanswered probe counts as missed. Other frames
//! do not count as answers, because a peer that still writes may have stopped reading.
//!
//! A station makes one exception, to save a device's data: it leaves the probing to a node that
//! probes, because such a node ends the link itself if it gets no answers. The station probes again
//! as soon as the node's probe is late, and otherwise once in `OWN_PROBE_EVERY`.
//!
//! Round trips are measured from when the probe was due, because drivers report writes late.
//!
//! After `MAX_MISSES` consecutive misses, the `Link` ends with `LivenessLost`. When the process has
//! been suspended, the peer may have dropped the link already. The next probe is then *urgent*: it
//! goes out at once, has only `URGENT_TIMEOUT`, and ends the link if it is missed.

use super::stall::Countdown;
use crate::{Duration, Instant, Now};

/// The default keepalive interval, which is also the timeout of each probe.
pub const PROBE_EVERY: Duration = Duration::from_secs(30);
/// The shortest keepalive interval.
pub const PROBE_EVERY_MIN: Duration = Duration::from_secs(1);
/// The longest keepalive interval.
pub const PROBE_EVERY_MAX: Duration = Duration::from_secs(3600);
/// The number of consecutive missed probes that ends a link.
const MAX_MISSES: u8 = 2;
/// The timeout of the urgent probe that follows a suspension.
const URGENT_TIMEOUT: Duration = Duration::from_secs(5);

/// How much earlier a probe may be sent, so that it shares a packet with another frame.
#[cfg(feature = "alloc")]
const MAX_LEAD: Duration = Duration::from_secs(2);
/// A link keeps to its exact intervals for this many probes. A short link would save little.
#[cfg(feature = "alloc")]
const EXACT_PROBES: u64 = 10;

/// How late a node's probe may come before its station sends one. That probe's timeout is shorter
/// by as much, so a silent node still loses its link after three intervals.
const MAX_LAG: Duration = Duration::from_secs(2);
/// How often a station probes a node that probes too. It then learns the round trip.
#[cfg(feature = "alloc")]
const OWN_PROBE_EVERY: Duration = Duration::from_secs(3600);

/// The times of an answered probe. Data that arrives after `heard` was sent after `asked`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeAnswer {
    /// When the probe was due. The wall time is derived from the monotonic clock, so it is too late
    /// if that clock has stopped since.
    pub asked: Now,
    /// When the answer arrived.
    pub heard: Now,
}

impl ProbeAnswer {
    /// The round trip, including the time that the probe waited to be written.
    pub const fn round_trip(&self) -> Duration {
        self.heard.mono.saturating_since(self.asked.mono)
    }
}

/// Counts of one link's probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProbeCounts {
    /// Probes queued for sending.
    pub sent: u64,
    /// Probes that were not answered in time.
    pub missed: u64,
    /// Answers that matched no outstanding probe.
    pub stray: u64,
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// The link is not up.
    Off,
    /// A probe must be sent.
    Due { urgent: bool, since: Instant },
    /// The probe ends at byte `end` of the output. Its answer can arrive before the driver reports
    /// the write.
    Queued {
        urgent: bool,
        since: Instant,
        end: u64,
        answered: bool,
    },
    /// The timer is running. `asked` is when the outstanding probe was due, if there is one.
    Running {
        urgent: bool,
        asked: Option<Instant>,
        clock: Countdown,
    },
}

/// The probes of one link.
#[derive(Clone, Copy, Debug)]
pub(super) struct Keepalive {
    every: Duration,
    state: State,
    paused: bool,
    missed: u8,
    answered: Option<ProbeAnswer>,
    counts: ProbeCounts,
    /// Until then, the node's latest probe takes the place of its station's.
    spared_until: Option<Instant>,
    /// How many of the node's probes have done so. The count saturates.
    #[cfg(feature = "alloc")]
    spared: u8,
}

impl Keepalive {
    pub(super) fn new(every: Duration) -> Self {
        Self {
            every,
            state: State::Off,
            paused: false,
            missed: 0,
            answered: None,
            counts: ProbeCounts::default(),
            spared_until: None,
            #[cfg(feature = "alloc")]
            spared: 0,
        }
    }

    /// Schedules the first probe for one interval from now.
    pub(super) fn start(&mut self, now: Instant) {
        self.idle(now);
    }

    pub(super) fn stop(&mut self) {
        self.state = State::Off;
    }

    /// Waits one interval with no probe outstanding.
    fn idle(&mut self, now: Instant) {
        self.idle_for(now, self.every);
    }

    fn idle_for(&mut self, now: Instant, time: Duration) {
        self.state = State::Running {
            urgent: false,
            asked: None,
            clock: Countdown::new(now, time, self.paused),
        };
    }

    /// Sends an urgent probe. An unwritten probe is reused, but a written one may have been lost.
    pub(super) fn suspect(&mut self, now: Instant) {
        match &mut self.state {
            State::Off => {}
            State::Due { urgent, .. } | State::Queued { urgent, .. } => *urgent = true,
            State::Running { .. } => {
                self.state = State::Due {
                    urgent: true,
                    since: now,
                }
            }
        }
    }

    /// Whether periodic frames may go early to share a packet. Headers and acknowledgements are
    /// most of an idle link's data. A short interval shows that data is cheap.
    #[cfg(feature = "alloc")]
    pub(super) fn shares_packets(&self) -> bool {
        self.counts.sent + u64::from(self.spared) >= EXACT_PROBES && self.every >= PROBE_EVERY
    }

    /// Whether the next probe should go with a packet that is sent now.
    #[cfg(feature = "alloc")]
    pub(super) fn is_nearly_due(&self, now: Instant) -> bool {
        let is_near = |due: Instant| due.saturating_since(now) <= MAX_LEAD;
        self.shares_packets() && self.spared_until.is_none() && self.deadline().is_some_and(is_near)
    }

    /// Lets a node's probe take the place of the station's next one, once the node has answered
    /// one. An operator who has chosen a short interval wants every probe. Returns whether the
    /// station must probe now all the same.
    #[cfg(feature = "alloc")]
    pub(super) fn handle_node_probe(&mut self, now: Instant) -> bool {
        let Some(answered) = self.answered.filter(|_| self.every >= PROBE_EVERY) else {
            return false;
        };
        self.spared_until = Some(now.saturating_add(self.every + MAX_LAG));
        self.spared = self.spared.saturating_add(1);
        now.saturating_since(answered.heard.mono) >= OWN_PROBE_EVERY
    }

    /// Brings the next probe forward to now, unless one is under way.
    #[cfg(feature = "alloc")]
    pub(super) fn hasten(&mut self, now: Instant) {
        if let State::Running { asked: None, .. } = self.state {
            self.state = State::Due {
                urgent: false,
                since: now,
            };
        }
    }

    pub(super) fn pause(&mut self, now: Instant, paused: bool) {
        self.paused = paused;
        if let State::Running { clock, .. } = &mut self.state {
            clock.set_stopped(now, paused);
        }
    }

    /// Handles the expiry of the timer. Returns `false` if the peer is considered dead.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        let State::Running { urgent, asked, .. } = self.state else {
            return true;
        };
        if let (None, Some(until)) = (asked, self.spared_until.filter(|until| now < *until)) {
            self.idle_for(now, until.saturating_since(now));
            return true;
        }
        if asked.is_some() {
            self.missed += 1;
            self.counts.missed += 1;
            if urgent || self.missed >= MAX_MISSES {
                return false;
            }
        }
        self.state = State::Due {
            urgent: false,
            since: now,
        };
        true
    }

    /// Stops counting the last missed probe against the peer.
    #[cfg(feature = "alloc")]
    pub(super) fn excuse_miss(&mut self) {
        self.missed = 0;
    }

    /// The number of the probe to be written now, if there is one.
    pub(super) fn due(&self) -> Option<u64> {
        matches!(self.state, State::Due { .. }).then_some(self.counts.sent + 1)
    }

    /// Records that the probe was queued and ends at byte `end` of the output.
    pub(super) fn sent(&mut self, end: u64) {
        if let State::Due { urgent, since } = self.state {
            self.counts.sent += 1;
            self.state = State::Queued {
                urgent,
                since,
                end,
                answered: false,
            };
        }
    }

    /// Starts the timer if the first `bytes` of the output include the probe. Returns whether it
    /// did.
    pub(super) fn written(&mut self, now: Instant, bytes: u64) -> bool {
        let State::Queued {
            urgent,
            since,
            end,
            answered,
        } = self.state
        else {
            return false;
        };
        if bytes < end {
            return false;
        }
        let every = match self.spared_until.take_if(|until| *until <= since) {
            Some(_) => self.every.saturating_sub(MAX_LAG),
            None => self.every,
        };
        self.state = State::Running {
            urgent,
            asked: (!answered).then_some(since),
            clock: Countdown::new(now, timeout(every, urgent), self.paused),
        };
        if answered && urgent {
            self.idle(now);
        }
        true
    }

    /// Handles an answer to probe `number`. Returns `false` if that probe is not outstanding.
    pub(super) fn handle_answer(&mut self, now: Now, number: Option<u64>) -> bool {
        let asked = match &mut self.state {
            _ if number != Some(self.counts.sent) => None,
            State::Off | State::Due { .. } => None,
            State::Queued {
                since, answered, ..
            } => (!core::mem::replace(answered, true)).then_some(*since),
            State::Running { asked, .. } => asked.take(),
        };
        let Some(asked) = asked else {
            self.counts.stray += 1;
            return false;
        };
        self.missed = 0;
        self.answered = Some(ProbeAnswer {
            asked: now.before(now.mono.saturating_since(asked)),
            heard: now,
        });
        if let State::Running { urgent: true, .. } = self.state {
            self.idle(now.mono);
        }
        true
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Running { clock, .. } => clock.deadline(),
            _ => None,
        }
    }

    /// The timer and the timeout of a written probe that has no answer yet.
    #[cfg(feature = "alloc")]
    pub(super) fn outstanding(&mut self) -> Option<(&mut Countdown, Duration)> {
        match &mut self.state {
            State::Running {
                urgent,
                asked: Some(_),
                clock,
            } => Some((clock, timeout(self.every, *urgent))),
            _ => None,
        }
    }

    /// Changes the interval from the next probe on.
    #[cfg(feature = "alloc")]
    pub(super) fn set_every(&mut self, every: Duration) {
        self.every = every;
    }

    /// Whether a probe waits to be written.
    pub(super) const fn waits(&self) -> bool {
        matches!(self.state, State::Due { .. } | State::Queued { .. })
    }

    #[cfg(feature = "alloc")]
    pub(super) const fn every(&self) -> Duration {
        self.every
    }

    pub(super) const fn answered(&self) -> Option<ProbeAnswer> {
        self.answered
    }

    pub(super) const fn counts(&self) -> ProbeCounts {
        self.counts
    }
}

/// How long a probe waits for its answer.
const fn timeout(every: Duration, urgent: bool) -> Duration {
    if urgent { URGENT_TIMEOUT } else { every }
}
