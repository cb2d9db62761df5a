//! Decides when a client dials each of its stations, and when a station dials each of its peers.
//!
//! The dialler opens no sockets. It names the stations to dial, and its owner passes on what
//! the driver reports. Each station cycles through `Dialling`, `Connected` and `Waiting`, so it has
//! at most one link at a time. Every failed dial and every ended link is retried after a backoff,
//! until the station is removed or the dialler is closed. The last errors stay for the owner's
//! status.
//!
//! If a station's name does not resolve, or another key answers there, its address is
//! *misdirected*. That is normal for a spare station, so a further attempt is unlikely to help, and
//! each costs a lookup or a handshake. While a client has another link, each such failure therefore
//! doubles its wait, up to `MAX_MISDIRECTED_WAIT`. When its last link ends, it dials those stations
//! at once.
//!
//! Each station also has the [`Growth`] of a client's timeouts. Those of a dial return to their
//! defaults here, when a link has lasted.
//!
//! If the driver reports nothing within `DIAL_TIMEOUT`, a client fails the dial with
//! `handle_unanswered`. A late result is still accepted then. A result that no dial awaits is
//! refused with `Misuse::NotDialled`.

use alloc::vec::Vec;

use super::backoff::Backoff;
use super::connection::Ending;
use super::growth::{Growth, LONGEST, SUCCESS};
use crate::base::deadlines::Deadlines;
use crate::base::rng::Seed;
use crate::base::time::{Duration, Instant, Now};
use crate::code::{CloseReason, HandshakeRefusal};
use crate::{DialFailure, LinkError, Misuse};
use crate::{LinkId, NodeId, StationRef};

/// How long a driver may take to report the result of a dial. This covers a slow DNS lookup, the
/// connection and the TLS handshake.
const DIAL_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest wait before a client that has a link dials a misdirected address again.
const MAX_MISDIRECTED_WAIT: Duration = Duration::from_secs(600);
/// The reason that drivers report for a name that does not resolve.
const UNKNOWN_HOST: &str = "unknown_host";
/// The reason that is reported for a dial without a result.
pub(crate) const DIAL_UNANSWERED: &str = "dial_unanswered";

/// The stage that the connection to a configured station has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DialState {
    /// The driver is connecting.
    Dialling,
    /// The transport is up. The handshake may still be in progress.
    Connected(LinkId),
    /// The next attempt starts at this time.
    Waiting(Instant),
    /// The station is removed or the dialler is closed, so no attempt follows.
    Closed,
}

/// A configured station and its connection history.
#[derive(Debug)]
pub(crate) struct ConfiguredStation {
    /// The identity that the station must prove. `None` accepts any station.
    expected: Option<NodeId>,
    backoff: Backoff,
    /// The longest wait since a client found the address misdirected. Zero after any other result.
    misdirected_wait: Duration,
    removed: bool,
    /// Whether a dial has timed out, and the driver may still report its result.
    overdue: bool,
    established_at: Option<Instant>,
    pub(crate) state: DialState,
    /// When the last dial or wait began.
    pub(crate) since: Now,
    /// The number of completed handshakes.
    pub(crate) links: u64,
    pub(crate) last_end: Option<CloseReason>,
    /// The last link error. A completed handshake clears it.
    pub(crate) last_error: Option<LinkError>,
    /// Why the last dial failed. A successful dial clears it.
    pub(crate) dial_failure: Option<DialFailure>,
    /// The stages that the driver has completed in the current dial.
    pub(crate) dial_stages: u8,
    /// Whether the driver is looking up the station's name.
    pub(crate) is_resolving: bool,
    /// The growth of the time for looking up the name and connecting, if the core times that.
    pub(crate) lookup_growth: Growth,
    /// The growth of the time for the TLS handshake.
    pub(crate) tls_growth: Growth,
    /// The growth of the time for which a link may be silent.
    pub(crate) silence_growth: Growth,
}

impl ConfiguredStation {
    /// Leaves room for the driver's own timeouts, if those have grown.
    fn dial_timeout(&self) -> Duration {
        let grown = [self.lookup_growth, self.tls_growth].map(Growth::has_grown);
        DIAL_TIMEOUT + LONGEST * grown.into_iter().map(u32::from).sum::<u32>()
    }

    /// Whether the driver owes the result of a dial.
    pub(crate) fn awaits_dial(&self) -> bool {
        self.state == DialState::Dialling || self.overdue
    }

    pub(crate) fn link(&self) -> Option<LinkId> {
        match self.state {
            DialState::Connected(link) => Some(link),
            _ => None,
        }
    }
}

/// Keeps one link to each configured station.
#[derive(Debug)]
pub(crate) struct Dialler {
    stations: Vec<ConfiguredStation>,
    retries: Deadlines<StationRef>,
    dials_failed: u64,
    closed: bool,
    max_wait: Duration,
    avoids_misdirected: bool,
}

impl Dialler {
    /// Creates a dialler, and calls `dial` for every station.
    pub(crate) fn new(
        now: Now,
        expected: &[Option<NodeId>],
        seed: Seed,
        dial: impl FnMut(StationRef),
    ) -> Self {
        let mut dialler = Self {
            stations: Vec::with_capacity(expected.len()),
            retries: Deadlines::default(),
            dials_failed: 0,
            closed: false,
            max_wait: Duration::MAX,
            avoids_misdirected: false,
        };
        let added = expected.iter().filter_map(|id| dialler.add(now, *id, seed));
        added.for_each(dial);
        dialler
    }

    /// Limits the backoff between two attempts.
    pub(crate) fn with_max_wait(self, max_wait: Duration) -> Self {
        Self { max_wait, ..self }
    }

    /// Waits beyond that limit for a misdirected address, while another link works. This suits a
    /// client, which any one station can serve. A station needs each of its peers.
    pub(crate) fn avoiding_misdirected(mut self) -> Self {
        self.avoids_misdirected = true;
        self
    }

    /// Adds a station, for which the caller queues a `Dial`. `None` if no reference is free.
    pub(crate) fn add(
        &mut self,
        now: Now,
        expected: Option<NodeId>,
        seed: Seed,
    ) -> Option<StationRef> {
        let is_free = |old: &ConfiguredStation| old.removed && old.state == DialState::Closed;
        let n = self
            .stations
            .iter()
            .position(is_free)
            .unwrap_or(self.stations.len());
        let station = StationRef(n.try_into().ok()?);
        let added = ConfiguredStation {
            expected,
            backoff: Backoff::new(seed.fork(&alloc::format!("redial {n}"))),
            misdirected_wait: Duration::ZERO,
            removed: false,
            overdue: false,
            established_at: None,
            state: DialState::Dialling,
            since: now,
            links: 0,
            last_end: None,
            last_error: None,
            dial_failure: None,
            dial_stages: 0,
            is_resolving: false,
            lookup_growth: Growth::default(),
            tls_growth: Growth::default(),
            silence_growth: Growth::default(),
        };
        match self.get_mut(station) {
            Some(free) => *free = added,
            None => self.stations.push(added),
        }
        Some(station)
    }

    /// Stops dialling a station, and returns its link for the caller to close.
    ///
    /// The reference becomes free when the driver has finished with it. `undialled` means that the
    /// driver has not received the last `Dial`.
    pub(crate) fn remove(&mut self, station: StationRef, undialled: bool) -> Option<LinkId> {
        let found = self.stations.get_mut(usize::from(station.0))?;
        found.removed = true;
        match found.state {
            DialState::Waiting(at) => self.retries.cancel(Some(at), station),
            DialState::Dialling if undialled => {}
            _ => return found.link(),
        }
        found.state = DialState::Closed;
        None
    }

    /// Whether a link to this station is still needed.
    pub(crate) fn is_wanted(&self, station: StationRef) -> bool {
        !self.closed && self.get(station).is_some_and(|found| !found.removed)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (StationRef, &ConfiguredStation)> {
        let stations = self.stations.iter().enumerate();
        stations.map(|(n, station)| (StationRef(n as u16), station))
    }

    pub(crate) fn dials_failed(&self) -> u64 {
        self.dials_failed
    }

    pub(crate) fn get(&self, station: StationRef) -> Option<&ConfiguredStation> {
        self.stations.get(usize::from(station.0))
    }

    pub(crate) fn get_mut(&mut self, station: StationRef) -> Option<&mut ConfiguredStation> {
        self.stations.get_mut(usize::from(station.0))
    }

    /// The station, if the driver owes the result of a dial to it.
    fn dialling(&mut self, station: StationRef) -> Result<&mut ConfiguredStation, Misuse> {
        self.get_mut(station)
            .filter(|found| found.awaits_dial())
            .ok_or(Misuse::NotDialled)
    }

    /// Records a successful dial. `open` receives the expected identity and creates the link.
    pub(crate) fn handle_connected(
        &mut self,
        station: StationRef,
        open: impl FnOnce(Option<NodeId>) -> Result<LinkId, Misuse>,
    ) -> Result<LinkId, Misuse> {
        let found = self.dialling(station)?;
        let link = open(found.expected)?;
        (found.dial_failure, found.overdue) = (None, false);
        let before = core::mem::replace(&mut found.state, DialState::Connected(link));
        if let DialState::Waiting(at) = before {
            self.retries.cancel(Some(at), station);
        }
        Ok(link)
    }

    /// Records a failed dial and schedules the next one.
    pub(crate) fn handle_dial_failed(
        &mut self,
        now: Now,
        station: StationRef,
        failure: DialFailure,
    ) -> Result<(), Misuse> {
        let found = self.dialling(station)?;
        let reason = failure.code();
        found.dial_failure = Some(failure);
        if reason == LinkError::HandshakeTimeout.text() {
            found.tls_growth.grow();
        }
        if found.state == DialState::Dialling {
            self.dials_failed += 1;
            let is_misdirected = reason == LinkError::WrongStation.text() || reason == UNKNOWN_HOST;
            self.schedule_retry(now, station, false, is_misdirected);
        } else {
            found.overdue = false;
        }
        Ok(())
    }

    /// The dial that times out next, and when.
    pub(crate) fn next_unanswered(&self) -> Option<(Instant, StationRef)> {
        self.iter()
            .filter(|(_, found)| found.state == DialState::Dialling && !self.closed)
            .map(|(station, found)| {
                (
                    found.since.mono.saturating_add(found.dial_timeout()),
                    station,
                )
            })
            .min()
    }

    /// Fails the dial of [`next_unanswered`](Self::next_unanswered), and returns its station.
    ///
    /// A dial that `is_queued` for the driver gets more time instead.
    pub(crate) fn handle_unanswered(
        &mut self,
        now: Now,
        is_queued: impl Fn(StationRef) -> bool,
    ) -> Option<StationRef> {
        let (_, overdue) = self.next_unanswered()?;
        if is_queued(overdue) {
            self.get_mut(overdue)?.since = now;
            return None;
        }
        self.handle_dial_failed(now, overdue, DIAL_UNANSWERED.into())
            .ok()?;
        self.get_mut(overdue)?.overdue = true;
        Some(overdue)
    }

    /// Records a completed handshake.
    pub(crate) fn handle_established(&mut self, now: Now, station: StationRef) {
        if let Some(found) = self.get_mut(station) {
            found.established_at = Some(now.mono);
            found.links += 1;
            found.last_error = None;
        }
    }

    /// Records why the link to a station was stopped.
    pub(crate) fn handle_stopped(&mut self, station: StationRef, ending: Ending) {
        if let Some(found) = self.get_mut(station) {
            found.last_end = Some(ending.reason());
            if let Ending::Error(error) = ending {
                found.last_error = Some(error);
            }
        }
    }

    /// Schedules the next dial after a transport has closed. `error` is the error of its link.
    ///
    /// If another station is connected, a full or draining station is retried later than usual.
    pub(crate) fn handle_down(
        &mut self,
        now: Now,
        station: StationRef,
        error: Option<LinkError>,
        others_connected: bool,
    ) {
        use HandshakeRefusal::{Draining, Full};
        let last_end = self.get_mut(station).and_then(|found| found.last_end);
        let unavailable = last_end == Some(CloseReason::Draining)
            || matches!(error, Some(LinkError::RefusedByStation(Full | Draining)));
        let is_misdirected = error == Some(LinkError::WrongStation);
        let had_link = self.has_link();
        self.schedule_retry(
            now,
            station,
            unavailable && others_connected,
            is_misdirected,
        );
        if had_link && !self.has_link() {
            self.end_misdirected_waits(now.mono);
        }
    }

    /// Whether any link has completed its handshake, and its transport has not closed yet.
    fn has_link(&self) -> bool {
        self.stations.iter().any(|it| it.established_at.is_some())
    }

    fn end_misdirected_waits(&mut self, now: Instant) {
        for (n, found) in self.stations.iter_mut().enumerate() {
            if let DialState::Waiting(at) = &mut found.state
                && !found.misdirected_wait.is_zero()
            {
                let station = StationRef(n as u16);
                self.retries.cancel(Some(*at), station);
                self.retries.insert(now, station);
                *at = now;
            }
        }
    }

    fn schedule_retry(
        &mut self,
        now: Now,
        station: StationRef,
        prefer_others: bool,
        is_misdirected: bool,
    ) {
        let has_link = self.has_link();
        let Some(found) = self.stations.get_mut(usize::from(station.0)) else {
            return;
        };
        if self.closed || found.removed {
            found.state = DialState::Closed;
            return;
        }
        let established_at = found.established_at.take().unwrap_or(now.mono);
        let uptime = now.mono.saturating_since(established_at);
        if uptime >= SUCCESS {
            (found.lookup_growth, found.tls_growth) = Default::default();
        }
        let mut wait = (found.backoff.after(uptime, prefer_others)).min(self.max_wait);
        let earlier = core::mem::take(&mut found.misdirected_wait);
        if is_misdirected && self.avoids_misdirected {
            if has_link && !earlier.is_zero() {
                wait = earlier.saturating_add(earlier).min(MAX_MISDIRECTED_WAIT);
            }
            // After an outage of the other links, the doubling continues where it had stopped.
            found.misdirected_wait = wait.max(earlier);
        }
        let at = now.mono.saturating_add(wait);
        found.state = DialState::Waiting(at);
        found.since = now;
        (found.dial_stages, found.is_resolving) = (0, false);
        self.retries.insert(at, station);
    }

    /// Stops dialling. The driver may still report the result of a dial in progress.
    pub(crate) fn close(&mut self) {
        self.closed = true;
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.retries.next()
    }

    /// Handles one due retry, and returns the station to dial.
    pub(crate) fn handle_timeout(&mut self, now: Now) -> Option<StationRef> {
        let station = self.retries.pop_due(now.mono).filter(|_| !self.closed)?;
        let found = self.get_mut(station)?;
        found.state = DialState::Dialling;
        found.since = now;
        Some(station)
    }
}
