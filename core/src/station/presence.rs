//! Tracks which members of a realm are connected to this station, and holds the requests that wait
//! for a change of that. Applications and operators use this to see who is online.
//!
//! Each realm whose key the station trusts has a `Roster` of its members, which is only in memory.
//! A *watcher* is a node that asks for the changes after its cursor, as in a long poll. The station
//! holds that request until there are some, and answers the held requests in rounds, at most once a
//! second. It remembers nothing else about a watcher, so one that stops asking costs nothing.
//! Beyond `MAX_HELD` requests of a link, it refuses the next.

mod activity;
mod connection_log;
mod roster;

use alloc::vec::Vec;
use core::net::SocketAddr;

use self::activity::Activity;
use self::connection_log::ConnectionLog;
pub(super) use self::roster::{Bookmark, Roster, Row};
use super::types::Rejection;
use crate::api::limits::MemoryReport;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Instant, Now, WallMs, soonest};
use crate::code::{CloseReason, SubscribeRefusal};
use crate::collections::btree::BTreeMap;
use crate::link::connection::Ending;
use crate::wire::Absence;
use crate::{LinkError, LinkId, NodeId, RealmId};

/// The shortest time between two rounds of answers.
const ROUND_MS: u64 = 1_000;
/// The most requests that a station holds for one link.
const MAX_HELD: usize = 16;

#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) link: LinkId,
    pub(super) id: u64,
    pub(super) realm: RealmId,
    pub(super) bookmark: Option<Bookmark>,
}

#[derive(Debug, Default)]
pub(super) struct Presence {
    /// A roster stays when its realm is no longer trusted, so that its serials never repeat.
    pub(super) rosters: BTreeMap<RealmId, Roster>,
    pub(super) connection_log: ConnectionLog,
    /// When each member record becomes valid that a clock has dated too far ahead.
    starts: BTreeMap<(RealmId, NodeId), Instant>,
    start_timers: Deadlines<(RealmId, NodeId)>,
    held: BTreeMap<(LinkId, u64), Request>,
    last_round: Option<Instant>,
    next_round: Option<Instant>,
}

impl Presence {
    /// Records until when a node is a member, or that it is none. Returns whether that is news.
    pub(super) fn set_member(
        &mut self,
        now: Instant,
        (realm, node): (RealmId, NodeId),
        expires: Option<Instant>,
        has_link: bool,
    ) -> bool {
        let roster = self.rosters.entry(realm).or_default();
        let before = roster.last_serial;
        match expires {
            Some(expires) => roster.admit(now, node, expires, has_link),
            None => roster.remove(node),
        }
        let is_news = roster.last_serial != before;
        if is_news {
            self.schedule_round(now);
        }
        is_news
    }

    /// Sets or cancels the time at which `next_started` returns a future member.
    pub(super) fn set_start(&mut self, member: (RealmId, NodeId), start: Option<Instant>) {
        self.start_timers
            .cancel(self.starts.remove(&member), member);
        if let Some(start) = start {
            self.starts.insert(member, start);
            self.start_timers.insert(start, member);
        }
    }

    /// Returns a node whose member record has become valid, so that the station can list it.
    pub(super) fn next_started(&mut self, now: Instant) -> Option<(RealmId, NodeId)> {
        let member = self.start_timers.pop_due(now)?;
        self.starts.remove(&member);
        Some(member)
    }

    pub(super) fn handle_renamed(&mut self, now: Instant, (realm, node): (RealmId, NodeId)) {
        let roster = self.rosters.get_mut(&realm);
        if roster.and_then(|roster| roster.change(node)).is_some() {
            self.schedule_round(now);
        }
    }

    /// Returns a realm of which the node is a member.
    pub(super) fn handle_first_link(&mut self, now: Instant, node: NodeId) -> Option<RealmId> {
        self.set_state(now, node, None, None)
    }

    /// `was_silent` says that nothing has arrived on the link for a probe interval. Returns a realm
    /// of which the node is a member, and why the node is absent now.
    pub(super) fn handle_last_link_ended(
        &mut self,
        now: Instant,
        node: NodeId,
        ending: Ending,
        was_silent: bool,
        address: Option<SocketAddr>,
    ) -> Option<(RealmId, Absence)> {
        let absence = match ending {
            Ending::Remote(CloseReason::Normal) => Absence::Closed,
            Ending::Remote(_) => Absence::Lost,
            // A probe that waits behind a backlog is never written, so the write times out instead.
            Ending::Error(LinkError::WriteStalled) if was_silent => Absence::TimedOut,
            _ if ending.reason() == CloseReason::LivenessLost => Absence::TimedOut,
            _ => Absence::Dropped,
        };
        Some((self.set_state(now, node, Some(absence), address)?, absence))
    }

    fn set_state(
        &mut self,
        now: Instant,
        node: NodeId,
        absence: Option<Absence>,
        address: Option<SocketAddr>,
    ) -> Option<RealmId> {
        let mut member_of = None;
        for (realm, roster) in &mut self.rosters {
            if let Some(row) = roster.change(node) {
                (row.absence, row.since) = (absence, now);
                row.address = address.map(|address| (address.ip(), address.port()));
                member_of.get_or_insert(*realm);
            }
        }
        member_of.inspect(|_| self.schedule_round(now))
    }

    /// Notes an accepted fact with this date.
    #[inline]
    pub(super) fn handle_fact(&mut self, now: Now, realm: &RealmId, node: NodeId, date: WallMs) {
        if let Some(row) = self.rosters.get_mut(realm).and_then(|it| it.get_mut(node)) {
            row.activity.handle_fact(now, date);
        }
    }

    pub(super) fn handle_clock(&mut self, now: Now, node: NodeId, stated: WallMs) {
        self.activities(node)
            .for_each(|it| it.handle_clock(now, stated));
    }

    pub(super) fn handle_refusal(
        &mut self,
        now: Instant,
        node: NodeId,
        reason: &'static str,
        topic: Option<&str>,
    ) {
        // The operator of one realm must not learn the topics of another.
        let topic = topic.filter(|_| self.activities(node).count() == 1);
        self.activities(node)
            .for_each(|it| it.handle_refusal(now, reason, topic));
    }

    /// A node's activity in each of its realms. A change of it is no news for a watcher.
    fn activities(&mut self, node: NodeId) -> impl Iterator<Item = &mut Activity> {
        let rosters = self.rosters.values_mut();
        rosters.filter_map(move |roster| Some(&mut roster.get_mut(node)?.activity))
    }

    /// Holds a request until a round in which it has news.
    pub(super) fn hold(
        &mut self,
        now: Instant,
        request: Request,
    ) -> Result<(), Rejection<SubscribeRefusal>> {
        let held = self.held_for(request.link).len();
        Rejection::check(held, MAX_HELD, SubscribeRefusal::TooManySubscriptions)?;
        self.held.insert((request.link, request.id), request);
        if has_news(&self.rosters, &request) {
            self.schedule_round(now);
        }
        Ok(())
    }

    pub(super) fn held_for(&self, link: LinkId) -> Vec<Request> {
        let held = self.held.range((link, 0)..=(link, u64::MAX));
        held.map(|(_, request)| *request).collect()
    }

    pub(super) fn cancel(&mut self, link: LinkId, id: u64) {
        self.held.remove(&(link, id));
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        for request in self.held_for(link) {
            self.cancel(link, request.id);
        }
    }

    fn schedule_round(&mut self, now: Instant) {
        if !self.held.is_empty() {
            let earliest = self
                .last_round
                .map_or(now, |at| at.saturating_add_millis(ROUND_MS));
            self.next_round.get_or_insert_with(|| earliest.max(now));
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let expiries = self.rosters.values().map(|roster| roster.next_expiry);
        expiries.fold(soonest(self.next_round, self.start_timers.next()), soonest)
    }

    /// Handles the due timers, and returns the requests that the station must answer now.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Vec<Request> {
        if self.next_round.take_if(|at| *at <= now).is_none() {
            for roster in self.rosters.values_mut() {
                roster.expire(now);
            }
            self.schedule_round(now);
            return Vec::new();
        }
        self.last_round = Some(now);
        let due = self
            .held
            .extract_if(.., |_, request| has_news(&self.rosters, request));
        due.map(|(_, request)| request).collect()
    }

    /// `capacity` is that of the record store, which has a record for each row.
    pub(super) fn report_memory(&self, capacity: usize, report: &mut MemoryReport) {
        if !self.rosters.is_empty() {
            let rows = self.rosters.values().map(Roster::len).sum();
            let bytes: usize = self.rosters.values().map(Roster::memory).sum();
            let held = self.held.len() * 2 * size_of::<Request>();
            report.add("presence", rows, capacity, bytes + held);
        }
    }
}

fn has_news(rosters: &BTreeMap<RealmId, Roster>, request: &Request) -> bool {
    (rosters.get(&request.realm)).is_some_and(|roster| roster.has_news(request.bookmark))
}
