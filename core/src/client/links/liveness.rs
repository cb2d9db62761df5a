//! Judges whether the station (server) on one connection still answers requests, so that the client
//! can end a dead link and dial again.
//!
//! Two timers can end a link. The `PublishWindow` times the oldest publication, and the `Watch`
//! times the silence after any request. This module runs the one that is due, with what the
//! connection knows about its traffic and its probes (pings).

use alloc::vec::Vec;

use super::watch::Verdict;
use super::{ClientLink, Links};
use crate::LinkId;
use crate::base::time::{Duration, Instant, Now, soonest};
use crate::client::types::Actions;
use crate::link::PROBE_EVERY;
use crate::link::connection::Connection;
use crate::link::traffic::Traffic;
use crate::link::wait::LinkClock;
use crate::wire::capability;

/// How long a client that is held back waits for the answer to a probe.
const PROBE_MARGIN: Duration = Duration::from_secs(10);

/// Until when a station may hold a resending client's oldest publication (WIRE.md section 9.10).
/// It must keep answering probes meanwhile.
fn held_until(connection: &Connection<ClientLink>, resend_for: Duration) -> Option<Instant> {
    let link = &connection.link;
    // A backbone has no rings, so its stations wait for no subscriber.
    let bits = link.capabilities() & (capability::CREDIT | capability::CHECKED_POSITIONS);
    let since = connection.state.unanswered.owes_since()?;
    let heard = link
        .answered()
        .map_or_else(|| connection.since(), |a| a.heard)
        .mono;
    let alive = heard.saturating_add(link.probe_every().min(connection.timeout()) + PROBE_MARGIN);
    (bits == capability::CREDIT).then(|| alive.min(since.saturating_add(resend_for)))
}

/// When the requests of a link must be checked next.
#[inline]
pub(super) fn next_check(connection: &Connection<ClientLink>) -> Option<Instant> {
    let watch = connection.state.watch.poll_timeout(connection.arrived());
    soonest(connection.state.unanswered.poll_timeout(), watch)
}

/// Whether a link needs further probes while it owes an answer.
#[inline]
fn probes_rarely(connection: &Connection<ClientLink>) -> bool {
    connection.link.probe_every() > PROBE_EVERY
}

#[inline]
pub(super) fn watch_request(connection: &mut Connection<ClientLink>, now: Instant) {
    if probes_rarely(connection) {
        watch(connection, now);
    }
}

fn watch(connection: &mut Connection<ClientLink>, now: Instant) {
    let (clock, arrived) = (LinkClock::of(connection, now).read, connection.arrived());
    connection.state.watch.handle_request(clock, arrived);
}

impl Links {
    /// Times the silence of a link that owes the answer to a reply, whatever its probe interval. No
    /// `PublishWindow` does that, and the caller would not wait for the keepalive.
    pub(in crate::client) fn watch_reply(&mut self, now: Instant, link: LinkId) {
        if let Some(connection) = self.connections.get_mut(link).filter(|it| it.is_live()) {
            watch(connection, now);
        }
    }

    /// When a byte last arrived on any link that is up.
    pub(in crate::client) fn last_arrival(&self) -> Option<Instant> {
        let live = self.connections.iter().filter(|(_, it)| it.is_live());
        live.map(|(_, it)| it.last_arrival()).max()
    }

    /// Probes every link, and ends one that then stays silent, whatever its probe interval.
    pub(in crate::client) fn await_sign_of_life(&mut self, now: Now, actions: &mut Actions) {
        let live = self.connections.iter().filter(|(_, it)| it.is_live());
        for link in Vec::from_iter(live.map(|(link, _)| link)) {
            self.watch_reply(now.mono, link);
            self.probe(now, link, actions);
        }
    }

    fn probe(&mut self, now: Now, link: LinkId, actions: &mut Actions) {
        if let Some(connection) = self.connections.get_mut(link) {
            connection.probe(now);
            self.connections.refresh(link, actions);
        }
    }

    /// Whether an answer that became overdue at `since` may be queued behind the arriving bytes of
    /// a link. It probes each such link, because a prompt answer rules that out.
    pub(in crate::client) fn probe_backlogs(
        &mut self,
        now: Now,
        since: Instant,
        actions: &mut Actions,
    ) -> bool {
        let has_backlog = |connection: &Connection<ClientLink>| {
            let is_incomplete = connection.is_within_long_frame();
            let traffic = connection.traffic().filter(|_| connection.is_live());
            traffic.is_some_and(|it| it.has_backlog(now.mono, since, is_incomplete))
        };
        let links = self.connections.iter().filter(|(_, it)| has_backlog(it));
        let links = Vec::from_iter(links.map(|(link, _)| link));
        for &link in &links {
            self.probe(now, link, actions);
        }
        !links.is_empty()
    }
}

/// When a long frame or a backlog last advanced, if it has begun to cross the link and has not
/// arrived.
pub(super) fn transfer_advanced_at(connection: &Connection<ClientLink>) -> Option<Instant> {
    let owes_since = connection.state.unanswered.owes_since();
    let confirmed_at = connection.traffic().and_then(Traffic::confirmed_at);
    let sent = confirmed_at.filter(|at| owes_since.is_some_and(|since| *at > since));
    let is_receiving = connection.is_within_long_frame();
    sent.max(is_receiving.then(|| connection.last_arrival()))
}

/// The link's clock, with the bytes that must cross the link before an answer can be expected.
#[inline]
pub(super) fn clock_of(connection: &Connection<ClientLink>, now: Instant) -> LinkClock {
    let (state, clock) = (&connection.state, LinkClock::of(connection, now));
    match state.queue.is_empty() {
        true => clock.with_transmitted(state.unanswered.bytes()),
        false => clock.with_queued(state.unanswered.bytes() + state.encoded_bytes),
    }
}

/// Runs the check that [`next_check`] has named.
pub(super) fn check(
    connection: &mut Connection<ClientLink>,
    now: Instant,
    resend_for: Option<Duration>,
) -> Option<Verdict> {
    let (clock, timeout) = (clock_of(connection, now), connection.timeout());
    if connection.state.unanswered.poll_timeout() != next_check(connection) {
        return connection.state.watch.handle_timeout(clock.read, timeout);
    }
    let held_until = resend_for.and_then(|time| held_until(connection, time));
    let window = &mut connection.state.unanswered;
    match window.handle_timeout(&clock, timeout, held_until) {
        true => Some(Verdict::End),
        // A station that holds a publication back shows with a `pong` that it is alive.
        false => probes_rarely(connection).then_some(Verdict::Probe),
    }
}
