//! Connects a mio node to the client's line and to its `finish`, which have every rule of waiting.
//! This file only supplies the table of outcomes and a thread for the epoch file.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tidings::{Client, Ticket};
use tidings_common::internal::with_current_subscriber;
use tidings_common::node::line::{self, Callers, Chore, LineState, Warning};
use tidings_common::{ClientRef, EpochFile};

use crate::PollDriver;
use crate::thread::{Shared, State, THREAD};

impl LineState for State<Client> {
    type Receipt = ();

    #[inline]
    fn with_client<R>(&mut self, call: impl FnOnce(&mut Client) -> R) -> R {
        self.client(call)
    }

    fn callers(&mut self) -> &mut Callers<()> {
        &mut self.callers
    }

    fn expect_outcome(&mut self, ticket: Ticket, is_direct: bool) {
        match is_direct {
            true => self.published(ticket),
            false => _ = self.tickets.insert(ticket, None),
        }
    }

    fn has_ended(&self) -> bool {
        self.ended
    }
}

/// What the line's chores need. It does not keep the node open.
#[derive(Clone, Debug)]
pub(crate) struct Chores {
    pub(crate) epochs: Option<Arc<EpochFile>>,
    #[cfg(feature = "files")]
    pub(crate) log: tidings_common::node::Log,
}

impl Chores {
    /// Handles `Ready::Line`, outside the lock.
    pub(crate) fn run(&self, shared: &Arc<Shared<Client>>) {
        for chore in shared.poll(|state, _| line::take_chores(state)) {
            match chore {
                Chore::Close => shared.call(PollDriver::close),
                Chore::StoreEpoch(epoch) => self.store_epoch(shared, epoch),
                Chore::Wake(waker) => waker.wake(),
                Chore::Warn(warning) => self.warn(shared, warning),
            }
        }
    }

    fn store_epoch(&self, shared: &Arc<Shared<Client>>, epoch: u64) {
        let (client, file) = (detached(shared), self.epochs.clone());
        let store = move || line::store_epoch(&client, file.as_deref(), epoch);
        let thread = thread::Builder::new().name("tidings-epochs".to_owned());
        if thread
            .spawn(with_current_subscriber(store.clone()))
            .is_err()
        {
            store();
        }
    }

    #[cfg(feature = "files")]
    fn warn(&self, shared: &Shared<Client>, warning: Warning) {
        self.log.warning(warning, || {
            let driver = &shared.lock().driver;
            tidings_common::node::Delay::of(driver.machine(), driver.tls_faults())
        });
    }

    /// Without the feature `files`, a node has no log.
    #[cfg(not(feature = "files"))]
    #[expect(clippy::unused_self, reason = "it has the signature of the other")]
    fn warn(&self, _: &Shared<Client>, _: Warning) {}

    /// Closes a node whose last handle is gone. With unanswered submissions, it finishes first.
    pub(crate) fn handle_dropped(&self, shared: &Arc<Shared<Client>>) {
        let finishes = shared.call(|driver| driver.with(line::finish_dropped));
        let (chores, shared) = (self.clone(), Arc::clone(shared));
        let close = move || {
            if finishes {
                shared.await_finish();
            }
            shared.call(PollDriver::close);
            let (_, failed) = shared.lock().driver.machine().submissions();
            if let Some(failed) = failed {
                chores.warn(&shared, Warning::Dropped(failed));
            }
        };
        // A callback of the program may drop the node on the thread for which it would wait.
        match finishes && thread::current().name() == Some(THREAD) {
            true => _ = thread::Builder::new().spawn(close),
            false => close(),
        }
    }
}

impl Shared<Client> {
    /// Waits until only closing is left of `finish`.
    pub(crate) fn await_finish(&self) {
        self.next(Duration::MAX, |client| {
            line::Finishing::has_ended(client).then_some(())
        });
    }
}

/// A handle that does not keep the node open. Each call through it wakes the waiting steps.
pub(crate) fn detached(shared: &Arc<Shared<Client>>) -> ClientRef {
    let shared = Arc::clone(shared);
    ClientRef::new(move |call| shared.call(|driver| driver.with(call)))
}
