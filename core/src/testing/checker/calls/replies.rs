//! The part of rule 11 about replies. A timely reply arrives if the caller waits on an unbroken
//! link, and the service has a link to that station or finishes well before the deadline. It also
//! arrives if both lose their links together before it is given, and the caller returns in time.
//!
//! The journals show when each link has existed, and the world whether bytes could pass on it. A
//! crash or a plain `close` ends a service's links, and so excuses its last replies. A `finish`
//! that has not run out of time excuses none.

use alloc::format;
use alloc::string::String;

use super::timeline::{AMPLE_MS, Link, QUEUED_MS, Reply, Timeline};
use super::{Call, Checker, Group, Moment};
use crate::call::CallError;
use crate::journal::Run;
use crate::{Duration, NodeId, WallMs};

/// calls.md, "Interruptions": a service waits for its callers for three times the outage, at most
/// for its longest pause between dials, and for a second more. Some of that second is a margin.
const OUTAGE_FACTOR: u32 = 3;
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
const CONNECTING: Duration = Duration::from_millis(750);
/// A generous estimate of the bytes that a reply needs beyond its body.
const OVERHEAD: usize = 512;
/// calls.md, "Limits": the most bytes of replies that wait for a link.
const KEPT_BYTES: usize = 4 << 20;

/// Finds a call that has timed out, although it was owed its reply.
pub(super) fn check(checker: &Checker, group: &Group) -> Option<(Moment, String)> {
    // Among equal calls, it is unknown which one a reply was for.
    let ([call], Some(reply)) = (&group.calls[..], group.reply) else {
        return None;
    };
    let Some((at, Err(CallError::TimedOut))) = call.result else {
        return None;
    };
    // A caller that is sent a new key no longer awaits the reply to its earlier request.
    let taken = group.taken.last()?.date;
    if call.rekeyed.last().is_some_and(|date| taken < *date) {
        return None;
    }
    let timelines = &checker.calls.timelines;
    let judge = Judge {
        checker,
        call,
        taken,
        reply,
        caller: timelines.get(&call.run)?,
        service: timelines.get(&reply.run)?,
    };
    judge.is_owed().then(|| {
        let time = checker.world.time(reply.given);
        (
            at,
            format!("has timed out, although its procedure replied at {time}"),
        )
    })
}

/// Judges one reply.
struct Judge<'a> {
    checker: &'a Checker,
    call: &'a Call,
    taken: WallMs,
    reply: Reply,
    caller: &'a Timeline,
    service: &'a Timeline,
}

impl Judge<'_> {
    fn is_owed(&self) -> bool {
        let (world, from, to) = (&self.checker.world, self.call.began, self.call.deadline);
        let nodes @ [caller, _] = [self.call.run, self.reply.run].map(|it| self.node(it));
        let could_carry = |link: &Link| {
            self.waits_at(link.station) && self.had_time_on(link)
                || self.has_met_again_after(link).unwrap_or(false)
        };
        self.service.links.iter().any(could_carry)
            && nodes.iter().all(|node| world.has_access(*node, to))
            && !world.had_wrong_clock(&world.stations_and(&nodes), from, to)
            // Any station of a mesh may answer `routed`, and then fail to reach the caller.
            && (!world.is_mesh() || world.was_mesh_clear(caller, from, to))
            && !self.may_have_met_a_limit()
    }

    fn node(&self, run: Run) -> NodeId {
        self.checker.runs[run.0].node
    }

    /// Whether the caller has had one working link to a station for the whole of its call.
    fn waits_at(&self, station: NodeId) -> bool {
        let (from, to) = (self.call.began, self.call.deadline);
        let is_unbroken = |link: &Link| link.station == station && link.covers(from, to);
        self.caller.links.iter().any(is_unbroken)
            && (self.checker.world).was_clear([self.node(self.call.run), station], from, to)
    }

    /// Whether a link of the service has worked for long enough, or `finish` could have waited for
    /// the next one.
    fn had_time_on(&self, link: &Link) -> bool {
        let (given, run) = (self.reply.given, &self.checker.runs[self.reply.run.0]);
        let arrival = |sent| self.arrival(sent);
        let is_early = |sent| given <= sent && arrival(sent) <= self.call.deadline;
        let sent = given.max(link.from);
        let end = link.to.or_else(|| run.is_stopped.then_some(run.seen_at));
        self.service.finished.is_some_and(is_early)
            || is_early(sent)
                && end.is_none_or(|end| arrival(sent) <= end)
                && (self.checker.world).was_clear([run.node, link.station], sent, arrival(sent))
    }

    /// Whether a link of the service has ended between the request and the reply, and both nodes
    /// have then had new links to its station for long enough.
    fn has_met_again_after(&self, old: &Link) -> Option<bool> {
        let (world, station, lost) = (&self.checker.world, old.station, old.to?);
        let is_shared = |link: &&Link| link.station == station && link.to == Some(lost);
        let callers_old = self.caller.links.iter().find(is_shared)?;
        let new = self.service.link_after(old)?;
        let callers_new = self.caller.link_after(callers_old)?;

        let outage = Duration::from_millis(new.from.since(lost).unsigned_abs());
        let pause = (outage * OUTAGE_FACTOR).min(self.service.longest_pause.min(LONGEST_PAUSE));
        let expected = (new.from).saturating_add((pause + CONNECTING).as_millis() as u64);
        let sent = self.reply.given.max(new.from).max(callers_new.from);
        let arrival = self.arrival(sent);
        let run = &self.checker.runs[self.reply.run.0];
        let end = new.to.or_else(|| run.is_stopped.then_some(run.seen_at));
        let stays = self.service.finished.is_some() && self.service.finished == end
            || end.is_none_or(|end| arrival <= end);
        let service_end = end.map_or(arrival, |end| end.min(arrival));
        Some(
            (self.taken..=self.reply.given).contains(&lost)
                && callers_new.from <= expected
                && arrival <= self.call.deadline
                && stays
                && callers_new.covers(callers_new.from, arrival)
                && world.was_near([run.node, station], new.from, service_end)
                && world.was_near([self.node(self.call.run), station], new.from, arrival),
        )
    }

    /// When the reply must have arrived if it could be `sent` at this time.
    fn arrival(&self, sent: WallMs) -> WallMs {
        let given = self.reply.given;
        let queued = self.service.replies_between(given, given).count() as u64;
        sent.saturating_add(AMPLE_MS + queued * QUEUED_MS)
    }

    /// As for facts, a limit is a cause only if the replies under way could fill half of it.
    fn may_have_met_a_limit(&self) -> bool {
        let (from, to) = (self.reply.given, self.call.deadline);
        let replies = self.service.replies_between(from, to);
        let bytes: usize = replies.map(|it| it.len + OVERHEAD).sum();
        let room = KEPT_BYTES.min(self.checker.limits(self.reply.run).held_bytes / 16);
        let max_frame = self.checker.runs[self.call.run.0].max_frame as usize;
        bytes > room / 2
            || self.reply.len + OVERHEAD > max_frame / 2
            || self.service.had_refusal(from, to)
    }
}
