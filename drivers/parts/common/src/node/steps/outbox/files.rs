//! Manages the open files of an outbox, a node's queue of unsent messages on disk, and keeps them
//! safe across a fork of the process.
//!
//! An outbox has two connections to its SQLite database. The program's threads, or *callers*,
//! append through one. The worker, which syncs and sends, has the other. Only one connection can
//! write at a time, and a call that waits too long for that lock fails with `Cause::InUse`. Quick
//! appends share one open transaction, called a *burst*, which the worker commits before it writes.
//!
//! SQLite keeps the state of its locks in the process. A child that inherited a connection would
//! believe in locks that it does not hold, and could lose messages. So every connection closes
//! before a fork, and opens again at its next use. If a process with an open outbox forks without
//! `before_fork` and `after_fork`, its child gets an error when it opens one.

use std::cell::Cell;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard, TryLockError};
use std::time::Duration;

use tidings::NodeId;
use tidings_store::outbox_store::{Cause, Folder, Locks, OutboxStore, Recovered, Totals};

use crate::files::FileError;
use crate::node::steps::lock;

/// How long a caller's thread blocks for the write lock, before its step waits instead.
const CALLER_PATIENCE: Duration = Duration::from_millis(50);
/// How long the worker blocks for the write lock, before it reports a failure.
const WORKER_PATIENCE: Duration = Duration::from_secs(30);

/// A thread holds it for reading while it uses an outbox's files. A fork holds it for writing.
static GATE: RwLock<()> = RwLock::new(());
/// Every open outbox, so that a fork can close their connections.
static OPEN: Mutex<Vec<Arc<Files>>> = Mutex::new(Vec::new());

thread_local! {
    static FORKING: Cell<Option<RwLockWriteGuard<'static, ()>>> = const { Cell::new(None) };
}

#[derive(Debug)]
pub(super) struct Files {
    folder: Folder,
    /// The id of the process that opened the files.
    process: u32,
    caller: Mutex<CallerConnection>,
    worker: Mutex<Option<OutboxStore>>,
    locks: Mutex<Option<Locks>>,
    is_worker_writing: AtomicBool,
}

/// The connection that the program's threads share.
#[derive(Debug, Default)]
struct CallerConnection {
    /// `None` before its first use, after a fork, and once it is closed.
    store: Option<OutboxStore>,
    /// Whether the outbox is stopping, so that the connection must not open again.
    is_closed: bool,
}

impl Files {
    /// Returns the files, their totals, and a warning if facts were missing. `OPEN` keeps the files
    /// alive, so the owner must call [`close`](Self::close).
    pub(super) fn open(
        folder: Folder,
        node: Option<NodeId>,
    ) -> Result<(Arc<Self>, Totals, Option<String>), FileError> {
        let (_gate, process) = (enter(), std::process::id());
        if lock(&OPEN).iter().any(|files| files.process != process) {
            return Err(FileError::new(format!(
                "cannot open {}: this process was forked while its parent had an outbox open. \
                 open the parent's after the fork",
                folder.path().display()
            )));
        }
        let opened = folder.open(node)?;
        let files = Arc::new(Self {
            folder,
            process,
            caller: Mutex::default(),
            worker: Mutex::new(Some(opened.store)),
            locks: Mutex::new(Some(opened.locks)),
            is_worker_writing: false.into(),
        });
        lock(&OPEN).push(Arc::clone(&files));
        Ok((files, opened.totals, opened.loss))
    }

    /// Opens an existing outbox for one call.
    pub(super) fn visit<T>(
        folder: Folder,
        call: impl FnOnce(&mut OutboxStore) -> Result<T, Cause>,
    ) -> Result<T, FileError> {
        let (files, ..) = Self::open(folder, None)?;
        let result = files.with_worker(call);
        files.close();
        result.map_err(|cause| files.folder.error(&cause).into())
    }

    /// See [`Folder::peek`].
    pub(super) fn peek<T>(
        folder: &Path,
        read: impl FnOnce(&OutboxStore) -> Result<T, Cause>,
    ) -> Option<T> {
        let _gate = enter();
        Folder::new(folder).peek(read)
    }

    /// See [`Folder::recover_if_read_only`].
    pub(super) fn recover_if_read_only(folder: &Path) -> Result<Option<Recovered>, FileError> {
        let _gate = enter();
        Ok(Folder::new(folder).recover_if_read_only()?)
    }

    pub(super) fn folder(&self) -> &Folder {
        &self.folder
    }

    /// Uses the callers' connection, without waiting for a fork. Returns `None` once it is closed.
    pub(super) fn with_caller<T>(
        &self,
        call: impl FnOnce(&mut OutboxStore) -> Result<T, Cause>,
    ) -> Option<Result<T, Cause>> {
        let Some(_gate) = try_enter() else {
            return Some(Err(Cause::InUse));
        };
        let mut caller = lock(&self.caller);
        if caller.is_closed {
            return None;
        }
        Some(
            self.connected(&mut caller.store, CALLER_PATIENCE)
                .and_then(call),
        )
    }

    pub(super) fn with_worker<T>(
        &self,
        call: impl FnOnce(&mut OutboxStore) -> Result<T, Cause>,
    ) -> Result<T, Cause> {
        let _gate = enter();
        call(self.connected(&mut lock(&self.worker), WORKER_PATIENCE)?)
    }

    /// Like [`with_worker`](Self::with_worker), for a call that needs the write lock. It first
    /// commits the callers' burst and prevents a new one. The worker would otherwise wait for a
    /// lock that it is itself meant to release.
    pub(super) fn write_with_worker<T>(
        &self,
        call: impl FnOnce(&mut OutboxStore) -> Result<T, Cause>,
    ) -> Result<T, Cause> {
        self.is_worker_writing.store(true, Ordering::SeqCst);
        let result = self.end_burst().and_then(|()| self.with_worker(call));
        self.is_worker_writing.store(false, Ordering::SeqCst);
        result
    }

    pub(super) fn may_burst(&self) -> bool {
        !self.is_worker_writing.load(Ordering::SeqCst)
    }

    /// Commits the callers' facts, as far as they are not committed.
    fn end_burst(&self) -> Result<(), Cause> {
        let gate = enter();
        let ended = lock(&self.caller)
            .store
            .as_mut()
            .map(OutboxStore::end_burst);
        drop(gate);
        match ended {
            Some(Ok(())) => Ok(()),
            // A connection that has closed may have left its burst in the journal.
            _ => self.with_worker(|store| store.catch_up()),
        }
    }

    /// Commits a burst that has paused. Returns whether one goes on.
    pub(super) fn end_paused_burst(&self) -> bool {
        let _gate = enter();
        lock(&self.caller).store.as_mut().is_some_and(|store| {
            if store.has_paused() {
                // After a failure, the journal still has the facts.
                store.end_burst().ok();
            }
            store.is_bursting()
        })
    }

    pub(super) fn with_locks<T>(
        &self,
        call: impl FnOnce(&Locks) -> Result<T, Cause>,
    ) -> Result<T, Cause> {
        let _gate = enter();
        call(lock(&self.locks).as_ref().ok_or(Cause::InUse)?)
    }

    fn connected<'a>(
        &self,
        store: &'a mut Option<OutboxStore>,
        patience: Duration,
    ) -> Result<&'a mut OutboxStore, Cause> {
        match store {
            Some(store) => Ok(store),
            none => Ok(none.insert(OutboxStore::connect(&self.folder, patience)?)),
        }
    }

    /// No fact is stored after this call.
    pub(super) fn close_caller(&self) {
        let _gate = enter();
        *lock(&self.caller) = CallerConnection {
            store: None,
            is_closed: true,
        };
    }

    pub(super) fn close(&self) {
        self.close_caller();
        let _gate = enter();
        *lock(&self.worker) = None;
        *lock(&self.locks) = None;
        lock(&OPEN).retain(|files| !std::ptr::eq(&**files, self));
    }
}

/// Call this before a fork whose child may open an outbox. It waits for the calls in progress.
pub fn before_fork() {
    let gate = GATE.write().unwrap_or_else(|error| error.into_inner());
    for files in &*lock(&OPEN) {
        lock(&files.caller).store = None;
        *lock(&files.worker) = None;
    }
    FORKING.set(Some(gate));
}

/// Call this after the fork, in the parent and in the child, on the thread that has forked.
pub fn after_fork() {
    let Some(_gate) = FORKING.take() else { return };
    // A child's copy of a lock would outlast the parent's death.
    for files in lock(&OPEN).extract_if(.., |files| files.process != std::process::id()) {
        *lock(&files.locks) = None;
    }
}

/// Waits until no fork is in progress. It polls, because the child's copy of the gate would record
/// a blocked thread that does not exist there.
fn enter() -> RwLockReadGuard<'static, ()> {
    loop {
        match try_enter() {
            Some(gate) => return gate,
            None => std::thread::sleep(Duration::from_millis(1)),
        }
    }
}

fn try_enter() -> Option<RwLockReadGuard<'static, ()>> {
    match GATE.try_read() {
        Ok(gate) => Some(gate),
        Err(TryLockError::Poisoned(error)) => Some(error.into_inner()),
        Err(TryLockError::WouldBlock) => None,
    }
}
