//! `LogStoreError`, which says why a station's message log cannot be opened, or cannot change the
//! topic filters whose newest messages it preserves. Its message names the file and the remedy.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::sqlite::failure::Cause;

pub(super) const DAMAGE_REMEDY: &str = "restore a backup, or move the file and its -wal file away \
    while the station is stopped, to start an empty log";

/// Why a [`LogStore`](crate::LogStore) cannot be opened, or cannot change its filters. The
/// message names the file and the remedy.
#[derive(Debug)]
pub struct LogStoreError {
    path: PathBuf,
    problem: Problem,
}

#[derive(Debug)]
enum Problem {
    File(Cause),
    Filter(&'static str),
}

impl LogStoreError {
    pub(super) fn new(path: &Path, cause: Cause) -> Self {
        Self {
            path: path.to_owned(),
            problem: Problem::File(cause),
        }
    }

    /// Whether the file's contents are the cause, and not its disk or another process.
    #[cfg(feature = "data")]
    pub(super) fn is_about_contents(&self) -> bool {
        use Cause::{Damaged, Foreign, NewerFormat, OtherOwner};
        matches!(
            self.problem,
            Problem::File(Damaged(_) | Foreign | NewerFormat(_) | OtherOwner(_))
        )
    }

    pub(super) fn unusable_filter(path: &Path, why: &'static str) -> Self {
        Self {
            path: path.to_owned(),
            problem: Problem::Filter(why),
        }
    }
}

impl fmt::Display for LogStoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        let cause = match &self.problem {
            Problem::File(cause) => cause,
            Problem::Filter(why) => return write!(f, "cannot add a filter to {path}: {why}"),
        };
        match cause {
            Cause::Damaged(cause) => write!(f, "{path} is damaged ({cause}). {DAMAGE_REMEDY}"),
            Cause::Foreign => write!(f, "{path} is not a tidings log. {DAMAGE_REMEDY}"),
            Cause::NewerFormat(format) => write!(
                f,
                "{path} has format {format}, which this release cannot read. use a newer release"
            ),
            Cause::OtherOwner(realm) => write!(
                f,
                "{path} is the log of another realm. rename it to {realm}.sqlite, or move it away"
            ),
            Cause::InUse => write!(
                f,
                "another process uses {path}. stop it, or give each station its own folder"
            ),
            Cause::TooManyOpenFiles => write!(
                f,
                "cannot open {path}: {}",
                crate::StateFileError::TooManyOpenFiles
            ),
            Cause::Full(cause) | Cause::Io(cause, _) => write!(
                f,
                "cannot open {path}: {cause}. check the path, its permissions, the disk and its \
                 free space"
            ),
        }
    }
}

impl core::error::Error for LogStoreError {}
