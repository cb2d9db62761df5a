//! Adapts a tokio socket to the shared transport and runs its TLS handshake.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bytes::BytesMut;
use tidings::Binding;
use tidings_common::{Clock, Connecting, ConnectionPermit, Socket, Transport};
use tidings_tls::{Session, TlsFault};
use tokio::io::{AsyncWrite, Interest, Ready};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A non-blocking TCP stream.
#[derive(Debug)]
pub(crate) struct Stream(TcpStream);

impl Stream {
    /// Waits for readiness, which may be spurious.
    pub(crate) async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        self.0.ready(interest).await
    }
}

impl Socket for Stream {
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(into)
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn shut(&mut self) -> io::Result<()> {
        let mut context = Context::from_waker(Waker::noop());
        match Pin::new(&mut self.0).poll_shutdown(&mut context) {
            Poll::Ready(shut) => shut,
            // A TCP shutdown never blocks.
            Poll::Pending => Ok(()),
        }
    }
}

/// A connection that is ready to become a link.
pub(crate) struct Connected {
    pub(crate) transport: Transport<Stream>,
    pub(crate) binding: Binding,
    /// Link data that arrived with the end of the TLS handshake.
    pub(crate) early: BytesMut,
}

/// A failure code, and the TLS fault if there was one.
pub(crate) type Failed = (&'static str, Option<TlsFault>);

/// Completes the TLS handshake, if there is a session. Cancelling drops the connection.
pub(crate) async fn open(
    stream: TcpStream,
    session: Option<Session>,
    permit: Option<ConnectionPermit>,
    clock: &Clock,
) -> Result<Connected, Failed> {
    // Frames are already batched, so Nagle's algorithm would only add delay.
    stream.set_nodelay(true).ok();
    let transport = Transport::new(Stream(stream), session, permit);
    let mut connecting = Connecting::new(transport, clock.now());
    loop {
        let opened = connecting.step(clock.now());
        if let Some(binding) = opened.map_err(|failure| (failure, connecting.fault()))? {
            let (transport, early) = connecting.into_parts();
            return Ok(Connected {
                transport,
                binding,
                early,
            });
        }
        let within = clock.until(connecting.deadline());
        let interest = match connecting.wire().owes() {
            true => Interest::WRITABLE,
            false => Interest::READABLE,
        };
        let ready = timeout(within, connecting.wire().socket().ready(interest));
        // The next step handles a timeout.
        if let Ok(Err(_)) = ready.await {
            return Err((TlsFault::Io.text(), Some(TlsFault::Io)));
        }
    }
}
