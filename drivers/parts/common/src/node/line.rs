//! Connects waiting callers to the client's *line*, in which publications wait for room, keys or a
//! stored epoch, and to its `finish`.
//!
//! The core has every rule, and takes a request whether or not anybody polls its caller. A driver
//! only keeps one waker and one result for each call, in [`Callers`], and does the line's
//! [`Chore`]s after unlocking. A call is a [`Place`], and dropping that withdraws its request.
//!
//! This module serves the drivers of this project. It is not part of the public interface.

mod dropping;

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::Duration;

pub use tidings::internal::node::CallKind;
use tidings::internal::node::{FinishPhase, LineEvent, Offered, Op};
use tidings::{Client, Instant, NotAccepted, Now, Publish, Refusal, Refused, Ticket};

pub use self::dropping::{await_dropped, finish_dropped};
use crate::requests::{self, NodeHandle};
use crate::{ClientRef, EpochFile, NodeError};

/// A driver's node, as far as the line needs it.
pub trait LineHost: NodeHandle {
    /// What the driver's lock guards.
    type State: LineState;
    /// The driver's handle to an outcome.
    type Pending;

    /// Calls `call` under the lock, and then handles the actions. It wakes no waiting step.
    fn with_line<R>(&self, call: impl FnOnce(&mut Self::State, Now) -> R) -> R;

    /// Makes the handle, outside the lock.
    fn pending(&self, ticket: Ticket, receipt: Receipt<Self>) -> Self::Pending;

    /// Reports that a `submit` was cancelled after the node had taken its fact.
    fn handle_late_cancellation(&self);
}

/// The state behind a driver's lock.
pub trait LineState {
    /// What connects a handle to its outcome.
    type Receipt;

    /// Calls the client.
    fn with_client<R>(&mut self, call: impl FnOnce(&mut Client) -> R) -> R;

    /// The calls that wait.
    fn callers(&mut self) -> &mut Callers<Self::Receipt>;

    /// Keeps the outcome of a new publication. `is_direct` says that its own caller has the lock.
    fn expect_outcome(&mut self, ticket: Ticket, is_direct: bool) -> Self::Receipt;

    /// Whether the driver has stopped, so that the line may never run again.
    fn has_ended(&self) -> bool {
        false
    }
}

type Receipt<N> = <<N as LineHost>::State as LineState>::Receipt;

/// A call that leaves its outcome to `flush` has no ticket.
type Left<R> = Result<Option<(Ticket, R)>, Box<Refused<Publish>>>;

/// What a driver must do for the line, outside its lock.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "a driver must handle every case")]
pub enum Chore {
    /// `finish` has ended.
    Close,
    /// Call [`store_epoch`] on a thread that may block.
    StoreEpoch(u64),
    /// A call has its result.
    Wake(Waker),
    /// Log this.
    Warn(Warning),
}

/// What a program should know, although no call returns it.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_enums, reason = "each has its own text")]
pub enum Warning {
    /// These submissions have failed, and the program has dropped the node.
    Dropped(NotAccepted),
    /// Calls have been waiting for this cause, and give up after this time.
    Stalled(Refusal, Duration),
    /// No station has answered this many of the last replies.
    Unanswered(u64),
    /// The drop of a node has returned, although no station has accepted this many submissions.
    Unfinished(u64),
}

/// The calls that are in the line, or have not taken their results yet.
#[derive(Debug)]
pub struct Callers<R> {
    calls: BTreeMap<Op, Caller<R>>,
    chores: Vec<Chore>,
}

#[derive(Debug)]
struct Caller<R> {
    kind: CallKind,
    waker: Option<Waker>,
    left: Option<Left<R>>,
}

impl<R> Default for Callers<R> {
    fn default() -> Self {
        Self {
            calls: BTreeMap::new(),
            chores: Vec::new(),
        }
    }
}

impl<R> Callers<R> {
    /// Takes every waker, for a driver that [has ended](LineState::has_ended).
    pub fn take_wakers(&mut self) -> Vec<Waker> {
        let woken = self.chores.drain(..).filter_map(|chore| match chore {
            Chore::Wake(waker) => Some(waker),
            _ => None,
        });
        let waiting = self.calls.values_mut().filter_map(|it| it.waker.take());
        woken.chain(waiting).collect()
    }
}

/// Handles `Ready::Line`. Call it before any later action, which may settle a ticket from here.
pub fn take_chores(state: &mut impl LineState) -> Vec<Chore> {
    collect(state);
    std::mem::take(&mut state.callers().chores)
}

/// Gives the calls their results. The chores stay until the driver handles `Ready::Line`.
fn collect(state: &mut impl LineState) {
    while let Some(event) = state.with_client(Client::poll_line) {
        let chore = match event {
            LineEvent::Epoch(epoch) => Some(Chore::StoreEpoch(epoch)),
            LineEvent::Finished(unanswered) => {
                let warning = (unanswered > 0).then_some(Warning::Unanswered(unanswered));
                state.callers().chores.extend(warning.map(Chore::Warn));
                Some(Chore::Close)
            }
            LineEvent::Left(op, _, left) => handle_left(state, op, left).map(Chore::Wake),
            LineEvent::Stalled(cause, limit) => Some(Chore::Warn(Warning::Stalled(cause, limit))),
        };
        state.callers().chores.extend(chore);
    }
}

fn handle_left(
    state: &mut impl LineState,
    op: Op,
    left: Result<Ticket, Box<Refused<Publish>>>,
) -> Option<Waker> {
    let has_ticket = !state.callers().calls.get(&op)?.kind.is_flushed();
    let left = left.map(|it| has_ticket.then(|| (it, state.expect_outcome(it, false))));
    let caller = state.callers().calls.get_mut(&op)?;
    caller.left = Some(left);
    caller.waker.take()
}

/// Stores a block of epochs for the line, and tells the client the result. This blocks.
pub fn store_epoch(client: &ClientRef, file: Option<&EpochFile>, epoch: u64) {
    if file.is_none_or(|file| requests::reserve_epochs(client, file, epoch).is_err()) {
        client.with(|client, _| client.epochs_failed());
    }
}

/// One call. As a future, it yields the handle to the outcome, unless `flush` reports that.
#[must_use = "dropping it withdraws the request"]
pub struct Place<'n, N: LineHost> {
    node: &'n N,
    kind: CallKind,
    /// Present while [`Callers`] has this call.
    op: Option<Op>,
    /// A result that the caller has not taken.
    left: Option<Left<Receipt<N>>>,
    /// The failures that the next flush would have returned at the time of the call.
    pub failed: Option<(NotAccepted, Instant)>,
}

impl<'n, N: LineHost> Place<'n, N> {
    /// Hands a request to the line. No later call can overtake it.
    #[inline]
    pub fn take(node: &'n N, request: Publish, kind: CallKind) -> Self {
        node.with_line(|state, now| {
            let (offered, failed) =
                state.with_client(|it| (it.line_up(now, request, kind), it.submissions().1));
            let (op, left) = match offered {
                Ok(Offered::Waiting(op)) => {
                    let (waker, left) = (None, None);
                    state
                        .callers()
                        .calls
                        .insert(op, Caller { kind, waker, left });
                    (Some(op), None)
                }
                Ok(Offered::Taken(_, ticket)) if !kind.is_flushed() => {
                    let receipt = state.expect_outcome(ticket, true);
                    (None, Some(Ok(Some((ticket, receipt)))))
                }
                Ok(Offered::Kept(_) | Offered::Taken(..)) => (None, Some(Ok(None))),
                Err(refused) => (None, Some(Err(Box::new(refused)))),
            };
            let failed = failed.map(|it| (it, now.mono));
            Self {
                node,
                kind,
                op,
                left,
                failed,
            }
        })
    }

    /// Whether the call has had to wait.
    pub fn is_waiting(&self) -> bool {
        self.op.is_some()
    }

    /// Gives the call up. Returns true if that was in time, so that nothing is sent and the call
    /// never ends. Otherwise the next poll returns the result.
    pub fn withdraw(&mut self) -> bool {
        if let Some(op) = self.op.take() {
            // The waker is dropped outside the lock, because that can drop a task.
            let caller = self.node.with_line(|state, _| {
                collect(state);
                state.with_client(|client| client.withdraw(op));
                state.callers().calls.remove(&op)
            });
            self.left = caller.and_then(|it| it.left);
        }
        self.left.is_none()
    }

    /// Blocks this thread until the call has its result.
    ///
    /// # Errors
    /// The client has refused the request.
    #[inline]
    pub fn wait(mut self) -> Result<Option<N::Pending>, Refused<Publish>> {
        if let Some(result) = self.take_result() {
            return result;
        }
        let waker = Arc::new(Unpark(std::thread::current())).into();
        loop {
            match Pin::new(&mut self).poll(&mut Context::from_waker(&waker)) {
                Poll::Ready(result) => return result,
                Poll::Pending => std::thread::park(),
            }
        }
    }

    #[inline]
    fn take_result(&mut self) -> Option<Result<Option<N::Pending>, Refused<Publish>>> {
        let pending = |(ticket, receipt)| self.node.pending(ticket, receipt);
        Some((self.left.take()?.map(|it| it.map(pending))).map_err(|refused| *refused))
    }

    fn check(&mut self, op: Op, waker: &Waker) {
        let mut waker = Some(waker.clone());
        self.left = self.node.with_line(|state, _| {
            if state.has_ended() {
                collect(state);
                if let Some(request) = state.with_client(|client| client.withdraw(op)) {
                    let reason = Refusal::Closed;
                    handle_left(state, op, Err(Box::new(Refused { reason, request })));
                }
            }
            let calls = &mut state.callers().calls;
            let caller = calls.get_mut(&op)?;
            std::mem::swap(&mut caller.waker, &mut waker);
            caller.left.is_some().then_some(())?;
            calls.remove(&op)?.left
        });
        if self.left.is_some() {
            self.op = None;
        }
    }
}

impl<N: LineHost> fmt::Debug for Place<'_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (f.debug_struct("Place").field("op", &self.op)).finish_non_exhaustive()
    }
}

impl<N: LineHost> Unpin for Place<'_, N> {}

impl<N: LineHost> Future for Place<'_, N> {
    type Output = Result<Option<N::Pending>, Refused<Publish>>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(op) = self.op {
            self.check(op, context.waker());
        }
        self.take_result().map_or(Poll::Pending, Poll::Ready)
    }
}

impl<N: LineHost> Drop for Place<'_, N> {
    #[inline]
    fn drop(&mut self) {
        if self.withdraw() {
            return;
        }
        match self.left.take() {
            Some(Ok(Some((ticket, receipt)))) => {
                self.node.with_client(|client, _| client.abandon(ticket));
                drop(self.node.pending(ticket, receipt));
            }
            Some(Ok(None)) if self.kind == CallKind::Submit => self.node.handle_late_cancellation(),
            _ => {}
        }
    }
}

/// Wakes a parked thread.
pub(super) struct Unpark(pub(super) Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.unpark();
    }
}

/// One call of `finish`. Calls that overlap get the same result, and a later one succeeds.
#[derive(Clone, Copy, Debug)]
pub struct Finishing {
    shares_result: bool,
}

impl Finishing {
    /// Calls the client's `finish`.
    pub fn begin(node: &impl NodeHandle, within: Option<Duration>, has_outbox: bool) -> Self {
        let shares_result = node.with_client(|client, now| client.finish(now, within, has_outbox));
        Self { shares_result }
    }

    /// Whether only closing is left.
    pub fn has_ended(client: &Client) -> bool {
        client.finish_phase() == Some(FinishPhase::Ended)
    }

    /// Takes the failures. Call it last, so that a cancelled call leaves them to the next one.
    ///
    /// # Errors
    /// Submissions have failed, the node's tasks or its thread were gone, or jobs are unread.
    pub fn result(self, client: &mut Client, is_abandoned: bool) -> Result<(), NodeError> {
        let jobs = match self.shares_result {
            true => NodeError::check_unread_jobs(client),
            false => Ok(()),
        };
        let error = match client.poll_finish() {
            Some(Err(failed)) if self.shares_result => NodeError::NotAccepted(failed),
            _ if is_abandoned => NodeError::Refused(Refusal::Closed),
            _ => return jobs,
        };
        if let Err(unread) = jobs {
            tracing::error!(target: "tidings", "{unread}");
        }
        Err(error)
    }
}
