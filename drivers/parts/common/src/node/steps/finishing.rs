//! The steps with which a program waits before it exits until stations have accepted the facts
//! (messages) in its outbox, a queue on disk. A step is a closure that the driver repeats until it
//! returns `Some`.
//!
//! `drain` waits until stations have accepted everything so far, and returns `NotDrained` at its
//! limit. `finish_outbox` delays the client's `finish`: it drains the outbox, syncs it and stops
//! its worker. `leave` is the last two of those alone.
//!
//! Facts that remain in an outbox are not lost, so `finish_outbox` only warns of them, and the next
//! run sends them.

use std::time::Duration;

use tidings::internal::node::FinishPhase;

use super::sending::{flush, synced};
use super::turns::Turn;
use super::wait::{self, Chosen, DrainLimit, Wait};
use super::{Driver, Log, Subject};
use crate::NodeError;

/// How long `finish` waits for an outbox that cannot drain.
pub const STALLED: Duration = Duration::from_secs(2);

/// The step that waits until stations have accepted everything so far. Without an outbox, it
/// flushes.
pub fn drain(
    node: &impl Driver,
    limit: DrainLimit,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    drain_until(node, limit, Chosen::ByUser)
}

/// Like [`drain`], until the outbox has stalled for the time that the user has `given`. Without
/// one, it allows `default`, and more on a distant link.
pub fn drain_while_advancing(
    node: &impl Driver,
    given: Option<Duration>,
    default: Duration,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    let limit = DrainLimit {
        total: Duration::MAX,
        stalled: given.unwrap_or(default),
    };
    drain_until(
        node,
        limit,
        given.map_or(Chosen::ByDefault, |_| Chosen::ByUser),
    )
}

fn drain_until(
    node: &impl Driver,
    limit: DrainLimit,
    chosen: Chosen,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    let outbox = node.context().outbox.as_ref();
    let mut drain = outbox.map(|outbox| outbox.drain(node, limit, chosen));
    let (mut flush, mut wait) = (
        drain.is_none().then(|| flush(node)),
        Wait::started(node.context()),
    );
    move || match (&mut drain, &mut flush) {
        (Some(drain), _) => drain(),
        (None, flush) => flush.as_mut()?().or_else(|| {
            (wait.elapsed(node.context()) >= limit.total).then(|| {
                let reason = wait::delay(node).map(|it| it.to_string());
                Err(NodeError::NotDrained {
                    waiting: node.poll_client(|client, _| client.status().unsettled) as u64,
                    set_aside: 0,
                    reason: reason.unwrap_or_else(|| wait::NOT_YET.to_owned()),
                })
            })
        }),
    }
}

/// The outbox's part of a `finish` that has begun with a delay. It drains the outbox while that
/// makes progress, for at most `within`, and then closes it and lets the client go on.
pub fn finish_outbox(
    node: &impl Driver,
    within: Option<Duration>,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    let limit = DrainLimit {
        total: within.unwrap_or(Duration::MAX),
        stalled: STALLED,
    };
    let context = node.context();
    let mut drain = (context.outbox.as_ref()).map(|it| it.drain(node, limit, Chosen::ByDefault));
    let phase = || node.lock_client(|client| client.finish_phase());
    let (mut turn, mut has_begun) = (Turn::new(context), false);
    let mut close = close_outbox(node, move || phase() == Some(FinishPhase::Ended));
    move || {
        // Handlers and earlier calls may still store facts.
        has_begun = match phase()? {
            FinishPhase::Handlers => false,
            FinishPhase::Answers => has_begun || turn.is_alone(),
            FinishPhase::Ended => true,
        };
        if let Some(step) = has_begun.then_some(&mut drain)? {
            log_what_is_left(context.log, step()?);
        }
        drain = None;
        let synced = close()?;
        node.with_client(|client, now| client.resume_finish(now));
        Some(synced)
    }
}

/// Warns if the drain with which `finish` begins has left facts in the outbox.
pub(super) fn log_what_is_left(log: Log, drained: Result<(), NodeError>) {
    if let Err(left @ NodeError::NotDrained { waiting: 1.., .. }) = drained {
        let text = format_args!("the next run sends what is left in the outbox. {left}");
        log.warn(Subject::Outbox, text);
    }
}

/// The step that syncs and closes the outbox. It gives up without an error after `within`.
pub fn leave(
    node: &impl Driver,
    within: Duration,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    let mut wait = Wait::started(node.context());
    close_outbox(node, move || wait.elapsed(node.context()) >= within)
}

fn close_outbox(
    node: &impl Driver,
    mut is_over: impl FnMut() -> bool,
) -> impl FnMut() -> Option<Result<(), NodeError>> {
    let (mut sync, mut result) = (None, None);
    move || {
        let is_over = is_over();
        if result.is_none() {
            let synced = sync.get_or_insert_with(|| synced(node))();
            result = Some(synced.or_else(|| is_over.then_some(Ok(())))?);
        }
        // Hold the result back until the outbox's worker has ended, or the time is up.
        let has_stopped = node.context().outbox.as_ref().is_none_or(|it| it.stop());
        result.take_if(|_| has_stopped || is_over)
    }
}
