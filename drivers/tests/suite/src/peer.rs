//! A fake client or server that a test case controls step by step, so that it can misbehave towards
//! the driver (I/O layer) under test.
//!
//! It runs the real handshake over a blocking socket. Unlike a real driver, it can use two
//! different keys there, or stop answering afterwards.

use std::net::TcpStream;

use tidings::crypto::{Profile, SecretKey, Signer};
use tidings::link::{Binding, HandshakeStep, Link, LinkSettings};
use tidings::wire::{Frame, Phase, Position, ResumeOutcome, Role, Subscribed};
use tidings::{LinkError, Now, RunId, WallMs};

use crate::Driver;
use crate::kit::{self, TIMEOUT};
use crate::transport::Transport;

/// One end of a link, with a blocking socket and a frozen clock.
pub(crate) struct Peer {
    pub(crate) wire: Transport,
    link: Link,
    key: SecretKey,
}

impl Peer {
    pub(crate) fn new<D: Driver>(stream: TcpStream, role: Role, key: u8) -> Self {
        Self::of_two_keys::<D>(stream, role, key, key)
    }

    /// Creates a peer that uses test key number `channel` for TLS, and number `key` for the link's
    /// own handshake.
    pub(crate) fn of_two_keys<D: Driver>(
        stream: TcpStream,
        role: Role,
        channel: u8,
        key: u8,
    ) -> Self {
        stream
            .set_read_timeout(Some(TIMEOUT))
            .expect("a timeout can be set");
        let (wire, binding) = match D::SECURE {
            true => Transport::secure(stream, role, channel),
            false => (Transport::plain(stream), Binding::Local),
        };
        let key = kit::key(key);
        let settings = LinkSettings {
            allow_local: true,
            ..LinkSettings::new(Profile::ED25519, key.public_key(), role)
        };
        let start = Self::now().mono;
        // The arrays are the handshake's nonces, which need not be random here.
        let link = match role {
            Role::Station => Link::accept(start, settings, binding, [7; 32]),
            _ => Link::dial(start, settings, None, binding, [8; 32]),
        };
        Self {
            wire,
            link: link.expect("local links are allowed"),
            key,
        }
    }

    pub(crate) fn now() -> Now {
        Now::new(tidings::Instant::ORIGIN, WallMs::new(1_790_000_000_000))
    }

    /// The next body, or `None` when the other side closed. Panics if the read times out.
    pub(crate) fn read(&mut self) -> Option<Vec<u8>> {
        self.wire.frame(1 << 20)
    }

    /// Writes the frames that the link has queued to the socket.
    pub(crate) fn say(&mut self) {
        let mut out = Vec::new();
        while self.link.poll_transmit(&mut out) {}
        self.wire.write(&out);
    }

    pub(crate) fn shake_hands(&mut self) {
        self.try_handshake().expect("an honest handshake");
    }

    /// Runs the handshake. Returns `HandshakeTimeout` if the other side closes without a refusal.
    pub(crate) fn try_handshake(&mut self) -> Result<(), LinkError> {
        self.say();
        while !self.link.is_up() {
            let Some(body) = self.read() else {
                return Err(LinkError::HandshakeTimeout);
            };
            let step = self.link.handle_frame(Self::now(), &body, &self.key);
            if let HandshakeStep::Verified(_) = step? {
                self.link.admit(&self.key)?;
            }
            self.say();
        }
        Ok(())
    }

    /// Accepts the next subscription.
    pub(crate) fn accept_subscription(&mut self) {
        loop {
            let body = self.read().expect("a subscription");
            let Ok(Frame::Subscribe(subscribe)) = Frame::decode(&body, Phase::Established) else {
                continue;
            };
            let position = Position {
                run: RunId::new([1; 8]),
                offset: 0,
            };
            let subscribed = Frame::Subscribed(Subscribed {
                id: subscribe.id,
                resume: ResumeOutcome::None,
                position,
            });
            let mut out = Vec::new();
            subscribed.encode_framed(&mut out);
            return self.wire.write(&out);
        }
    }
}
