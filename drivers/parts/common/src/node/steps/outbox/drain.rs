//! Waits until stations have accepted the facts (messages) in an outbox, a node's queue on disk, so
//! that a program knows whether they were sent. The driver repeats this step until it has a result.
//!
//! A drain sends nothing itself. The worker of this process or of another one does, so the drain
//! watches the store. It first notes where each topic's queue ends, and then counts the facts that
//! remain before those ends. Facts that are stored later cannot prolong it.
//!
//! It succeeds when none remains, unless facts were *set aside* as unsendable since the last drain
//! reported any. In that case, or at its total limit, or after too long without progress, it
//! returns `NotDrained` with the counts and the reason. Unless the node knows why the facts are
//! stuck, a nonzero limit on stalls is raised to at least `ANSWER_PATIENCE`. Giving up leaves the
//! facts in the outbox.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tidings::internal::Progress;
use tidings::outbox::QueueId;
use tidings::{Client, Instant, Refusal};
use tidings_store::outbox_store::Cause;

use super::Outbox;
use super::host::Host;
use crate::NodeError;
use crate::formats::parse::counted;
use crate::node::steps::Subject;
use crate::node::steps::wait::{self, Chosen, Delay, DrainLimit};

/// Another process may be the one that sends, so the store is read at least this often.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How long a drain allows a stall without a known cause. A station may defer its answers, and the
/// first keys may take a retry.
const ANSWER_PATIENCE: Duration = Duration::from_secs(10);
/// The time between two lines of progress. An offline `finish` ends before the first.
const PROGRESS_EVERY: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Drain {
    limit: DrainLimit,
    /// Who has chosen `limit.stalled`.
    chosen: Chosen,
    began: Instant,
    /// Where each queue ended when the drain began. `None` until the store could be read.
    ends: Option<Vec<(QueueId, u64)>>,
    /// The number of facts before `ends` that are still in the outbox.
    waiting: u64,
    /// Why facts are held back, as recorded in the store.
    cause: Option<String>,
    set_aside: u64,
    /// The time of the last look at the store, and the count of commits then.
    looked: Option<(Instant, u64)>,
    /// The progress since a fact was last accepted.
    progress: Option<Progress>,
    log_at: Instant,
}

/// What the node knows about the waiting facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outlook {
    /// The node knows why they do not move.
    Blocked,
    /// This process has sent some, and awaits their answers.
    Sending,
    /// They wait for keys or for a retry after a transient refusal, or another process sends them.
    Waiting,
}

impl Outbox {
    pub(in crate::node::steps) fn drain(
        &self,
        node: &impl Host,
        limit: DrainLimit,
        chosen: Chosen,
    ) -> impl FnMut() -> Option<Result<(), NodeError>> {
        let mut drain = Drain::new(limit, chosen, self.shared.clock.mono());
        move || self.poll_drain(node, &mut drain)
    }

    pub(super) fn poll_drain(
        &self,
        node: &impl Host,
        drain: &mut Drain,
    ) -> Option<Result<(), NodeError>> {
        let (clock, commits) = (&self.shared.clock, self.shared.lock().commits);
        let is_due = |(at, seen): (Instant, u64)| seen != commits || clock.since(at) >= LOOK_EVERY;
        if !drain.looked.is_none_or(is_due) {
            return None;
        }
        if let Err(error) = self.read_counts(drain, commits) {
            return Some(Err(error));
        }
        let (outlook, reason) = self.outlook(node, drain);
        let is_drained = drain.ends.is_some() && drain.waiting == 0;
        let is_over = clock.since(drain.began) >= drain.limit.total
            || node.access(|client, now| drain.has_stalled(client, now.mono, outlook));
        if is_drained || node.is_closed() || is_over {
            return Some(self.result(drain, is_drained, reason));
        }
        if drain.log_at <= clock.mono() {
            drain.log_at = clock.mono().saturating_add(PROGRESS_EVERY);
            let left = counted(drain.waiting, "fact");
            let reason = reason.filter(|_| !node.access(|it, _| drain.is_connecting(it)));
            let why = reason.map(|it| format!(" ({it})")).unwrap_or_default();
            let text = format_args!("draining the outbox: {left} left{why}");
            node.context().log.warn(Subject::Outbox, text);
        }
        None
    }

    /// Returns the state of the waiting facts, and the reason why they do not move if that is
    /// known.
    fn outlook(&self, node: &impl Host, drain: &Drain) -> (Outlook, Option<String>) {
        let state = self.shared.lock();
        let (failure, is_sending) = (state.failure.clone(), state.is_sending);
        drop(state);
        if let Some(error) = failure.map(NodeError::File).or_else(|| node.unreachable()) {
            return (Outlook::Blocked, Some(error.to_string()));
        }
        let refusal = node.access(|client, _| client.last_refusal());
        // The stored cause may be that of another topic, or of an earlier run.
        let outlook = match drain.cause {
            _ if is_sending => Outlook::Sending,
            Some(_) if refusal.is_none() => Outlook::Blocked,
            _ => Outlook::Waiting,
        };
        let refusal = refusal.map(|it| Delay::Refused(it).to_string());
        (outlook, refusal.or_else(|| drain.cause.clone()))
    }

    /// Updates the counts from the store. If that is locked, they stay as they were.
    fn read_counts(&self, drain: &mut Drain, commits: u64) -> Result<(), NodeError> {
        drain.looked = Some((self.shared.clock.mono(), commits));
        let looked = self.shared.files.with_caller(|store| {
            store.end_burst()?;
            let ends = drain.ends.clone().map_or_else(|| store.ends(), Ok)?;
            Ok((store.waiting(&ends)?, store.totals()?.set_aside, ends))
        });
        match looked.ok_or(NodeError::Refused(Refusal::Closed))? {
            Ok(((waiting, cause), set_aside, ends)) => {
                if waiting < drain.waiting {
                    drain.progress = None;
                }
                (drain.waiting, drain.cause) = (waiting, cause);
                (drain.set_aside, drain.ends) = (set_aside, Some(ends));
                Ok(())
            }
            Err(Cause::InUse) => Ok(()),
            Err(cause) => Err(self.error(&cause)),
        }
    }

    fn result(
        &self,
        drain: &Drain,
        is_drained: bool,
        why: Option<String>,
    ) -> Result<(), NodeError> {
        let reported = self.reported.fetch_max(drain.set_aside, Ordering::Relaxed);
        let set_aside = drain.set_aside.saturating_sub(reported);
        if is_drained && set_aside == 0 {
            return Ok(());
        }
        Err(NodeError::NotDrained {
            waiting: drain.waiting,
            set_aside,
            reason: why.unwrap_or_else(|| wait::NOT_YET.to_owned()),
        })
    }
}

impl Drain {
    pub(super) fn new(limit: DrainLimit, chosen: Chosen, began: Instant) -> Self {
        Self {
            limit,
            chosen,
            began,
            ends: None,
            waiting: 0,
            cause: None,
            set_aside: 0,
            looked: None,
            progress: None,
            log_at: began.saturating_add(PROGRESS_EVERY),
        }
    }

    fn has_stalled(&mut self, client: &Client, now: Instant, outlook: Outlook) -> bool {
        if self.limit.stalled.is_zero() {
            return true;
        }
        let progress = self
            .progress
            .get_or_insert_with(|| Progress::new(client, now));
        progress.update(client, now);
        if outlook == Outlook::Sending {
            progress.handle_sending(client, now);
        }
        let stalled = match self.chosen {
            Chosen::ByDefault => progress.allowance(client, self.limit.stalled),
            Chosen::ByUser => self.limit.stalled,
        };
        let patience = match outlook {
            Outlook::Blocked => stalled,
            _ => stalled.max(progress.allowance(client, ANSWER_PATIENCE)),
        };
        progress.stalled_for(now) >= patience && !progress.is_in_transit(now)
    }

    fn is_connecting(&self, client: &Client) -> bool {
        self.progress.is_some_and(|it| it.is_connecting(client))
    }
}
