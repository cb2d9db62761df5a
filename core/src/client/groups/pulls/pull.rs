//! The state of one *pull*, a request for a group's encryption keys: the distributors (key
//! services) that it has yet to try, and the deadlines at which it moves on or fails.
//!
//! `Pulls` drives each `Pull` through the steps in `Stage`. Every completed step restarts the
//! timeout, so that a pull succeeds on a slow link, but no pull lasts beyond `MAX_TIMEOUT`. A
//! *target* is a distributor with one version of its advertisement. The pull tries each target
//! once, unless `retry_later` or `repeat` puts it back. At `waits_until` it may try the next one,
//! and at `deadline`, `Pulls` fails it with `NoDistributor`. Both limits move while the pull is
//! *held up*, which means that its answer may be queued behind other bytes on a slow link.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::distributors::{Advertised, Trust};
use crate::base::rng::Rng;
use crate::call::MAX_TIMEOUT;
use crate::distributor::Procedure;
use crate::keyring::KeySelector;
use crate::rules::patience::PullRetries;
use crate::{Duration, Instant, NodeId};

/// The longest wait after a full queue. Each retry takes time from the host that must empty it.
const LONGEST_QUEUE_RETRY: Duration = Duration::from_secs(16);
/// How often a pull that is held up looks at its links again.
const BACKLOG_CHECK: Duration = Duration::from_secs(1);

/// What a pull asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wish {
    pub(crate) procedure: Procedure,
    pub(crate) which: KeySelector,
}

impl Wish {
    /// How old a list of distributors may be for this pull to use it without a search.
    pub(super) fn trust(self) -> Trust {
        match (self.procedure, self.which) {
            (Procedure::History, _) => Trust::Recent,
            (Procedure::Keys, KeySelector::Current) => Trust::Any,
            // A live fact with an unknown key suggests that its publisher has a new distributor.
            // The former one would deny that key, and the keyring would remember the denial.
            (Procedure::Keys, KeySelector::One(_)) => Trust::None,
        }
    }
}

/// The last step that a pull has completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Started,
    Directory,
    Targets,
    CallKey,
    Reply,
    Keys,
}

/// The state of the one search for distributors that a pull may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Search {
    NotYet,
    Running,
    Done,
}

#[derive(Debug)]
pub(super) struct Pull {
    pub(super) wish: Wish,
    pub(super) stage: Stage,
    pub(super) search: Search,
    /// The time for each step.
    pub(super) timeout: Duration,
    /// When the pull fails, unless a step completes first.
    pub(super) deadline: Instant,
    /// Until then, the pull tries no further target.
    pub(super) waits_until: Option<Instant>,
    /// When the present step ran out of time, if the pull has been held up since.
    overdue_since: Option<Instant>,
    started_at: Instant,
    /// No step moves the deadline beyond this time.
    ends_at: Instant,
    untried: VecDeque<Advertised>,
    /// Every target that has been in `untried`.
    known: Vec<Advertised>,
    queue_retries: PullRetries,
}

impl Pull {
    pub(super) fn new(now: Instant, wish: Wish, timeout: Duration) -> Self {
        Self {
            wish,
            stage: Stage::Started,
            search: Search::NotYet,
            timeout,
            deadline: now.saturating_add(timeout),
            waits_until: None,
            overdue_since: None,
            started_at: now,
            ends_at: now.saturating_add(MAX_TIMEOUT),
            untried: VecDeque::new(),
            known: Vec::new(),
            queue_retries: PullRetries::default(),
        }
    }

    /// The earliest time at which a lookup may have confirmed a target as a distributor. Keys for
    /// history never seal anything, so a confirmation from before the pull is enough for them.
    pub(super) fn confirm_since(&self) -> Instant {
        match self.wish.procedure {
            Procedure::Keys => self.started_at,
            Procedure::History => Instant::ORIGIN,
        }
    }

    /// Adds the targets that are new, or have restarted.
    pub(super) fn add_targets(&mut self, targets: &[Advertised]) {
        for target in targets {
            if !self.known.contains(target) {
                self.known.push(*target);
                self.untried.push_back(*target);
            }
        }
    }

    pub(super) fn remove_target(&mut self, node: NodeId) {
        self.untried.retain(|target| target.node != node);
    }

    pub(super) fn next_target(&mut self) -> Option<Advertised> {
        self.untried.pop_front()
    }

    /// Starts the timeout of a step that begins at `at`.
    pub(super) fn begin_step(&mut self, at: Instant, completed: Stage) {
        self.stage = self.stage.max(completed);
        self.deadline = at.saturating_add(self.timeout).min(self.ends_at);
        self.overdue_since = None;
    }

    /// Gives an overdue step more time if a link `has_backlog` since it became overdue. Returns
    /// whether it did.
    pub(super) fn extend(
        &mut self,
        now: Instant,
        has_backlog: &mut dyn FnMut(Instant) -> bool,
    ) -> bool {
        let since = self.overdue_since.unwrap_or(now);
        let extends = has_backlog(since);
        if extends {
            self.overdue_since = Some(since);
            self.deadline = now.saturating_add(BACKLOG_CHECK);
            self.ends_at = now.saturating_add(MAX_TIMEOUT);
        }
        extends
    }

    pub(super) fn is_held_up(&self) -> bool {
        self.overdue_since.is_some()
    }

    /// Like `begin_step`, for a step of a call. If the target has frozen, the next one gets its
    /// turn after `patience`.
    pub(super) fn await_target(&mut self, now: Instant, completed: Stage, patience: Duration) {
        self.begin_step(now, completed);
        self.waits_until = Some(now.saturating_add(patience));
    }

    /// Tries a target with a full queue again later. From the second time on, the others go first.
    pub(super) fn retry_later(&mut self, now: Instant, target: Advertised, rng: &mut Rng) {
        match self.queue_retries == PullRetries::default() {
            true => self.untried.push_front(target),
            false => self.untried.push_back(target),
        }
        let retry_at = self.queue_retries.next(now, LONGEST_QUEUE_RETRY, rng);
        self.waits_until = Some(retry_at);
        self.begin_step(retry_at, Stage::Targets);
    }

    /// Tries a target again at once. The deadline stays, so that this cannot go on for long.
    pub(super) fn repeat(&mut self, target: Advertised) {
        self.untried.push_front(target);
        (self.waits_until, self.ends_at) = (None, self.deadline);
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        self.deadline.min(self.waits_until.unwrap_or(self.deadline))
    }

    pub(super) fn memory(&self) -> usize {
        size_of::<Self>() + 2 * size_of_val(&*self.known)
    }
}
