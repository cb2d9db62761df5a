//! Fetches the encryption keys of a group of topics from its distributors, the nodes that serve
//! those keys, and fails over between them (WIRE.md section 13.4).
//!
//! A *pull* serves one request of the keyring, which holds the member's keys. It searches for the
//! distributors unless it remembers them, and calls them in turn. Each call is an *attempt*, and
//! the called node is its *target*. During the call, the member *confirms* by a lookup that the
//! target is still a distributor, and it uses no reply before that. A distributor that the
//! application has pinned needs neither lookup. The coordinator takes the lookups and calls from
//! `poll_task`.
//!
//! A pull moves on from a target that is unreachable, or silent for `FAIL_OVER_AFTER`. It fails
//! with `NoDistributor` when no target is left or a step times out, and the keyring gets that
//! result. A timeout while a link is up doubles the time for the next pull, up to `LONGEST_STEP`.
//! The attempts of a failed pull stay open as *late* ones, because a busy distributor may still
//! answer. The first answer other than a temporary refusal ends all attempts for the same keys.
//!
//! On a slow link, each answer can queue behind minutes of facts. A step does not time out while
//! that may be so, because the distributor would get the blame and the waiting calls would fail.

mod attempts;
mod distributors;
mod pull;

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use self::attempts::{Attempt, Attempts, CallOutcome};
pub(crate) use self::attempts::{AttemptId, Reply};
pub(crate) use self::distributors::Lookup;
use self::distributors::{Advertised, Distributors, Finding};
use self::pull::{Pull, Search};
pub(crate) use self::pull::{Stage, Wish};
use crate::base::rng::Rng;
use crate::call::CallError;
use crate::code::UnopenedReason;
use crate::keyring::{KeySelector, PULL_PATIENCE};
use crate::record::Found;
use crate::{Duration, Instant, KeyId, NodeId, Now, soonest};

/// The timeout of a step doubles up to this. A message that was lost is repeated only after it.
const LONGEST_STEP: Duration = Duration::from_secs(60);
/// How long a silent target delays the next one. It does not grow with the timeout.
const FAIL_OVER_AFTER: Duration = Duration::from_millis(7500);

/// Work for the client.
#[derive(Debug)]
pub(crate) enum Task {
    /// A call will follow, so its inbox can be subscribed beside the lookups.
    OpenInbox,
    Find(Lookup),
    /// A call will repeat one that may still be in this target's queue. It must begin with the
    /// request for the call key, which costs the target far less than a second pull.
    ForgetCallKey(NodeId),
    Call(AttemptId, NodeId, Wish),
    Cancel(AttemptId),
    /// The keyring gets this result.
    Finish(Wish, Reply),
}

#[derive(Debug)]
pub(crate) struct Pulls {
    /// The keyring limits their number.
    running: Vec<Pull>,
    attempts: Attempts,
    distributors: Distributors,
    /// The advertisements behind the last answer about the current key.
    answered_under: Vec<Advertised>,
    /// The time for each step of the next pull.
    timeout: Duration,
    /// When a link's backlog last held up a pull, unless one has timed out or got its answer since.
    held_up_at: Option<Instant>,
    tasks: VecDeque<Task>,
    /// Whether `poll_task` has yet to act on an input.
    has_work: bool,
    rng: Rng,
}

impl Pulls {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            running: Vec::new(),
            attempts: Attempts::default(),
            distributors: Distributors::default(),
            answered_under: Vec::new(),
            timeout: PULL_PATIENCE,
            held_up_at: None,
            tasks: VecDeque::new(),
            has_work: false,
            rng,
        }
    }

    pub(super) fn pin(&mut self, distributor: Option<NodeId>) {
        self.distributors.pinned = distributor;
    }

    /// Lets the first search ask for the advertisements under this key beside the directory.
    pub(super) fn expect_org_key(&mut self, key: KeyId) {
        self.distributors.expect_org_key(key);
    }

    pub(super) fn start(&mut self, now: Now, wish: Wish) {
        self.running.retain(|pull| pull.wish.which != wish.which);
        let mut pull = Pull::new(now.mono, wish, self.timeout);
        pull.add_targets(&self.distributors.remembered(now, wish.trust()));
        self.running.push(pull);
        self.has_work = true;
    }

    /// Looks up the advertisements, which [`is_outdated`](Self::is_outdated) then compares.
    pub(super) fn search(&mut self) {
        self.distributors.search();
        self.has_work = true;
    }

    pub(super) fn is_searching(&self) -> bool {
        self.distributors.is_searching()
    }

    /// Whether the distributors have changed since the last answer about the current key.
    pub(super) fn is_outdated(&self) -> bool {
        self.distributors.advertised() != self.answered_under
    }

    /// Whether the stations would have announced any change since the last answer about the current
    /// key.
    pub(super) fn is_up_to_date(&self) -> bool {
        self.distributors.are_unchanged() && !self.is_outdated()
    }

    pub(super) fn handle_announcement(&mut self) {
        self.distributors.handle_announcement();
    }

    pub(super) fn doubt_announcements(&mut self) {
        self.distributors.doubt_announcements();
    }

    /// The stage of the pull of the current key, if one is running.
    pub(super) fn stage(&self) -> Option<Stage> {
        let is_current = |pull: &&Pull| pull.wish.which == KeySelector::Current;
        self.running.iter().find(is_current).map(|pull| pull.stage)
    }

    /// Whether a request is on its way, or may still be in a distributor's queue.
    pub(super) fn expects_answer(&self) -> bool {
        let has_advanced = |pull: &Pull| pull.stage > Stage::Started;
        !self.attempts.open.is_empty() || self.running.iter().any(has_advanced)
    }

    /// Whether a backlog holds up a pull, or has so recently that its next step may be under way.
    pub(super) fn is_held_up(&self, now: Instant) -> bool {
        (self.held_up_at).is_some_and(|at| now.saturating_since(at) < LONGEST_STEP)
    }

    pub(super) fn has_work(&self) -> bool {
        self.has_work
    }

    /// Returns the next task. Without a link, lookups and calls wait.
    pub(super) fn poll_task(&mut self, now: Now, has_link: bool) -> Option<Task> {
        if self.tasks.is_empty() {
            self.accept_confirmed_replies(now);
        }
        if self.tasks.is_empty() && has_link {
            while let Some(wish) = self.try_next_targets(now) {
                // A call can expire behind a backlog, which says nothing about its target.
                match (self.running.iter()).any(|pull| pull.wish == wish && pull.is_held_up()) {
                    true => self.start(now, wish),
                    false => self.fail(wish, UnopenedReason::NoDistributor),
                }
            }
            let lookups = core::iter::from_fn(|| self.distributors.poll_lookup());
            self.tasks.extend(lookups.map(Task::Find));
        }
        let task = self.tasks.pop_front();
        let task = task.or_else(|| self.attempts.poll_cancelled().map(Task::Cancel));
        self.has_work = task.is_some();
        task
    }

    /// Moves on each pull that is not waiting. Stops at one that has nobody left to ask, and
    /// returns it.
    fn try_next_targets(&mut self, now: Now) -> Option<Wish> {
        let (attempts, distributors) = (&mut self.attempts, &mut self.distributors);
        for pull in &mut self.running {
            if pull.waits_until.is_some() {
                continue;
            }
            let (wish, since) = (pull.wish, pull.confirm_since());
            let is_calling = attempts.of(wish).next().is_some();
            if let Some(target) = pull.next_target() {
                if attempts.open.iter().any(|open| open.asks(target, wish)) {
                    self.tasks.push_back(Task::ForgetCallKey(target.node));
                }
                let id = attempts.start(now.mono, (wish, since), target, distributors.advertised());
                self.tasks.push_back(Task::Call(id, target.node, wish));
                distributors.confirm(now, target.node, since);
                pull.await_target(now.mono, Stage::Targets, FAIL_OVER_AFTER);
            } else if pull.search == Search::NotYet && distributors.pinned.is_none() {
                pull.search = Search::Running;
                distributors.doubt();
                distributors.search();
                if !is_calling {
                    pull.begin_step(now.mono, Stage::Started);
                    self.tasks.push_back(Task::OpenInbox);
                }
            } else if pull.search != Search::Running && !is_calling {
                return Some(wish);
            }
        }
        None
    }

    /// Returns whether a search has found distributors.
    pub(super) fn handle_found(&mut self, now: Now, lookup: Lookup, found: Found) -> bool {
        self.has_work = true;
        let running = self.running.iter_mut();
        match (self.distributors).handle_found(now, lookup, found, &mut self.rng) {
            Some(Finding::Directory) => running
                .filter(|pull| pull.stage == Stage::Started)
                .for_each(|pull| pull.begin_step(now.mono, Stage::Directory)),
            Some(Finding::Targets(targets)) => {
                for pull in running {
                    if pull.search == Search::Running {
                        pull.search = Search::Done;
                    }
                    pull.add_targets(&targets);
                }
                return !targets.is_empty();
            }
            Some(Finding::Denied(node)) => self.reject(node),
            None => {}
        }
        false
    }

    /// Discards the calls to a node that is no distributor, and its replies.
    fn reject(&mut self, node: NodeId) {
        let is_rejected = |attempt: &Attempt| attempt.target.node == node;
        for pull in &mut self.running {
            pull.remove_target(node);
            if self.attempts.of(pull.wish).any(is_rejected) {
                pull.waits_until = None;
            }
        }
        self.attempts.cancel(is_rejected);
        self.distributors.doubt();
    }

    /// The target of an attempt has sent its call key, so the request itself is on its way.
    pub(crate) fn handle_call_key(&mut self, now: Instant, id: AttemptId) {
        let Some(at) = self.attempts.position(id) else {
            return;
        };
        self.has_work = true;
        // The attempt takes the place of its repetitions, which would only add to the queue.
        let attempt = &mut self.attempts.open[at];
        let (wish, target) = (attempt.wish, attempt.target);
        attempt.is_late = self.running.iter().all(|pull| pull.wish != wish);
        self.attempts
            .cancel(|other| other.id > id && other.asks(target, wish));
        self.handle_progress(now, (id, wish, target), Stage::CallKey);
    }

    /// Restarts the timeouts of an attempt's pull, and of the pulls that queue behind it.
    fn handle_progress(
        &mut self,
        now: Instant,
        (id, wish, target): (AttemptId, Wish, Advertised),
        completed: Stage,
    ) {
        let is_behind = |other: &Attempt| other.target == target && other.id > id;
        for pull in &mut self.running {
            if pull.wish == wish {
                pull.await_target(now, completed, FAIL_OVER_AFTER);
            } else if self.attempts.of(pull.wish).any(is_behind) {
                pull.await_target(now, Stage::Targets, FAIL_OVER_AFTER);
            }
        }
    }

    pub(crate) fn handle_result(
        &mut self,
        now: Instant,
        id: AttemptId,
        result: Result<Vec<u8>, CallError>,
    ) {
        let Some(at) = self.attempts.position(id) else {
            return;
        };
        self.has_work = true;
        let mut attempt = self.attempts.open.remove(at);
        let (wish, target) = (attempt.wish, attempt.target);
        match (
            CallOutcome::of(result),
            pull_of(&mut self.running, &attempt),
        ) {
            (CallOutcome::Replied(reply), _) => {
                attempt.reply = Some(reply);
                self.attempts.open.insert(at, attempt);
                self.handle_progress(now, (id, wish, target), Stage::Reply);
            }
            (CallOutcome::NotAdmitted, _) => self.accept(attempt, Err(UnopenedReason::NotAMember)),
            (CallOutcome::Later, Some(pull)) => pull.retry_later(now, target, &mut self.rng),
            (CallOutcome::Unreachable, Some(pull)) => {
                // A station drops the queue of a target that has left.
                self.attempts
                    .cancel(|other| other.asks(target, wish) && other.reply.is_none());
                pull.waits_until = None;
                self.distributors.doubt();
            }
            (CallOutcome::Later | CallOutcome::Unreachable, None) => {}
        }
    }

    /// Accepts the replies of confirmed distributors, the newest first.
    fn accept_confirmed_replies(&mut self, now: Now) {
        while let Some(at) = self.attempts.open.iter().rposition(|attempt| {
            let (node, since) = (attempt.target.node, attempt.confirm_since);
            attempt.reply.is_some() && self.distributors.confirm(now, node, since)
        }) {
            let mut attempt = self.attempts.open.remove(at);
            if let Some(reply) = attempt.reply.take() {
                self.accept(attempt, reply);
            }
        }
    }

    /// Applies a reply that can be trusted. Keys or a lasting refusal end all attempts for its
    /// wish.
    fn accept(&mut self, attempt: Attempt, reply: Reply) {
        let wish = attempt.wish;
        match reply {
            // The refusal says nothing about the new token.
            Err(reason) if reason.refuses_token() && attempt.has_old_token => {
                if let Some(pull) = pull_of(&mut self.running, &attempt) {
                    pull.repeat(attempt.target);
                }
            }
            // The attempt's pull has already failed, and a newer pull must not fail with it.
            Err(reason) if reason.is_passing() && attempt.is_late => {}
            Err(reason) if reason.is_passing() => {
                self.distributors.doubt();
                self.fail(wish, reason);
            }
            answer => {
                if wish.which == KeySelector::Current {
                    self.answered_under = attempt.advertised;
                }
                (self.timeout, self.held_up_at) = (PULL_PATIENCE, None);
                self.attempts.cancel(|other| other.wish == wish);
                self.finish(wish, answer);
            }
        }
    }

    fn fail(&mut self, wish: Wish, reason: UnopenedReason) {
        self.attempts.mark_late(wish);
        self.finish(wish, Err(reason));
    }

    fn finish(&mut self, wish: Wish, reply: Reply) {
        self.running.retain(|pull| pull.wish != wish);
        self.tasks.push_back(Task::Finish(wish, reply));
    }

    pub(super) fn handle_new_token(&mut self) {
        for attempt in &mut self.attempts.open {
            attempt.has_old_token = true;
        }
    }

    /// Returns to the shortest timeout, because a lost link explains the earlier failures.
    pub(super) fn handle_new_link(&mut self, now: Instant) {
        (self.timeout, self.has_work) = (PULL_PATIENCE, true);
        for pull in &mut self.running {
            if core::mem::replace(&mut pull.timeout, PULL_PATIENCE) > PULL_PATIENCE {
                pull.deadline = pull.deadline.min(now.saturating_add(PULL_PATIENCE));
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let pulls = self.running.iter().map(Pull::poll_timeout).min();
        let lookups = self.distributors.poll_timeout();
        soonest(soonest(pulls, lookups), self.attempts.poll_timeout())
    }

    /// Extends the overdue steps whose answers may be queued on a link, and passes the wish of
    /// each to `keep_open`. Call it before `handle_timeout`.
    pub(super) fn extend(
        &mut self,
        now: Instant,
        has_backlog: &mut dyn FnMut(Instant) -> bool,
        mut keep_open: impl FnMut(Wish),
    ) {
        for pull in self.running.iter_mut().filter(|it| it.deadline <= now) {
            let is_held_up = pull.extend(now, has_backlog);
            self.held_up_at = is_held_up.then_some(now);
            if is_held_up {
                keep_open(pull.wish);
            }
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant, has_link: bool) {
        self.has_work |= self.poll_timeout().is_some_and(|at| at <= now);
        self.attempts.handle_timeout(now);
        self.distributors.handle_timeout(now);
        for pull in &mut self.running {
            let has_waited = pull.waits_until.take_if(|at| *at <= now).is_some();
            if has_waited && self.attempts.of(pull.wish).next().is_some() {
                self.distributors.doubt();
            }
        }
        while let Some(pull) = self.running.iter().find(|pull| pull.deadline <= now) {
            if has_link {
                self.timeout = (2 * pull.timeout).clamp(self.timeout, LONGEST_STEP);
            }
            self.fail(pull.wish, UnopenedReason::NoDistributor);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let pulls: usize = self.running.iter().map(Pull::memory).sum();
        pulls + self.attempts.memory() + self.distributors.memory()
    }
}

/// The pull that waits for an attempt.
fn pull_of<'a>(running: &'a mut [Pull], attempt: &Attempt) -> Option<&'a mut Pull> {
    let pull = running.iter_mut().find(|pull| pull.wish == attempt.wish);
    pull.filter(|_| !attempt.is_late)
}
