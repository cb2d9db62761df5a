//! Reserves disk space in a spare file, so that an outbox can still send its facts when the disk is
//! full.
//!
//! All processes of the outbox share the file. Any program can take the space that it releases, and
//! the link may stay down for days. So the file shrinks only by as much as a write needs.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::Cause;
use crate::sqlite::spare::{BYTES, Spare};

const STEP_BYTES: u64 = 256 << 10;

#[derive(Debug)]
pub(super) struct Reserve(PathBuf);

impl Reserve {
    pub(super) fn new(folder: &Path) -> Self {
        Self(folder.join("outbox.spare"))
    }

    pub(super) fn is_whole(&self) -> bool {
        Spare::find(self.0.clone(), BYTES).is_present()
    }

    /// The free room on the disk together with this file, if the system tells it.
    pub(super) fn room(&self) -> Option<u64> {
        #[cfg(unix)]
        let disk = rustix::fs::statvfs(self.0.parent()?).ok();
        #[cfg(unix)]
        let free = disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        #[cfg(not(unix))]
        let free = None::<u64>;
        Some(free?.saturating_add(self.0.metadata().map_or(0, |file| file.len())))
    }

    /// Repeats `attempt` with more room for as long as the disk is full.
    pub(super) fn spend<T>(&self, attempt: impl Fn() -> Result<T, Cause>) -> Result<T, Cause> {
        loop {
            let result = attempt();
            // SQLite reports a lack of room for its shared memory as an I/O error.
            let is_full = match result {
                Err(Cause::Full(_)) => true,
                Err(Cause::Io(..)) => matches!(self.probe(STEP_BYTES), Err(Cause::Full(_))),
                _ => false,
            };
            if !is_full || !self.release().unwrap_or(false) {
                return result;
            }
        }
    }

    /// Returns false if nothing was left.
    fn release(&self) -> io::Result<bool> {
        let file = File::options().write(true).open(&self.0)?;
        let bytes = file.metadata()?.len();
        file.set_len(bytes.saturating_sub(STEP_BYTES))?;
        Ok(bytes > 0)
    }

    /// Makes the file whole, if that leaves as much room again. Hold the write lock.
    pub(super) fn restore(&self) -> Result<(), Cause> {
        let mut spare = Spare::find(self.0.clone(), BYTES);
        if spare.is_present() {
            return Ok(());
        }
        // A failed restore would remove what is left.
        if let Ok(left) = self.0.metadata() {
            self.probe(2 * BYTES - left.len().min(BYTES))?;
        }
        Ok(spare.restore()?)
    }

    /// Tests that the disk takes this many bytes.
    fn probe(&self, bytes: u64) -> Result<(), Cause> {
        let mut file = tempfile::tempfile_in(self.0.parent().unwrap_or(&self.0))?;
        // A file system could compress zeros.
        let mut chunk = vec![0; STEP_BYTES as usize];
        getrandom::fill(&mut chunk).ok();
        (0..bytes.div_ceil(STEP_BYTES)).try_for_each(|_| file.write_all(&chunk))?;
        Ok(file.sync_data()?)
    }
}
