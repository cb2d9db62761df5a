//! Adapts a mio socket to the shared transport.
//!
//! mio reports only that a socket has become ready, and a link reads just once before others have
//! their turn. The socket therefore remembers its readiness, which also saves the system calls that
//! could only return `WouldBlock`.

use std::io::{self, ErrorKind, IoSlice, Read};
use std::net::{Shutdown, SocketAddr};

use mio::event::Event;
use mio::net::TcpStream;
use tidings_common::{Socket, tcp};

/// A socket that remembers edge-triggered readiness until a call returns `WouldBlock`.
#[derive(Debug)]
pub(crate) struct EdgeTriggered {
    stream: TcpStream,
    connected: bool,
    readable: bool,
    writable: bool,
}

impl EdgeTriggered {
    /// Wraps an accepted or a connecting stream. The latter is not used before its first event.
    pub(crate) fn new(stream: TcpStream, connected: bool) -> Self {
        Self {
            stream,
            connected,
            readable: connected,
            writable: connected,
        }
    }

    pub(crate) fn handle_event(&mut self, event: &Event) {
        self.readable |= event.is_readable() || event.is_read_closed() || event.is_error();
        self.writable |= event.is_writable() || event.is_write_closed() || event.is_error();
    }
}

impl Socket for EdgeTriggered {
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let stream = &mut self.stream;
        edge(&mut self.readable, || stream.read(into))
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let stream = &self.stream;
        // On Windows, mio reports the next edge only if it has seen a call that would block.
        edge(&mut self.writable, || {
            stream.try_io(|| tcp::send(stream, slices))
        })
    }

    fn assume_writable(&mut self) {
        self.writable |= self.connected;
    }

    fn remote_address(&self) -> Option<SocketAddr> {
        self.connected.then(|| self.stream.peer_addr().ok())?
    }

    fn shut(&mut self) -> io::Result<()> {
        self.stream.shutdown(Shutdown::Write)
    }

    fn abandon(&mut self) {
        tcp::abandon(&self.stream);
    }

    fn is_connected(&mut self) -> io::Result<bool> {
        if !self.connected {
            // mio requires this order. On Windows, `peer_addr` succeeds while the attempt runs.
            if !self.writable {
                return Ok(false);
            }
            if let Some(error) = self.stream.take_error()? {
                return Err(error);
            }
            match self.stream.peer_addr() {
                Ok(_) => self.connected = true,
                Err(error) if is_connecting(&error) => {
                    self.writable = false;
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        // Frames are already batched, so Nagle's algorithm would only add delay.
        self.stream.set_nodelay(true)?;
        Ok(true)
    }
}

/// Whether an error of `peer_addr` means that the connection attempt is still running.
fn is_connecting(error: &io::Error) -> bool {
    #[cfg(unix)]
    if error.raw_os_error() == Some(libc::EINPROGRESS) {
        return true;
    }
    error.kind() == ErrorKind::NotConnected
}

/// Runs `call` if the socket is ready, and clears readiness on `WouldBlock`.
fn edge(ready: &mut bool, call: impl FnOnce() -> io::Result<usize>) -> io::Result<usize> {
    if !*ready {
        return Err(ErrorKind::WouldBlock.into());
    }
    let result = call();
    let error = result.as_ref().err().map(io::Error::kind);
    *ready = error != Some(ErrorKind::WouldBlock);
    result
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_connection_in_progress_has_not_failed() {
        let codes = [libc::EINPROGRESS, libc::ENOTCONN, libc::ECONNREFUSED];
        let connecting = codes.map(|code| is_connecting(&io::Error::from_raw_os_error(code)));
        assert_eq!(connecting, [true, true, false]);
    }
}
