//! Decides when a publisher's wait for a station to accept its publications has stalled, so that a
//! driver gives up on a dead station but not on a slow link.
//!
//! Each completed stage of connecting and of fetching an encryption key restarts the wait once. A
//! stage counts again only after a publication was accepted, so a link that keeps failing cannot
//! prolong the wait. There are two exceptions, after each of which the wait starts afresh: the
//! first link that ends while it owes answers, and the first that stalls in a transfer, because the
//! next has a longer timeout.
//!
//! A host that refuses or never answers gets little time. A lookup of its name, and a host that has
//! answered at all, get what a timeout has after it has grown once.

use crate::code::CloseReason;
use crate::link::dialler::ConfiguredStation;
use crate::link::growth::{Growth, LONGEST};
use crate::tls::timeout::HANDSHAKE_TIMEOUT;
use crate::{Client, Duration, Instant, LinkState, LinkStatus, StationRef};

/// The code of a dial that has run out of time.
pub(super) const CONNECT_TIMEOUT: &str = "connect_timeout";
/// How long a stage of connecting may take, beyond the time that the stage before it took.
const CONNECT_PATIENCE: Duration = Duration::from_secs(5);
/// The round trips that a stage may take on an established link.
const ROUND_TRIPS: u32 = 3;
/// The longest time that advancing bytes count as progress. The slowest link carries 1 MiB in it.
const MAX_TRANSIT: Duration = Duration::from_secs(20 * 60);
/// The time for the outbox to record the answer that has ended a transit.
const AFTER_TRANSIT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// With the last [`DialStage`], or 0.
    Dialling(u8),
    Handshaking,
    /// With the stage of the key pull.
    Linked(u8),
}

/// Follows a client on its way to an accepted fact.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The stage at the last update.
    current: Stage,
    /// The stages that have restarted the wait since the last accepted fact, a bit for each.
    counted: u64,
    moved_at: Instant,
    /// How long the last stage took.
    last_stage: Duration,
    /// When the bytes of facts were last known to advance.
    advanced_at: Option<Instant>,
    /// Whether a link has stalled in a transfer during this wait, and whether one had before it.
    has_stalled: bool,
    had_stalled: bool,
    /// Whether a link owed answers to facts since the last update.
    was_sending: bool,
    /// Whether such a link has ended during this wait.
    was_cut: bool,
}

impl Progress {
    /// Starts a wait. Start a new one whenever a station has accepted a fact.
    pub fn new(client: &Client, now: Instant) -> Self {
        let current = Stage::of(client);
        Self {
            current,
            // On a fast network, a dial completes its first stages before the wait begins.
            counted: match current {
                Stage::Linked(_) => 0,
                connecting => connecting.bits_so_far(),
            },
            moved_at: now,
            last_stage: Duration::ZERO,
            advanced_at: None,
            has_stalled: false,
            had_stalled: has_stalled(client),
            was_sending: false,
            was_cut: false,
        }
    }

    /// Notes whether the client has completed a stage. Call it before the other methods.
    pub fn update(&mut self, client: &Client, now: Instant) {
        if !self.had_stalled && has_stalled(client) {
            *self = Self::new(client, now);
            self.has_stalled = true;
        }
        if core::mem::take(&mut self.was_sending) && !client.has_link() && !self.was_cut {
            (self.was_cut, self.counted) = (true, 0);
            (self.moved_at, self.last_stage) = (now, Duration::ZERO);
        }
        let stage = Stage::of(client);
        if stage > self.current && self.counted & stage.bit() == 0 {
            self.counted |= stage.bits_so_far();
            self.last_stage = now.saturating_since(self.moved_at);
            self.moved_at = now;
        }
        self.current = stage;
    }

    /// Whether the client has no link, but is making an attempt that follows no failure.
    pub fn is_connecting(&self, client: &Client) -> bool {
        let is_hopeful = |link: LinkStatus| {
            matches!(link.state, LinkState::Dialling | LinkState::Handshaking)
                && link.dial_failure.is_none()
                && link.last_error.is_none()
        };
        !client.has_link() && client.has_link_that(is_hopeful)
    }

    /// Lengthens a default `timeout` to what the current stage may need on a distant link.
    pub fn allowance(&self, client: &Client, timeout: Duration) -> Duration {
        let is_slow = !client.has_link() && client.has_station_that(has_only_timed_out);
        let connected = Stage::Dialling(DialStage::Connected as u8);
        let has_answered = self.current >= connected || self.counted & connected.bit() != 0;
        timeout.max(if is_slow && self.has_stalled {
            // The stalled link's bytes may still fill the network's buffers.
            LONGEST
        } else if is_slow && has_answered {
            Growth::ONCE.apply(HANDSHAKE_TIMEOUT)
        } else if is_slow && client.has_station_that(|it| it.is_resolving) {
            Growth::ONCE.apply(CONNECT_PATIENCE)
        } else if self.is_connecting(client) {
            CONNECT_PATIENCE + self.last_stage.min(CONNECT_PATIENCE)
        } else {
            plus_round_trips(client, timeout, ROUND_TRIPS)
        })
    }

    /// The time since the wait began or last restarted.
    pub fn stalled_for(&self, now: Instant) -> Duration {
        now.saturating_since(self.moved_at)
    }

    /// Reports that facts are on their way, so that advancing bytes count as progress.
    pub fn handle_sending(&mut self, client: &Client, now: Instant) {
        self.was_sending = client.awaits_answers();
        if is_advancing(client, now) && self.stalled_for(now) < MAX_TRANSIT {
            self.advanced_at = Some(now);
        }
    }

    /// Whether the wait goes on because those bytes advance, or have just stopped.
    pub fn is_in_transit(&self, now: Instant) -> bool {
        self.advanced_at
            .is_some_and(|at| now.saturating_since(at) < AFTER_TRANSIT)
    }
}

fn has_stalled(client: &Client) -> bool {
    client.has_station_that(|it| it.silence_growth.has_grown())
}

/// Whether the attempts to reach a station have failed for nothing but time, if at all.
fn has_only_timed_out(station: &ConfiguredStation) -> bool {
    use CloseReason::{HandshakeTimeout, Io, LivenessLost};
    let is_timeout = |code| code == CONNECT_TIMEOUT || code == HandshakeTimeout.text();
    station
        .dial_failure
        .as_ref()
        .is_none_or(|it| is_timeout(it.code()))
        && match station.last_end {
            None | Some(HandshakeTimeout | LivenessLost) => true,
            // A stalled link can lose the `goodbye` that names the timeout.
            Some(Io) => station.silence_growth.has_grown(),
            Some(_) => false,
        }
}

impl Stage {
    fn of(client: &Client) -> Self {
        let is_handshaking = |link: LinkStatus| link.state == LinkState::Handshaking;
        if client.has_link() {
            Self::Linked(client.pull_stage())
        } else if client.has_link_that(is_handshaking) {
            Self::Handshaking
        } else {
            Self::Dialling(client.dial_stage())
        }
    }

    /// Includes the earlier stages of connecting, which may have passed between two updates. A pull
    /// may be yet to come.
    fn bits_so_far(self) -> u64 {
        self.bit() | (self.min(Self::Linked(0)).bit() - 1)
    }

    /// A later stage has a higher bit.
    fn bit(self) -> u64 {
        1 << match self {
            Self::Dialling(stage) => stage.min(2),
            Self::Handshaking => 3,
            Self::Linked(stage) => 4 + stage.min(32),
        }
    }
}

/// A stage of a dial that only the driver sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DialStage {
    /// The lookup of the station's name has begun.
    Resolving = 0,
    /// The station's name has resolved.
    Resolved = 1,
    /// The TCP connection is up.
    Connected = 2,
}

/// Reports that a dial has completed a stage, which counts as [`Progress`].
pub fn handle_dial_stage(client: &mut Client, station: StationRef, stage: DialStage) {
    client.handle_dial_stage(station, stage as u8);
}

/// How long the TLS handshake of the present dial may take.
pub fn tls_timeout(client: &Client, station: StationRef) -> Duration {
    client.tls_timeout(station, HANDSHAKE_TIMEOUT)
}

/// Whether a long frame or a backlog is advancing on one of the client's links.
pub fn is_advancing(client: &Client, now: Instant) -> bool {
    client.advancing_until().is_some_and(|until| now < until)
}

/// Lengthens a timeout that suits a nearby station by `count` round trips to the farthest one. It
/// adds whole seconds, so that the timeout stays as it is on a fast link.
pub fn plus_round_trips(client: &Client, timeout: Duration, count: u32) -> Duration {
    let extra = client.round_trip().saturating_mul(count);
    timeout.saturating_add(Duration::from_secs(extra.as_secs()))
}
