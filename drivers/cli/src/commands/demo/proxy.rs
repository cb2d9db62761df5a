//! The TCP proxies that `tidings demo` puts between its clients and a station. One cuts a
//! connection to cause an outage. The other records what the station gets to see, and can withhold
//! its frames to play a dishonest station.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use tidings::wire::{FrameSplit, next_frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::AbortHandle;

/// A proxy for one connection at a time. It stops on drop.
#[derive(Debug)]
pub(super) struct Proxy {
    address: SocketAddr,
    cut: Arc<Notify>,
    relay: AbortHandle,
}

impl Proxy {
    /// Starts a proxy to a station.
    pub(super) async fn start(to: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let cut = Arc::new(Notify::new());
        let told = Arc::clone(&cut);
        let relay = tokio::spawn(async move {
            loop {
                // The node reconnects after any failure.
                let Ok((mut near, _)) = listener.accept().await else {
                    tokio::task::yield_now().await;
                    continue;
                };
                let Ok(mut far) = TcpStream::connect(to).await else {
                    continue;
                };
                near.set_nodelay(true).ok();
                far.set_nodelay(true).ok();
                tokio::select! {
                    _ = copy_bidirectional(&mut near, &mut far) => {}
                    () = told.notified() => {}
                }
            }
        });
        Ok(Self {
            address,
            cut,
            relay: relay.abort_handle(),
        })
    }

    /// The address to dial.
    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Each notification cuts the current connection.
    pub(super) fn cutter(&self) -> Arc<Notify> {
        Arc::clone(&self.cut)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.relay.abort();
    }
}

/// The maximum number of recorded bytes.
const MAX_RECORDED: usize = 1 << 20;

/// A proxy that records the bytes sent to the station. It stops on drop.
#[derive(Debug)]
pub(super) struct RecordingProxy {
    address: SocketAddr,
    seen: Arc<Mutex<Vec<u8>>>,
    relay: AbortHandle,
}

impl RecordingProxy {
    /// Starts a recording proxy to a station. It withholds the station's frames that contain the
    /// text `hides`.
    pub(super) async fn start(to: SocketAddr, hides: Option<&'static str>) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let seen = Arc::new(Mutex::new(Vec::new()));
        let book = Arc::clone(&seen);
        let relay = tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                if let Ok(far) = TcpStream::connect(to).await {
                    near.set_nodelay(true).ok();
                    far.set_nodelay(true).ok();
                    tokio::spawn(look(near, far, Arc::clone(&book), hides));
                }
            }
        });
        Ok(Self {
            address,
            seen,
            relay: relay.abort_handle(),
        })
    }

    /// The address to dial.
    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the recorded bytes.
    pub(super) fn seen(&self) -> Vec<u8> {
        let seen = self.seen.lock();
        seen.unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for RecordingProxy {
    fn drop(&mut self) {
        self.relay.abort();
    }
}

async fn look(near: TcpStream, far: TcpStream, seen: Arc<Mutex<Vec<u8>>>, hides: Option<&str>) {
    let ((mut from, mut back), (mut answers, mut to)) = (near.into_split(), far.into_split());
    let sent = async {
        let mut bytes = [0; 4096];
        while let Ok(read @ 1..) = from.read(&mut bytes).await {
            let read = bytes.get(..read).unwrap_or_default();
            keep(&seen, read);
            if to.write_all(read).await.is_err() {
                break;
            }
        }
        to.shutdown().await.ok();
    };
    let answered = async {
        let mut unsent = Vec::new();
        while let Ok(1..) = answers.read_buf(&mut unsent).await {
            if back
                .write_all(&take_frames(&mut unsent, hides))
                .await
                .is_err()
            {
                break;
            }
        }
        back.shutdown().await.ok();
    };
    tokio::join!(sent, answered);
}

/// Takes the whole frames from the front, and returns those without the text `hides`.
fn take_frames(bytes: &mut Vec<u8>, hides: Option<&str>) -> Vec<u8> {
    let mut shown = Vec::new();
    while let Ok(FrameSplit::Frame { body, taken }) = next_frame(bytes, u32::MAX) {
        let has = |text: &str| body.windows(text.len()).any(|it| it == text.as_bytes());
        let is_shown = !hides.is_some_and(has);
        shown.extend(bytes.drain(..taken).filter(|_| is_shown));
    }
    shown
}

fn keep(seen: &Mutex<Vec<u8>>, read: &[u8]) {
    let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
    let room = MAX_RECORDED.saturating_sub(seen.len()).min(read.len());
    seen.extend_from_slice(&read[..room]);
}
