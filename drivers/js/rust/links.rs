//! The connection to each station, between the pump and the sockets.

mod pipe;

use bytes::BytesMut;
use tidings::pump::Pump;
use tidings::{Instant, Now, StationRef};
use tidings_common::{Connecting, Hosted, StationAddress, Transport};
use tidings_tls::{Tls, TlsFaults};

use self::pipe::Pipe;

/// A browser does not say why a WebSocket has failed to open.
pub(crate) const WEBSOCKET_FAILED: &str = "websocket_failed";
/// The reasons that `src/sockets.ts` gives for a socket that has not opened.
const DIAL_FAILURES: [&str; 4] = [
    WEBSOCKET_FAILED,
    "connection_refused",
    "unknown_host",
    "unreachable",
];
/// A link writes no more while its socket has this many bytes to send.
const MAX_BACKLOG: usize = 256 * 1024;

/// What JavaScript must do with a station's socket.
#[derive(Debug)]
pub(crate) enum Order {
    Dial,
    HangUp,
    Write(Vec<u8>),
}

#[derive(Debug, Default)]
enum Connection {
    #[default]
    None,
    Connecting(Connecting<Pipe>),
    Up(Transport<Pipe>),
}

#[derive(Debug)]
struct Link {
    target: StationAddress,
    connection: Connection,
    /// The socket's backlog at the start of this turn.
    backlog: usize,
}

#[derive(Debug)]
pub(crate) struct Links {
    /// By `StationRef`.
    links: Vec<Link>,
    tls: Option<Tls>,
    orders: Vec<(usize, Order)>,
    pub(crate) faults: TlsFaults,
}

impl Links {
    pub(crate) fn new(targets: Vec<StationAddress>, tls: Option<Tls>) -> Self {
        let link = |target| Link {
            target,
            connection: Connection::None,
            backlog: 0,
        };
        Self {
            links: targets.into_iter().map(link).collect(),
            tls,
            orders: Vec::new(),
            faults: TlsFaults::default(),
        }
    }

    /// Whether a link is up or closing.
    pub(crate) fn is_any_up(&self) -> bool {
        let mut connections = self.links.iter().map(|link| &link.connection);
        connections.any(|connection| matches!(connection, Connection::Up(_)))
    }

    /// When an unfinished connection times out.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let deadline = |link: &Link| match &link.connection {
            Connection::Connecting(connecting) => Some(connecting.deadline()),
            _ => None,
        };
        self.links.iter().filter_map(deadline).min()
    }

    pub(crate) fn opened(&mut self, station: StationRef) {
        if let Some(pipe) = self.pipe(station) {
            pipe.is_open = true;
        }
    }

    pub(crate) fn received(&mut self, station: StationRef, bytes: &[u8]) {
        if let Some(pipe) = self.pipe(station) {
            pipe.input.extend_from_slice(bytes);
        }
    }

    /// The socket has ended. `reason` matters only if it never opened.
    pub(crate) fn ended(&mut self, pump: &mut Pump, now: Now, station: StationRef, reason: &str) {
        match self.pipe(station) {
            Some(pipe) if pipe.is_open => pipe.has_ended = true,
            Some(_) => {
                let reason = DIAL_FAILURES.into_iter().find(|known| *known == reason);
                self.fail(pump, now, station, reason.unwrap_or("io"));
            }
            None => {}
        }
    }

    /// Passes the input of one socket to its handshake or to the pump.
    pub(crate) fn read(&mut self, pump: &mut Pump, now: Now, station: StationRef, backlog: usize) {
        self.shake_hands(pump, now, station);
        let link = &mut self.links[index(station)];
        link.backlog = backlog;
        let Connection::Up(transport) = &mut link.connection else {
            return;
        };
        let mut plain = BytesMut::new();
        while let Ok(read) = transport.read(&mut plain) {
            pump.received(now, station, &plain);
            plain.clear();
            if read.ended {
                read.fault
                    .into_iter()
                    .for_each(|one| self.faults.count(one));
                return pump.disconnected(now, station);
            }
        }
    }

    fn shake_hands(&mut self, pump: &mut Pump, now: Now, station: StationRef) {
        let slot = &mut self.links[index(station)].connection;
        let mut connecting = match std::mem::take(slot) {
            Connection::Connecting(connecting) => connecting,
            other => return *slot = other,
        };
        let (stepped, fault) = (connecting.step(now), connecting.fault());
        let Ok(Some(binding)) = stepped else {
            *slot = Connection::Connecting(connecting);
            // The alert is in the pipe, and the socket sends it before it closes.
            fault.into_iter().for_each(|one| self.faults.count(one));
            if let Some(reason) = fault.map(|fault| fault.text()).or_else(|| stepped.err()) {
                self.fail(pump, now, station, reason);
            }
            return;
        };
        let (transport, early) = connecting.into_parts();
        *slot = Connection::Up(transport);
        pump.client_mut().refresh_entropy();
        match pump.connected(now, station, binding) {
            Ok(()) => pump.received(now, station, &early),
            Err(_) => self.hang_up(station),
        }
    }

    pub(crate) fn dial(&mut self, pump: &mut Pump, now: Now, station: StationRef) {
        self.hang_up(station);
        let link = &mut self.links[index(station)];
        match link.target.session(self.tls.as_ref()) {
            Ok(session) => {
                let transport = Transport::new(Pipe::default(), session, None);
                link.connection = Connection::Connecting(Connecting::new(transport, now));
                self.orders.push((index(station), Order::Dial));
            }
            Err(fault) => self.fail(pump, now, station, fault.text()),
        }
    }

    /// Returns how many of the bytes the link has taken.
    pub(crate) fn write(&mut self, station: StationRef, bytes: &[u8]) -> usize {
        let link = &mut self.links[index(station)];
        let Connection::Up(transport) = &mut link.connection else {
            return 0;
        };
        if link.backlog.saturating_add(transport.socket().output.len()) >= MAX_BACKLOG {
            return 0;
        }
        flush(transport);
        transport.write(&[bytes]).map_or(0, |written| written.link)
    }

    /// Ends a connection after its remaining output.
    pub(crate) fn hang_up(&mut self, station: StationRef) {
        if let Connection::Up(transport) = &mut self.links[index(station)].connection {
            transport.close().ok();
        }
        self.gather(station);
        let connection = std::mem::take(&mut self.links[index(station)].connection);
        if !matches!(connection, Connection::None) {
            self.orders.push((index(station), Order::HangUp));
        }
    }

    /// Takes everything that the sockets must do, in order.
    pub(crate) fn take_orders(&mut self) -> Vec<(usize, Order)> {
        self.stations().for_each(|station| self.gather(station));
        std::mem::take(&mut self.orders)
    }

    pub(crate) fn stations(&self) -> impl Iterator<Item = StationRef> + use<> {
        (0..).take(self.links.len()).map(StationRef)
    }

    fn fail(&mut self, pump: &mut Pump, now: Now, station: StationRef, reason: &'static str) {
        self.hang_up(station);
        pump.client_mut().dial_failed(now, station, reason);
    }

    fn gather(&mut self, station: StationRef) {
        if let Connection::Up(transport) = &mut self.links[index(station)].connection {
            flush(transport);
        }
        let output = self
            .pipe(station)
            .map(|pipe| std::mem::take(&mut pipe.output));
        if let Some(bytes) = output.filter(|bytes| !bytes.is_empty()) {
            self.orders.push((index(station), Order::Write(bytes)));
        }
    }

    fn pipe(&mut self, station: StationRef) -> Option<&mut Pipe> {
        match &mut self.links.get_mut(index(station))?.connection {
            Connection::None => None,
            Connection::Connecting(connecting) => Some(connecting.transport().socket()),
            Connection::Up(transport) => Some(transport.socket()),
        }
    }
}

/// Moves the records that TLS has made on its own into the pipe.
fn flush(transport: &mut Transport<Pipe>) {
    while transport.wants_write() && transport.write(&[]).is_ok() {}
}

pub(crate) fn index(station: StationRef) -> usize {
    station.0.into()
}
