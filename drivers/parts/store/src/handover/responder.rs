//! The station's side of a backup: a thread that waits for requests, and has a store copied for
//! each.
//!
//! Another process cannot safely copy a store that is being written, so a backup asks for a copy
//! through files, as `handover.rs` describes. The thread looks for a request every `POLL_INTERVAL`,
//! and serves one at a time. It ignores a request that no process holds, or whose id is invalid.
//!
//! A copy gets its final name only when it is complete. If it fails, the thread logs the cause, and
//! leaves it in a file for the backup. It deletes its files when the backup withdraws the request
//! or the store closes.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::{ID_DIGITS, Paths, create_private_file, create_private_folder, is_held, open_held};
use crate::StateFile;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Dropping it abandons a running copy, and waits for the thread.
#[derive(Debug)]
pub(crate) struct Responder {
    is_stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// A request for a copy.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    /// The empty file that receives the copy.
    pub(crate) target: PathBuf,
    id: String,
    request: Arc<File>,
    is_stopping: Arc<AtomicBool>,
}

impl Responder {
    /// `copy` fills a job's target, or returns why it cannot. A station runs without backups rather
    /// than not at all, so a failure to start is only logged.
    pub(crate) fn start(
        store: &Path,
        mut copy: impl FnMut(&Job) -> Result<(), String> + Send + 'static,
    ) -> Option<Self> {
        let warn = |error: &dyn std::fmt::Display| {
            tracing::warn!(target: "tidings", "cannot serve backups of {}: {error}", store.display());
        };
        let paths = Paths::new(&StateFile::new(store).map_err(|error| warn(&error)).ok()?);
        let is_stopping = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&is_stopping);
        let run = move || {
            // A station that was killed may have left a large file.
            paths.remove_copies();
            while !stop.load(Ordering::Relaxed) {
                match Job::find(&paths, &stop) {
                    Some(job) => job.answer(&paths, &mut copy),
                    None => thread::park_timeout(POLL_INTERVAL),
                }
            }
        };
        let thread = thread::Builder::new().name("tidings-backup".into());
        Some(Self {
            is_stopping,
            thread: Some(thread.spawn(run).map_err(|error| warn(&error)).ok()?),
        })
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            thread.join().ok();
        }
    }
}

impl Job {
    fn find(paths: &Paths, is_stopping: &Arc<AtomicBool>) -> Option<Self> {
        let (mut request, mut id) = (open_held(&paths.request)?, [0; ID_DIGITS]);
        request.read_exact(&mut id).ok()?;
        // The id becomes a part of a path.
        let id = str::from_utf8(&id).ok();
        let id = id.filter(|id| id.bytes().all(|digit| digit.is_ascii_hexdigit()))?;
        Some(Self {
            target: paths.part(id),
            id: id.to_owned(),
            request: Arc::new(request),
            is_stopping: Arc::clone(is_stopping),
        })
    }

    /// Fails once the backup has ended or the store is closing.
    pub(crate) fn check_wanted(&self) -> Result<(), String> {
        match !self.is_stopping.load(Ordering::Relaxed) && is_held(&self.request) {
            true => Ok(()),
            false => Err("the request was withdrawn".into()),
        }
    }

    /// Ends this job and all later ones, because the store is closing.
    #[cfg(feature = "log-store")]
    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    fn answer(&self, paths: &Paths, copy: &mut impl FnMut(&Self) -> Result<(), String>) {
        let text = |error: io::Error| error.to_string();
        paths.remove_copies();
        let copied = create_private_folder(&paths.folder)
            .and_then(|()| create_private_file(&self.target).map(drop))
            .map_err(text)
            .and_then(|()| copy(self))
            .and_then(|()| fs::rename(&self.target, paths.done(&self.id)).map_err(text));
        if let Err(cause) = copied
            && self.check_wanted().is_ok()
        {
            let folder = paths.folder.display();
            tracing::warn!(target: "tidings", "cannot write a backup's copy to {folder}: {cause}");
            // Removing the copy makes room for the cause on a full disk.
            fs::remove_file(&self.target).ok();
            fs::write(&self.target, cause).ok();
            fs::rename(&self.target, paths.error(&self.id)).ok();
        }
        while self.check_wanted().is_ok() {
            thread::park_timeout(POLL_INTERVAL / 5);
        }
        paths.remove_copies();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_needs_a_live_owner_and_cannot_name_a_path() {
        let folder = tempfile::tempdir().unwrap();
        let paths = Paths::new(&StateFile::new(&folder.path().join("store")).unwrap());
        let is_found = |id: &str, is_held| {
            fs::write(&paths.request, id).unwrap();
            let request = File::open(&paths.request).unwrap();
            if is_held {
                request.lock_shared().unwrap();
            }
            let job = Job::find(&paths, &Arc::default());
            request.unlock().unwrap();
            job.is_some()
        };
        let id = "a".repeat(ID_DIGITS);
        assert!(is_found(&id, true));
        assert!(!is_found(&id, false));
        assert!(!is_found(&format!("../{id}"), true));
        assert!(!is_found(&format!("/{id}"), true));
    }
}
