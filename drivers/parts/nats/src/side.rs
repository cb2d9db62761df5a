//! A *side connection* to NATS, on which no header of a stored message can do harm.
//!
//! async-nats ends its connection at a header that it cannot parse. A consumer that may meet one
//! therefore pulls through this client, which skips headers unread. It has one subscription, and it
//! never reconnects: after any error, its owner starts again.

mod frame;
mod tls;

use std::net::IpAddr;
use std::time::Duration;

use async_nats::{Message, Server, ServerInfo};
use bytes::BytesMut;
use data_encoding::BASE64URL_NOPAD;
use futures_util::future::select_ok;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use self::frame::Frame;
use crate::connection::{CLIENT_NAME, Connection, is_loopback};
use crate::fault::{Attempt, Fault};
use crate::session::Session;

/// The consumer that waits for the connection expires after twice this time.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The head start of each server over the next one.
const STAGGER: Duration = Duration::from_millis(250);
const READ_BYTES: usize = 64 << 10;

trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Socket for T {}

pub(crate) struct SideConnection {
    socket: Box<dyn Socket>,
    received: BytesMut,
    inbox: String,
}

impl SideConnection {
    /// Connects to one of the servers that the session's client has accepted.
    pub(crate) async fn open(session: &Session) -> Attempt<Self> {
        let open = async {
            let pool = session.client.server_pool().await;
            let mut pool = pool.map_err(Fault::transient)?;
            pool.retain(|server| !server.addr.is_websocket());
            pool.sort_by_key(|server| (server.failed_attempts, !server.did_connect));
            let attempts = pool.iter().zip(0..).map(|(server, index)| {
                Box::pin(async move {
                    sleep(STAGGER * index).await;
                    Self::open_at(&session.settings, server, session.client.new_inbox()).await
                })
            });
            // The pool always has the listed servers.
            select_ok(attempts).await.map(|(opened, _)| opened)
        };
        let opened = timeout(OPEN_TIMEOUT, open).await;
        opened.map_err(|_| Fault::transient("NATS does not answer"))?
    }

    /// Applies the same rules for TLS and logins as the shared connection does.
    async fn open_at(settings: &Connection, server: &Server, inbox: String) -> Attempt<Self> {
        let address = &server.addr;
        let socket = TcpStream::connect((address.host(), address.port())).await;
        let socket = socket.map_err(Fault::transient)?;
        socket.set_nodelay(true).map_err(Fault::transient)?;
        let mut side = Self {
            socket: Box::new(socket),
            received: BytesMut::new(),
            inbox,
        };
        if settings.tls_first {
            side = side.secure(settings, server).await?;
        }
        let Frame::Info(greeting) = side.next_frame().await? else {
            return Err(Fault::transient("NATS sent no greeting"));
        };
        let greeting: ServerInfo = serde_json::from_slice(&greeting).map_err(Fault::transient)?;
        let requires_tls = settings.requires_tls() || address.tls_required();
        let has_tls = requires_tls || greeting.tls_required;
        if has_tls && !settings.tls_first {
            side = side.secure(settings, server).await?;
        }
        let is_private = settings.requires_tls() || !server.is_discovered && is_loopback(address);
        let mut connect = json!({
            "name": CLIENT_NAME, "verbose": false, "tls_required": has_tls,
            "headers": true, "no_responders": true,
        });
        if let Some(login) = &settings.login {
            let auth = login.answer(greeting.nonce.as_bytes(), is_private);
            let auth = auth.map_err(Fault::transient)?;
            let signature = auth.signature.map(|bytes| BASE64URL_NOPAD.encode(&bytes));
            for (key, value) in [
                ("user", auth.username),
                ("pass", auth.password),
                ("auth_token", auth.token),
                ("jwt", auth.jwt),
                ("nkey", auth.nkey),
                ("sig", signature),
            ] {
                connect[key] = value.into();
            }
        }
        let lines = format!("CONNECT {connect}\r\nSUB {} 1\r\nPING\r\n", side.inbox);
        side.write(&lines).await?;
        while !matches!(side.next_frame().await?, Frame::Pong) {}
        Ok(side)
    }

    async fn secure(self, settings: &Connection, server: &Server) -> Attempt<Self> {
        // The pool has the scheme `tls` for each server that was announced inside TLS.
        let (address, host) = (&server.addr, server.addr.host());
        if server.is_discovered && !address.tls_required() && host.parse::<IpAddr>().is_err() {
            return Err(Fault::transient(
                "a server that needs TLS is announced by its name outside TLS",
            ));
        }
        let socket = tls::connect(settings, host, self.socket).await;
        Ok(Self {
            socket: Box::new(socket.map_err(Fault::transient)?),
            // Nothing that arrived before the handshake counts.
            received: BytesMut::new(),
            inbox: self.inbox,
        })
    }

    /// Sends a request, whose answers [`advance`](Self::advance) returns.
    pub(crate) async fn request(&mut self, subject: &str, body: &str) -> Attempt<()> {
        let lines = format!("PUB {subject} {} {}\r\n{body}\r\n", self.inbox, body.len());
        self.write(&lines).await
    }

    /// Returns the next message, or `None` as soon as anything else has arrived, such as a part of
    /// a message. If a message had headers, it has an empty set of them.
    pub(crate) async fn advance(&mut self) -> Attempt<Option<Message>> {
        match self.step().await? {
            Some(Frame::Message(message)) => Ok(Some(*message)),
            _ => Ok(None),
        }
    }

    async fn next_frame(&mut self) -> Attempt<Frame> {
        loop {
            if let Some(frame) = self.step().await? {
                return Ok(frame);
            }
        }
    }

    /// Takes a whole frame, or else reads once.
    async fn step(&mut self) -> Attempt<Option<Frame>> {
        let frame = frame::take(&mut self.received)?;
        match frame {
            Some(Frame::Ping) => self.write("PONG\r\n").await?,
            Some(_) => {}
            None => {
                self.received.reserve(READ_BYTES);
                let read = self.socket.read_buf(&mut self.received).await;
                if read.map_err(Fault::transient)? == 0 {
                    return Err(Fault::broken_connection());
                }
            }
        }
        Ok(frame)
    }

    async fn write(&mut self, lines: &str) -> Attempt<()> {
        let written = self.socket.write_all(lines.as_bytes()).await;
        written.map_err(Fault::transient)?;
        self.socket.flush().await.map_err(Fault::transient)
    }
}
