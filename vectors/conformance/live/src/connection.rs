//! The tester's end of a connection to the implementation that a conformance case checks. It can
//! play a client or a server.
//!
//! A `Connection` runs the handshake, and by default answers keepalive probes. The case chooses the
//! other bytes, so it can also send invalid frames, split its writes or close in the middle of a
//! frame. A received frame that is invalid or unexpected fails the case.

use std::collections::VecDeque;
use std::io::{self, IoSlice, Read};
use std::net::TcpStream;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use tidings::code::{CloseReason, OutcomeCode};
use tidings::crypto::Signer;
use tidings::link::{HandshakeStep, Link, LinkSettings};
use tidings::tls::Session;
use tidings::wire::capability::HISTORY;
use tidings::wire::{
    Credit, CreditLimits, DEFAULT_MAX_FRAME, Event, Frame, FrameSplit, JobStep, NUMBER_LIMIT,
    PREFIX, Phase, Published, Role, Run, Via, next_frame,
};
use tidings::{Binding, NodeId, WallMs};
use tidings_common::{Clock, Socket, Transport, would_block};

use crate::noise::Noise;
use crate::rules::{Blame, broken};
use crate::wait::{Checked, PAUSE, Timeout, wait_for};
use crate::{diagnosis, raw, system};

/// The mesh that a station with history announces.
const MESH: [u8; 32] = [1; 32];

/// The highest credit that a frame can carry.
pub(crate) const UNLIMITED: CreditLimits = CreditLimits {
    items: (1 << 53) - 1,
    bytes: (1 << 53) - 1,
};

/// Credit that limits only the number of events.
pub(crate) const fn items(items: u64) -> CreditLimits {
    CreditLimits { items, ..UNLIMITED }
}

/// What this side announces in the handshake, and mixes into its frames afterwards.
pub(crate) struct Offer {
    /// A node dials, and a station answers.
    pub(crate) role: Role,
    pub(crate) capabilities: u64,
    pub(crate) max_frame: u32,
    pub(crate) noise: Option<Noise>,
}

/// What [`Connection::poll`] does with the peer's requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Requests {
    Return,
    /// It answers each `publish` itself, so that a subscriber may also publish. It notes credit,
    /// and what a worker says about jobs.
    Serve,
    Ignore,
}

pub(crate) struct Connection {
    transport: Transport<Stream>,
    /// A second handle, for its options and for closing one half.
    socket: TcpStream,
    input: BytesMut,
    /// Output that is written before `output`, with a pause after each piece.
    pieces: VecDeque<BytesMut>,
    output: BytesMut,
    noise: Option<Noise>,
    /// Whether a frame has had its noise since the output was last empty.
    is_in_burst: bool,
    /// The unread frames for which the last run stands.
    members: VecDeque<BytesMut>,
    timeout: Timeout,
    /// The capability bits that both sides announced.
    capabilities: u64,
    max_frame: u32,
    pub(crate) peer: Option<NodeId>,
    pub(crate) peer_max_frame: u32,
    /// The nonce in the peer's `connect`, if it dialled.
    pub(crate) dialler_nonce: [u8; 32],
    /// The time in the peer's `challenge`, if it answered.
    pub(crate) station_time: Option<WallMs>,
    pub(crate) requests: Requests,
    /// The id of the peer's last request.
    last_id: u64,
    /// The `credit` frames that the subscription has yet to apply.
    pub(crate) grants: Vec<Credit>,
    /// What a worker has said about jobs, with the id of its subscription.
    pub(crate) job_steps: VecDeque<(JobStep, u64)>,
    /// How many probes the peer has sent.
    pub(crate) probes: u64,
    /// Whether the probe with this number, counted from 1, gets a `pong` with another nonce.
    pub(crate) misses_probe: fn(u64) -> bool,
    /// The detail of a `goodbye` that [`Self::poll_closed`] has read.
    pub(crate) discarded_goodbye: Option<String>,
    ended: bool,
}

impl Connection {
    /// A connection on which nothing has been sent.
    pub(crate) fn new(
        socket: TcpStream,
        session: Option<Session>,
        timeout: Timeout,
    ) -> Checked<Self> {
        socket.set_nodelay(true)?;
        let stream = socket.try_clone()?;
        stream.set_nonblocking(true)?;
        Ok(Self {
            transport: Transport::new(Stream(stream), session, None),
            socket,
            input: BytesMut::new(),
            pieces: VecDeque::new(),
            output: BytesMut::new(),
            noise: None,
            is_in_burst: false,
            members: VecDeque::new(),
            timeout,
            capabilities: 0,
            max_frame: DEFAULT_MAX_FRAME,
            peer: None,
            peer_max_frame: 0,
            dialler_nonce: [0; 32],
            station_time: None,
            requests: Requests::Return,
            last_id: 0,
            grants: Vec::new(),
            job_steps: VecDeque::new(),
            probes: 0,
            misses_probe: |_| false,
            discarded_goodbye: None,
            ended: false,
        })
    }

    /// Completes the handshakes.
    pub(crate) fn open(mut self, key: &dyn Signer, mut offer: Offer) -> Checked<Self> {
        let (binding, role) = (self.secure()?, offer.role);
        let mut settings = LinkSettings::new(key.profile(), key.public_key(), role);
        settings.allow_local = true;
        settings.max_frame = offer.max_frame;
        // The cases reorder first facts, for which a reader need not wait at a lone kept station.
        settings.mesh =
            (role == Role::Station && offer.capabilities & HISTORY != 0).then_some(MESH);
        settings.capabilities =
            offer.capabilities | offer.noise.as_mut().map_or(0, Noise::capabilities);
        let (clock, nonce) = (Clock::start(), *system::seed()?);
        let mut link = match role {
            Role::Station => Link::accept(clock.now().mono, settings, binding, nonce)?,
            _ => Link::dial(clock.now().mono, settings, None, binding, nonce)?,
        };
        wait_for("a handshake", self.timeout, || {
            if let Some(body) = self.read_body()?
                && let HandshakeStep::Verified(_) = link
                    .handle_frame(clock.now(), &body, key)
                    .map_err(|error| diagnosis::handshake(error, role))?
            {
                link.admit(key)?;
                if let Ok(Frame::Connect(connect)) = Frame::decode(&body, Phase::Connect) {
                    self.dialler_nonce = *connect.nonce;
                }
            }
            let mut frames = Vec::new();
            while link.poll_transmit(&mut frames) {}
            self.queue_bytes(&frames);
            // A station's first frame may share a write with its `hello`.
            if link.is_up()
                && role == Role::Station
                && let Some(noise) = &mut offer.noise
            {
                self.queue_bytes(&noise.probe());
            }
            self.flush();
            Ok(link.is_up().then_some(()))
        })
        .under("handshake")?;
        let peer = link.peer().ok_or("the link has no peer")?;
        if role == Role::Station {
            self.requests = Requests::Serve;
            if peer.role != Role::Node {
                return broken("handshake", "`role` in `connect` is not `node`");
            }
            if link.capabilities() & !offer.capabilities != 0 {
                return broken(
                    "capabilities",
                    "the program announces a bit that has no meaning",
                );
            }
        }
        (self.peer, self.peer_max_frame) = (Some(peer.id), peer.max_frame);
        (self.capabilities, self.station_time) = (link.capabilities(), peer.wall);
        (self.max_frame, self.noise) = (offer.max_frame, offer.noise);
        Ok(self)
    }

    /// Waits for the dialler's first frame. The case then plays the rest of the handshake itself.
    pub(crate) fn expect_opener(&mut self) -> Checked {
        self.secure()?;
        wait_for("an opener", self.timeout, || self.read_body()).map(drop)
    }

    fn secure(&mut self) -> Checked<Binding> {
        wait_for("a TLS handshake", self.timeout, || {
            let binding = self.transport.handshake(&mut self.input);
            Ok(binding.inspect_err(|_| self.ended = true)?)
        })
        .under("tls")
    }

    /// Whether both sides announced all these capabilities.
    pub(crate) fn supports(&self, bits: u64) -> bool {
        self.capabilities & bits == bits
    }

    /// Whether a body fits this link, and has a type that is unknown on it.
    pub(crate) fn would_skip(&self, body: &[u8]) -> bool {
        body.len() <= self.peer_max_frame as usize
            && matches!(
                Frame::decode_with(body, self.capabilities),
                Ok(Frame::Unknown(_))
            )
    }

    /// An id that the peer will not reach, even if it has further requests on their way.
    pub(crate) fn unused_id(&self) -> u64 {
        self.last_id.midpoint(NUMBER_LIMIT)
    }

    pub(crate) fn queue(&mut self, frame: &Frame<'_>) {
        let mut body = Vec::new();
        frame.encode(&mut body);
        match frame {
            // Timers decide when these are sent, so noise before them could not be replayed.
            Frame::Ping(_) | Frame::Pong(_) | Frame::Progress(_) => {
                self.queue_bytes(&raw::framed(&body))
            }
            _ => self.queue_body(&body),
        }
    }

    pub(crate) fn queue_body(&mut self, body: &[u8]) {
        let mut bytes = raw::framed(body);
        if !std::mem::replace(&mut self.is_in_burst, true)
            && let Some(noise) = &mut self.noise
            && let Some(piece) = noise.mix(&mut bytes, self.peer_max_frame)
        {
            self.queue_bytes(&piece);
            self.pieces.push_back(self.output.split());
        }
        self.queue_bytes(&bytes);
    }

    /// A subscriber treats both values of `via` alike, so the offset decides between them.
    pub(crate) fn queue_event(&mut self, id: u64, offset: u64, publication: &[u8]) {
        let via = if offset % 5 == 4 {
            Via::Mesh
        } else {
            Via::Direct
        };
        self.queue(&Frame::Event(Event {
            id,
            via,
            offset,
            publication,
        }));
    }

    pub(crate) fn queue_bytes(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    /// Writes queued bytes without blocking. Returns whether none is left.
    pub(crate) fn flush(&mut self) -> bool {
        loop {
            let next = self.pieces.front_mut().unwrap_or(&mut self.output);
            while !next.is_empty() || self.transport.wants_write() {
                match self.transport.write(&[next]) {
                    Ok(written) => next.advance(written.link),
                    Err(error) if would_block(&error) => return false,
                    // The peer has closed. Reading reports that, after the peer's last frames.
                    Err(_) => {
                        next.clear();
                        break;
                    }
                }
            }
            if self.pieces.pop_front().is_none() {
                self.is_in_burst = false;
                return true;
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Lets the kernel buffer only about this much output.
    pub(crate) fn limit_send_buffer(&self, bytes: usize) -> Checked {
        Ok(socket2::SockRef::from(&self.socket).set_send_buffer_size(bytes)?)
    }

    /// Waits until all queued bytes are written.
    pub(crate) fn drain(&mut self) -> Checked {
        wait_for("the peer to read", self.timeout, || {
            Ok(self.flush().then_some(()))
        })
    }

    /// Writes the queued bytes, and closes only the sending half.
    pub(crate) fn end_output(&mut self) -> Checked {
        self.drain()?;
        // The peer may have closed already.
        self.socket.shutdown(std::net::Shutdown::Write).ok();
        Ok(())
    }

    /// Writes the queued bytes in pieces of `size`, with pauses that keep the pieces apart.
    pub(crate) fn trickle(&mut self, size: usize) -> Checked {
        for piece in self.output.split().chunks(size) {
            self.queue_bytes(piece);
            self.drain()?;
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Writes the first half of the queued bytes and closes.
    pub(crate) fn cut(mut self) -> Checked {
        self.output.truncate(self.output.len() / 2);
        self.drain()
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
        self.flush();
        let Some(body) = self.read_body()? else {
            return Ok(None);
        };
        let frame = Frame::decode_with(&body, self.capabilities).or_else(invalid_frame)?;
        self.check_id(&frame)?;
        match frame {
            Frame::Ping(nonce) => {
                self.probes += 1;
                let flip = u8::from((self.misses_probe)(self.probes));
                self.queue(&Frame::Pong(&nonce.map(|byte| byte ^ flip)));
            }
            Frame::Pong(nonce) if self.noise.as_mut().is_some_and(|it| it.takes_answer(nonce)) => {}
            Frame::Unknown(name) => {
                return broken(
                    "capabilities",
                    format!("received {name:.40?}, which is unknown on this link"),
                );
            }
            Frame::Progress(_) | Frame::Checkpoint(_) => {}
            run @ (Frame::EventRun(_) | Frame::PublishRun(_) | Frame::PublishedRun(_)) => {
                self.expand(&run)?;
            }
            Frame::Publish(publish) if self.requests == Requests::Serve => {
                self.queue_routed(publish.id)
            }
            Frame::Credit(credit) if self.requests == Requests::Serve => self.grants.push(credit),
            Frame::Job(step, id) if self.requests == Requests::Serve => {
                self.job_steps.push_back((step, id))
            }
            Frame::Publish(_) | Frame::Subscribe(_) if self.requests == Requests::Ignore => {}
            frame => {
                self.ended |=
                    matches!(frame, Frame::Goodbye(bye) if bye.reason == CloseReason::Normal);
                return match (pick(frame), frame) {
                    (Some(value), _) => Ok(Some(value)),
                    (None, Frame::Pong(_)) => broken("pong", unexpected(&frame)),
                    (None, _) => Err(unexpected(&frame).into()),
                };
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

    /// How long the peer needs to answer this many pings.
    pub(crate) fn time_pings(&mut self, count: u128) -> Checked<Duration> {
        let start = Instant::now();
        (0..count).for_each(|number| self.queue_ping(number));
        (0..count)
            .try_for_each(|number| self.expect_pong(number))
            .under("pong")?;
        Ok(start.elapsed())
    }

    /// Splits the numbers of a flood, if the peer is slow. The answers to its probes would
    /// otherwise wait behind the flood until it gave up.
    pub(crate) fn portions(
        &mut self,
        numbers: RangeInclusive<u64>,
    ) -> Checked<Vec<RangeInclusive<u64>>> {
        if self.time_pings(20)? < Duration::from_millis(300) {
            return Ok(vec![numbers]);
        }
        let last = *numbers.end();
        Ok(numbers
            .step_by(100)
            .map(|first| first..=last.min(first + 99))
            .collect())
    }

    /// Waits until the peer closes the connection. Fails on any frame.
    pub(crate) fn expect_close(&mut self) -> Checked {
        wait_for("the connection to close", self.timeout, || {
            self.flush();
            let body = match self.read_body() {
                Ok(Some(body)) => body,
                Ok(None) => return Ok(None),
                Err(_) => return Ok(Some(())),
            };
            let frame = Frame::decode(&body, Phase::Connect)
                .or_else(|_| Frame::decode_with(&body, self.capabilities));
            match frame.or_else(invalid_frame)? {
                frame @ Frame::Goodbye(_) => broken("quiet_failure", unexpected(&frame)),
                frame => Err(unexpected(&frame).into()),
            }
        })
    }

    /// Waits until the peer ends the link because of an invalid frame.
    pub(crate) fn expect_protocol_error(&mut self, detail: &str) -> Checked {
        let expected = format!("a goodbye with protocol_error and {detail}");
        match wait_for(&expected, self.timeout, || self.poll_end())? {
            Some((CloseReason::ProtocolError, given)) if given == detail => {}
            Some((reason, given)) => {
                return Err(format!(
                    "expected {expected}, but it has {} and {given:?}",
                    reason.text()
                )
                .into());
            }
            None => {
                return broken(
                    "goodbye",
                    format!("expected {expected}, but the connection was closed"),
                );
            }
        }
        wait_for("the connection to close", self.timeout, || {
            Ok(self.poll_closed())
        })
        .under("goodbye")
    }

    /// Discards a frame without answering it. Returns `Some` once the connection has closed.
    pub(crate) fn poll_closed(&mut self) -> Option<()> {
        self.flush();
        let Ok(body) = self.read_body() else {
            return Some(());
        };
        if let Ok(Frame::Goodbye(bye)) = Frame::decode_with(&body?, self.capabilities) {
            self.discarded_goodbye = Some(bye.detail.to_owned());
        }
        None
    }

    /// Passes over a frame. Once the link has ended, returns the reason and the detail of its
    /// `goodbye`, if it had one.
    pub(crate) fn poll_end(&mut self) -> Checked<Option<Option<(CloseReason, String)>>> {
        let goodbye = self.poll(|frame| match frame {
            Frame::Goodbye(bye) => Some(Some((bye.reason, bye.detail.to_owned()))),
            _ => Some(None),
        });
        match goodbye {
            Err(_) if self.ended => Ok(Some(None)),
            goodbye => Ok(goodbye?.filter(Option::is_some)),
        }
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

    fn check_id(&mut self, frame: &Frame<'_>) -> Checked {
        let id = match frame {
            Frame::Publish(request) => request.id,
            Frame::Subscribe(request) => request.id,
            Frame::SubscribePaced(request) => request.subscribe.id,
            _ => return Ok(()),
        };
        match std::mem::replace(&mut self.last_id, id) {
            last if id <= last => broken("ids", format!("the `id` {id} followed {last}")),
            _ => Ok(()),
        }
    }

    fn expand(&mut self, frame: &Frame<'_>) -> Checked {
        let mut run = Run::default();
        run.expand(frame, DEFAULT_MAX_FRAME)
            .or_else(invalid_frame)?;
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
            let split = next_frame(&self.input, self.max_frame).or_else(|_| {
                broken(
                    "peer_max_frame",
                    format!("a frame exceeds {} bytes", self.max_frame),
                )
            })?;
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
                // A peer that closes with unread input resets the connection.
                Err(_) => ended = true,
            }
        }
    }
}

fn unexpected(frame: &Frame<'_>) -> String {
    format!("received {:.200}", format!("{frame:?}"))
}

fn invalid_frame<T>(fault: impl std::fmt::Display) -> Checked<T> {
    broken(
        "valid_frames",
        format!("received an invalid frame: {fault}"),
    )
}

struct Stream(TcpStream);

impl Socket for Stream {
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.read(into)
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        tidings_common::tcp::send(&self.0, slices)
    }

    fn shut(&mut self) -> io::Result<()> {
        self.0.shutdown(std::net::Shutdown::Write)
    }
}
