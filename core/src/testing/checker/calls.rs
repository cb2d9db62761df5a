//! Rule 11: a procedure gets a request once, and a result says truly whether it has run. `replies`
//! judges whether a reply that is given in time arrives, and `stops` whether a service that stops
//! answers its callers and ends promptly.
//!
//! The checker does not rely on the ids in messages. It groups the calls that have one caller, one
//! target and one body, and compares how many were made with how often a procedure has run. A test
//! whose calls have different bodies therefore gets a verdict on each of them.

mod replies;
mod stops;
mod timeline;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use self::timeline::{Reply, Timeline};
use super::{Checker, Moment, Violation};
use crate::call::{CallError, CallId, RequestId};
use crate::collections::btree::BTreeMap;
use crate::journal::{CallEntry, Run};
use crate::{NodeId, WallMs};

/// A caller, a target and the digest of a body.
type Key = (NodeId, NodeId, u64);
/// The digest of a reply, or why there is none.
type CallResult = Result<u64, CallError>;

#[derive(Debug, Default)]
pub(super) struct Calls {
    groups: BTreeMap<Key, Group>,
    /// The group of each call without a result, and its index there.
    open: BTreeMap<(Run, CallId), (Key, usize)>,
    /// The group of each request without an answer.
    held: BTreeMap<(Run, RequestId), Key>,
    timelines: BTreeMap<Run, Timeline>,
}

#[derive(Debug, Default)]
struct Group {
    calls: Vec<Call>,
    /// When a procedure has taken a request.
    taken: Vec<Moment>,
    answers: Vec<CallResult>,
    /// The first reply to the request that was taken last.
    reply: Option<Reply>,
}

#[derive(Debug)]
struct Call {
    run: Run,
    began: WallMs,
    deadline: WallMs,
    /// When the target has asked for the request again, with a new key.
    rekeyed: Vec<WallMs>,
    result: Option<(Moment, CallResult)>,
}

impl Calls {
    /// Reads an entry from the journal of `node`.
    pub(super) fn read(&mut self, (run, node): (Run, NodeId), at: Moment, entry: CallEntry) {
        let timeline = self.timelines.entry(run).or_default();
        match entry {
            CallEntry::Began(id, target, body, timeout) => {
                let key = (node, target, body);
                let calls = &mut self.groups.entry(key).or_default().calls;
                self.open.insert((run, id), (key, calls.len()));
                calls.push(Call {
                    run,
                    began: at.date,
                    deadline: at.date.saturating_add(timeout.as_millis() as u64),
                    rekeyed: Vec::new(),
                    result: None,
                });
            }
            CallEntry::Rekeyed(id) => self.update(run, id, |call| call.rekeyed.push(at.date)),
            CallEntry::Ended(id, result) => {
                self.update(run, id, |call| call.result = Some((at, result)));
                self.open.remove(&(run, id));
            }
            CallEntry::Taken(id, caller, body) => {
                let key = (caller, node, body);
                let group = self.groups.entry(key).or_default();
                group.taken.push(at);
                group.reply = None;
                self.held.insert((run, id), key);
            }
            CallEntry::Offered(id, len) => {
                if let Some(key) = self.held.get(&(run, id)) {
                    let (group, given) = (self.groups.entry(*key).or_default(), at.date);
                    let reply = Reply { run, given, len };
                    group.reply.get_or_insert(reply);
                    timeline.add_reply(reply, group.calls.iter().map(|it| it.deadline).max());
                }
            }
            CallEntry::Answered(id, result) => {
                if let Some(key) = self.held.remove(&(run, id)) {
                    self.groups.entry(key).or_default().answers.push(result);
                }
            }
            CallEntry::Refused => timeline.refusals.push(at.date),
            CallEntry::Linked(id, station) => timeline.add_link(at.date, id, station),
            CallEntry::Unlinked(id) => timeline.end_link(at.date, id),
            CallEntry::Serving(count) => timeline.services.push((at.date, count)),
            CallEntry::LongestPause(pause) => timeline.longest_pause = pause,
            CallEntry::Awaiting(true) => timeline.waits.push((at.date, None)),
            CallEntry::Awaiting(false) => timeline.end_wait(at.date),
            CallEntry::Finished => _ = timeline.finished.get_or_insert(at.date),
        }
    }

    /// Ignores the calls with which a client fetches keys.
    fn update(&mut self, run: Run, id: CallId, change: impl FnOnce(&mut Call)) {
        if let Some((key, index)) = self.open.get(&(run, id))
            && let Some(group) = self.groups.get_mut(key)
        {
            change(&mut group.calls[*index]);
        }
    }

    pub(super) fn has_a_reply(&self) -> bool {
        let mut calls = self.groups.values().flat_map(|it| &it.calls);
        calls.any(|call| matches!(call.result, Some((_, Ok(_)))))
    }
}

pub(super) fn check(checker: &Checker) -> Vec<Violation> {
    let (world, mut found) = (&checker.world, stops::check_waits(checker));
    for ((caller, target, _), group) in checker.calls.groups.iter() {
        // A caller that keeps no journal is not judged.
        if group.calls.is_empty() {
            continue;
        }
        for (at, text) in group
            .check_requests()
            .into_iter()
            .chain(group.check_results())
            .chain(replies::check(checker, group))
            .chain(stops::check_call(checker, *target, group))
        {
            let (from, to) = (world.name(*caller), world.name(*target));
            found.push(Violation {
                rule: 11,
                node: *caller,
                date: at.date,
                fact: None,
                text: format!(
                    "at {}, a call from {from} to {to} {text}",
                    world.time(at.date)
                ),
            });
        }
    }
    found
}

impl Group {
    /// Finds a request that no call accounts for.
    fn check_requests(&self) -> Option<(Moment, String)> {
        // calls.md: a procedure can run twice if the target has lost the key of the request, or if
        // two processes serve under one node key. Either way, the caller is sent a new key.
        let may_run = |call: &Call| call.rekeyed.len() + usize::from(call.denial().is_none());
        let allowed: usize = self.calls.iter().map(may_run).sum();
        let at = *self.taken.get(allowed)?;
        let text = match self.calls.iter().find_map(Call::denial) {
            Some(error) => format!("has run, although its result is {error:?}"),
            None => "has run twice".into(),
        };
        Some((at, text))
    }

    /// Finds a reply that no procedure has given.
    fn check_results(&self) -> Option<(Moment, String)> {
        let mut answers = Vec::from_iter(&self.answers);
        for (at, result) in self.calls.iter().filter_map(|it| it.result.as_ref()) {
            if matches!(result, Ok(_) | Err(CallError::Failed(_))) {
                let Some(index) = answers.iter().position(|it| *it == result) else {
                    return Some((*at, "has a reply that its procedure has not given".into()));
                };
                answers.swap_remove(index);
            }
        }
        None
    }
}

impl Call {
    /// Its result, if the table in calls.md says that the procedure has not run.
    fn denial(&self) -> Option<&CallError> {
        use CallError::{Busy, NoResponder, NoStation, PublishRefused, SubscribeRefused, TooLarge};
        let error = self.result.as_ref()?.1.as_ref().err()?;
        let is_denial = matches!(
            error,
            Busy | NoResponder | NoStation | PublishRefused(_) | SubscribeRefused(_) | TooLarge
        );
        is_denial.then_some(error)
    }
}
