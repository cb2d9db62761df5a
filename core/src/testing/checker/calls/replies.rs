//! The last part of rule 11: "A timely reply arrives, if the caller waits on an unbroken link, and
//! the service has a link to that station or finishes well before the deadline."
//!
//! The journals show when each link has existed, and the world whether bytes could pass on it. A
//! crash or a plain `close` ends a service's links, and so excuses its last replies. A `finish`
//! that has not run out of time excuses none.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Call, Checker, Group, Moment};
use crate::call::{CallError, MAX_TIMEOUT};
use crate::journal::Run;
use crate::{LinkId, NodeId, WallMs};

/// How long a reply may take on clear paths, and how much longer for each reply before it.
const AMPLE_MS: u64 = 5_000;
const QUEUED_MS: u64 = 70;
/// A generous estimate of the bytes that a reply needs beyond its body.
const OVERHEAD: usize = 512;
/// calls.md, "Limits": the most bytes of replies that wait for a link.
const KEPT_BYTES: usize = 4 << 20;

#[derive(Clone, Copy, Debug)]
pub(super) struct Reply {
    pub(super) run: Run,
    pub(super) given: WallMs,
    pub(super) len: usize,
}

#[derive(Debug)]
struct Link {
    id: LinkId,
    station: NodeId,
    from: WallMs,
    to: Option<WallMs>,
}

/// What the journal of one run shows beyond single calls.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    links: Vec<Link>,
    /// Each with the time until which the node may keep it.
    replies: Vec<(Reply, WallMs)>,
    pub(super) refusals: Vec<WallMs>,
    pub(super) finished: Option<WallMs>,
}

impl Timeline {
    pub(super) fn add_link(&mut self, from: WallMs, id: LinkId, station: NodeId) {
        self.links.push(Link {
            id,
            station,
            from,
            to: None,
        });
    }

    pub(super) fn end_link(&mut self, date: WallMs, id: LinkId) {
        if let Some(link) = self.links.iter_mut().rfind(|it| it.id == id) {
            link.to.get_or_insert(date);
        }
    }

    /// The `deadline` is unknown if the caller keeps no journal.
    pub(super) fn add_reply(&mut self, reply: Reply, deadline: Option<WallMs>) {
        let latest = reply.given.saturating_add(MAX_TIMEOUT.as_millis() as u64);
        self.replies.push((reply, deadline.unwrap_or(latest)));
    }

    /// The replies that the node may have held at some time from `from` to `to`.
    fn replies_between(&self, from: WallMs, to: WallMs) -> impl Iterator<Item = &Reply> {
        let all = self.replies.iter();
        all.filter_map(move |(reply, end)| (reply.given <= to && from <= *end).then_some(reply))
    }
}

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
    reply: Reply,
    caller: &'a Timeline,
    service: &'a Timeline,
}

impl Judge<'_> {
    fn is_owed(&self) -> bool {
        let (world, from, to) = (&self.checker.world, self.call.began, self.call.deadline);
        let nodes @ [caller, _] = [self.call.run, self.reply.run].map(|it| self.node(it));
        let could_carry = |link: &Link| self.waits_at(link.station) && self.had_time_on(link);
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
        let is_unbroken = |link: &Link| {
            link.station == station && link.from <= from && link.to.is_none_or(|end| to <= end)
        };
        self.caller.links.iter().any(is_unbroken)
            && (self.checker.world).was_clear([self.node(self.call.run), station], from, to)
    }

    /// Whether a link of the service has worked for long enough, or `finish` could have waited for
    /// the next one.
    fn had_time_on(&self, link: &Link) -> bool {
        let (given, run) = (self.reply.given, &self.checker.runs[self.reply.run.0]);
        let queued = self.service.replies_between(given, given).count() as u64;
        let arrival = |sent: WallMs| sent.saturating_add(AMPLE_MS + queued * QUEUED_MS);
        let is_early = |sent| given <= sent && arrival(sent) <= self.call.deadline;
        let sent = given.max(link.from);
        let end = link.to.or_else(|| run.is_stopped.then_some(run.seen_at));
        self.service.finished.is_some_and(is_early)
            || is_early(sent)
                && end.is_none_or(|end| arrival(sent) <= end)
                && (self.checker.world).was_clear([run.node, link.station], sent, arrival(sent))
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
            || self
                .service
                .refusals
                .iter()
                .any(|it| (from..=to).contains(it))
    }
}
