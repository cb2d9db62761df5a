//! A driver on the bed's sockets that does each of its duties only when a test says so.
//!
//! The fuzz target `endpoint` shares this file.

use tidings::endpoint::{Error, Settings, Step, Store, Submission};
use tidings::internal::checker::Seen;
use tidings::testbed::{Host, Setup, Socket, Testbed};
use tidings::{
    Accepted, Action, Delivery, Duration, Endpoint, Entropy, Item, Now, StationRef, SubscriptionId,
};

pub(crate) const STATION: StationRef = StationRef(0);
pub(crate) const PORT: u16 = 7400;

/// One open station, which speaks TLS if it `is_secure`.
pub(crate) fn open_bed(is_secure: bool) -> Testbed {
    Testbed::new(match is_secure {
        true => crate::with_tls(Setup::open()),
        false => Setup::open(),
    })
}

pub(crate) struct Driver {
    pub(crate) node: Endpoint,
    pub(crate) now: Now,
    pub(crate) bed: Testbed,
    pub(crate) host: Host,
    connection: Option<Connection>,
    /// The most bytes of one read or write. With 0, the socket has stalled.
    pub(crate) piece: usize,
    pub(crate) is_dialling: bool,
    /// The requests that have no answer yet.
    pub(crate) stores: Vec<Store>,
    pub(crate) epoch: u64,
    pub(crate) positions: Vec<Vec<u8>>,
    pub(crate) facts: Vec<Delivery>,
    /// The facts and the notices, for the checker.
    pub(crate) items: Vec<(Now, SubscriptionId, Seen)>,
    pub(crate) results: Vec<(Submission, Result<Accepted, Error>)>,
    /// The reasons of the node's reports.
    pub(crate) reasons: Vec<&'static str>,
    pub(crate) is_finished: bool,
}

/// A socket, and the bytes that the driver holds back in each direction.
struct Connection {
    socket: Socket,
    from_node: Vec<u8>,
    to_node: Vec<u8>,
}

impl Driver {
    pub(crate) fn new(is_secure: bool, change: impl FnOnce(Settings) -> Settings) -> Self {
        let mut bed = open_bed(is_secure);
        let host = bed.add_node();
        let (settings, now) = (change(bed.take_over(host)), bed.now(host));
        Self {
            node: Endpoint::new(settings, Some(0), now, Entropy::from_os([5; 32])).unwrap(),
            now,
            bed,
            host,
            connection: None,
            piece: usize::MAX,
            is_dialling: false,
            stores: Vec::new(),
            epoch: 0,
            positions: Vec::new(),
            facts: Vec::new(),
            items: Vec::new(),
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

    /// Lets time pass without a poll of the node.
    pub(crate) fn advance(&mut self, millis: u64) {
        self.bed.run_for(Duration::from_millis(millis));
        self.now = self.bed.now(self.host);
    }

    /// Carries out one step. Returns whether the driver must poll again.
    pub(crate) fn step(&mut self) -> bool {
        match self.node.poll(self.now) {
            Step::Close(_) => self.hang_up(),
            Step::Dial(..) => {
                assert!(
                    self.connection.is_none(),
                    "a second connection to one station"
                );
                self.is_dialling = true;
            }
            Step::Finished => {
                assert!(self.connection.is_none() && !self.is_dialling);
                self.is_finished = true;
                return false;
            }
            Step::Item(reader, item) => {
                let seen = Seen::of(&item).map(|seen| (self.now, reader, seen));
                self.items.extend(seen);
                if let Item::Fact(fact) = item {
                    self.facts.push(fact);
                }
            }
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
                let connection = self.connection.as_mut().unwrap();
                connection.from_node.extend(&bytes[..count]);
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
            let earlier = self.connection.replace(Connection {
                socket: self.bed.connect(self.host, PORT).unwrap(),
                from_node: Vec::new(),
                to_node: Vec::new(),
            });
            assert!(earlier.is_none(), "a second connection to one station");
        }
    }

    pub(crate) fn hang_up(&mut self) {
        self.is_dialling = false;
        self.serve();
        if let Some(connection) = self.connection.take() {
            self.bed.close_socket(connection.socket);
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

    /// Returns whether the node got any bytes, or the end of the stream.
    pub(crate) fn read(&mut self) -> bool {
        let Some(connection) = &mut self.connection else {
            return false;
        };
        let to_node = &mut connection.to_node;
        match self.bed.read_socket(connection.socket) {
            Some(bytes) => to_node.extend(bytes),
            None if to_node.is_empty() && self.piece > 0 => {
                self.node.disconnected(self.now, STATION);
                return true;
            }
            None => {}
        }
        let bytes = Vec::from_iter(to_node.drain(..to_node.len().min(self.piece)));
        self.node.received(self.now, STATION, &bytes);
        !bytes.is_empty()
    }

    /// Passes the node's bytes to the station. Returns whether it has had any.
    pub(crate) fn serve(&mut self) -> bool {
        let Some(connection) = &mut self.connection else {
            return false;
        };
        let count = (self.bed).write_socket(connection.socket, &connection.from_node);
        connection.from_node.drain(..count);
        self.bed.run_for(Duration::ZERO);
        count > 0
    }
}
