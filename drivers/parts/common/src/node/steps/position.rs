//! Saves a reader's committed position (how far the program has processed a subscription) in its
//! file, so that the next run resumes from there.
//!
//! A program may commit after every fact (message), and a write to disk each time would be too
//! slow. A commit therefore only sets a flag, and a thread saves as often as the core's `SavePace`
//! allows. The position is also saved when the reader starts, returns a loss as an error, or is
//! dropped. The file never passes a delivered fact that is not committed, so a crash can only
//! repeat facts.
//!
//! If the first save fails, the reader does not start. If the thread's save fails, it keeps trying,
//! and each commit saves by itself and returns the error until a save succeeds. A failure during
//! the drop is logged.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use tidings::Instant;
use tidings::reader::{Reader, SavePace};

use super::{Log, Subject, lock};
use crate::files::FileError;
use crate::files::checkpoint_file::cache_only_small_checkpoints;
use crate::simulation::TimeSource;
use crate::{CheckpointFile, CheckpointFileError, ClientRef, NodeError, StartError};

/// Saves the last commit from a thread, and once more when it is dropped.
#[derive(Debug)]
pub(super) struct PositionSaver {
    shared: Arc<Shared>,
    /// Dropping the sender ends the thread.
    thread: Option<(Sender<()>, JoinHandle<()>)>,
    log: Log,
}

#[derive(Debug)]
struct Shared {
    /// `None` once a simulated node has crashed.
    file: Mutex<Option<CheckpointFile>>,
    /// Depends on the size of the position in the last attempt to save.
    pace: Mutex<SavePace>,
    client: ClientRef,
    clock: TimeSource,
    reader: Reader,
    /// Whether the last attempt to save has failed.
    is_failing: AtomicBool,
    /// Whether the reader has committed since the thread last saved.
    has_commit: AtomicBool,
}

impl PositionSaver {
    /// Saves the position at once. Without that, a crash before the first commit would lose what
    /// has arrived since the start.
    pub(super) fn start(
        mut file: CheckpointFile,
        client: ClientRef,
        reader: Reader,
        log: Log,
        clock: &TimeSource,
    ) -> Result<Self, NodeError> {
        cache_only_small_checkpoints(&mut file);
        let shared = Arc::new(Shared {
            file: Mutex::new(Some(file)),
            pace: Mutex::default(),
            client,
            clock: clock.clone(),
            reader,
            is_failing: AtomicBool::new(false),
            has_commit: AtomicBool::new(false),
        });
        let thread = match clock.simulation() {
            Some(simulation) => {
                let mut task = Task {
                    shared: Arc::downgrade(&shared),
                    saved_at: clock.mono(),
                };
                simulation.spawn(Box::new(move || task.turn()));
                shared.save()?;
                None
            }
            None => {
                shared.save()?;
                Some(start_thread(Arc::clone(&shared))?)
            }
        };
        Ok(Self {
            shared,
            thread,
            log,
        })
    }

    /// Makes the thread save as soon as its pace allows.
    #[inline]
    pub(super) fn schedule(&self) {
        self.shared.has_commit.store(true, Ordering::Release);
    }

    /// Schedules a save. Fails while the file cannot be written.
    #[inline]
    pub(super) fn handle_commit(&self) -> Result<(), NodeError> {
        self.schedule();
        match self.shared.is_failing.load(Ordering::Relaxed) {
            true => self.shared.save(),
            false => Ok(()),
        }
    }

    /// Saves now, for a caller that cannot return a failure.
    pub(super) fn save_or_log(&self) {
        if let Err(error) = self.shared.save() {
            self.log.warn(Subject::Reader, format_args!("{error}"));
        }
    }
}

fn start_thread(shared: Arc<Shared>) -> Result<(Sender<()>, JoinHandle<()>), StartError> {
    let (keep, stop) = channel();
    let thread = std::thread::Builder::new().name("tidings-commits".to_owned());
    let spawned = thread.spawn(move || {
        let mut saved_at = shared.clock.mono();
        while stop.recv_timeout(SavePace::INTERVAL) == Err(RecvTimeoutError::Timeout) {
            shared.save_if_due(&mut saved_at);
        }
    });
    let thread = spawned.map_err(|error| StartError::Io { kind: error.kind() })?;
    Ok((keep, thread))
}

/// Does the thread's work for a simulated node.
struct Task {
    shared: Weak<Shared>,
    saved_at: Instant,
}

impl Task {
    fn turn(&mut self) -> Option<Duration> {
        self.shared.upgrade()?.save_if_due(&mut self.saved_at);
        Some(SavePace::INTERVAL)
    }
}

/// A crash drops the task. Like the death of a process, that unlocks the file without a save.
impl Drop for Task {
    fn drop(&mut self) {
        if let Some(shared) = self.shared.upgrade() {
            *lock(&shared.file) = None;
        }
    }
}

impl Shared {
    fn save_if_due(&self, saved_at: &mut Instant) {
        if self.is_due(*saved_at) {
            // Unlike a store, an acquiring swap ensures that the save sees every commit whose flag
            // is cleared here.
            self.has_commit.swap(false, Ordering::Acquire);
            *saved_at = self.clock.mono();
            // A failure sets `is_failing`, so that the next commit retries and reports it.
            self.save().ok();
        }
    }

    fn is_due(&self, saved_at: Instant) -> bool {
        let is_stale =
            self.has_commit.load(Ordering::Relaxed) || self.is_failing.load(Ordering::Relaxed);
        lock(&self.pace).is_due(self.clock.since(saved_at), is_stale)
    }

    fn save(&self) -> Result<(), NodeError> {
        // The lock comes first, so that an older position never replaces a newer one.
        let mut file = lock(&self.file);
        let Some(file) = &mut *file else {
            return Ok(());
        };
        let position = self.client.with(|client, _| self.reader.committed(client));
        let position = position.or(Err(NodeError::NotResuming))?;
        let saved = file.save(&position);
        *lock(&self.pace) = SavePace::after(&position);
        self.is_failing.store(saved.is_err(), Ordering::Relaxed);
        saved.map_err(file_error)
    }
}

impl Drop for PositionSaver {
    fn drop(&mut self) {
        if let Some((keep, thread)) = self.thread.take() {
            drop(keep);
            thread.join().ok();
        }
        self.save_or_log();
    }
}

pub(crate) fn file_error(error: CheckpointFileError) -> NodeError {
    FileError::new(error.to_string())
        .caused_by(error.io_kind())
        .into()
}
