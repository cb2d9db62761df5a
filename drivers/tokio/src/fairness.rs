//! Keeps a program's loop from starving the node's own tasks.
//!
//! A call that fails without waiting gives no other task a turn. On one thread, the node could then
//! never reconnect, and so the call would fail for ever. Likewise, a service that takes one queued
//! request after another would hold back its replies.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use tokio::runtime::RuntimeFlavor;

use crate::Node;
use crate::engine::Lifecycle;

/// A yield alone would keep the runtime busy, which stops a paused clock.
const PAUSE: Duration = Duration::from_millis(1);
/// Other tasks may keep giving the links new output, so a service yields at most this often.
const MOST_YIELDS: usize = 8;

impl Node {
    /// Awaits a call, and pauses if it has failed at once.
    pub(crate) async fn fairly<T, E>(
        &self,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let (mut call, mut has_waited) = (pin!(call), false);
        let watched = poll_fn(|context| {
            let poll = call.as_mut().poll(context);
            has_waited |= poll.is_pending();
            poll
        });
        let result = watched.await;
        if result.is_err() && !has_waited {
            self.pause().await;
        }
        result
    }

    /// Whether the caller can hold up the links' tasks. Outside any task, as in `main`, it runs on
    /// none of a runtime's worker threads.
    pub(crate) fn shares_thread(&self) -> bool {
        let has_workers = self.engine().runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
        !has_workers || tokio::task::try_id().is_some()
    }

    /// Yields until the links have had their turn to write. One yield is not enough, because a
    /// link's task may have yielded too, and tokio may resume it after the caller.
    pub(crate) async fn let_links_write(&self) {
        for _ in 0..MOST_YIELDS {
            tokio::task::yield_now().await;
            if !self.engine().lock().has_due_link() {
                return;
            }
        }
    }

    /// Lets the node's tasks and timers run.
    pub(crate) async fn pause(&self) {
        if self.engine().lock().lifecycle != Lifecycle::Running {
            return tokio::task::yield_now().await;
        }
        // If the node's runtime is dropped meanwhile, a task ends where a bare timer would panic.
        let sleep = async { tokio::time::sleep(PAUSE).await };
        self.engine().runtime.spawn(sleep).await.ok();
    }
}
