//! A Tokio runtime on a thread that can be suspended, so that `tidings demo` can show what happens
//! when a subscriber freezes.
//!
//! A suspended node reads no socket and fires no timer. Its stations see it as a stopped process.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc;

use crate::terminal::signals::Shutdown;

/// A single-threaded runtime that stops on drop.
#[derive(Debug)]
pub(super) struct SuspendableRuntime {
    handle: Handle,
    suspender: mpsc::Sender<Duration>,
}

impl SuspendableRuntime {
    pub(super) fn start() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (suspender, mut due) = mpsc::channel(1);
        std::thread::Builder::new().spawn(move || {
            runtime.block_on(async {
                while let Some(nap) = due.recv().await {
                    let start = std::time::Instant::now();
                    while start.elapsed() < nap && !Shutdown::is_requested() {
                        std::thread::sleep(Duration::from_millis(20));
                    }
                }
            });
        })?;
        Ok(Self { handle, suspender })
    }

    /// Returns the handle for spawning tasks.
    pub(super) fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Returns a sender that suspends the thread for the given duration.
    pub(super) fn suspender(&self) -> mpsc::Sender<Duration> {
        self.suspender.clone()
    }
}
