//! A socket of the core's bed, as the stream of a node's connector.

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use tidings::testbed::Socket;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::attachment::Attachment;
use super::world::State;

pub(super) struct BedStream {
    node: Arc<Attachment>,
    socket: Socket,
    /// What the last read has left.
    unread: Bytes,
}

impl BedStream {
    pub(super) async fn connect(node: Arc<Attachment>, port: u16) -> io::Result<Self> {
        let connect = |state: &mut State| Some(state.bed.connect(node.host, port));
        match poll_fn(|cx| poll_bed(&node, cx, connect)).await? {
            Ok(socket) => Ok(Self {
                node,
                socket,
                unread: Bytes::new(),
            }),
            Err("unreachable") => Err(ErrorKind::HostUnreachable.into()),
            Err(_) => Err(ErrorKind::ConnectionRefused.into()),
        }
    }

    fn close(&self) {
        if let Some(world) = self.node.world() {
            world.lock().bed.close_socket(self.socket);
        }
    }
}

impl AsyncRead for BedStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        poll_bed(&this.node, cx, |state| {
            if this.unread.is_empty() {
                match state.bed.read_socket(this.socket) {
                    Some(bytes) if bytes.is_empty() => return None,
                    Some(bytes) => this.unread = bytes.into(),
                    None => return Some(()),
                }
            }
            let count = state.shorten(this.unread.len().min(into.remaining()));
            let bytes = this.unread.split_to(count);
            state.add_to_digest(this.node.host, &bytes);
            into.put_slice(&bytes);
            Some(())
        })
    }
}

impl AsyncWrite for BedStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        poll_bed(&self.node, cx, |state| {
            let offered = &bytes[..state.shorten(bytes.len())];
            let count = state.bed.write_socket(self.socket, offered);
            state.add_to_digest(self.node.host, &offered[..count]);
            (count > 0 || offered.is_empty()).then_some(count)
        })
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let slices = Vec::from_iter(slices.iter().map(|slice| &**slice));
        self.poll_write(cx, &slices.concat())
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// The bed has no half-closed sockets, so this ends the input too.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }
}

impl Drop for BedStream {
    fn drop(&mut self) {
        self.close();
    }
}

/// Waits for news if the process is suspended, or if `attempt` returns `None`.
fn poll_bed<T>(
    node: &Attachment,
    cx: &Context<'_>,
    attempt: impl FnOnce(&mut State) -> Option<T>,
) -> Poll<io::Result<T>> {
    let Some(world) = node.world() else {
        return Poll::Ready(Err(ErrorKind::HostUnreachable.into()));
    };
    let mut state = world.lock();
    if !node.process.is_suspended()
        && let Some(done) = attempt(&mut state)
    {
        return Poll::Ready(Ok(done));
    }
    state.wake_at_news(node.host, cx.waker());
    Poll::Pending
}
