//! What a `StationEndpoint` asks of its driver. The test bed covers what it does for its nodes.

use std::collections::BTreeMap;
use std::net::IpAddr;

use tidings::code::HandshakeRefusal;
use tidings::crypto::SecretKey;
use tidings::endpoint::{self, Address};
use tidings::station_endpoint::{
    ConnectionId, ConnectionLimits, Error, Interest, LimitReached, Report, Settings, Step, Store,
};
use tidings::store::{MemoryStore, Request, Retention};
use tidings::tls::TlsFault;
use tidings::wire::{Frame, Hello};
use tidings::{
    AccessRules, Admission, Duration, Endpoint, Entropy, Instant, Item, KeyId, Now, RealmId,
    Sources, StationEndpoint, StationLimits, StationRef, WallMs, backbone,
};

const HERE: [u8; 4] = [127, 0, 0, 1];
const ELSEWHERE: [u8; 4] = [192, 0, 2, 1];
const START: Now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));

fn key(number: u8) -> SecretKey {
    SecretKey::from_seed([number; 32])
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

fn open() -> Settings {
    Settings::new(key(1)).configure(|config| config.admit(realm(), Admission::Open))
}

fn refused_setting(settings: Settings) -> Option<&'static str> {
    match StationEndpoint::new(settings, START, Entropy::from_os([1; 32])) {
        Ok(_) => None,
        Err(Error::Config(error)) => Some(error.setting),
        Err(other) => panic!("{other}"),
    }
}

/// A station, its nodes, and the steps that this driver only records.
struct Scene {
    station: StationEndpoint,
    now: Now,
    nodes: BTreeMap<ConnectionId, Endpoint>,
    /// Whether every socket of the station is full.
    is_full: bool,
    /// What the station has written to connections without a node.
    written: Vec<u8>,
    shut: Vec<ConnectionId>,
    closed: Vec<ConnectionId>,
    dials: Vec<(ConnectionId, String, u16)>,
    watches: Vec<(ConnectionId, Interest)>,
    reports: Vec<Report>,
    requests: Vec<Store>,
    results: Vec<Result<(), String>>,
    facts: usize,
    has_finished: bool,
}

impl Scene {
    fn new(settings: Settings) -> Self {
        Self {
            station: StationEndpoint::new(settings, START, Entropy::from_os([1; 32])).unwrap(),
            now: START,
            nodes: BTreeMap::new(),
            is_full: false,
            written: Vec::new(),
            shut: Vec::new(),
            closed: Vec::new(),
            dials: Vec::new(),
            watches: Vec::new(),
            reports: Vec::new(),
            requests: Vec::new(),
            results: Vec::new(),
            facts: 0,
            has_finished: false,
        }
    }

    fn accept(&mut self, from: [u8; 4]) -> ConnectionId {
        self.station.accepted(self.now, from.into())
    }

    /// Connects a node over TLS.
    fn join(&mut self, number: u8) -> ConnectionId {
        let address = Address::tls(key(1).node_id(), "station", 7400);
        let settings = endpoint::Settings::new(key(number)).station(address);
        let node = Endpoint::new(settings, None, self.now, Entropy::from_os([number; 32]));
        let id = self.accept(ELSEWHERE);
        self.nodes.insert(id, node.unwrap());
        self.settle();
        id
    }

    fn submit(&mut self, id: ConnectionId, topic: &str, text: &str) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.submit(self.now, topic, text).unwrap();
        self.settle();
    }

    fn read(&mut self, id: ConnectionId) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.read(self.now, "demo/**", Sources::Open).unwrap();
        self.settle();
    }

    /// Advances the time as a driver would, from deadline to deadline.
    fn run_for(&mut self, duration: Duration) {
        let end = self.now.mono.saturating_add(duration);
        while self.now.mono < end {
            let next = self.turn().0.min(end);
            let millis = next.saturating_since(START.mono).as_millis() as u64;
            self.now = Now::new(next, START.wall.saturating_add(millis));
            self.settle();
        }
    }

    fn settle(&mut self) {
        while self.turn().1 + self.run_nodes() > 0 {}
    }

    /// Polls the station until it waits. Returns its deadline, and the number of its writes.
    fn turn(&mut self) -> (Instant, usize) {
        let (now, mut writes) = (self.now, 0);
        loop {
            match self.station.poll(now) {
                Step::Write(id, _) if self.is_full => self.station.wrote(now, id, 0),
                Step::Write(id, bytes) => {
                    match self.nodes.get_mut(&id) {
                        Some(node) => node.received(now, StationRef(0), bytes),
                        None => self.written.extend(bytes),
                    }
                    let count = bytes.len();
                    self.station.wrote(now, id, count);
                    writes += 1;
                }
                Step::Shutdown(id) => self.shut.push(id),
                Step::Close(id) => self.closed.push(id),
                Step::Dial(id, host, port) => self.dials.push((id, host.into(), port)),
                Step::Watch(id, interest) => self.watches.push((id, interest)),
                Step::Report(report) => self.reports.push(report),
                Step::Store(request) => self.requests.push(request),
                Step::Wait(deadline) => return (deadline, writes),
                Step::Finished => {
                    self.has_finished = true;
                    return (now.mono.saturating_add(Duration::from_secs(1)), writes);
                }
                other => panic!("{other:?}"),
            }
        }
    }

    /// Returns the number of writes. A node never closes its socket.
    fn run_nodes(&mut self) -> usize {
        let (now, mut writes) = (self.now, 0);
        for (id, node) in &mut self.nodes {
            loop {
                match node.poll(now) {
                    endpoint::Step::Dial(at, ..) => node.connected(now, at).unwrap(),
                    endpoint::Step::Write(at, bytes) => {
                        self.station.received(now, *id, bytes);
                        let count = bytes.len();
                        node.wrote(now, at, count);
                        writes += 1;
                    }
                    endpoint::Step::Settled(_, result) => {
                        self.results
                            .push(result.map(drop).map_err(|it| it.to_string()));
                    }
                    endpoint::Step::Item(_, Item::Fact(_)) => self.facts += 1,
                    endpoint::Step::Wait(_) => break,
                    _ => {}
                }
            }
        }
        writes
    }

    fn take_log_request(&mut self) -> Option<Request> {
        match self.requests.pop()? {
            Store::Log(_, request) => Some(request),
            other => panic!("{other:?}"),
        }
    }

    fn serve(&mut self, store: &mut MemoryStore) {
        self.settle();
        while let Some(request) = self.take_log_request() {
            self.station
                .log_answered(self.now, realm(), store.serve(request));
            self.settle();
        }
    }
}

#[test]
fn a_station_that_other_hosts_can_reach_needs_a_rule_for_admission() {
    assert_eq!(refused_setting(Settings::new(key(1))), Some("admit"));
    assert_eq!(refused_setting(open()), None);
    assert_eq!(refused_setting(Settings::new(key(1)).plain()), None);
}

#[test]
fn a_station_that_trusts_a_realm_must_store_its_records() {
    let trusting = || open().configure(|config| config.trust(realm(), KeyId::new([1; 32])));
    assert_eq!(refused_setting(trusting()), Some("store_records"));
    assert_eq!(refused_setting(trusting().plain()), Some("store_records"));
    let storing = trusting().configure(|config| config.store_records(true));
    assert_eq!(refused_setting(storing), None);
}

#[test]
fn a_realm_without_a_rule_admits_nobody_unless_the_rules_open_it() {
    let rules = AccessRules::default().admit(realm(), Admission::Open);
    let opened = rules.clone().admit_by_default(Admission::Open);
    for (rules, is_open) in [(rules, false), (opened, true)] {
        let mut scene = Scene::new(Settings::new(key(1)).configure(|config| config.rules(rules)));
        let node = scene.join(2);
        scene.submit(node, "demo/a", "hello");
        scene.submit(node, "other/a", "hello");
        let accepted = Vec::from_iter(scene.results.iter().map(Result::is_ok));
        assert_eq!(accepted, [true, is_open], "{:?}", scene.results);
    }
}

#[test]
fn a_plain_station_neither_accepts_nor_dials_another_host() {
    let plain = || Settings::new(key(1)).plain();
    let peer = key(2).node_id();
    assert_eq!(
        refused_setting(plain().peer(peer, "192.0.2.1", 1)),
        Some("peers")
    );
    let mut scene = Scene::new(plain());
    assert!(
        scene
            .station
            .add_peer(START, peer, "example.org", 1)
            .is_err()
    );

    let ids = [ELSEWHERE, ELSEWHERE, HERE].map(|from| scene.accept(from));
    scene.settle();
    assert_eq!(scene.closed, ids[..2]);
    assert!(
        matches!(scene.reports[..], [Report::NotLoopback(it)] if it == IpAddr::from(ELSEWHERE))
    );
}

#[test]
fn a_full_plain_station_says_so_before_it_closes() {
    let mut limits = StationLimits::default();
    limits.links = 1;
    let mut scene = Scene::new(open().plain().configure(|config| config.limits(limits)));
    scene.accept(HERE);
    scene.settle();
    scene.written.clear();
    let second = scene.accept(HERE);
    scene.settle();
    let mut full = Vec::new();
    Frame::Hello(Hello::Refused(HandshakeRefusal::Full)).encode_framed(&mut full);
    assert_eq!((scene.written, scene.closed), (full, vec![second]));
}

#[test]
fn an_address_has_its_share_of_handshakes_and_an_established_link_uses_none() {
    let mut scene = Scene::new(open());
    scene.join(2);
    let share = ConnectionLimits::default().handshakes_per_address;
    let silent = Vec::from_iter((0..=share).map(|_| scene.accept(ELSEWHERE)));
    scene.accept([192, 0, 2, 2]);
    scene.settle();
    assert_eq!(scene.closed, silent[share..]);
    let limit = LimitReached::AddressHandshakes;
    assert!(matches!(scene.reports[..], [Report::Rejected(it)] if it.limit == limit));
    let counts = scene.station.connection_counts();
    assert_eq!((counts.open, counts.handshakes), (share + 2, share + 1));
}

#[test]
fn a_slow_handshake_has_ten_seconds_in_a_crowd_and_ninety_while_there_is_room() {
    let mut scene = Scene::new(open());
    let share = ConnectionLimits::default().handshakes_per_address;
    let trickling = Vec::from_iter((0..share).map(|_| scene.accept(ELSEWHERE)))[0];
    let mut open_after = |millis| {
        scene.run_for(Duration::from_millis(millis));
        scene.station.received(scene.now, trickling, &[22]);
        scene.station.connection_counts().open
    };
    assert_eq!([9_999, 1].map(&mut open_after), [share, share / 2]);
    assert_eq!([79_999, 1].map(&mut open_after), [share / 2, 0]);
    let faults = scene.station.tls_faults();
    assert_eq!(faults.of(TlsFault::HandshakeTimeout), share as u64);
}

#[test]
fn a_full_socket_is_watched_once_and_written_after_an_event_or_a_timeout() {
    let mut scene = Scene::new(open());
    let node = scene.join(2);
    let both = Interest {
        read: true,
        write: true,
    };
    for (answered, has_event) in [(0, true), (1, false)] {
        scene.is_full = true;
        scene.submit(node, "demo/a", "hello");
        scene.run_for(Duration::from_secs(1));
        scene.is_full = false;
        scene.settle();
        assert_eq!(scene.results.len(), answered);
        match has_event {
            true => scene.station.writable(node),
            false => scene.run_for(Duration::from_millis(250)),
        }
        scene.settle();
        assert_eq!(scene.results.len(), answered + 1);
        let watches = std::mem::take(&mut scene.watches);
        assert_eq!(watches, [(node, both), (node, Interest::READ)]);
    }
}

#[test]
fn a_long_backlog_lets_the_driver_look_at_its_sockets_in_between() {
    let mut scene = Scene::new(open());
    let (reader, writer) = (scene.join(2), scene.join(3));
    scene.read(reader);
    scene.is_full = true;
    for _ in 0..3 {
        scene.submit(writer, "demo/a", &"x".repeat(500_000));
    }
    scene.is_full = false;
    scene.station.writable(reader);
    assert_eq!(scene.turn(), (scene.now.mono, 64));
    scene.run_for(Duration::from_secs(1));
    assert_eq!(scene.facts, 3);
}

#[test]
fn a_publisher_is_not_read_while_its_log_is_behind() {
    let mut store = MemoryStore::new(1);
    let mut limits = StationLimits::default();
    limits.ring_bytes = 2 << 20;
    let keeping = |config: tidings::StationConfig| {
        config
            .limits(limits)
            .keep(realm(), Retention::default(), store.contents())
    };
    let mut scene = Scene::new(open().configure(keeping));
    scene.serve(&mut store);
    let (writer, mut count) = (scene.join(2), 0);
    while scene.watches.is_empty() {
        assert!(count < 200, "the link never paused");
        scene.submit(writer, "demo/a", &"x".repeat(60_000));
        count += 1;
    }
    scene.serve(&mut store);
    let reads = Vec::from_iter(scene.watches.iter().map(|(_, interest)| interest.read));
    assert_eq!(reads, [false, true]);
    assert_eq!(scene.results, vec![Ok(()); count]);
}

#[test]
fn finishing_answers_what_is_being_stored_and_then_closes_everything() {
    let mut store = MemoryStore::new(1);
    let keeping = open().configure(|it| it.keep(realm(), Retention::default(), store.contents()));
    let mut scene = Scene::new(keeping);
    scene.serve(&mut store);
    let (node, silent) = (scene.join(2), scene.accept(ELSEWHERE));
    scene.submit(node, "demo/a", "hello");

    scene.station.finish(scene.now);
    let late = scene.accept(ELSEWHERE);
    scene.settle();
    assert_eq!(scene.closed, [silent, late]);
    scene.serve(&mut store);
    assert_eq!(scene.results, [Ok(())]);

    // The goodbye has a second to arrive, because this node does not close its socket.
    scene.nodes.clear();
    scene.run_for(Duration::from_millis(999));
    assert!(scene.shut == [node] && !scene.has_finished);
    scene.run_for(Duration::from_millis(1));
    scene.serve(&mut store);
    assert!(scene.has_finished && scene.closed.ends_with(&[node]));
    assert_eq!(scene.station.connection_counts().open, 0);
}

#[test]
fn a_closed_station_waits_for_the_answer_of_its_store() {
    let mut store = MemoryStore::new(1);
    let keeping = open().configure(|it| it.keep(realm(), Retention::default(), store.contents()));
    let mut scene = Scene::new(keeping);
    scene.serve(&mut store);
    let node = scene.join(2);
    scene.submit(node, "demo/a", "hello");
    scene.nodes.clear();
    scene.station.close(scene.now);
    scene.run_for(Duration::from_secs(1));
    assert!(scene.closed == [node] && !scene.has_finished);
    scene.serve(&mut store);
    assert!(scene.has_finished);
}

#[test]
fn a_failed_dial_is_closed_and_repeated_at_the_peers_latest_address() {
    let peer = key(2).node_id();
    let mut scene = Scene::new(open().peer(peer, "old.example", 1));
    scene.settle();
    let (first, host, _) = scene.dials.pop().unwrap();
    assert_eq!(host, "old.example");
    assert_eq!(
        scene.station.add_peer(START, peer, "new.example", 2),
        Ok(false)
    );
    scene.station.failed(START, first, "connection_refused");
    scene.run_for(Duration::from_secs(30));
    assert_eq!(scene.closed, [first]);
    assert!(matches!(&scene.dials[..], [(id, host, 2)] if *id != first && host == "new.example"));
    let is_refusal = |it: &Report| it.to_string().contains("connection_refused");
    assert!(scene.reports.iter().any(is_refusal));
}

#[test]
fn a_connection_to_a_peer_that_was_removed_during_its_dial_is_closed() {
    let peer = key(2).node_id();
    let mut scene = Scene::new(open().plain().peer(peer, "127.0.0.1", 1));
    scene.settle();
    let (stale, ..) = scene.dials.pop().unwrap();
    assert!(scene.station.remove_peer(START, peer));
    scene.station.connected(START, stale);
    scene.run_for(Duration::from_secs(30));
    assert_eq!(scene.closed, [stale]);
    assert!(scene.written.is_empty() && scene.dials.is_empty());
}

#[test]
fn the_requests_to_a_backbone_reach_the_driver() {
    let mut scene = Scene::new(open().configure(|it| it.backbone("test", [realm()], 1 << 20)));
    let following = backbone::Event::Following { realm: realm() };
    (scene.station.station_mut()).handle_backbone(START, following);
    let node = scene.join(2);
    scene.read(node);
    assert!(matches!(scene.requests[..], [Store::Backbone(_), ..]));
}
