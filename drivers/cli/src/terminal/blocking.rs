//! Blocking I/O on standard streams that the parent process left in non-blocking mode.
//!
//! The mode is shared with the parent, so the command waits for readiness instead of changing it.

use std::io::{self, Read, Write};
#[cfg(unix)]
use std::os::fd::AsFd as Stream;
#[cfg(windows)]
use std::os::windows::io::AsHandle as Stream;

/// A stream that waits where the inner stream returns `WouldBlock`.
#[derive(Debug)]
pub(crate) struct Blocking<S>(pub(crate) S);

#[derive(Clone, Copy)]
enum Interest {
    Read,
    Write,
}

impl<S: Stream> Blocking<S> {
    fn retry<T>(
        &mut self,
        interest: Interest,
        mut call: impl FnMut(&mut S) -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            match call(&mut self.0) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => wait(&self.0, interest)?,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }
}

impl<S: Stream + Read> Read for Blocking<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.retry(Interest::Read, |stream| stream.read(buffer))
    }
}

impl<S: Stream + Write> Write for Blocking<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry(Interest::Write, |stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.retry(Interest::Write, S::flush)
    }
}

#[cfg(unix)]
fn wait(stream: &impl Stream, interest: Interest) -> io::Result<()> {
    use rustix::event::{PollFd, PollFlags, poll};
    let flags = match interest {
        Interest::Read => PollFlags::IN,
        Interest::Write => PollFlags::OUT,
    };
    rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(stream, flags)], None))?;
    Ok(())
}

#[cfg(windows)]
fn wait(_: &impl Stream, _: Interest) -> io::Result<()> {
    std::thread::sleep(std::time::Duration::from_millis(10));
    Ok(())
}

/// Whether a write to `stream` would block now. Where that is unknown, the answer is yes.
pub(crate) fn is_full(stream: &impl Stream) -> bool {
    #[cfg(unix)]
    {
        use rustix::event::{PollFd, PollFlags, Timespec, poll};
        poll(
            &mut [PollFd::new(stream, PollFlags::OUT)],
            Some(&Timespec::default()),
        ) == Ok(0)
    }
    #[cfg(windows)]
    {
        let _ = stream;
        true
    }
}
