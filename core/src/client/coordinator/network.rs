//! The methods by which a driver (the code that does a client's I/O) reacts when its network, clock
//! or membership changes.
//!
//! The client cannot see such a change itself. The driver can therefore make it probe (ping) or
//! replace its links, read the stations' clocks, and track the progress and timeouts of each dial.
//!
//! These methods serve the drivers of this project, and are not part of the public interface.

use super::Client;
use crate::code::{CloseReason, DiagnosticCode};
use crate::link::connection::Ending;
use crate::link::dialler::ConfiguredStation;
use crate::wire::capability;
use crate::{Duration, Instant, LinkId, Now, StationRef, SubscriptionId, WallMs};

impl Client {
    /// Probes every link as after a suspend, so that a dead one ends within 5 s.
    #[doc(hidden)]
    pub fn probe_links(&mut self, now: Now) {
        let now = self.advance_clock(now);
        self.links.connections.probe_all(now, &mut self.actions);
    }

    /// Replaces every link. Each station then states its time again, and decides again on
    /// everything that it has refused.
    #[doc(hidden)]
    pub fn reconnect(&mut self, now: Now) {
        self.advance_clock(now);
        for link in self.links.ids() {
            self.end_link(link, Ending::Local(CloseReason::Normal));
        }
        self.update_views();
    }

    /// Says whether the driver is fetching a new token. If so, a distributor's refusal of the
    /// present token counts as temporary, so that facts can wait for their keys.
    #[doc(hidden)]
    pub fn expect_token(&mut self, is_expected: bool) {
        self.groups.expects_token = is_expected;
    }

    /// Whether a station has refused a subscription on a link that still exists.
    #[doc(hidden)]
    pub fn is_refused_on_a_link(&self, id: SubscriptionId) -> bool {
        self.upstream.refusals(id) > 0
    }

    /// Until when a wait for a station is justified, because bytes are advancing on its link.
    pub(crate) fn advancing_until(&self) -> Option<Instant> {
        self.links.advancing_until(self.now.mono)
    }

    /// When a byte last arrived from any station. `None` without a link.
    pub(crate) fn last_arrival(&self) -> Option<Instant> {
        self.links.last_arrival()
    }

    /// Makes each link either bring a byte or end.
    pub(crate) fn await_sign_of_life(&mut self, now: Now) {
        let now = self.advance_clock(now);
        self.links.await_sign_of_life(now, &mut self.actions);
    }

    /// The longest round trip among the links, as their handshakes have measured it.
    pub(crate) fn round_trip(&self) -> Duration {
        self.links.round_trip()
    }

    /// The time that each linked station claims: that of its handshake, plus the monotonic time
    /// since. It must never set a clock alone, or a station could pass old facts off as new.
    #[doc(hidden)]
    pub fn station_clocks(&self, now: Now) -> impl Iterator<Item = WallMs> {
        self.links.station_clocks(now.mono)
    }

    /// How many milliseconds a station's clock is ahead of ours, if even the nearest one differs by
    /// more than the protocol tolerates.
    #[doc(hidden)]
    pub fn clock_error(&self) -> Option<i64> {
        self.links.clock_error(self.now)
    }

    /// Records how far the driver has come with a dial.
    pub(crate) fn handle_dial_stage(&mut self, station: StationRef, stage: u8) {
        if let Some(dialled) = self.links.dialler.get_mut(station) {
            dialled.dial_stages = dialled.dial_stages.max(stage);
            dialled.is_resolving = dialled.dial_stages == 0;
        }
    }

    /// The present value of a station's timeout for TLS.
    pub(crate) fn tls_timeout(&self, station: StationRef, default: Duration) -> Duration {
        (self.links.dialler.get(station)).map_or(default, |it| it.tls_growth.apply(default))
    }

    /// The present value of a station's timeout for the lookup and the connection.
    pub(crate) fn dial_timeout(&self, station: StationRef, default: Duration) -> Duration {
        (self.links.dialler.get(station)).map_or(default, |it| it.lookup_growth.apply(default))
    }

    /// Reports a timeout that may have been too short for the lookup of a station's name.
    pub(crate) fn grow_dial_timeout(&mut self, station: StationRef) {
        if let Some(dialled) = self.links.dialler.get_mut(station) {
            dialled.lookup_growth.grow();
        }
    }

    /// Whether any configured station passes the test.
    pub(crate) fn has_station_that(&self, test: impl Fn(&ConfiguredStation) -> bool) -> bool {
        self.links.dialler.iter().any(|(_, it)| test(it))
    }

    /// Whether the driver owes the result of a dial.
    pub(crate) fn awaits_dial(&self, station: StationRef) -> bool {
        (self.links.dialler.get(station)).is_some_and(ConfiguredStation::awaits_dial)
    }

    /// Reports why a transport has failed before its link was established. The link itself only
    /// ends as `io`.
    pub(crate) fn handle_transport_fault(
        &mut self,
        station: StationRef,
        link: LinkId,
        fault: &'static str,
    ) {
        if self.peer_of(link).is_none()
            && let Some(dialled) = self.links.dialler.get_mut(station)
        {
            dialled.dial_failure = Some(fault.into());
            self.report(DiagnosticCode::ConnectFailed, Some(station), fault);
        }
    }

    /// The furthest stage that the driver has reported for a current dial.
    pub(crate) fn dial_stage(&self) -> u8 {
        let stages = self.links.dialler.iter().map(|(_, it)| it.dial_stages);
        stages.max().unwrap_or(0)
    }

    /// Whether a link owes the answer to a publication.
    pub(crate) fn awaits_answers(&self) -> bool {
        self.has_link_that(|link| link.unanswered > 0)
    }

    /// Whether the link to any station passes the test. This is cheaper than the whole status.
    pub(crate) fn has_link_that(&self, test: impl FnMut(crate::LinkStatus) -> bool) -> bool {
        self.links.status().any(test)
    }

    /// Whether every linked station keeps the epochs of a topic in order (WIRE.md section 9.9).
    pub(crate) fn stations_order_epochs(&self) -> bool {
        let connections = &self.links.connections;
        let mut live = connections.iter().filter(|(_, it)| it.is_live());
        live.all(|(link, _)| connections.supports(link, capability::SLOW_LINKS))
    }
}
