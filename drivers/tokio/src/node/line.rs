//! Connects a tokio node to the client's line and to its `finish`, which have every rule of
//! waiting. This file only supplies the outcomes' channels and a blocking thread.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};

use tidings::{Client, Outcome, Ticket};
use tidings_common::ClientRef;
use tidings_common::internal::with_current_subscriber;
use tidings_common::node::line::{self, Callers, Chore, LineState, Warning};
use tokio::runtime::RuntimeFlavor;
use tokio::sync::oneshot;

use super::NodeHost;
use crate::engine::{AfterUnlock, Engine, Lifecycle, State};

impl LineState for NodeHost {
    type Receipt = oneshot::Receiver<Outcome>;

    #[inline]
    fn with_client<R>(&mut self, call: impl FnOnce(&mut Client) -> R) -> R {
        call(&mut self.client)
    }

    fn callers(&mut self) -> &mut Callers<Self::Receipt> {
        &mut self.callers
    }

    fn expect_outcome(&mut self, ticket: Ticket, _: bool) -> Self::Receipt {
        let (settle, outcome) = oneshot::channel();
        self.tickets.insert(ticket, settle);
        outcome
    }
}

impl NodeHost {
    /// Handles `Ready::Line`.
    pub(crate) fn handle_line(&mut self, engine: &Arc<Engine<Self>>, after: &mut AfterUnlock) {
        for chore in line::take_chores(self) {
            match chore {
                Chore::Close => {
                    let engine = Arc::clone(engine);
                    after.push_job(move || engine.begin_close());
                }
                Chore::StoreEpoch(epoch) => {
                    let (client, file) = (detached(engine), self.epochs.clone());
                    let store = move || line::store_epoch(&client, file.as_deref(), epoch);
                    let (blocking, store) = (engine.blocking(), with_current_subscriber(store));
                    after.push_job(move || blocking.spawn(store));
                }
                Chore::Wake(waker) => after.wakers.push(waker),
                Chore::Warn(warning) => self.warn(Some(engine), warning, after),
            }
        }
    }

    /// Reports the failures of a node that has closed after the program had dropped it.
    pub(crate) fn report_if_dropped(&mut self, after: &mut AfterUnlock) {
        if let Some(dropper) = self.dropper.take() {
            if let (_, Some(failed)) = self.client.submissions() {
                self.warn(None, Warning::Dropped(failed), after);
            }
            after.push_job(move || drop(dropper));
        }
    }

    #[cfg(feature = "files")]
    fn warn(&self, engine: Option<&Arc<Engine<Self>>>, warning: Warning, after: &mut AfterUnlock) {
        let (log, engine) = (self.log, engine.cloned());
        let delay = move || {
            let state = engine.as_ref()?.lock();
            tidings_common::node::Delay::of(&state.host.client, state.tls_faults)
        };
        after.push_job(move || log.warning(warning, delay));
    }

    /// Without the feature `files`, a node has no log.
    #[cfg(not(feature = "files"))]
    #[expect(clippy::unused_self, reason = "it has the signature of the other")]
    fn warn(&self, _: Option<&Arc<Engine<Self>>>, _: Warning, _: &mut AfterUnlock) {}
}

/// A handle that does not keep the node open. Each call through it wakes the waiting steps.
pub(crate) fn detached(engine: &Arc<Engine<NodeHost>>) -> ClientRef {
    let engine = Arc::clone(engine);
    ClientRef::new(move |call| engine.with(|state, now| call(&mut state.host.client, now)))
}

/// Closes a node whose last handle is gone. With unanswered submissions, it finishes first.
pub(crate) fn handle_dropped(engine: &Arc<Engine<NodeHost>>) {
    let (dropper, closed) = mpsc::channel();
    let begin = |state: &mut State<NodeHost>, now| {
        state.host.dropper = Some(dropper);
        state.lifecycle == Lifecycle::Running && line::finish_dropped(&mut state.host.client, now)
    };
    if !engine.with(begin) {
        engine.begin_close();
        // A node that had closed earlier has not reported its failures.
        return engine.with_after(NodeHost::report_if_dropped);
    }
    // The end of `main` shuts the runtime down, so wait here if its workers can go on meanwhile.
    let has_workers = engine.runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    if !has_workers || tokio::task::try_id().is_some() {
        return;
    }
    let closes_within = |time| closed.recv_timeout(time) != Err(RecvTimeoutError::Timeout);
    if let Err(Some(warning)) = line::await_dropped(&detached(engine), closes_within) {
        engine.with_after(|host, after| host.warn(None, warning, after));
    }
}
