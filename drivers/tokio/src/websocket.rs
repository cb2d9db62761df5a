//! A station's WebSocket listener (WIRE.md section 8.1). Its messages carry the TLS stream.
//!
//! Browsers cannot open TCP sockets, so they connect here. `Upgrader` reads the HTTP request and
//! answers it before TLS begins. Behind a trusted proxy, it also counts the connection against the
//! real client's address. If the request is invalid, too long or too slow, or if that address is at
//! its limit, the client gets an HTTP refusal and the connection closes.

mod framing;
mod listener;
mod refusal;
mod upgrade;

use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;

use tidings_common::{Clock, ConnectionLimiter, ConnectionPermit, timeouts};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(crate) use self::framing::Framing;
pub use self::listener::{WebSocketError, WebSocketListener};
use self::refusal::{Refusal, RefusalLog};
use self::upgrade::{MAX_REQUEST, Upgrade};
use crate::LimitReached;

/// Upgrades the connections of one listener.
#[derive(Debug)]
pub(crate) struct Upgrader {
    listener: WebSocketListener,
    limiter: ConnectionLimiter,
    clock: Clock,
    log: Mutex<RefusalLog>,
}

impl Upgrader {
    pub(crate) fn new(
        listener: WebSocketListener,
        limiter: ConnectionLimiter,
        clock: Clock,
    ) -> Self {
        Self {
            listener,
            limiter,
            clock,
            log: Mutex::default(),
        }
    }

    /// Requests the permit for a new connection. A trusted proxy names its client later.
    pub(crate) fn acquire(&self, from: IpAddr) -> Result<ConnectionPermit, LimitReached> {
        let now = self.clock.now().mono;
        match self.listener.trusts(from) {
            true => self.limiter.acquire_for_proxy(from, now),
            false => self.limiter.acquire(from, true, now),
        }
    }

    /// Answers the HTTP request. Returns `None` after a refusal, which it logs.
    pub(crate) async fn upgrade(
        &self,
        stream: &mut TcpStream,
        from: SocketAddr,
        permit: &mut ConnectionPermit,
    ) -> Option<Framing> {
        let upgraded = timeout(timeouts::TLS_HANDSHAKE, self.accept(stream, from, permit));
        let refusal = match upgraded.await.unwrap_or(Err(Refusal::Slow)) {
            Ok(framing) => return Some(framing),
            Err(refusal) => refusal,
        };
        if let Ok(mut log) = self.log.lock() {
            log.warn(self.clock.now().mono, from.ip(), &refusal);
        }
        timeout(timeouts::CLOSE_LINK, refuse(stream, &refusal))
            .await
            .ok();
        None
    }

    async fn accept(
        &self,
        stream: &mut TcpStream,
        from: SocketAddr,
        permit: &mut ConnectionPermit,
    ) -> Result<Framing, Refusal> {
        let upgrade = self.read_request(stream, from.ip()).await?;
        if self.listener.trusts(from.ip()) {
            let moved = permit.transfer(upgrade.client, self.clock.now().mono);
            moved.map_err(|_| Refusal::Limit)?;
            if !upgrade.is_forwarded
                && let Ok(mut log) = self.log.lock()
            {
                log.warn_of_proxy(self.clock.now().mono, from.ip());
            }
        }
        let written = stream.write_all(&upgrade.response).await;
        written.map_err(|_| Refusal::Closed)?;
        // A proxy does not pass on its client's port.
        let forwarded = (upgrade.client != from.ip()).then(|| SocketAddr::new(upgrade.client, 0));
        Ok(Framing::new(upgrade.rest, forwarded))
    }

    async fn read_request(&self, stream: &mut TcpStream, from: IpAddr) -> Result<Upgrade, Refusal> {
        let (mut request, mut limited) = (Vec::with_capacity(1024), stream.take(MAX_REQUEST));
        loop {
            let seen = request.len();
            match limited.read_buf(&mut request).await {
                Ok(1..) => {}
                _ if limited.limit() == 0 => return Err(Refusal::TooLong),
                _ => return Err(Refusal::Closed),
            }
            if let Some(upgrade) = upgrade::parse(&self.listener, from, &request, seen)? {
                return Ok(upgrade);
            }
        }
    }
}

/// Sends the refusal, and discards some input. Closing with unread input could lose the answer.
async fn refuse(stream: &mut TcpStream, refusal: &Refusal) -> std::io::Result<u64> {
    stream.write_all(refusal.response().as_bytes()).await?;
    stream.shutdown().await?;
    tokio::io::copy(&mut stream.take(4 * MAX_REQUEST), &mut tokio::io::sink()).await
}
