//! Times a node's calls while they wait for a station or for keys, and words the warnings and
//! errors that explain the wait.
//!
//! A driver repeats a waiting call, or *step*, until it has a result. The step keeps a `Wait`
//! between its attempts. That starts at its first use, so a call that succeeds at once does not
//! read the clock. After `LASTING` it logs one warning, so that a long wait does not look like a
//! hang. At the limit it only says that the time is over, and the step chooses the error. Most use
//! `unreachable`, which says why the node has no link. A wait for publications uses `delay`, which
//! also quotes a station's transient refusal.

use std::fmt;
use std::time::Duration;

use tidings::code::PublishRefusal;
use tidings::outbox::Cause;
use tidings::tls::TlsFaults;
use tidings::{Client, Instant, Refusal};

use super::{Context, Driver, LASTING, Log, Subject};
use crate::formats::times;
use crate::node::line::Warning;
use crate::{NodeError, WaitError, links_up};

/// The reason in `NotDrained` if the node knows of no failure.
pub(super) const NOT_YET: &str = "the stations have not answered yet; wait longer";

/// Why no station accepts the node's publications. `Display` also writes the next step.
#[derive(Debug)]
#[non_exhaustive]
pub enum Delay {
    /// A station has refused them, and the node resends them.
    Refused(PublishRefusal),
    /// The node has no link.
    Unreachable(NodeError),
}

impl Delay {
    /// Like [`delay`], for a driver that has locked its client.
    pub fn of(client: &Client, faults: TlsFaults) -> Option<Self> {
        match links_up(client) {
            0 => Some(Self::Unreachable(NodeError::unreachable(client, faults))),
            _ => client.last_refusal().map(Self::Refused),
        }
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(reason) => Cause::Refused(*reason).fmt(f),
            Self::Unreachable(error) => error.fmt(f),
        }
    }
}

/// When a drain gives up.
#[derive(Clone, Copy, Debug)]
pub struct DrainLimit {
    pub total: Duration,
    /// The time without progress. While a link is up and nothing is refused, it is at least 10 s.
    pub stalled: Duration,
}

impl DrainLimit {
    pub fn within(total: Duration) -> Self {
        let stalled = Duration::MAX;
        Self { total, stalled }
    }
}

/// Who has chosen a timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chosen {
    /// The timeout grows on a slow or distant link.
    ByDefault,
    /// The timeout is not scaled to the link.
    ByUser,
}

/// Starts at the first attempt that fails.
#[derive(Debug, Default)]
pub(super) struct Wait {
    began: Option<Instant>,
    is_logged: bool,
}

impl Wait {
    /// A wait that starts at once, because its first attempt may block.
    pub(super) fn started(context: &Context) -> Self {
        let mut wait = Self::default();
        wait.elapsed(context);
        wait
    }

    pub(super) fn elapsed(&mut self, context: &Context) -> Duration {
        let now = context.clock.mono();
        now.saturating_since(*self.began.get_or_insert(now))
    }

    /// Returns whether `limit` has passed. Otherwise it calls `log` once, after `LASTING`.
    pub(super) fn is_over(
        &mut self,
        context: &Context,
        limit: Duration,
        log: impl FnOnce(),
    ) -> bool {
        let waited = self.elapsed(context);
        if (LASTING..limit).contains(&waited) && !std::mem::replace(&mut self.is_logged, true) {
            log();
        }
        waited >= limit
    }

    /// Calls `log` once after `LASTING`, for a wait that has no limit.
    pub(super) fn log_if_lasting(&mut self, context: &Context, log: impl FnOnce()) {
        self.is_over(context, Duration::MAX, log);
    }
}

/// How long a node waits for a station or for keys: as long as it resends.
pub(super) fn patience(node: &impl Driver) -> Duration {
    node.lock_client(|client| tidings::internal::node::patience(client))
}

/// Explains why the node has no link. Returns `None` if it has one.
pub fn unreachable(node: &impl Driver) -> Option<NodeError> {
    let faults = node.tls_faults();
    let error = node.poll_client(|client, _| {
        (links_up(client) == 0).then(|| NodeError::unreachable(client, faults))
    })?;
    Some(match node.is_abandoned() {
        true => NodeError::Refused(Refusal::Closed),
        false => error,
    })
}

/// Explains why publications wait. Returns `None` if a station is merely slow to answer.
pub fn delay(node: &impl Driver) -> Option<Delay> {
    let refusal = || node.poll_client(|client, _| client.last_refusal());
    (unreachable(node).map(Delay::Unreachable)).or_else(|| refusal().map(Delay::Refused))
}

/// The error of a reader that no station has answered in time.
pub(super) fn unanswered(node: &impl Driver) -> NodeError {
    let (reached, wanted) = (0, 1);
    unreachable(node).unwrap_or(NodeError::Wait(WaitError::TimedOut { reached, wanted }))
}

pub(super) fn log_stations(node: &impl Driver, limit: Duration) {
    log_stalled(node, Refusal::NoStation, limit);
}

/// Logs that a call has been waiting for `cause`, and gives up after `limit`.
pub(super) fn log_stalled(node: &impl Driver, cause: Refusal, limit: Duration) {
    let unreachable = || unreachable(node).map(Delay::Unreachable);
    (node.context().log).warning(Warning::Stalled(cause, limit), unreachable);
}

/// Logs that a call has been waiting for the outcomes of publications.
pub(super) fn log_publications(node: &impl Driver) {
    let warning = Warning::Stalled(Refusal::NoStation, patience(node));
    node.context().log.warning(warning, || delay(node));
}

impl Log {
    /// Words a warning. `delay` explains why the node waits for a station.
    pub fn warning(self, warning: Warning, delay: impl FnOnce() -> Option<Delay>) {
        match warning {
            Warning::Dropped(failed) => {
                let text = format_args!("a node was dropped without `close`: {failed}");
                self.warn(Subject::Publications, text);
            }
            Warning::Stalled(Refusal::Group { reason, .. }, limit) => {
                self.warn_of_keys(reason.text(), limit);
            }
            Warning::Stalled(Refusal::WrongClock, limit) => self.warn_of_keys("wrong_clock", limit),
            Warning::Stalled(busy @ Refusal::WorkersBusy { .. }, limit) => {
                let limit = times::duration(limit);
                let text = format_args!("waiting up to {limit} for a worker ({busy})");
                self.warn(Subject::Refusals, text);
            }
            Warning::Stalled(_, limit) => {
                let (delay, limit) = (delay(), times::duration(limit));
                let subject = match delay {
                    Some(Delay::Refused(_)) => Subject::Refusals,
                    _ => Subject::Stations,
                };
                let cause = delay.map(|it| it.to_string());
                let cause = cause.as_deref().unwrap_or("it is slow to answer");
                let text = format_args!("waiting up to {limit} for a station ({cause})");
                self.warn(subject, text);
            }
            Warning::Unanswered(count) => {
                let text = format_args!(
                    "no station has answered {count} of the last replies, so their calls may \
                     time out"
                );
                self.warn(Subject::Publications, text);
            }
            Warning::Unfinished(count) => {
                let cause = delay().map(|it| format!(" ({it})")).unwrap_or_default();
                let text = format_args!(
                    "a node was dropped before a station had accepted {count} of its publications, \
                     which may be lost; call `close` to wait for them{cause}"
                );
                self.warn(Subject::Publications, text);
            }
        }
    }

    fn warn_of_keys(self, reason: &str, limit: Duration) {
        let limit = times::duration(limit);
        let text = format_args!("waiting up to {limit} for the group's keys ({reason})");
        self.warn(Subject::Keys, text);
    }
}
