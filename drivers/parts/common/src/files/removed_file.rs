//! The file that lists the nodes to which a distributor (key server) gives no decryption keys, so
//! that a removal survives a restart.
//!
//! The distributor's error type is here too, because most of its causes concern this file.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::PathBuf;
use std::time::Duration;

use tidings::{ConfigError, NodeId};
use tidings_store::{StateFile, StateFileError};
use tidings_text::{Reader, line_without_mark};

/// The first line. It also keeps an emptied file from restoring every node.
const HEADER: &str = "tidings-removed-v1";
const MAX_BYTES: usize = 16 << 20;
const LOCK_WAIT: Duration = Duration::from_secs(5);

/// A distributor's removed set on disk.
///
/// After the line `tidings-removed-v1`, each line holds one node id. `#` starts a comment. Changes
/// are atomic, keep the comments, and may come from several processes. All methods block.
#[derive(Clone, Debug)]
pub struct RemovedFile {
    path: PathBuf,
}

impl RemovedFile {
    /// Names the file without opening it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }

    /// The folder beside this file in which a node's distributor stores its keys by default.
    /// Several distributors may share the file, so the name has the start of the node's id.
    #[cfg(feature = "files")]
    pub(crate) fn data_folder(&self, node: NodeId) -> PathBuf {
        let id = node.to_string();
        self.path.with_added_extension(format!("{id:.16}.data"))
    }

    /// Creates the file with no nodes unless it exists. Returns whether it was created.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn create(&self) -> Result<bool, DistributorError> {
        let file = StateFile::new(&self.path)?;
        // An existing file needs no lock, so its folder may be read-only.
        if self.path.exists() {
            return Ok(false);
        }
        let _lock = file.lock(LOCK_WAIT)?;
        let missing = !self.path.exists();
        if missing {
            file.replace(format!("{HEADER}\n").as_bytes())?;
        }
        Ok(missing)
    }

    /// Reads the removed nodes.
    ///
    /// # Errors
    /// The file is missing, unreadable or malformed.
    pub fn read(&self) -> Result<BTreeSet<NodeId>, DistributorError> {
        parse(&self.content()?)
    }

    /// Adds a node to the file or deletes it. Returns whether that changed the file.
    ///
    /// # Errors
    /// The file cannot be read or replaced. It is then unchanged.
    pub fn set(&self, node: NodeId, removed: bool) -> Result<bool, DistributorError> {
        let file = StateFile::new(&self.path)?;
        let _lock = file.lock(LOCK_WAIT)?;
        let old = self.content()?;
        if parse(&old)?.contains(&node) == removed {
            return Ok(false);
        }
        let others = lines(&old).filter(|(_, entry)| NodeId::from_hex(entry) != Ok(node));
        let mut new: Vec<u8> = others.flat_map(|(line, _)| line).copied().collect();
        if removed {
            let separator = if new.ends_with(b"\n") { "" } else { "\n" };
            new.extend(format!("{separator}{node}\n").bytes());
        }
        file.replace(&within_limit(new)?)?;
        Ok(true)
    }

    fn content(&self) -> Result<Vec<u8>, DistributorError> {
        let mut bytes = Vec::new();
        File::open(&self.path)
            .and_then(|file| {
                let mut text = Reader::new(file).take(MAX_BYTES as u64 + 1);
                text.read_to_end(&mut bytes)
            })
            .map_err(
                |error| match tidings_store::open_files::is_at_limit(&error) {
                    true => DistributorError::Write(error.into()),
                    false => DistributorError::Read(error.kind()),
                },
            )?;
        within_limit(bytes)
    }
}

impl From<StateFileError> for DistributorError {
    fn from(error: StateFileError) -> Self {
        Self::Write(error)
    }
}

fn within_limit(content: Vec<u8>) -> Result<Vec<u8>, DistributorError> {
    (content.len() <= MAX_BYTES)
        .then_some(content)
        .ok_or(DistributorError::TooLarge)
}

/// Each line, and its text without comment or padding. A comment may have any encoding.
fn lines(content: &[u8]) -> impl Iterator<Item = (&[u8], &str)> {
    // A lone CR ends a line too. Otherwise a comment could hide the ids after it.
    let ends_line = |a: &u8, b: &u8| *a == b'\n' || (*a == b'\r' && *b != b'\n');
    content.chunk_by(move |a, b| !ends_line(a, b)).map(|line| {
        let entry = line.split(|byte| *byte == b'#').next().unwrap_or_default();
        let entry = str::from_utf8(line_without_mark(entry));
        (line, entry.unwrap_or("\u{fffd}").trim())
    })
}

fn parse(content: &[u8]) -> Result<BTreeSet<NodeId>, DistributorError> {
    let entries = lines(content).map(|(_, entry)| entry).zip(1..);
    let mut entries = entries.filter(|(entry, _)| !entry.is_empty());
    if entries.next().is_none_or(|(entry, _)| entry != HEADER) {
        return Err(DistributorError::NoHeader);
    }
    entries
        .filter(|(entry, _)| *entry != HEADER)
        .map(|(entry, line)| NodeId::from_hex(entry).or(Err(DistributorError::BadLine(line))))
        .collect()
}

/// Why a distributor cannot start, or cannot use its [`RemovedFile`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DistributorError {
    /// The line with this number is not a node id.
    BadLine(usize),
    /// A setting is invalid.
    Config(ConfigError),
    /// The file does not begin with the name of its format.
    NoHeader,
    /// The file cannot be read.
    Read(ErrorKind),
    /// The key store cannot be read, or belongs to another distributor.
    #[cfg(feature = "files")]
    Store(crate::files::FileError),
    /// The file exceeds 16 MiB.
    TooLarge,
    /// The file cannot be locked or replaced, or too many files are open.
    Write(StateFileError),
}

impl DistributorError {
    /// The kind of the I/O error that has caused this one, if there is such a cause.
    pub fn io_kind(&self) -> Option<ErrorKind> {
        match self {
            Self::Read(kind) => Some(*kind),
            #[cfg(feature = "files")]
            Self::Store(error) => error.io_kind(),
            Self::Write(error) => error.io_kind(),
            _ => None,
        }
    }
}

impl fmt::Display for DistributorError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadLine(line) => write!(
                f,
                "line {line} is not a node id; write 64 hex digits, or start a comment with #"
            ),
            Self::Config(error) => error.fmt(f),
            Self::NoHeader => write!(
                f,
                "its first line is not {HEADER}; check that it is the right file, saved as UTF-8"
            ),
            Self::Read(ErrorKind::InvalidData) => {
                f.write_str("it begins as UTF-16, but does not end so; save it as UTF-8")
            }
            Self::Read(kind) => write!(f, "{kind}; check the path and its permissions"),
            #[cfg(feature = "files")]
            Self::Store(error) => error.fmt(f),
            Self::TooLarge => {
                f.write_str("it exceeds 16 MiB; delete the nodes whose grants have expired")
            }
            Self::Write(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for DistributorError {}
