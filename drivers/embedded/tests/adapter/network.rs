//! A station behind a slow line, on a virtual clock. Every operation of the line waits first.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;

use embedded_io_async::{ErrorKind, ErrorType, Read, Write};
use tidings::code::CloseReason;
use tidings::crypto::SecretKey;
use tidings::pump::LinkIo;
use tidings::tls::{NodeKey, Session, Tls};
use tidings::{
    Binding, Duration, Entropy, Instant, LinkEvent, Now, Seed, Station, StationConfig, WallMs,
};
use tidings_embedded::{Clock, Transport};

/// The most bytes of one write, and the most that wait for the station.
const SEGMENT: usize = 97;
const WINDOW: usize = 2048;

pub(crate) fn station_key() -> SecretKey {
    SecretKey::from_seed([2; 32])
}

pub(crate) struct Network {
    pub(crate) mono: Instant,
    /// How far the station's wall clock is wrong.
    pub(crate) skew_ms: i64,
    /// Whether a dial gets no answer.
    pub(crate) is_unreachable: bool,
    /// Whether the station takes no bytes.
    pub(crate) is_deaf: bool,
    pub(crate) dials: usize,
    pub(crate) station: Station,
    tls: Option<Tls>,
    connection: Option<Connection>,
}

#[derive(Default)]
struct Connection {
    /// The ticks for which the dial goes on.
    opens_in: u8,
    /// Whether a tick has passed since the last read, write or flush.
    may_read: bool,
    may_write: bool,
    is_cut: bool,
    /// A write reaches the station only after a flush, or once the window is full.
    unflushed: Vec<u8>,
    to_station: Vec<u8>,
    to_node: VecDeque<u8>,
    session: Option<Session>,
    io: Option<LinkIo>,
}

impl Network {
    pub(crate) fn new(is_tls: bool) -> RefCell<Self> {
        let config = StationConfig::new(station_key()).allow_local(true);
        let (seed, entropy) = (Seed::new([3; 32]), Entropy::from_hardware([4; 32]));
        RefCell::new(Self {
            mono: Instant::ORIGIN,
            skew_ms: 0,
            is_unreachable: false,
            is_deaf: false,
            dials: 0,
            station: Station::new(
                config.build().unwrap(),
                seed,
                entropy,
                at(Instant::ORIGIN, 0),
            ),
            tls: is_tls.then(|| Tls::new(&NodeKey::new(station_key())).unwrap()),
            connection: None,
        })
    }

    /// Ends the connection, and loses the bytes that are on their way.
    pub(crate) fn cut(&mut self) {
        self.connection.as_mut().unwrap().is_cut = true;
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) {
        let connection = self.connection.as_mut().unwrap();
        match &mut connection.session {
            Some(session) => assert_eq!(session.seal(&[bytes]), bytes.len()),
            None => connection.to_node.extend(bytes),
        }
    }

    /// The station's clocks.
    pub(crate) fn now(&self) -> Now {
        at(self.mono, self.skew_ms)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.connection.is_none()
    }

    /// Lets a millisecond pass.
    pub(crate) fn tick(&mut self) {
        self.mono = self.mono.saturating_add(Duration::from_millis(1));
        let (now, station) = (self.now(), &mut self.station);
        _ = station.handle_timeout(now);
        while station.poll_action().is_some() {}
        let Some(line) = self.connection.as_mut().filter(|_| !self.is_unreachable) else {
            return;
        };
        line.opens_in = line.opens_in.saturating_sub(1);
        (line.may_read, line.may_write) = (true, !self.is_deaf);
        if line.opens_in == 0 && !line.is_cut {
            line.serve(now, station);
        }
    }
}

impl Connection {
    fn serve(&mut self, now: Now, station: &mut Station) {
        let (wire, mut plain) = (std::mem::take(&mut self.to_station), bytes::BytesMut::new());
        let binding = match &mut self.session {
            Some(session) => {
                // A node that refuses the station sends an alert.
                self.is_cut = session.receive(&wire, &mut plain).is_err();
                while session.wants_write() {
                    session.write_to(&mut self.to_node).unwrap();
                }
                session.channel()
            }
            None => {
                plain.extend_from_slice(&wire);
                Some(Binding::Local)
            }
        };
        let Some(binding) = binding else { return };
        let dialled = None;
        let up = || station.handle_link(now, LinkEvent::Up { dialled, binding });
        let io = match &mut self.io {
            Some(io) => io,
            none => none.insert(LinkIo::new({ up }().unwrap())),
        };
        io.input().extend_from_slice(&plain);
        _ = io.handle_read(station, now);
        if io.fill(station) {
            let mut chunk = [&[][..]];
            io.chunks(&mut chunk);
            let count = match &mut self.session {
                Some(session) => session.seal(&chunk),
                None => std::io::Write::write(&mut self.to_node, chunk[0]).unwrap(),
            };
            io.wrote(station, now, count);
        }
    }
}

fn at(mono: Instant, skew_ms: i64) -> Now {
    Now::new(
        mono,
        WallMs::new(1_790_000_000_000_u64.saturating_add_signed(skew_ms) + mono.as_micros() / 1000),
    )
}

/// The device's socket and clock.
#[derive(Clone, Copy)]
pub(crate) struct Port<'a>(pub(crate) &'a RefCell<Network>);

impl Port<'_> {
    /// Waits until `attempt` has a result. The test polls after every tick, so no waker is needed.
    async fn until<T>(
        self,
        mut attempt: impl FnMut(&mut Connection) -> Option<T>,
    ) -> Result<T, ErrorKind> {
        poll_fn(|_| match self.0.borrow_mut().connection.as_mut().unwrap() {
            line if line.is_cut => Poll::Ready(Err(ErrorKind::ConnectionReset)),
            line => attempt(line).map(Ok).map_or(Poll::Pending, Poll::Ready),
        })
        .await
    }
}

impl Clock for Port<'_> {
    fn now(&self) -> Now {
        Now::new(self.0.borrow().mono, WallMs::new(0))
    }

    async fn sleep_until(&self, deadline: Instant) {
        poll_fn(|_| match self.now().mono < deadline {
            true => Poll::Pending,
            false => Poll::Ready(()),
        })
        .await;
    }
}

impl Transport for Port<'_> {
    async fn connect(&mut self) -> Result<(), ErrorKind> {
        if self.0.borrow().is_closed() {
            let network = &mut *self.0.borrow_mut();
            network.dials += 1;
            network.connection = Some(Connection {
                opens_in: 3,
                session: network.tls.as_ref().map(|tls| tls.accept().unwrap()),
                ..Connection::default()
            });
        }
        self.until(|line| (line.opens_in == 0).then_some(())).await
    }

    fn split(&mut self) -> (impl Read, impl Write) {
        (*self, *self)
    }

    fn close(&mut self) {
        let network = &mut *self.0.borrow_mut();
        let mut line = network.connection.take().unwrap();
        let now = network.now();
        if line.io.is_some() && !line.is_cut {
            line.serve(now, &mut network.station);
        }
        if let Some(io) = line.io {
            let (link, reason) = (io.link(), CloseReason::Io);
            network
                .station
                .handle_link(now, LinkEvent::Down { link, reason })
                .unwrap();
        }
    }
}

impl ErrorType for Port<'_> {
    type Error = ErrorKind;
}

impl Read for Port<'_> {
    async fn read(&mut self, buffer: &mut [u8]) -> Result<usize, ErrorKind> {
        self.until(|line| {
            let is_ready = !line.to_node.is_empty() && std::mem::take(&mut line.may_read);
            is_ready.then(|| std::io::Read::read(&mut line.to_node, buffer).unwrap())
        })
        .await
    }
}

impl Write for Port<'_> {
    async fn write(&mut self, bytes: &[u8]) -> Result<usize, ErrorKind> {
        let count = bytes.len().min(SEGMENT);
        self.until(|line| {
            std::mem::take(&mut line.may_write).then(|| {
                line.unflushed.extend(&bytes[..count]);
                if line.unflushed.len() >= WINDOW {
                    line.to_station.append(&mut line.unflushed);
                }
                count
            })
        })
        .await
    }

    async fn flush(&mut self) -> Result<(), ErrorKind> {
        self.until(|line| {
            std::mem::take(&mut line.may_write).then(|| line.to_station.append(&mut line.unflushed))
        })
        .await
    }
}
