//! The step that waits until stations have accepted the facts of an outbox.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidings::Refusal;
use tidings::outbox::QueueId;

use super::Outbox;
use crate::NodeError;
use crate::formats::parse::counted;
use crate::node::steps::wait::{self, DrainLimit};
use crate::node::steps::{Driver, Subject};
use crate::store::outbox_store::Cause;

/// Another process may be the one that sends, so the store is read at least this often.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A station may defer its answers, and the first keys may take a retry.
const ANSWER_PATIENCE: Duration = Duration::from_secs(10);
/// The time between two lines of progress. An offline `finish` ends before the first.
const PROGRESS_EVERY: Duration = Duration::from_secs(3);

#[derive(Debug)]
struct Drain {
    began: Instant,
    /// The facts that were stored before the call. `None` until the store could be read.
    ends: Option<Vec<(QueueId, u64)>>,
    waiting: u64,
    cause: Option<String>,
    set_aside: u64,
    /// The time of the last look at the store, and the count of commits then.
    looked: Option<(Instant, u64)>,
    has_link: bool,
    /// When a fact was last accepted, or the first link came up.
    moved_at: Instant,
    log_at: Instant,
}

impl Outbox {
    pub(in crate::node::steps) fn drain(
        &self,
        node: &impl Driver,
        limit: DrainLimit,
    ) -> impl FnMut() -> Option<Result<(), NodeError>> {
        let mut drain = Drain::new();
        move || {
            let commits = self.shared.lock().commits;
            let is_due = |(at, seen): (Instant, u64)| seen != commits || at.elapsed() >= LOOK_EVERY;
            if !drain.looked.is_none_or(is_due) {
                return None;
            }
            if let Err(error) = self.look(&mut drain, commits) {
                return Some(Err(error));
            }
            let unreachable = wait::unreachable(node);
            if unreachable.is_none() && !std::mem::replace(&mut drain.has_link, true) {
                drain.moved_at = Instant::now();
            }
            let failure = self.shared.lock().failure.clone();
            let reason = failure.map(NodeError::File).or(unreachable);
            let reason = reason
                .map(|it| it.to_string())
                .or_else(|| drain.cause.clone());
            let is_drained = drain.ends.is_some() && drain.waiting == 0;
            if is_drained || node.is_closed() || drain.is_over(limit, reason.is_some()) {
                return Some(self.result(&drain, is_drained, reason));
            }
            if drain.log_at <= Instant::now() {
                drain.log_at = Instant::now() + PROGRESS_EVERY;
                let left = counted(drain.waiting, "fact");
                let why = reason.map(|it| format!(" ({it})")).unwrap_or_default();
                let text = format_args!("draining the outbox: {left} left{why}");
                node.context().log.warn(Subject::Outbox, text);
            }
            None
        }
    }

    fn look(&self, drain: &mut Drain, commits: u64) -> Result<(), NodeError> {
        drain.looked = Some((Instant::now(), commits));
        let looked = self.shared.files.with_caller(|store| {
            store.end_burst()?;
            let ends = drain.ends.clone().map_or_else(|| store.ends(), Ok)?;
            Ok((store.waiting(&ends)?, store.totals()?.set_aside, ends))
        });
        match looked.ok_or(NodeError::Refused(Refusal::Closed))? {
            Ok(((waiting, cause), set_aside, ends)) => {
                if waiting < drain.waiting {
                    drain.moved_at = Instant::now();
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
    fn new() -> Self {
        let began = Instant::now();
        Self {
            began,
            ends: None,
            waiting: 0,
            cause: None,
            set_aside: 0,
            looked: None,
            has_link: false,
            moved_at: began,
            log_at: began + PROGRESS_EVERY,
        }
    }

    /// `is_blocked` says that the node knows why the facts do not move.
    fn is_over(&self, limit: DrainLimit, is_blocked: bool) -> bool {
        let stalled = match is_blocked || limit.stalled.is_zero() {
            true => limit.stalled,
            false => limit.stalled.max(ANSWER_PATIENCE),
        };
        self.began.elapsed() >= limit.total || self.moved_at.elapsed() >= stalled
    }
}
