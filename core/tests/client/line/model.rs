//! A naive model of the line and of `finish`. It keeps all waiting calls in one list, and has no
//! timers: after each step and each tick, it looks at every call and every deadline again.
//!
//! Times are in ms. The model has no keys, no stored epochs and no services.

use std::collections::BTreeMap;

use tidings::code::PublishRefusal;
use tidings::internal::node::CallKind;
use tidings::{Outcome, Refusal};

use super::{KEPT_JOBS, RESEND};

/// How much longer than `RESEND` a fact waits for room.
const ROOM: u64 = 30_000;
/// How much longer than `RESEND` a job waits for the answer of a station that has it.
const LAST_ANSWER: u64 = 10_000;
/// How long `finish` waits without progress.
const FINISH: u64 = 60_000;
/// How long `finish` waits for callers without a link.
const WITHOUT_LINK: u64 = 4750;

#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) kind: CallKind,
    pub(super) topic: usize,
    pub(super) is_job: bool,
    pub(super) ttl: Option<u64>,
}

impl Call {
    /// The jobs of a topic share a track, and all other calls share one.
    fn track(self) -> Option<usize> {
        self.is_job.then_some(self.topic)
    }

    pub(super) fn has_caller(self) -> bool {
        matches!(
            self.kind,
            CallKind::Enqueue | CallKind::Send | CallKind::Submit
        )
    }

    pub(super) fn is_submission(self) -> bool {
        matches!(self.kind, CallKind::Submit | CallKind::SubmitNow)
    }
}

/// What a call returns.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Reply {
    Taken,
    Waiting,
    Kept,
    Refused(Refusal),
}

/// What the driver and the station have seen since the last comparison, by label.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Seen {
    pub(super) left: Vec<(usize, Result<(), Refusal>)>,
    pub(super) sent: Vec<usize>,
    pub(super) outcomes: BTreeMap<usize, Outcome>,
    pub(super) finished: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) label: usize,
    pub(super) call: Call,
    /// When it was called or, once it is open, published.
    since: u64,
    expires_at: Option<u64>,
    /// Whether a link has ended that owed its answer.
    is_in_doubt: bool,
    pub(super) is_abandoned: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Finish {
    deadline: Option<u64>,
    has_default_limit: bool,
    is_delayed: bool,
    began_at: u64,
    resumed_at: u64,
    /// When the line has last had a call in `CallKind::Endpoint`.
    queued_at: u64,
    has_ended: bool,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) now: u64,
    window: usize,
    pub(super) waiting: Vec<Entry>,
    /// The publications without an outcome.
    pub(super) open: Vec<Entry>,
    /// The labels that the station must answer. `None` without a link.
    pub(super) unanswered: Option<Vec<usize>>,
    /// When the first of those labels has become the first.
    owes_since: u64,
    cut_at: u64,
    pub(super) is_held: bool,
    pub(super) is_closed: bool,
    /// When a fact has last left the line, or a worker has taken a job.
    advanced_at: u64,
    /// When a worker has last taken a job of each topic.
    taken_at: [u64; 2],
    /// When each track has first lacked room.
    stalled_at: BTreeMap<Option<usize>, u64>,
    finish: Option<Finish>,
    /// The submissions that have failed.
    pub(super) refused: u64,
    pub(super) unknown: u64,
    pub(super) seen: Seen,
}

/// The inputs.
impl Model {
    pub(super) fn new(window: usize) -> Self {
        Self {
            window,
            ..Self::default()
        }
    }

    /// With `is_due`, something has changed since the line last ran.
    pub(super) fn call(&mut self, label: usize, mut call: Call, is_due: bool) -> Reply {
        if self.is_closed || self.finish.is_some() {
            return Reply::Refused(Refusal::Closed);
        }
        let is_ahead = |it: &Entry| is_due || !it.call.is_job || it.call.track() == call.track();
        let is_next = !self.is_held && !self.waiting.iter().any(is_ahead) && self.has_room(call);
        let is_kept = |it: &&Entry| !it.call.has_caller() && it.call.is_job == call.is_job;
        let limit = match call.kind {
            _ if call.is_job => KEPT_JOBS,
            CallKind::Endpoint => 256,
            _ => self.window,
        };
        let may_keep = self.waiting.iter().filter(is_kept).count() < limit;
        if call.is_job && call.kind == CallKind::Submit && may_keep {
            call.kind = CallKind::SubmitNow;
        }
        let entry = Entry {
            label,
            call,
            since: self.now,
            expires_at: call.ttl.map(|ttl| self.now + ttl),
            is_in_doubt: false,
            is_abandoned: false,
        };
        if is_next {
            self.publish(entry);
            return Reply::Taken;
        }
        if !call.has_caller() && !may_keep {
            return Reply::Refused(Refusal::WouldBlock);
        }
        self.waiting.push(entry);
        match call.kind {
            CallKind::SubmitNow => Reply::Kept,
            _ => Reply::Waiting,
        }
    }

    /// Returns whether the call was waiting.
    pub(super) fn withdraw(&mut self, label: usize) -> bool {
        let was_waiting = take(&mut self.waiting, |it| it.label == label).len() == 1;
        self.forget_empty_tracks();
        was_waiting
    }

    pub(super) fn connect(&mut self) {
        let labels = Vec::from_iter(self.open.iter().map(|it| it.label));
        self.seen.sent.extend(&labels);
        (self.unanswered, self.owes_since) = (Some(labels), self.now);
    }

    /// A job that may have arrived is never sent again.
    pub(super) fn cut(&mut self) {
        (self.unanswered, self.cut_at) = (None, self.now);
        self.open.iter_mut().for_each(|it| it.is_in_doubt = true);
        self.give_up(|it| it.call.is_job);
    }

    pub(super) fn answer(&mut self, label: usize, is_routed: bool) {
        let unanswered = self.unanswered.as_mut().unwrap();
        if unanswered[0] == label {
            self.owes_since = self.now;
        }
        unanswered.retain(|it| *it != label);
        for entry in take(&mut self.open, |it| it.label == label) {
            if is_routed && entry.call.is_job {
                (self.advanced_at, self.taken_at[entry.call.topic]) = (self.now, self.now);
            }
            let outcome = match (is_routed, entry.is_in_doubt) {
                (true, _) => Outcome::Routed { subscribers: 1 },
                (false, false) => Outcome::Refused(PublishRefusal::NotAllowed),
                (false, true) => Outcome::Unknown,
            };
            self.settle(entry, outcome);
        }
    }

    pub(super) fn finish(&mut self, within: Option<u64>, is_delayed: bool) {
        let finish = self.finish.get_or_insert_with(|| Finish {
            is_delayed,
            began_at: self.now,
            ..Finish::default()
        });
        let deadline = within.map(|within| self.now + within);
        finish.deadline = finish.deadline.into_iter().chain(deadline).min();
        finish.has_default_limit |= within.is_none();
    }

    pub(super) fn resume_finish(&mut self) {
        if let Some(finish) = self.finish.as_mut().filter(|it| it.is_delayed) {
            (finish.is_delayed, finish.resumed_at) = (false, self.now);
        }
    }

    pub(super) fn close(&mut self) {
        (self.is_closed, self.unanswered) = (true, None);
    }

    pub(super) fn has_finished(&self) -> bool {
        self.finish.is_some_and(|it| it.has_ended)
    }
}

/// The rules.
impl Model {
    /// Applies every rule at the present time. `client_has_ended` says whether the client's
    /// `finish` has ended, which counts only where the rules leave it a choice.
    pub(super) fn run(&mut self, client_has_ended: bool) {
        // The client ends a link whose station is silent for as long as it resends.
        let owes_answer = self.unanswered.as_ref().is_some_and(|it| !it.is_empty());
        if owes_answer && self.owes_since + RESEND <= self.now {
            self.cut();
        }
        let (now, taken_at, has_link) = (self.now, self.taken_at, self.unanswered.is_some());
        self.give_up(|it| {
            let end = match it.call.is_job {
                true => it.since.max(taken_at[it.call.topic]) + RESEND,
                false => it.since + RESEND,
            };
            let end = end.min(it.expires_at.unwrap_or(end));
            end + u64::from(it.call.is_job && has_link) * LAST_ANSWER <= now
        });
        let is_expired = |it: &Entry| it.expires_at.is_some_and(|at| at <= now);
        for entry in take(&mut self.waiting, is_expired) {
            self.fail(entry, Refusal::Expired);
        }
        if self.is_closed {
            self.fail_all();
        } else if !self.is_held {
            self.serve();
        }
        self.forget_empty_tracks();
        if let Some(mut finish) = self.finish.filter(|it| !it.has_ended) {
            let is_over = self.is_over(&mut finish, client_has_ended);
            finish.has_ended = self.is_closed || is_over || self.is_done(&finish);
            if finish.has_ended {
                self.fail_all();
                self.seen.finished += 1;
            }
            self.finish = Some(finish);
        }
    }

    /// Serves the calls, the oldest first. A job without room holds back its track, and any other
    /// call without room holds back all later ones.
    fn serve(&mut self) {
        let mut blocked = Vec::new();
        for entry in self.waiting.clone() {
            let (call, track) = (entry.call, entry.call.track());
            if blocked.contains(&track) || blocked.contains(&None) {
                continue;
            }
            if self.has_room(call) {
                self.publish(entry);
                if call.kind != CallKind::SubmitNow {
                    self.seen.left.push((entry.label, Ok(())));
                }
                if !call.is_job {
                    self.advanced_at = self.now;
                }
            } else if self.now >= self.patience_ends(entry) {
                self.fail(entry, Refusal::WouldBlock);
            } else {
                blocked.push(track);
                continue;
            }
            self.waiting.retain(|it| it.label != entry.label);
        }
    }

    /// Jobs get half of the window, and the first job of a topic may use another quarter.
    fn has_room(&self, call: Call) -> bool {
        let used = self.unanswered.as_ref().map_or(self.open.len(), Vec::len);
        let jobs = self.open.iter().filter(|it| it.call.is_job).count();
        let reserved = self.window / if self.has_open_job(call.topic) { 2 } else { 4 };
        used < self.window && (!call.is_job || jobs < self.window - reserved)
    }

    fn has_open_job(&self, topic: usize) -> bool {
        self.open.iter().any(|it| it.call.track() == Some(topic))
    }

    /// When a call that lacks room fails.
    fn patience_ends(&mut self, Entry { call, since, .. }: Entry) -> u64 {
        let since = since.max(*self.stalled_at.entry(call.track()).or_insert(self.now));
        match call.track() {
            None => since.max(self.advanced_at) + RESEND + ROOM,
            Some(topic) if self.has_open_job(topic) => since.max(self.taken_at[topic]) + RESEND,
            Some(_) => self.taken_at.into_iter().fold(since, u64::max) + RESEND,
        }
    }

    /// The default limit counts from the last progress, and not while an endpoint's calls wait.
    /// If the last of those leaves without progress, the client may count its wait or not.
    fn is_over(&self, finish: &mut Finish, client_has_ended: bool) -> bool {
        let has_endpoint_call = self
            .waiting
            .iter()
            .any(|it| it.call.kind == CallKind::Endpoint);
        if has_endpoint_call {
            finish.queued_at = self.now;
        }
        let mut since = self.advanced_at.max(finish.began_at).max(finish.resumed_at);
        if has_endpoint_call || !client_has_ended {
            since = since.max(finish.queued_at);
        }
        finish.deadline.is_some_and(|at| at <= self.now)
            || finish.has_default_limit && !finish.is_delayed && since + FINISH <= self.now
    }

    /// Whether nothing is left to wait for. A caller learns its own result, so `finish` waits for
    /// its call only briefly without a link.
    fn is_done(&self, finish: &Finish) -> bool {
        let may_get_link =
            self.unanswered.is_some() || self.now < finish.began_at.max(self.cut_at) + WITHOUT_LINK;
        let is_awaited = |it: &Entry| match it.call.kind {
            CallKind::Endpoint | CallKind::Submit | CallKind::SubmitNow => true,
            CallKind::Enqueue | CallKind::Send => may_get_link && !it.is_abandoned,
        };
        !finish.is_delayed && !self.waiting.iter().chain(&self.open).any(is_awaited)
    }

    fn publish(&mut self, entry: Entry) {
        let since = self.now;
        self.open.push(Entry { since, ..entry });
        if let Some(unanswered) = &mut self.unanswered {
            if unanswered.is_empty() {
                self.owes_since = since;
            }
            unanswered.push(entry.label);
            self.seen.sent.push(entry.label);
        }
    }

    fn fail(&mut self, entry: Entry, reason: Refusal) {
        match entry.call.kind {
            CallKind::SubmitNow => self.refused += 1,
            _ => self.seen.left.push((entry.label, Err(reason))),
        }
    }

    fn fail_all(&mut self) {
        for entry in std::mem::take(&mut self.waiting) {
            self.fail(entry, Refusal::Closed);
        }
        self.give_up(|_| true);
    }

    fn give_up(&mut self, select: impl Fn(&Entry) -> bool) {
        for entry in take(&mut self.open, select) {
            self.settle(entry, Outcome::Unknown);
        }
    }

    fn settle(&mut self, entry: Entry, outcome: Outcome) {
        match outcome {
            _ if !entry.call.is_submission() => _ = self.seen.outcomes.insert(entry.label, outcome),
            Outcome::Refused(_) => self.refused += 1,
            Outcome::Unknown => self.unknown += 1,
            _ => {}
        }
    }

    fn forget_empty_tracks(&mut self) {
        let is_used = |track| self.waiting.iter().any(|it| it.call.track() == track);
        self.stalled_at.retain(|track, _| is_used(*track));
    }
}

fn take(entries: &mut Vec<Entry>, select: impl Fn(&Entry) -> bool) -> Vec<Entry> {
    entries.extract_if(.., |it| select(it)).collect()
}
