//! Lets a node's Rust thread wake a waiting Python call without taking the GIL. A blocked thread is
//! unparked, and an event loop watches a socket that becomes readable.

use std::io::{Read, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::thread::Thread;
use std::time::Duration;

use pyo3::prelude::*;

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Passes on the waker that ends this thread's [`park`].
pub(crate) fn with_thread_waker<R>(call: impl FnOnce(&Waker) -> R) -> R {
    thread_local! {
        static WAKER: Waker = Arc::new(Unpark(std::thread::current())).into();
    }
    WAKER.with(call)
}

/// Sleeps without the GIL until this thread is woken, or for `seconds`.
#[pyfunction]
pub(crate) fn park(py: Python<'_>, seconds: f64) {
    let timeout = Duration::try_from_secs_f64(seconds).unwrap_or_default();
    py.detach(|| std::thread::park_timeout(timeout));
}

/// Both ends live as long as any waker, so a write never raises `SIGPIPE`.
struct SocketPair {
    reader: UnixStream,
    writer: UnixStream,
}

impl Wake for SocketPair {
    fn wake(self: Arc<Self>) {
        // A full socket is readable already.
        (&self.writer).write_all(&[0]).ok();
    }
}

/// A socket that becomes readable when it is woken.
#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct SocketWaker {
    sockets: Arc<SocketPair>,
    pub(crate) waker: Waker,
}

#[pymethods]
impl SocketWaker {
    #[new]
    fn new() -> PyResult<Self> {
        let (reader, writer) = UnixStream::pair()?;
        reader.set_nonblocking(true)?;
        writer.set_nonblocking(true)?;
        let sockets = Arc::new(SocketPair { reader, writer });
        let waker = Arc::clone(&sockets).into();
        Ok(Self { sockets, waker })
    }

    fn fileno(&self) -> RawFd {
        self.sockets.reader.as_raw_fd()
    }

    /// Consumes the wake-ups.
    fn clear(&self) {
        let (mut socket, mut buffer) = (&self.sockets.reader, [0; 256]);
        while socket
            .read(&mut buffer)
            .is_ok_and(|count| count == buffer.len())
        {}
    }
}
