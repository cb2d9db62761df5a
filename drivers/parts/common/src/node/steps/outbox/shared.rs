//! The state that the threads of an outbox (a node's queue on disk) share. Its callers store facts
//! (messages), and its worker syncs them to disk and sends them.
//!
//! Two counters let one sync serve many callers. Each stored fact raises `appended`, and a
//! successful sync raises `synced` to the value that `appended` had before it began. A caller notes
//! `appended` in a `SyncRequest`, wakes the worker, and polls until `synced` has reached that
//! number. It gets an error if a sync fails after its request, or if the worker ends first. Its
//! facts are then in the outbox, but may not survive a power cut.
//!
//! To close the outbox, `stop` sets `is_stopping`, and the worker sets `has_ended` once the files
//! are closed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::task::{Wake, Waker};

use tidings::Instant;

use super::files::Files;
use crate::files::FileError;
use crate::node::steps::lock;
use crate::simulation::TimeSource;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) files: Arc<Files>,
    pub(super) clock: TimeSource,
    /// Wakes the worker's thread, or its task on a test bed.
    pub(super) thread: OnceLock<Waker>,
    /// Takes the place of an unpark, for a worker without a thread.
    pub(super) is_woken: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// The facts that this process has stored, and how many of them are synced.
    pub(super) appended: u64,
    pub(super) synced: u64,
    /// When the oldest fact that no sync has begun for was stored.
    pub(super) unsynced_since: Option<Instant>,
    pub(super) is_sync_wanted: bool,
    pub(super) failed_syncs: u64,
    pub(super) last_sync_error: Option<FileError>,
    /// The worker's last failure to use the store. Its next successful commit clears this.
    pub(super) failure: Option<FileError>,
    /// Counts the thread's commits, so that a drain knows when to look again.
    pub(super) commits: u64,
    /// Whether facts wait for a link. A further fact then need not wake the thread.
    pub(super) is_offline: bool,
    /// Whether this process has facts on their way that no station has refused.
    pub(super) is_sending: bool,
    pub(super) is_stopping: bool,
    pub(super) has_ended: bool,
}

/// The facts that a caller needs synced, and the failures before its call.
#[derive(Clone, Copy, Debug)]
pub(super) struct SyncRequest {
    appended: u64,
    failed_syncs: u64,
}

impl Shared {
    pub(super) fn new(files: Arc<Files>, clock: TimeSource) -> Self {
        Self {
            files,
            clock,
            thread: OnceLock::new(),
            is_woken: AtomicBool::new(true),
            state: Mutex::default(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// A simulated node has no bursts, because their length depends on the speed of the machine.
    pub(super) fn may_burst(&self) -> bool {
        self.files.may_burst() && self.clock.simulation().is_none()
    }

    pub(super) fn handle_appended(&self) {
        let mut state = self.lock();
        state.appended += 1;
        state
            .unsynced_since
            .get_or_insert_with(|| self.clock.mono());
    }

    /// Wakes the thread for a new fact, if it can send it or must end its burst.
    pub(super) fn announce(&self, is_bursting: bool) {
        if is_bursting || !self.lock().is_offline {
            self.unpark();
        }
    }

    pub(super) fn request_sync(&self) -> SyncRequest {
        let mut state = self.lock();
        state.is_sync_wanted |= state.synced < state.appended;
        self.unpark();
        SyncRequest {
            appended: state.appended,
            failed_syncs: state.failed_syncs,
        }
    }

    pub(super) fn poll_sync(&self, request: SyncRequest) -> Option<Result<(), FileError>> {
        let state = self.lock();
        if state.synced >= request.appended {
            return Some(Ok(()));
        }
        let has_failed = state.failed_syncs > request.failed_syncs || state.has_ended;
        has_failed.then(|| {
            let cause = state.last_sync_error.as_ref().map(FileError::to_string);
            let cause = cause.as_deref().unwrap_or("its thread has ended");
            let fate = "the facts are in the outbox, but may not survive a power cut";
            let io_kind = state.last_sync_error.as_ref().and_then(FileError::io_kind);
            Err(FileError::new(format!("{fate}: {cause}")).caused_by(io_kind))
        })
    }

    /// Asks the worker to end, without waiting. Returns whether the files are closed.
    pub(super) fn stop(&self) -> bool {
        let was_stopping = std::mem::replace(&mut self.lock().is_stopping, true);
        match self.thread.get() {
            Some(_) if was_stopping => {}
            Some(thread) => thread.wake_by_ref(),
            None => self.end(),
        }
        self.lock().has_ended
    }

    pub(super) fn end(&self) {
        self.files.close();
        self.lock().has_ended = true;
    }

    fn unpark(&self) {
        match self.thread.get() {
            Some(thread) => thread.wake_by_ref(),
            None => self.is_woken.store(true, Ordering::Relaxed),
        }
    }
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        self.unpark();
    }
}
