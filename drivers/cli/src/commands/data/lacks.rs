//! Writes and reads `backup-lacks.txt`, which says what a backup could not download from the
//! *backbone*, the station's storage in NATS JetStream. `tidings data check` and `upload` read it
//! to recognise an incomplete backup.
//!
//! Such a copy still has the folder's keys, so the backup leaves it in place, although it exits
//! with 1. But it may also have a log and records from before the move to the backbone, which must
//! not pass for the present ones.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use tidings_store::StateFile;

use crate::files::textfile;
use crate::terminal::exit::Failure;

pub(super) const FILE: &str = "backup-lacks.txt";
const MAX_BYTES: u64 = 1 << 20;

/// Records what a copy lacks. A complete copy loses the file that came with the folder.
pub(crate) fn record(copy: &Path, lacks: &[String]) -> Result<(), Failure> {
    let file = copy.join(FILE);
    let failed = |why: String| Failure::usage(format!("cannot write {}: {why}", file.display()));
    if lacks.is_empty() {
        return match fs::remove_file(&file) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(failed(error.to_string())),
            _ => Ok(()),
        };
    }
    let text = lacks.join("\n") + "\n";
    let written = StateFile::new(&file).and_then(|state| state.replace(text.as_bytes()));
    written.map_err(|error| failed(error.to_string()))
}

/// What a copy lacks, if anything.
pub(super) fn of(copy: &Path) -> Option<String> {
    match textfile::read(&copy.join(FILE), MAX_BYTES) {
        Ok(text) => Some(Vec::from_iter(text.lines()).join(", and ")),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => Some(format!("what {FILE} lists: {}", textfile::describe(&error))),
    }
}
