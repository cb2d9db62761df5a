//! Recognises an empty log that has taken the place of a lost one. The station would otherwise tell
//! its readers that an empty history is complete.
//!
//! The evidence must outlive the data folder, so it is beside the station's key, in `KEY.logs`.
//! Each line has a realm's id, a space, and the id of the log that the station last had for it. A
//! log is a replacement if it has another id and has never had an entry. One with entries is a
//! backup, which has its own mark, or was moved here on purpose.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tidings::RealmId;

use super::LogStore;
use crate::{StateFile, StateFileError};

impl LogStore {
    /// Gives readers a gap if this log is the empty replacement of one that the station has lost.
    ///
    /// Call it at each start, before you pass the store to `keep`. `key_file` holds the station's
    /// key, and should be outside the data folder. The store lists the station's logs beside it, in
    /// `KEY_FILE.logs`. If it cannot write there, the station works, but does not notice a loss.
    pub fn detect_loss(&mut self, key_file: &Path) {
        let is_empty = self.log.disk.meta.last == 0;
        // Only an empty log can hide a loss, so the other starts of a read-only key stay quiet.
        if let Some(list) = list_file(key_file)
            && let Err(error) = self.compare_with(&list, key_file)
            && is_empty
        {
            tracing::warn!(
                target: "tidings",
                "readers get no gap if this station loses its log, because it cannot use {}: {error}",
                list.display(),
            );
        }
    }

    fn compare_with(&mut self, list: &Path, key_file: &Path) -> Result<(), StateFileError> {
        let (mut logs, meta) = (read(list)?, self.log.disk.meta);
        let id = meta.id.to_string();
        match logs.insert(meta.realm, id.clone()) {
            Some(earlier) if earlier == id => {}
            // The list stays as it is, so that a start which fails does not use up the evidence.
            Some(_) if meta.last == 0 => {
                self.mark_as_copy("replaces a log that this station no longer has");
            }
            _ => {
                let lines = logs.iter().map(|(realm, id)| format!("{realm} {id}\n"));
                StateFile::new(list)?.replace_in_parts(lines)?;
                StateFile::copy_owner(key_file, list).ok();
            }
        }
        Ok(())
    }
}

/// Whether the station with this key has had a log of `realm`.
pub fn has_kept(key_file: &Path, realm: RealmId) -> bool {
    let logs = list_file(key_file).and_then(|list| read(&list).ok());
    logs.is_some_and(|logs| logs.contains_key(&realm))
}

/// `None` if the key comes from a pipe or a device.
fn list_file(key_file: &Path) -> Option<PathBuf> {
    match StateFile::new(key_file) {
        Ok(key) if key.path().is_file() => Some(key.path().with_added_extension("logs")),
        _ => None,
    }
}

/// Skips the lines that it cannot parse.
fn read(list: &Path) -> io::Result<BTreeMap<RealmId, String>> {
    let bytes = match fs::read(list) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    let parse = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.parse().ok()?, words.next()?.to_owned()))
    };
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.lines().filter_map(parse).collect())
}
