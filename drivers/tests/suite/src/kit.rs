//! Helpers that keep the test cases for drivers (I/O layers) short: fixed keys, numbered
//! publications and timeouts.
//!
//! `Kit` wraps the driver under test. It starts stations (servers) and nodes (clients), subscribes
//! and publishes, and panics if an expected result does not come in time.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use tidings::crypto::SecretKey;
use tidings::{Delivery, Item, NodeId, Notice, Outcome, Publish, RealmId, Sources, Subscribe};

use tidings_common::{Resolver, StationSettings};

use crate::Driver;

/// The timeout for an expected event, generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(20);
/// How long a case waits to conclude that nothing arrives.
pub(crate) const QUIET: Duration = Duration::from_millis(400);

/// The fixed key of participant number `part`.
pub fn key(part: u8) -> SecretKey {
    SecretKey::from_seed([part; 32])
}

/// The node id of [`key`].
pub fn id(part: u8) -> NodeId {
    key(part).node_id()
}

/// The realm of all cases.
pub fn realm() -> RealmId {
    RealmId::of_name("suite")
}

/// A subscription to one topic from anyone.
pub fn open(filter: &str) -> Subscribe {
    Subscribe::new(realm(), filter, Sources::Open)
}

/// Host and port of a station's address.
pub(crate) fn host(address: &str) -> String {
    let host = address.rsplit(['@', '/']).next();
    host.expect("an address has a host").to_owned()
}

/// Returns a free address, and a socket that keeps it from other programs. Only Linux lets a
/// station listen beside that socket, so other systems get none.
///
/// # Panics
/// If no port is free.
pub fn reserve_port() -> (SocketAddr, Option<Socket>) {
    let bind = || {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).ok()?;
        socket.set_reuse_address(true).ok()?;
        socket
            .bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())
            .ok()?;
        let address = socket.local_addr().ok()?.as_socket()?;
        Some((address, cfg!(target_os = "linux").then_some(socket)))
    };
    bind().expect("a port is free")
}

/// Builds a publication whose payload is `number`.
///
/// # Panics
/// If the number exceeds `i64::MAX`.
pub fn numbered(topic: &str, number: u64) -> Publish {
    Publish::new(realm(), topic, &number).expect("a number is a payload")
}

/// Decodes the payload of [`numbered`].
///
/// # Panics
/// If the payload is not a number.
pub fn number(fact: &Delivery) -> u64 {
    fact.decode().expect("the payload is a number")
}

/// Whether an item is the notice that every subscription gets once by default.
pub fn is_caught_up(item: &Item) -> bool {
    matches!(item, Item::Notice(notice) if **notice == Notice::CaughtUp)
}

/// Polls `holds` until it returns true.
///
/// # Panics
/// After [`TIMEOUT`].
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline, "{what}, in time");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Shortcuts for using a driver in a case.
pub(crate) struct Kit<'a, D: Driver> {
    pub(crate) driver: &'a D,
}

impl<'a, D: Driver> Kit<'a, D> {
    pub(crate) fn new(driver: &'a D) -> Self {
        Self { driver }
    }

    /// Settings for a station at `HOST:PORT`.
    pub(crate) fn settings_at(&self, part: u8, at: &str) -> StationSettings {
        let scheme = if D::SECURE { "tls" } else { "tcp" };
        let settings = StationSettings::new(key(part)).listen(&format!("{scheme}://{at}"));
        settings.expect("a good address")
    }

    /// Settings for a station on a free port.
    pub(crate) fn settings(&self, part: u8) -> StationSettings {
        self.settings_at(part, "127.0.0.1:0")
    }

    /// A station on a free port.
    pub(crate) fn station(&self, part: u8) -> D::Station {
        self.driver
            .start_station(self.settings(part))
            .expect("a station starts on a free port")
    }

    /// A node that is connected to all of these stations.
    pub(crate) fn node(&self, part: u8, stations: &[&D::Station]) -> D::Node {
        let node = self.driver.start_node(key(part), &self.addresses(stations));
        self.connected(node, stations.len())
    }

    /// A connected node with a resolver.
    pub(crate) fn answered_node(
        &self,
        part: u8,
        stations: &[&D::Station],
        resolver: impl Resolver + 'static,
    ) -> D::Node {
        let at = self.addresses(stations);
        let node = self.driver.start_answered_node(key(part), &at, resolver);
        self.connected(node, stations.len())
    }

    fn addresses(&self, stations: &[&D::Station]) -> Vec<String> {
        let stations = stations.iter();
        stations
            .map(|station| self.driver.station_address(station))
            .collect()
    }

    fn connected(&self, node: Result<D::Node, D::Error>, stations: usize) -> D::Node {
        let node = node.expect("a node starts");
        assert!(
            self.driver.connected(&node, stations, TIMEOUT),
            "the node connects"
        );
        node
    }

    /// Subscribes and waits for the given number of stations to accept.
    pub(crate) fn subscribe(
        &self,
        node: &D::Node,
        request: Subscribe,
        stations: usize,
    ) -> D::Subscription {
        let mut subscription = self.driver.subscribe(node, request).expect("subscribed");
        assert!(
            self.driver.carried(&mut subscription, stations, TIMEOUT),
            "the stations accept"
        );
        subscription
    }

    pub(crate) fn publish(&self, node: &D::Node, request: Publish) -> Outcome {
        self.driver
            .publish(node, request)
            .expect("the publication is taken")
    }

    /// Publishes and asserts that the outcome is `Routed`.
    pub(crate) fn routed(&self, node: &D::Node, request: Publish) {
        let outcome = self.publish(node, request);
        assert!(
            matches!(outcome, Outcome::Routed { .. }),
            "routed, not {outcome:?}"
        );
    }

    pub(crate) fn item(&self, subscription: &mut D::Subscription) -> Item {
        self.next(subscription, TIMEOUT).expect("an item in time")
    }

    /// The next item other than `CaughtUp`, whose place among live facts depends on timing.
    pub(crate) fn next(
        &self,
        subscription: &mut D::Subscription,
        within: Duration,
    ) -> Option<Item> {
        match self.driver.next(subscription, within)? {
            item if is_caught_up(&item) => self.driver.next(subscription, within),
            item => Some(item),
        }
    }

    /// The next item, which must be a fact.
    pub(crate) fn fact(&self, subscription: &mut D::Subscription) -> Delivery {
        match self.item(subscription) {
            Item::Fact(fact) => fact,
            other => panic!("a fact, not {other:?}"),
        }
    }

    /// The next item, which must be a notice.
    pub(crate) fn notice(&self, subscription: &mut D::Subscription) -> Notice {
        match self.item(subscription) {
            Item::Notice(notice) => *notice,
            other => panic!("a notice, not {other:?}"),
        }
    }

    /// Reads numbered facts `from..to`, in order, with nothing between them.
    pub(crate) fn numbers(&self, subscription: &mut D::Subscription, from: u64, to: u64) {
        for expected in from..to {
            let fact = self.fact(subscription);
            assert_eq!(number(&fact), expected, "{fact:?}");
            assert!(!fact.late(), "{fact:?}");
        }
    }

    /// Asserts that nothing arrives for [`QUIET`].
    pub(crate) fn quiet(&self, subscription: &mut D::Subscription) {
        let item = self.next(subscription, QUIET);
        assert!(item.is_none(), "nothing, not {item:?}");
    }
}

/// Waits until the node reports `reason`.
pub(crate) fn fails<D: Driver>(driver: &D, node: &D::Node, reason: &str) {
    until("the attempt fails", || driver.failure(node).is_some());
    assert_eq!(driver.failure(node), Some(reason));
}
