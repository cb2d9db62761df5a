//! Writes a node's output from a thread of its own, while the program may block the runtime.
//!
//! A service that yielded after each request would sign and write each reply alone. So it takes
//! queued requests without yielding, and *arms* the guard. If its next handler then blocks the
//! thread on which the links' tasks run, the guard writes the earlier replies after `DELAY`.
//!
//! The thread starts when a service first needs it, sleeps while it is not armed, and ends with
//! the engine. It is none of tokio's, because the program can fill tokio's blocking pool.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock, Weak};
use std::thread;
use std::time::Duration;

use super::{Engine, Host, Writer};

/// Quick handlers answer many requests in this time, whose replies then share a signature.
const DELAY: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
pub(super) struct Guard {
    /// Wakes the thread. It holds `None` if the system has refused a thread.
    alarm: OnceLock<Option<SyncSender<()>>>,
    /// Whether the thread has run since a service last asked.
    has_run: AtomicBool,
}

impl<H: Host> Engine<H> {
    /// Whether the guard can stand in for a yield.
    ///
    /// It cannot if a link waits for its socket, which only the runtime polls. Nor can it after it
    /// has run, because the links' tasks must also get their turn to read.
    pub(crate) fn can_guard(self: &Arc<Self>) -> bool {
        self.clock.simulation().is_none()
            && !self.guard.has_run.swap(false, Ordering::Relaxed)
            && self.writers().iter().all(|writer| writer.is_idle())
            && self.guard.alarm.get_or_init(|| start(self)).is_some()
    }

    /// Has the links' output written soon, even if their tasks cannot run.
    pub(crate) fn arm_guard(&self) {
        if let Some(Some(alarm)) = self.guard.alarm.get() {
            // If the channel is full, the thread has yet to take an earlier alarm.
            alarm.try_send(()).ok();
        }
    }

    /// Writes the links' output on this thread, as far as their sockets take it.
    pub(crate) fn write_now(&self) {
        // The stream of a program's connector may need its runtime.
        let _context = self.runtime.enter();
        for writer in self.writers() {
            writer.write_all();
        }
    }

    fn writers(&self) -> Vec<Arc<dyn Writer>> {
        let state = self.lock();
        let writers = state.links.values().filter_map(|it| it.writer.as_ref());
        writers.filter_map(Weak::upgrade).collect()
    }
}

fn start<H: Host>(engine: &Arc<Engine<H>>) -> Option<SyncSender<()>> {
    let ((alarm, alarms), engine) = (sync_channel(1), Arc::downgrade(engine));
    let builder = thread::Builder::new().name("tidings-replies".into());
    builder.spawn(move || run(&engine, &alarms)).ok()?;
    Some(alarm)
}

fn run<H: Host>(engine: &Weak<Engine<H>>, alarms: &Receiver<()>) {
    while alarms.recv().is_ok() {
        thread::sleep(DELAY);
        // The writes below also serve an alarm that has come meanwhile.
        alarms.try_recv().ok();
        let Some(engine) = engine.upgrade() else {
            return;
        };
        engine.guard.has_run.store(true, Ordering::Relaxed);
        engine.write_now();
    }
}
