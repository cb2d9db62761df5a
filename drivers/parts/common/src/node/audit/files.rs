//! Lets the check of exported, signed messages (`tidings verify`) read several files as one, and
//! maps the line of an error back to its file.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use tidings_json::VerifyError;
use tidings_text::Reader;

use super::AuditError;
use crate::formats::parse::counted;

/// Several files, of which one is open at a time.
#[derive(Debug)]
pub struct Files<'a, R> {
    paths: &'a [PathBuf],
    open: fn(&Path) -> io::Result<R>,
    current: Option<Reader<R>>,
    /// The number of lines before each file that has been reached.
    starts: Vec<u64>,
    lines: u64,
}

impl<'a, R: Read> Files<'a, R> {
    pub fn new(paths: &'a [PathBuf], open: fn(&Path) -> io::Result<R>) -> Self {
        Self {
            paths,
            open,
            current: None,
            starts: Vec::new(),
            lines: 0,
        }
    }

    /// Opens the next file, if one is left. A call before the first read reports a wrong path
    /// before any wait for the network.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open_next(&mut self) -> io::Result<()> {
        if let Some(path) = self.paths.get(self.starts.len()) {
            self.starts.push(self.lines);
            self.current = Some(Reader::new((self.open)(path)?));
        }
        Ok(())
    }

    /// Returns the file that has caused an error, if it was only one. The error's line then counts
    /// from the start of that file.
    pub fn locate(&self, error: &mut AuditError) -> Option<&'a Path> {
        let index = match error {
            AuditError::Verify(VerifyError::Line { line, .. }) | AuditError::Key(line, _) => {
                let index = self.starts.iter().rposition(|start| start < line)?;
                *line -= self.starts[index];
                index
            }
            AuditError::Verify(VerifyError::Read(_)) => self.starts.len().checked_sub(1)?,
            _ => return None,
        };
        Some(&self.paths[index])
    }

    /// Names the result of [`locate`](Self::locate) for a message.
    pub fn name(&self, located: Option<&Path>) -> String {
        match (located, self.paths) {
            (Some(path), _) => path.display().to_string(),
            (None, [path]) => path.display().to_string(),
            (None, all) => format!("the export in {}", counted(all.len() as u64, "file")),
        }
    }
}

impl<R: Read> Read for Files<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.is_none() {
            self.open_next()?;
        }
        let Some(file) = self.current.as_mut().filter(|_| !buffer.is_empty()) else {
            return Ok(0);
        };
        let mut length = file.read(buffer)?;
        if length == 0 {
            self.current = None;
            // The last line of a file may lack its line feed.
            if self.starts.len() < self.paths.len() {
                (buffer[0], length) = (b'\n', 1);
            }
        }
        if self.starts.len() < self.paths.len() {
            let ends = buffer[..length].iter().filter(|byte| **byte == b'\n');
            self.lines += ends.count() as u64;
        }
        Ok(length)
    }
}
