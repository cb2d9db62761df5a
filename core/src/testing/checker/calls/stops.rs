//! The part of rule 11 about a service that stops. While its links work, each request that it has
//! not taken gets an answer, and its `finish` waits for callers for only a few round trips.
//!
//! A link that breaks, or that suddenly takes much longer, excuses both. A `finish` excuses no
//! call, but a crash or a plain `close` does.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::timeline::{AMPLE_MS, Link, QUEUED_MS, Timeline};
use super::{Call, Checker, Group, Moment, Violation};
use crate::call::CallError;
use crate::journal::Run;
use crate::{NodeId, StationLimits, WallMs};

/// Finds a call that has timed out without being taken, although its target had stopped serving.
pub(super) fn check_call(
    checker: &Checker,
    target: NodeId,
    group: &Group,
) -> Option<(Moment, String)> {
    let ([call], []) = (&group.calls[..], &group.taken[..]) else {
        return None;
    };
    let Some((at, Err(CallError::TimedOut))) = call.result else {
        return None;
    };
    let timelines = checker.calls.timelines.iter();
    let mut runs = timelines
        .map(|(run, timeline)| Service::new(checker, *run, timeline))
        .filter(|run| run.node == target && run.is_linked(call.began));
    // Among several processes with one key, it is unknown which one got the request.
    let (service, None) = (runs.next()?, runs.next()) else {
        return None;
    };
    let stopped = service.stopped_after(call.began)?;
    service.owes_refusal(call, stopped).then(|| {
        let time = checker.world.time(stopped);
        let text = format!("has timed out, although its target stopped serving at {time}");
        (at, text)
    })
}

/// Finds each `finish` that has waited for its callers without a cause.
pub(super) fn check_waits(checker: &Checker) -> Vec<Violation> {
    let (world, mut found) = (&checker.world, Vec::new());
    for (run, timeline) in checker.calls.timelines.iter() {
        let service = Service::new(checker, *run, timeline);
        for &(from, to) in &timeline.waits {
            let to = to.unwrap_or(checker.runs[run.0].seen_at);
            if service.has_waited_in_vain(from, to) {
                let (name, until) = (world.name(service.node), world.time(to));
                found.push(Violation {
                    rule: 11,
                    node: service.node,
                    date: to,
                    fact: None,
                    text: format!(
                        "at {}, the finish of {name} has begun to wait for its callers until \
                         {until}, although its links worked",
                        world.time(from)
                    ),
                });
            }
        }
    }
    found
}

/// One run of a node that serves.
struct Service<'a> {
    checker: &'a Checker,
    node: NodeId,
    timeline: &'a Timeline,
    /// When it was last seen, if it has crashed.
    end: Option<WallMs>,
}

impl<'a> Service<'a> {
    fn new(checker: &'a Checker, run: Run, timeline: &'a Timeline) -> Self {
        let record = &checker.runs[run.0];
        Self {
            checker,
            node: record.node,
            timeline,
            end: record.is_stopped.then_some(record.seen_at),
        }
    }

    fn is_linked(&self, date: WallMs) -> bool {
        let mut links = self.timeline.links.iter();
        self.end.is_none_or(|end| date <= end) && links.any(|link| link.covers(date, date))
    }

    /// The start of the first time without a service that lasts until `date` or begins later.
    fn stopped_after(&self, date: WallMs) -> Option<WallMs> {
        let changes = &self.timeline.services;
        let current = changes.partition_point(|(at, _)| *at <= date);
        let mut later = changes[current.saturating_sub(1)..].iter();
        Some(later.find(|(_, count)| *count == 0)?.0)
    }

    fn owes_refusal(&self, call: &Call, stopped: WallMs) -> bool {
        let (world, from) = (&self.checker.world, call.began);
        let caller = self.checker.runs[call.run.0].node;
        let due = self.due_after(stopped.max(from));
        let until = self.timeline.finished.map_or(due, |end| end.min(due));
        let mut changes = self.timeline.services.iter();
        let serves_again = changes.any(|(at, count)| *count > 0 && (stopped..=due).contains(at));
        let callers_links = self.checker.calls.timelines.get(&call.run);
        let connects = |link: &Link| {
            let mut others = callers_links.iter().flat_map(|it| &it.links);
            link.covers(from, until)
                && world.was_near([self.node, link.station], from, until)
                && others.any(|it| it.station == link.station && it.covers(from, due))
                && world.was_near([caller, link.station], from, due)
        };
        let nodes = [caller, self.node];
        due <= call.deadline
            && !serves_again
            && self.end.is_none_or(|end| until <= end)
            && self.timeline.links.iter().any(connects)
            && nodes.iter().all(|node| world.has_access(*node, due))
            && !world.had_wrong_clock(&world.stations_and(&nodes), from, due)
            && !self.timeline.had_refusal(from, due)
            && (!world.is_mesh()
                || world.was_mesh_near(caller, from, due)
                    && world.was_mesh_near(self.node, from, until)
                    && !self.has_short_feeds())
    }

    /// A station that has answered `routed` can evict a request from its feed to a peer.
    fn has_short_feeds(&self) -> bool {
        let (limits, default) = (
            self.checker.world.station_limits(),
            StationLimits::default(),
        );
        limits.peer_ring_items < default.peer_ring_items
            || limits.peer_ring_bytes < default.peer_ring_bytes
    }

    fn has_waited_in_vain(&self, from: WallMs, to: WallMs) -> bool {
        let world = &self.checker.world;
        let replies = self.timeline.replies_between(from, to);
        let due = self.due_after(replies.map(|it| it.given).fold(from, WallMs::max));
        // A link that has ended since a request came may be the way to its caller.
        let since = self
            .calls_at(from)
            .map(|it| it.began)
            .fold(from, WallMs::min);
        let has_worked = |link: &Link| {
            link.to.is_some_and(|end| end < since)
                || link.covers(link.from, due)
                    && world.was_near([self.node, link.station], since.max(link.from), due)
        };
        let has_unknown_caller = self.groups().any(|group| group.calls.is_empty());
        due < to && !has_unknown_caller && self.timeline.links.iter().all(has_worked)
    }

    /// When a stop that begins at `date` must have answered every caller.
    fn due_after(&self, date: WallMs) -> WallMs {
        let queued = self.calls_at(date).count() as u64;
        date.saturating_add(2 * AMPLE_MS + queued * QUEUED_MS)
    }

    /// The calls to this node that it may still know of at `date`, or gets soon after.
    fn calls_at(&self, date: WallMs) -> impl Iterator<Item = &Call> {
        let calls = self.groups().flat_map(|group| &group.calls);
        calls.filter(move |call| {
            call.began <= date.saturating_add(AMPLE_MS)
                && date <= call.deadline.saturating_add(AMPLE_MS)
        })
    }

    fn groups(&self) -> impl Iterator<Item = &Group> {
        let all = self.checker.calls.groups.iter();
        all.filter_map(|((_, target, _), group)| (*target == self.node).then_some(group))
    }
}
