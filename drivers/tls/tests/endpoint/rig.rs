//! A driver whose socket leads to a real station in memory, in virtual time.

use tidings::code::CloseReason;
use tidings::crypto::SecretKey;
use tidings::pump::LinkIo;
use tidings::{
    Accepted, Action, Binding, BytesMut, Delivery, Duration, Entropy, Instant, Item, LinkEvent,
    Now, Seed, Station, StationConfig, StationRef, Turn, WallMs,
};
use tidings_tls::endpoint::{Address, Endpoint, Error, Settings, Step, Store, Submission};
use tidings_tls::{NodeKey, Session, Tls};

pub(crate) const STATION: StationRef = StationRef(0);

pub(crate) fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed([seed; 32])
}

/// The settings of a node that dials the rig's station.
pub(crate) fn settings(is_secure: bool) -> Settings {
    Settings::new(key(1)).station(match is_secure {
        true => Address::tls(key(2).node_id(), "station", 7400),
        false => Address::local(([127, 0, 0, 1], 7400).into()).unwrap(),
    })
}

pub(crate) struct Rig {
    pub(crate) node: Endpoint,
    pub(crate) now: Now,
    station: Station,
    tls: Option<Tls>,
    socket: Option<Socket>,
    /// The most bytes of one read or write. With 0, the socket has stalled.
    pub(crate) piece: usize,
    pub(crate) is_dialling: bool,
    /// The requests that have no answer yet.
    pub(crate) stores: Vec<Store>,
    pub(crate) epoch: u64,
    pub(crate) positions: Vec<Vec<u8>>,
    pub(crate) facts: Vec<Delivery>,
    pub(crate) results: Vec<(Submission, Result<Accepted, Error>)>,
    /// The reasons of the node's reports.
    pub(crate) reasons: Vec<&'static str>,
    pub(crate) is_finished: bool,
}

/// The station's end of a connection.
struct Socket {
    session: Option<Session>,
    link: Option<LinkIo>,
    from_node: Vec<u8>,
    to_node: Vec<u8>,
}

impl Rig {
    /// `is_secure` says whether the station speaks TLS.
    pub(crate) fn new(settings: Settings, is_secure: bool) -> Self {
        let now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));
        let config = StationConfig::new(key(2))
            .allow_local(true)
            .batch_signatures(true);
        let (seed, entropy) = (Seed::new([3; 32]), Entropy::from_os([4; 32]));
        Self {
            node: Endpoint::new(settings, Some(0), now, Entropy::from_os([5; 32])).unwrap(),
            now,
            station: Station::new(config.build().unwrap(), seed, entropy, now),
            tls: is_secure.then(|| Tls::new(&NodeKey::new(key(2))).unwrap()),
            socket: None,
            piece: usize::MAX,
            is_dialling: false,
            stores: Vec::new(),
            epoch: 0,
            positions: Vec::new(),
            facts: Vec::new(),
            results: Vec::new(),
            reasons: Vec::new(),
            is_finished: false,
        }
    }

    /// Answers every dial and request, until nothing is left to do at this time.
    pub(crate) fn run(&mut self) {
        self.exchange();
        while self.is_dialling || !self.stores.is_empty() {
            self.connect();
            self.store();
            self.exchange();
        }
    }

    /// Moves bytes until both sides are idle.
    pub(crate) fn exchange(&mut self) {
        let is_idle = (0..1_000_000).any(|_| !self.step() && !self.serve() && !self.read());
        assert!(is_idle, "the endpoint never waits");
    }

    pub(crate) fn advance(&mut self, millis: u64) {
        let mono = self.now.mono.saturating_add(Duration::from_millis(millis));
        self.now = Now::new(mono, WallMs::new(self.now.wall.as_millis() + millis));
    }

    /// Carries out one step. Returns whether the driver must poll again.
    pub(crate) fn step(&mut self) -> bool {
        match self.node.poll(self.now) {
            Step::Close(_) => self.hang_up(),
            Step::Dial(..) => {
                assert!(self.socket.is_none(), "a second connection to one station");
                self.is_dialling = true;
            }
            Step::Finished => {
                assert!(self.socket.is_none() && !self.is_dialling);
                self.is_finished = true;
                return false;
            }
            Step::Item(_, Item::Fact(fact)) => self.facts.push(fact),
            Step::Other(Action::Report(report)) => self.reasons.push(report.reason),
            Step::Settled(id, result) => self.results.push((id, result)),
            Step::Store(request) => self.stores.push(request),
            Step::Wait(wait) => {
                assert!(wait.deadline > self.now.mono, "the driver would spin");
                return false;
            }
            Step::Write(station, bytes) => {
                assert!(!bytes.is_empty());
                let count = bytes.len().min(self.piece);
                self.socket
                    .as_mut()
                    .unwrap()
                    .from_node
                    .extend(&bytes[..count]);
                self.node.wrote(self.now, station, count);
            }
            _ => {}
        }
        true
    }

    /// Offers a connection, whether the node has asked for one or not.
    pub(crate) fn connect(&mut self) {
        self.is_dialling = false;
        if self.node.connected(self.now, STATION).is_ok() {
            let earlier = self.socket.replace(Socket {
                session: self.tls.as_ref().map(|tls| tls.accept().unwrap()),
                link: None,
                from_node: Vec::new(),
                to_node: Vec::new(),
            });
            assert!(earlier.is_none(), "a second connection to one station");
        }
    }

    pub(crate) fn hang_up(&mut self) {
        self.is_dialling = false;
        self.serve();
        if let Some(io) = self.socket.take().and_then(|socket| socket.link) {
            let (link, reason) = (io.link(), CloseReason::Io);
            self.station
                .handle_link(self.now, LinkEvent::Down { link, reason })
                .unwrap();
        }
    }

    pub(crate) fn store(&mut self) {
        for request in self.stores.drain(..) {
            match &request {
                Store::Epoch(block) => {
                    assert!(block.bound() > self.epoch, "the stored epoch falls");
                    self.epoch = block.bound();
                }
                Store::Position(_, position) => self.positions.push(position.clone()),
                other => panic!("{other:?}"),
            }
            self.node.stored(request);
        }
    }

    /// Returns whether the node got any bytes.
    pub(crate) fn read(&mut self) -> bool {
        let Some(Socket { to_node, .. }) = &mut self.socket else {
            return false;
        };
        let bytes = Vec::from_iter(to_node.drain(..to_node.len().min(self.piece)));
        self.node.received(self.now, STATION, &bytes);
        !bytes.is_empty()
    }

    /// One turn of the station. Returns whether it has had input.
    pub(crate) fn serve(&mut self) -> bool {
        let (Some(socket), station, now) = (&mut self.socket, &mut self.station, self.now) else {
            return false;
        };
        let (input, mut plain) = (std::mem::take(&mut socket.from_node), BytesMut::new());
        match &mut socket.session {
            Some(session) => _ = session.receive(&input, &mut plain),
            None => plain.extend_from_slice(&input),
        }
        socket.send(&[]);
        let binding = socket
            .session
            .as_ref()
            .map_or(Some(Binding::Local), Session::channel);
        if let Some(binding) = binding {
            let up = LinkEvent::Up {
                dialled: None,
                binding,
            };
            let open = || LinkIo::new(station.handle_link(now, up).unwrap());
            let mut io = socket.link.take().unwrap_or_else(open);
            io.input().extend_from_slice(&plain);
            _ = io.handle_read(station, now);
            while station.handle_timeout(now) == Turn::More || station.poll_action().is_some() {}
            while io.fill(station) {
                let mut chunk = [&[][..]];
                io.chunks(&mut chunk);
                let chunk = &chunk[0][..chunk[0].len().min(16_384)];
                socket.send(chunk);
                io.wrote(station, now, chunk.len());
            }
            socket.link = Some(io);
        }
        !input.is_empty()
    }
}

impl Socket {
    fn send(&mut self, plain: &[u8]) {
        let Some(session) = &mut self.session else {
            return self.to_node.extend(plain);
        };
        session.seal(&[plain]);
        while session.wants_write() {
            session.write_to(&mut self.to_node).unwrap();
        }
    }
}
