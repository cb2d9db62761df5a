//! The loop of a message log's thread. It answers a running station's requests, and copies the log
//! for backups in between, so that a backup does not stop the station.
//!
//! The copy uses SQLite's online backup on the store's own connection. SQLite then repeats each
//! commit in the pages that it has already copied, so the result is the log after its last commit.

use std::fs::File;
use std::sync::Weak;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender, TryRecvError};
use std::time::{Duration, Instant};

use rusqlite::Connection;
use rusqlite::backup::{Backup, StepResult};
use tidings::store::Event;

use super::panics::PanicGuard;
use super::{Log, LogStore};
use crate::handover::{Job, Responder};
use crate::store_threads::{Queue, Work};

/// One step copies this many pages, which is 1 MiB.
const STEP_PAGES: i32 = 256;
/// The longest time for which the copy keeps a request waiting, apart from its last step.
const MAX_TURN: Duration = Duration::from_millis(50);
/// One large sync at the end would delay the syncs of the log itself.
const SYNC_INTERVAL: Duration = Duration::from_millis(50);

/// A copy that fails is deleted, so it needs no journal. Another thread syncs it.
const TARGET_SETTINGS: &str = "
    PRAGMA locking_mode = EXCLUSIVE;
    PRAGMA journal_mode = OFF;
    PRAGMA synchronous = OFF;";

impl LogStore {
    /// Works until the queue closes, and then closes the store.
    pub(crate) fn serve(mut self, queue: Queue, answer: &dyn Fn(Event)) {
        let Queue { receiver, sender } = queue;
        let responder = Responder::start(self.rows.path(), move |job| await_copy(&sender, job));
        // The responder must not wait for a thread that has panicked, so this is dropped first.
        let receiver = { receiver };
        let mut guard = PanicGuard::new(Log::handle);
        for work in &receiver {
            match work {
                Work::Request(request) => answer(guard.handle(&mut self.log, &self.rows, request)),
                Work::Copy(job, result) => {
                    let copied = self.copy(&job, &receiver, &mut guard, answer);
                    result.send(copied).ok();
                }
            }
        }
        drop(responder);
    }

    /// Takes turns between the station's requests and the copy.
    fn copy(
        &mut self,
        job: &Job,
        queue: &Receiver<Work>,
        guard: &mut PanicGuard,
        answer: &dyn Fn(Event),
    ) -> Result<(), String> {
        let text = |error: rusqlite::Error| error.to_string();
        let mut target = Connection::open(&job.target).map_err(text)?;
        target.execute_batch(TARGET_SETTINGS).map_err(text)?;
        let backup = Backup::new(self.rows.connection(), &mut target).map_err(text)?;
        loop {
            let started = Instant::now();
            match queue.try_recv() {
                Ok(Work::Request(request)) => {
                    answer(guard.handle(&mut self.log, &self.rows, request))
                }
                // The responder waits for this copy before it asks for another.
                Ok(Work::Copy(..)) | Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => job.stop(),
            }
            job.check_wanted()?;
            // Copying pages is faster than filling them, so an equal turn catches up with any load.
            let turn_end = Instant::now() + started.elapsed().min(MAX_TURN);
            loop {
                match backup.step(STEP_PAGES).map_err(text)? {
                    StepResult::Done => return Ok(()),
                    StepResult::More if Instant::now() < turn_end => {}
                    StepResult::More => break,
                    _ => return Err("a database is locked".into()),
                }
            }
        }
    }
}

/// Runs on the responder's thread. It passes the job to the store's thread, and syncs the copy.
fn await_copy(queue: &Weak<Sender<Work>>, job: &Job) -> Result<(), String> {
    let target = File::options().write(true).open(&job.target);
    let target = target.map_err(|error| error.to_string())?;
    let (sender, result) = mpsc::channel();
    let work = Work::Copy(job.clone(), sender);
    // If the queue has closed, this drops the work, which ends the wait below.
    queue.upgrade().and_then(|queue| queue.send(work).ok());
    // The system reports a failed write only once. The store's thread must still be awaited.
    let mut synced = Ok(());
    loop {
        let received = result.recv_timeout(SYNC_INTERVAL);
        synced = synced.and_then(|()| target.sync_data().map_err(|error| error.to_string()));
        match received {
            Ok(copied) => return copied.and(synced),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                job.stop();
                return Err("the log is closed".into());
            }
        }
    }
}
