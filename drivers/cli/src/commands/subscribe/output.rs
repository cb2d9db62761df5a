//! Writes the standard output of `tidings sub` on a thread, so that a slow reader cannot block
//! signals. It also tracks how much that reader has taken, so that `--resume` skips nothing unread.
//!
//! Offsets count the bytes of this run. Output is first *produced*, then *written* to the operating
//! system, then *consumed*. The last two differ only for a pipe.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::journal::{Journal, sync};
use crate::terminal::blocking::Blocking;
use crate::terminal::exit::{Failure, write_failure};

/// The buffer size at which the caller should stop producing and flush.
const BUFFER_BYTES: usize = 32 << 10;
/// Linux writes this many bytes to a pipe either completely or not at all.
const ATOMIC_PIPE_WRITE: usize = 4096;
/// The first and the longest pause between two looks at a pipe, which has no event for being read.
const FIRST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(16);
/// The most that a pipe holds on macOS and the BSDs, in bytes.
#[cfg(unix)]
const PIPE_CAPACITY: u64 = 64 << 10;

/// The kind of object behind standard output.
#[derive(Debug)]
enum Target {
    File(Arc<File>),
    #[cfg(unix)]
    Pipe,
    /// A pipe whose writer cannot ask how much is unread. Only Linux answers `FIONREAD` there.
    #[cfg(unix)]
    OpaquePipe,
    Other,
}

impl Target {
    fn detect() -> io::Result<Self> {
        #[cfg(unix)]
        let handle = std::os::fd::AsFd::as_fd(&io::stdout()).try_clone_to_owned()?;
        #[cfg(windows)]
        let handle =
            std::os::windows::io::AsHandle::as_handle(&io::stdout()).try_clone_to_owned()?;
        let file = File::from(handle);
        Ok(match file.metadata()?.file_type() {
            kind if kind.is_file() => Self::File(Arc::new(file)),
            #[cfg(unix)]
            kind if std::os::unix::fs::FileTypeExt::is_fifo(&kind) => {
                match cfg!(any(target_os = "linux", target_os = "android")) {
                    true => Self::Pipe,
                    false => Self::OpaquePipe,
                }
            }
            _ => Self::Other,
        })
    }

    /// A lower bound on how many of the `written` bytes the reader has taken.
    fn consumed(&self, written: u64) -> u64 {
        written.saturating_sub(match self {
            #[cfg(unix)]
            Self::Pipe => rustix::io::ioctl_fionread(io::stdout()).unwrap_or(0),
            #[cfg(unix)]
            Self::OpaquePipe => PIPE_CAPACITY,
            _ => 0,
        })
    }
}

/// Standard output before the run writes to it.
#[derive(Debug)]
pub(super) struct Prepared {
    target: Target,
    journal: Option<Journal>,
    has_lines: bool,
}

impl Prepared {
    /// Completes what the previous run with these `positions` has left unfinished. `has_lines`
    /// says whether each fact ends with a line break.
    pub(super) fn new(positions: Option<&Path>, has_lines: bool) -> Result<Self, Failure> {
        let target = Target::detect().unwrap_or(Target::Other);
        let journal = match (&target, positions) {
            (Target::File(file), Some(positions)) => Journal::start(positions, file, has_lines),
            _ => Ok(None),
        };
        Ok(Self {
            target,
            journal: journal.map_err(|error| write_failure(&error))?,
            has_lines,
        })
    }
}

/// A buffer and the thread that writes it. At most two further buffers are in flight.
#[derive(Debug)]
pub(crate) struct Output {
    buffer: Vec<u8>,
    sender: mpsc::Sender<Vec<u8>>,
    writer: JoinHandle<io::Result<()>>,
    target: Target,
    /// Bytes passed to the thread.
    flushed: u64,
    written: watch::Receiver<u64>,
}

impl Output {
    pub(super) fn start(prepared: Prepared) -> Self {
        let Prepared {
            target,
            journal,
            has_lines,
        } = prepared;
        let (sender, receiver) = mpsc::channel(1);
        let (counter, written) = watch::channel(0);
        let writer = match &target {
            Target::File(file) => {
                let file = Arc::clone(file);
                std::thread::spawn(move || {
                    write_file(receiver, &file, journal, has_lines, &counter)
                })
            }
            _ => std::thread::spawn(move || write_stream(receiver, &counter)),
        };
        Self {
            buffer: Vec::new(),
            sender,
            writer,
            target,
            flushed: 0,
            written,
        }
    }

    /// The buffer to append output to.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.buffer.len() >= BUFFER_BYTES
    }

    /// Whether the output is a regular file, which has no reader that could stall.
    pub(crate) fn is_file(&self) -> bool {
        matches!(self.target, Target::File(_))
    }

    /// Passes the buffer to the thread once it has room. Returns false if a write has failed.
    /// Cancel safe.
    pub(crate) async fn flush(&mut self) -> bool {
        let Ok(permit) = self.sender.reserve().await else {
            return false;
        };
        self.flushed += self.buffer.len() as u64;
        permit.send(std::mem::take(&mut self.buffer));
        true
    }

    /// Like [`Self::flush`], but then also waits until [`Self::taken`] has reached `offset`.
    pub(crate) async fn flush_until(&mut self, offset: Option<u64>) -> bool {
        if !self.is_empty() && !self.flush().await {
            return false;
        }
        let Some(offset) = offset else { return true };
        if self.written.wait_for(|end| *end >= offset).await.is_err() {
            return false;
        }
        let mut pause = FIRST_PAUSE;
        while self.taken() < offset {
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
        true
    }

    pub(crate) fn produced(&self) -> u64 {
        self.flushed + self.buffer.len() as u64
    }

    pub(crate) fn written(&self) -> u64 {
        *self.written.borrow()
    }

    /// A lower bound on the bytes that the reader has taken. It also holds after the reader exits.
    pub(crate) fn consumed(&self) -> u64 {
        // In this order, a concurrent write can only make the result too low.
        self.target.consumed(self.written())
    }

    /// The consumed bytes if the system shows those, and otherwise the written ones.
    pub(crate) fn taken(&self) -> u64 {
        match self.sees_reader() {
            true => self.consumed(),
            false => self.written(),
        }
    }

    /// Whether [`Self::consumed`] reaches the written bytes once the reader has taken them.
    fn sees_reader(&self) -> bool {
        match self.target {
            #[cfg(unix)]
            Target::OpaquePipe => false,
            _ => true,
        }
    }

    /// Makes the written bytes durable, if the output is a file.
    pub(crate) fn sync(&self) -> io::Result<()> {
        match &self.target {
            Target::File(file) => sync(file),
            _ => Ok(()),
        }
    }

    /// Whether a write has failed or the reader has exited.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed() || reader_has_exited()
    }

    /// Returns the error of a failed write. Does not wait for a blocked pipe.
    pub(crate) fn close(self) -> io::Result<()> {
        if !self.sender.is_closed() && !self.is_file() {
            return Ok(());
        }
        drop(self.sender);
        self.writer
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("the writer panicked")))
    }
}

/// Appends each buffer to a file. If a write fails, the file keeps its whole lines.
fn write_file(
    mut buffers: mpsc::Receiver<Vec<u8>>,
    file: &File,
    mut journal: Option<Journal>,
    has_lines: bool,
    written: &watch::Sender<u64>,
) -> io::Result<()> {
    while let Some(buffer) = buffers.blocking_recv() {
        let start = file.metadata()?.len();
        if let Some(journal) = &mut journal {
            journal.begin(start, &buffer);
        }
        let mut rest = &buffer[..];
        // Unlike `write_all`, this shows how much a failed write has taken.
        if let Err(error) = write_from(file, &mut rest) {
            let taken = &buffer[..buffer.len() - rest.len()];
            if has_lines {
                remove_partial_line(file, start, taken).ok();
            }
            return Err(error);
        }
        if let Some(journal) = &mut journal {
            journal.end();
        }
        written.send_modify(|end| *end += buffer.len() as u64);
    }
    Ok(())
}

/// Writes `rest`, and advances it past the bytes that were written.
fn write_from(file: &File, rest: &mut &[u8]) -> io::Result<()> {
    while !rest.is_empty() {
        match Blocking(file).write(rest)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            length => *rest = &rest[length..],
        }
    }
    Ok(())
}

/// Removes the partial line at the end of `taken`, which this run has just written at `start`.
/// Does nothing if another writer has changed the file's length in the meantime.
fn remove_partial_line(mut file: &File, start: u64, taken: &[u8]) -> io::Result<()> {
    let whole = whole_lines(taken).unwrap_or(0);
    let end = start + taken.len() as u64;
    if whole < taken.len() && file.stream_position()? == end && file.metadata()?.len() == end {
        file.set_len(start + whole as u64)?;
        file.seek(SeekFrom::End(0))?;
    }
    Ok(())
}

/// The length of `bytes` up to and including the last line break.
fn whole_lines(bytes: &[u8]) -> Option<usize> {
    bytes
        .iter()
        .rposition(|byte| *byte == b'\n')
        .map(|at| at + 1)
}

/// Writes whole lines of up to [`ATOMIC_PIPE_WRITE`] bytes at a time. A run that ends while the
/// pipe is full then leaves no partial line in it, unless the line is longer than that.
fn write_stream(
    mut buffers: mpsc::Receiver<Vec<u8>>,
    written: &watch::Sender<u64>,
) -> io::Result<()> {
    let mut out = Blocking(io::stdout().lock());
    while let Some(buffer) = buffers.blocking_recv() {
        let mut rest = &buffer[..];
        while !rest.is_empty() {
            let window = &rest[..rest.len().min(ATOMIC_PIPE_WRITE)];
            let length = whole_lines(window).unwrap_or(window.len());
            out.write_all(&rest[..length])?;
            out.flush()?;
            written.send_modify(|end| *end += length as u64);
            rest = &rest[length..];
        }
    }
    Ok(())
}

#[cfg(unix)]
fn reader_has_exited() -> bool {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    let stdout = io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled[0]
            .revents()
            .intersects(PollFlags::ERR | PollFlags::HUP)
}

#[cfg(not(unix))]
fn reader_has_exited() -> bool {
    false
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn output_that_an_opaque_pipe_may_hold_is_not_consumed() {
        let consumed = [1, 65_536, 70_000].map(|written| Target::OpaquePipe.consumed(written));
        assert_eq!(consumed, [0, 0, 4_464]);
    }
}
