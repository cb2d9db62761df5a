//! One end of a link, on which a case chooses every byte.

use std::collections::VecDeque;
use std::io::{self, IoSlice, Read, Write};
use std::net::TcpStream;

use bytes::{Buf, BytesMut};
use tidings::WallMs;
use tidings::code::{CloseReason, OutcomeCode};
use tidings::crypto::Signer;
use tidings::link::{HandshakeStep, Link, LinkSettings};
use tidings::wire::{
    CreditLimits, DEFAULT_MAX_FRAME, Frame, FrameSplit, PREFIX, Phase, Published, Role, Run,
    next_frame,
};
use tidings_common::{Clock, Socket, Transport, would_block};
use tidings_tls::Session;

use crate::wait::{Checked, PAUSE, Timeout, wait_for};
use crate::{diagnosis, system};

/// The highest credit that a frame can carry.
pub(crate) const UNLIMITED: CreditLimits = CreditLimits {
    items: (1 << 53) - 1,
    bytes: (1 << 53) - 1,
};

/// Credit that limits only the number of events.
pub(crate) const fn items(items: u64) -> CreditLimits {
    CreditLimits { items, ..UNLIMITED }
}

pub(crate) struct Connection {
    transport: Transport<Stream>,
    input: BytesMut,
    output: BytesMut,
    /// The unread frames for which the last run stands.
    members: VecDeque<BytesMut>,
    timeout: Timeout,
    /// The capability bits that both sides announced.
    capabilities: u64,
    /// The nonce in the peer's `connect`, if it dialled.
    pub(crate) dialler_nonce: [u8; 32],
    /// The time in the peer's `challenge`, if it answered.
    pub(crate) station_time: Option<WallMs>,
    /// Whether `poll` answers a `publish` itself, so that a subscriber may also publish.
    pub(crate) routes: bool,
    ended: bool,
}

impl Connection {
    /// Completes the handshakes. A node dials, and a station answers.
    pub(crate) fn open(
        stream: TcpStream,
        session: Option<Session>,
        key: &dyn Signer,
        role: Role,
        capabilities: u64,
        timeout: Timeout,
    ) -> Checked<Self> {
        stream.set_nonblocking(true)?;
        stream.set_nodelay(true)?;
        let mut transport = Transport::new(Stream(stream), session, None);
        let mut input = BytesMut::new();
        let binding = wait_for("a TLS handshake", timeout, || {
            Ok(transport.handshake(&mut input)?)
        })?;
        let mut connection = Self {
            transport,
            input,
            output: BytesMut::new(),
            members: VecDeque::new(),
            timeout,
            capabilities: 0,
            dialler_nonce: [0; 32],
            station_time: None,
            routes: role == Role::Station,
            ended: false,
        };

        let mut settings = LinkSettings::new(key.profile(), key.public_key(), role);
        settings.allow_local = true;
        settings.capabilities |= capabilities;
        let (clock, nonce) = (Clock::start(), *system::seed()?);
        let mut link = match role {
            Role::Station => Link::accept(clock.now().mono, settings, binding, nonce)?,
            _ => Link::dial(clock.now().mono, settings, None, binding, nonce)?,
        };
        wait_for("a handshake", timeout, || {
            if let Some(body) = connection.read_body()?
                && let HandshakeStep::Verified(_) = link
                    .handle_frame(clock.now(), &body, key)
                    .map_err(|error| diagnosis::handshake(error, role))?
            {
                link.admit(key)?;
                if let Ok(Frame::Connect(connect)) = Frame::decode(&body, Phase::Connect) {
                    connection.dialler_nonce = *connect.nonce;
                }
            }
            let mut frames = Vec::new();
            while link.poll_transmit(&mut frames) {}
            connection.queue_bytes(&frames);
            connection.flush()?;
            Ok(link.is_up().then_some(()))
        })?;
        connection.capabilities = link.capabilities();
        connection.station_time = link.peer().and_then(|peer| peer.wall);
        Ok(connection)
    }

    /// Whether both sides announced a capability.
    pub(crate) fn supports(&self, bit: u64) -> bool {
        self.capabilities & bit != 0
    }

    pub(crate) fn queue(&mut self, frame: &Frame<'_>) {
        let mut bytes = Vec::new();
        frame.encode_framed(&mut bytes);
        self.queue_bytes(&bytes);
    }

    pub(crate) fn queue_bytes(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    /// Writes queued bytes without blocking. Returns whether all of them were written.
    pub(crate) fn flush(&mut self) -> Checked<bool> {
        while !self.output.is_empty() || self.transport.wants_write() {
            match self.transport.write(&[&self.output]) {
                Ok(written) => self.output.advance(written.link),
                Err(error) if would_block(&error) => return Ok(false),
                Err(error) => return Err(format!("writing failed: {error}").into()),
            }
        }
        Ok(true)
    }

    /// Writes the queued bytes in pieces of `size`, with pauses that keep the pieces apart.
    pub(crate) fn trickle(&mut self, size: usize) -> Checked {
        for piece in self.output.split().chunks(size) {
            self.queue_bytes(piece);
            self.flush()?;
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Writes the first half of the queued bytes and closes.
    pub(crate) fn cut(mut self) -> Checked {
        self.output.truncate(self.output.len() / 2);
        self.flush().map(drop)
    }

    /// Waits for the next frame other than `ping`, `progress` and `checkpoint`. Fails unless `pick`
    /// accepts it. A run arrives as its single frames.
    pub(crate) fn expect<T>(
        &mut self,
        expected: &str,
        pick: impl Fn(Frame<'_>) -> Option<T>,
    ) -> Checked<T> {
        wait_for(expected, self.timeout, || self.poll(&pick))
    }

    /// Like [`Self::expect`], without waiting.
    pub(crate) fn poll<T>(&mut self, pick: impl Fn(Frame<'_>) -> Option<T>) -> Checked<Option<T>> {
        self.flush()?;
        let Some(body) = self.read_body()? else {
            return Ok(None);
        };
        match Frame::decode_with(&body, self.capabilities).map_err(invalid_frame)? {
            Frame::Ping(nonce) => self.queue(&Frame::Pong(nonce)),
            Frame::Progress(_) | Frame::Checkpoint(_) => {}
            run @ (Frame::EventRun(_) | Frame::PublishRun(_) | Frame::PublishedRun(_)) => {
                self.expand(&run)?;
            }
            Frame::Publish(publish) if self.routes => self.queue_routed(publish.id),
            frame => {
                self.ended |=
                    matches!(frame, Frame::Goodbye(bye) if bye.reason == CloseReason::Normal);
                let unexpected = || format!("received {:.200}", format!("{frame:?}"));
                return Ok(Some(pick(frame).ok_or_else(unexpected)?));
            }
        }
        Ok(None)
    }

    pub(crate) fn expect_pong(&mut self, number: u128) -> Checked {
        self.expect(&format!("the pong for ping {number}"), |frame| {
            matches!(frame, Frame::Pong(nonce) if *nonce == number.to_be_bytes()).then_some(())
        })
    }

    /// Waits until the peer has read everything that was queued.
    pub(crate) fn settle(&mut self) -> Checked {
        self.queue_ping(0);
        self.expect_pong(0)
    }

    /// Waits until the peer closes the connection. Fails on any frame but `goodbye`.
    pub(crate) fn expect_close(&mut self) -> Checked {
        wait_for("the connection to close", self.timeout, || {
            let Ok(body) = self.read_body() else {
                return Ok(Some(()));
            };
            match body
                .as_ref()
                .map(|body| Frame::decode_with(body, self.capabilities))
            {
                None | Some(Ok(Frame::Goodbye(_))) => Ok(None),
                Some(Ok(frame)) => Err(format!("received {:.200}", format!("{frame:?}")).into()),
                Some(Err(fault)) => Err(invalid_frame(fault).into()),
            }
        })
    }

    pub(crate) fn queue_ping(&mut self, number: u128) {
        self.queue(&Frame::Ping(&number.to_be_bytes()));
    }

    /// Whether the peer has closed the link on purpose or between two frames.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended
    }

    pub(crate) fn queue_routed(&mut self, id: u64) {
        self.queue(&Frame::Published(Published {
            id,
            limit: None,
            reason: None,
            outcome: OutcomeCode::Routed,
            subscribers: 1,
        }));
    }

    fn expand(&mut self, frame: &Frame<'_>) -> Checked {
        let mut run = Run::default();
        run.expand(frame, DEFAULT_MAX_FRAME)
            .map_err(invalid_frame)?;
        for member in run.frames() {
            let mut body = Vec::new();
            member.encode(&mut body);
            self.members.push_back(body[..].into());
        }
        Ok(())
    }

    fn read_body(&mut self) -> Checked<Option<BytesMut>> {
        if let Some(member) = self.members.pop_front() {
            return Ok(Some(member));
        }
        let mut ended = false;
        loop {
            let split = next_frame(&self.input, DEFAULT_MAX_FRAME).map_err(invalid_frame)?;
            if let FrameSplit::Frame { taken, .. } = split {
                return Ok(Some(self.input.split_to(taken).split_off(PREFIX)));
            }
            if ended {
                self.ended |= self.input.is_empty();
                return Err("the connection was closed".into());
            }
            match self.transport.read(&mut self.input) {
                Ok(read) => ended = read.ended,
                Err(error) if would_block(&error) => return Ok(None),
                Err(error) => return Err(format!("reading failed: {error}").into()),
            }
        }
    }
}

fn invalid_frame(fault: impl std::fmt::Display) -> String {
    format!("received an invalid frame: {fault}. see WIRE.md sections 3.2 and 9")
}

struct Stream(TcpStream);

impl Socket for Stream {
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.read(into)
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.write_vectored(slices)
    }

    fn shut(&mut self) -> io::Result<()> {
        self.0.shutdown(std::net::Shutdown::Write)
    }
}
