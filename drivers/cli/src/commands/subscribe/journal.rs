//! Lets the next run of `tidings sub --resume` complete a write that was cut short, so that a
//! killed process leaves no partial message in its output file.
//!
//! Before each write to an output file, `sub` copies the bytes and their offset to the file
//! `POSITIONS.writing`. If the output later ends with the first part of those bytes, the next run
//! appends the rest. It never removes anything, because other programs may write to the file too.
//!
//! The journal is not synced, so it survives a killed process but not always a power cut. It holds
//! [`FORM`], the CRC-32 of the entry, and the entry: the offset, the number of bytes, and the
//! bytes. The CRC has four bytes and the other numbers eight, all in big-endian order.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use crate::terminal::stderr::log;

const FORM: &[u8] = b"tidings-writing-v1\n";

/// The journal of a run. Dropping it removes its file, unless a write is unfinished.
#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    file: File,
    is_unfinished: bool,
}

impl Journal {
    /// Repairs the end of `output`, and starts a new journal. The caller holds the lock of
    /// `positions`. Returns `None` if the journal cannot be created.
    pub(super) fn start(
        positions: &Path,
        output: &File,
        has_lines: bool,
    ) -> io::Result<Option<Self>> {
        let path = positions.with_added_extension("writing");
        let left = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(read.unwrap_or_default()),
        };
        if let Some(left) = left {
            repair(output, Entry::decode(&left), has_lines)?;
            fs::remove_file(&path).ok();
        }
        let mut options = File::options();
        // The journal holds opened facts, and the output may be more private than its folder.
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        match options.write(true).create_new(true).open(&path) {
            Ok(file) => Ok(Some(Self {
                path,
                file,
                is_unfinished: false,
            })),
            Err(error) => {
                log(format_args!(
                    "warning: cannot create {}: {error}. a killed run can leave a partial line; make that folder writable",
                    path.display()
                ));
                Ok(None)
            }
        }
    }

    /// Records that `bytes` are about to be written at `offset`.
    pub(super) fn begin(&mut self, offset: u64, bytes: &[u8]) {
        self.is_unfinished = true;
        let encoded = Entry { offset, bytes }.encode();
        // The output matters more than its journal, and the next run ignores a damaged entry.
        let rewound = self.file.rewind();
        rewound.and_then(|()| self.file.write_all(&encoded)).ok();
    }

    /// Records that the write has succeeded.
    pub(super) fn end(&mut self) {
        self.is_unfinished = false;
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        if !self.is_unfinished {
            fs::remove_file(&self.path).ok();
        }
    }
}

/// Completes the last write of a run that did not end normally.
fn repair(output: &File, entry: Option<Entry>, has_lines: bool) -> io::Result<()> {
    let length = output.metadata()?.len();
    let split = entry.and_then(|entry| entry.split_at(length));
    // Where the output cannot be read, its length is the only sign of a partial line.
    let ends_in_mid_line =
        || ends_with(length, b"\n").map_or_else(|_| split.is_some(), |ends| !ends);
    if let Some((written, rest)) = split
        && ends_with(length, written).unwrap_or(false)
    {
        append(output, length, rest)?;
        log("completed the last write of the previous run");
    } else if has_lines && length > 0 && ends_in_mid_line() {
        append(output, length, b"\n")?;
        log(format_args!(
            "warning: standard output may end in a partial line, at byte {length}. a line break now follows it; check that line"
        ));
    } else if !has_lines && split.is_some() {
        log(format_args!(
            "warning: standard output may end in a partial fact, at byte {length}. check the bytes before that offset"
        ));
    }
    Ok(())
}

/// Whether the first `length` bytes of standard output end with `bytes`. A shell opens it only for
/// writing, so this opens it again, which works on Linux.
fn ends_with(length: u64, bytes: &[u8]) -> io::Result<bool> {
    if !cfg!(target_os = "linux") {
        return Err(ErrorKind::Unsupported.into());
    }
    let mut file = File::open("/proc/self/fd/1")?;
    let mut found = vec![0; bytes.len()];
    file.seek(SeekFrom::Start(length.saturating_sub(bytes.len() as u64)))?;
    file.read_exact(&mut found)?;
    Ok(found == bytes)
}

fn append(mut output: &File, length: u64, bytes: &[u8]) -> io::Result<()> {
    // The file may not be in append mode.
    let position = output.stream_position()?;
    output.seek(SeekFrom::End(0))?;
    output.write_all(bytes)?;
    if position < length {
        output.seek(SeekFrom::Start(position))?;
    }
    sync(output)
}

/// Makes the output durable.
pub(super) fn sync(file: &File) -> io::Result<()> {
    file.sync_data().or_else(|error| match error.kind() {
        // Some file systems cannot sync.
        io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}

/// One write to the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry<'a> {
    pub(crate) offset: u64,
    pub(crate) bytes: &'a [u8],
}

impl<'a> Entry<'a> {
    pub(crate) fn encode(self) -> Vec<u8> {
        let length = (self.bytes.len() as u64).to_be_bytes();
        let entry = [&self.offset.to_be_bytes(), &length, self.bytes].concat();
        [FORM, &crc32fast::hash(&entry).to_be_bytes(), &entry].concat()
    }

    /// Ignores what a longer, earlier entry has left after this one.
    pub(crate) fn decode(journal: &'a [u8]) -> Option<Self> {
        let (crc, entry) = journal.strip_prefix(FORM)?.split_first_chunk()?;
        let (offset, rest) = entry.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (bytes, stale) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        let offset = u64::from_be_bytes(*offset);
        (crc32fast::hash(&entry[..entry.len() - stale.len()]) == u32::from_be_bytes(*crc))
            .then_some(Self { offset, bytes })
    }

    /// The bytes before and after the offset `length`, if it lies inside this write.
    fn split_at(self, length: u64) -> Option<(&'a [u8], &'a [u8])> {
        let written = length.checked_sub(self.offset)?.try_into().ok()?;
        let split = self.bytes.split_at_checked(written);
        split.filter(|(written, rest)| !written.is_empty() && !rest.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_used_only_if_it_is_intact() {
        let entry = Entry {
            offset: 7,
            bytes: b"one\ntwo\n",
        };
        let encoded = entry.encode();
        let with_stale_end = [&encoded[..], b"three\n"].concat();
        assert_eq!(Entry::decode(&with_stale_end), Some(entry));
        for at in 0..encoded.len() {
            let mut damaged = with_stale_end.clone();
            damaged[at] ^= 1;
            assert_eq!(Entry::decode(&damaged), None, "{at}");
            assert_eq!(Entry::decode(&encoded[..at]), None, "{at}");
        }
    }
}
