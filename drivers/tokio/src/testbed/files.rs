//! Notices position files and outboxes that are older than the bed.
//!
//! Each bed starts with empty stations, so such a file refers to publications that never existed
//! here. A test may want that, so the bed only names the file when the test fails.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The real files and folders that the nodes of one bed have used.
#[derive(Debug, Default)]
pub(super) struct Files {
    used: BTreeSet<PathBuf>,
    /// One warning for each that had content before its first use.
    warnings: Vec<String>,
}

impl Files {
    /// Records that a node opens `path`, and warns if an earlier run has left its content.
    pub(super) fn handle_use(&mut self, path: &Path, has_content: bool) {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        if self.used.insert(path.clone()) && has_content {
            let warning = format!(
                "{path:?} was not written on this bed, so an earlier run of the test may have left it; keep the test's files in a temporary folder"
            );
            // A reader's error may end the test before its check.
            eprintln!("tidings: {warning}");
            self.warnings.push(warning);
        }
    }

    pub(super) fn warnings(&self) -> &[String] {
        &self.warnings
    }
}
