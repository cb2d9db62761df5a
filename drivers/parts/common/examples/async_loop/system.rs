//! What the tasks need from their system: a clock, files, a socket that never blocks, and the work
//! for each item.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::LazyLock;

use async_io::{Async, Timer};
use futures_lite::{FutureExt, future};
use tidings::{Instant, Item, Now};
pub(crate) use tidings_common::endpoint::{Files, dial_failure};
use tidings_common::{Clock, timeouts};

pub(crate) use crate::print::report;

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::start);

pub(crate) fn now() -> Now {
    CLOCK.now()
}

/// Your application goes here. It may wait for any time, while the other tasks go on.
pub(crate) async fn process(item: Item) {
    crate::print::item(item);
}

#[derive(Default)]
pub(crate) struct Socket {
    stream: Option<Async<TcpStream>>,
    buffer: Vec<u8>,
}

impl Socket {
    pub(crate) async fn connect(&mut self, host: &str, port: u16) -> io::Result<()> {
        let mut attempt = Err(ErrorKind::NotFound.into());
        // The lookup of a name blocks the other tasks of this thread. An async resolver would not.
        for address in (host, port).to_socket_addrs()? {
            let timeout = async {
                Timer::after(timeouts::CONNECT).await;
                Err(ErrorKind::TimedOut.into())
            };
            attempt = Async::<TcpStream>::connect(address).or(timeout).await;
            if attempt.is_ok() {
                break;
            }
        }
        let stream = attempt?;
        stream.get_ref().set_nodelay(true)?;
        self.stream = Some(stream);
        Ok(())
    }

    /// Returns 0 if the socket is full.
    pub(crate) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        let stream = self.stream.as_ref().ok_or(ErrorKind::NotConnected)?;
        match stream.get_ref().write(bytes) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
            result => result,
        }
    }

    /// Returns no bytes if none have arrived, and an error at the end of the stream.
    pub(crate) fn read(&mut self) -> io::Result<&[u8]> {
        let stream = self.stream.as_ref().ok_or(ErrorKind::NotConnected)?;
        self.buffer.resize(16_384, 0);
        match stream.get_ref().read(&mut self.buffer) {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Ok(count) => Ok(&self.buffer[..count]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(&[]),
            Err(error) => Err(error),
        }
    }

    /// Sleeps until the deadline, until the socket is ready as requested, or until `work` ends.
    pub(crate) async fn wait(
        &self,
        deadline: Instant,
        to_read: bool,
        to_write: bool,
        work: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let readable = async {
            match &self.stream {
                Some(stream) if to_read => stream.readable().await,
                _ => future::pending().await,
            }
        };
        let writable = async {
            match &self.stream {
                Some(stream) if to_write => stream.writable().await,
                _ => future::pending().await,
            }
        };
        let timer = async { _ = Timer::after(CLOCK.until(deadline)).await };
        let other = async {
            work.or(timer).await;
            Ok(())
        };
        other.or(readable).or(writable).await
    }

    pub(crate) fn close(&mut self) {
        self.stream = None;
    }
}
