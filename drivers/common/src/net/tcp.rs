//! Creates TCP sockets with the same options for all drivers.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};

use socket2::{Domain, Socket, Type};

use crate::StartError;

/// The number of connections that the kernel queues until they are accepted.
const BACKLOG: i32 = 1024;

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

/// Creates a non-blocking listener and returns it with its bound address. Accepted sockets inherit
/// the buffer size.
///
/// # Errors
/// [`StartError::PortInUse`] or [`StartError::Bind`].
pub fn listen(
    address: SocketAddr,
    buffers: Option<u32>,
) -> Result<(TcpListener, SocketAddr), StartError> {
    bind(address, buffers).map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => StartError::PortInUse { address },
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
