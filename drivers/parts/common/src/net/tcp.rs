//! Creates TCP sockets and writes to them, with the same options for all drivers.

use std::ffi::c_int;
use std::io::{self, ErrorKind, IoSlice};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, Type};
use tidings_store::open_files;

use crate::{StartError, timeouts};

/// The number of connections that the kernel queues until they are accepted.
const BACKLOG: i32 = 1024;
/// With its headers, such a segment fits the 1,400 bytes of most tunnels. It adds 0.3 % of bytes.
const SEGMENT: u32 = 1340;
/// With its headers, such a segment fits the 1,280 bytes that IPv6 demands of every path.
const SHORT_SEGMENT: u32 = 1220;

#[cfg(all(unix, not(target_vendor = "apple")))]
const SEND_FLAGS: c_int = libc::MSG_NOSIGNAL;
/// Windows has no `SIGPIPE`. On Apple's systems, socket2, mio and the standard library create each
/// socket with `SO_NOSIGPIPE`, and an accepted socket inherits that from its listener.
#[cfg(not(all(unix, not(target_vendor = "apple"))))]
const SEND_FLAGS: c_int = 0;

/// Creates an unconnected, non-blocking socket for the family of `address`. `buffers` is the
/// kernel's buffer size per direction, in bytes.
///
/// # Errors
/// The operating system's errors.
pub fn socket(address: SocketAddr, buffers: Option<u32>) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    if let Some(bytes) = buffers {
        socket.set_send_buffer_size(bytes as usize)?;
        socket.set_recv_buffer_size(bytes as usize)?;
    }
    Ok(socket.into())
}

/// Like [`socket`], for a node's dial whose TLS handshake may take `tls_timeout`.
///
/// Some tunnels drop full packets without telling their sender, and a TLS handshake has such
/// packets. On Linux, this therefore asks both sides for slightly shorter segments, and for still
/// shorter ones if `tls_timeout` has grown. Loopback keeps its long segments.
///
/// # Errors
/// The operating system's errors.
#[doc(hidden)]
pub fn dialling_socket(
    address: SocketAddr,
    buffers: Option<u32>,
    tls_timeout: Duration,
) -> io::Result<TcpStream> {
    let socket = Socket::from(socket(address, buffers)?);
    if !address.ip().to_canonical().is_loopback() {
        let has_grown = tls_timeout > timeouts::TLS_HANDSHAKE;
        limit_segments(&socket, if has_grown { SHORT_SEGMENT } else { SEGMENT });
    }
    Ok(socket.into())
}

/// A kernel that refuses this can still connect, so that is no error.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn limit_segments(socket: &Socket, bytes: u32) {
    socket.set_tcp_mss(bytes).ok();
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn limit_segments(_: &Socket, _: u32) {}

/// Starts to connect a [`dialling_socket`], for a driver that waits for the result itself.
///
/// # Errors
/// The operating system's errors.
#[doc(hidden)]
pub fn dial(address: SocketAddr, tls_timeout: Duration) -> io::Result<TcpStream> {
    let socket = Socket::from(dialling_socket(address, None, tls_timeout)?);
    match socket.connect(&address.into()) {
        Err(error) if !is_in_progress(&error) => Err(error),
        _ => Ok(socket.into()),
    }
}

fn is_in_progress(error: &io::Error) -> bool {
    #[cfg(unix)]
    return error.raw_os_error() == Some(libc::EINPROGRESS);
    #[cfg(not(unix))]
    return error.kind() == ErrorKind::WouldBlock;
}

/// Writes `slices` in one system call, and returns the number of bytes written.
///
/// Use this in place of a stream's `write_vectored`. On a broken connection, that method raises
/// `SIGPIPE`, which kills a program that does not ignore it.
///
/// # Errors
/// The operating system's errors.
#[doc(hidden)]
pub fn send<'a>(socket: impl Into<SockRef<'a>>, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    socket.into().send_vectored_with_flags(slices, SEND_FLAGS)
}

/// Makes closing the socket reset its connection. The kernel would otherwise keep sending its
/// buffer for minutes. A kernel that refuses this still closes the socket, so that is no error.
#[doc(hidden)]
pub fn abandon<'a>(socket: impl Into<SockRef<'a>>) {
    socket.into().set_linger(Some(Duration::ZERO)).ok();
}

/// Creates a non-blocking listener and returns it with its bound address. Accepted sockets inherit
/// the buffer size.
///
/// # Errors
/// [`StartError::PortInUse`], [`StartError::TooManyOpenFiles`] or [`StartError::Bind`].
pub fn listen(
    address: SocketAddr,
    buffers: Option<u32>,
) -> Result<(TcpListener, SocketAddr), StartError> {
    bind(address, buffers).map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => StartError::PortInUse { address },
        _ if open_files::is_at_limit(&error) => StartError::TooManyOpenFiles,
        kind => StartError::Bind { address, kind },
    })
}

fn bind(address: SocketAddr, buffers: Option<u32>) -> io::Result<(TcpListener, SocketAddr)> {
    let socket = Socket::from(socket(address, buffers)?);
    // A restarted station can bind its port while old connections linger.
    #[cfg(unix)]
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    let listener = TcpListener::from(socket);
    let bound = listener.local_addr()?;
    Ok((listener, bound))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_dial_asks_for_shorter_segments_after_a_handshake_has_timed_out() {
        let segment = |address: &str, seconds| {
            let timeout = Duration::from_secs(seconds);
            let unconnected = dialling_socket(address.parse().unwrap(), None, timeout).unwrap();
            SockRef::from(&unconnected).tcp_mss().unwrap()
        };
        assert_eq!([10, 30].map(|it| segment("192.0.2.1:1", it)), [1340, 1220]);
        let plain = socket("127.0.0.1:1".parse().unwrap(), None).unwrap();
        assert_eq!(
            segment("127.0.0.1:1", 30),
            SockRef::from(&plain).tcp_mss().unwrap()
        );
    }
}
