//! Stations and nodes on an instant network whose routes can be cut or stalled.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use tidings::code::CloseReason;
use tidings::pump::Machine;
use tidings::sim::entropy;
use tidings::{
    Action, Batches, Binding, Client, ClientConfig, Intake, Item, LinkEvent, LinkId, NodeId,
    Notice, Now, Outcome, Publish, Ready, Seed, Sources, Station, StationConfig, StationLimits,
    StationRef, Subscribe, SubscriptionId,
};

use super::store::Store;
use crate::common::{TOPIC, at, counter, id_of, items, realm, signer, words};

/// A node and one of its subscriptions.
pub(crate) type Reader = (usize, SubscriptionId);
/// A host and one of its links. Hosts are numbered stations first.
type End = (usize, LinkId);
/// Maps whole frames to the bytes that are sent instead.
type Rewrite = Box<dyn Fn(&[u8]) -> Vec<u8>>;

pub(crate) fn id(host: usize) -> NodeId {
    id_of(&signer(host as u64))
}

pub(crate) fn limits(change: impl FnOnce(&mut StationLimits)) -> StationLimits {
    let mut limits = StationLimits::default();
    change(&mut limits);
    limits
}

pub(crate) fn member(host: usize, stations: usize) -> StationConfig {
    let config = StationConfig::new(signer(host as u64)).mesh_name("test");
    (0..stations).map(id).fold(config, StationConfig::peer)
}

/// One direction of a connection.
struct Pipe {
    to: End,
    bytes: BytesMut,
    ready: bool,
    paused: bool,
}

#[derive(Default)]
pub(crate) struct MeshNet {
    pub(crate) ms: u64,
    /// The error of every wall clock, in milliseconds.
    pub(crate) wall_ahead: i64,
    pub(crate) stations: Vec<Station>,
    pub(crate) nodes: BTreeMap<usize, (Client, Vec<usize>)>,
    pipes: BTreeMap<End, Pipe>,
    /// Directions in which nothing is written, and between which dials fail.
    pub(crate) stalled: BTreeSet<(usize, usize)>,
    pub(crate) outcomes: Vec<Outcome>,
    pub(crate) reports: Vec<(usize, &'static str)>,
    /// The setting of new nodes.
    pub(crate) batches: Batches,
    /// Hosts whose output is altered.
    pub(crate) rewrites: BTreeMap<usize, Rewrite>,
    /// The most bytes that a socket takes before its peer reads.
    pub(crate) socket_bytes: Option<usize>,
    /// The stores of the stations that keep the realm.
    pub(crate) stores: BTreeMap<usize, Store>,
    starts: u8,
}

impl MeshNet {
    pub(crate) fn new(stations: usize) -> Self {
        Self::limited(stations, |_| {})
    }

    pub(crate) fn limited(stations: usize, change: fn(&mut StationLimits)) -> Self {
        Self::of((0..stations).map(|host| member(host, stations).limits(limits(change))))
    }

    pub(crate) fn of(configs: impl IntoIterator<Item = StationConfig>) -> Self {
        let mut mesh = Self::default();
        mesh.stations = configs
            .into_iter()
            .map(|config| mesh.start(config))
            .collect();
        mesh.run(2000);
        mesh
    }

    fn start(&mut self, config: StationConfig) -> Station {
        self.starts += 1;
        let config = config.allow_local(true).build().expect("valid");
        Station::new(
            config,
            Seed::new([self.starts; 32]),
            entropy(self.starts),
            self.now(),
        )
    }

    pub(crate) fn restart(&mut self, host: usize) {
        self.restart_as(host, member(host, self.stations.len()));
    }

    /// Replaces a station. It keeps the realm if it has a store.
    pub(crate) fn restart_as(&mut self, host: usize, config: StationConfig) {
        self.disconnect(|from, _| from.0 == host);
        let config = match self.stores.get_mut(&host) {
            Some(store) => store.open(config),
            None => config,
        };
        self.stations[host] = self.start(config);
    }

    pub(crate) fn now(&self) -> Now {
        let Now { mono, wall } = at(self.ms);
        let wall = wall.as_millis().strict_add_signed(self.wall_ahead);
        Now::new(mono, tidings::WallMs::new(wall))
    }

    pub(crate) fn node(&mut self, stations: &[usize]) -> usize {
        self.configured_node(stations, |config| config)
    }

    pub(crate) fn configured_node(
        &mut self,
        stations: &[usize],
        adjust: impl FnOnce(ClientConfig) -> ClientConfig,
    ) -> usize {
        let host = self.hosts();
        let config = adjust(ClientConfig::new(signer(host as u64)))
            .allow_local(true)
            .batches(self.batches);
        let config = stations
            .iter()
            .fold(config, |config, n| config.station(Some(id(*n))));
        let client = Client::new(
            config.build().expect("valid"),
            Seed::new([9; 32]),
            entropy(9),
            self.now(),
        );
        self.nodes.insert(host, (client, stations.into()));
        self.run(0);
        host
    }

    pub(crate) fn client(&mut self, host: usize) -> &mut Client {
        &mut self.nodes.get_mut(&host).expect("a node").0
    }

    pub(crate) fn subscribe(&mut self, host: usize, filter: &str) -> Reader {
        self.request(host, Subscribe::new(realm(), filter, Sources::Open))
    }

    pub(crate) fn request(&mut self, host: usize, request: Subscribe) -> Reader {
        let now = self.now();
        (
            host,
            self.client(host).subscribe(now, request).expect("valid"),
        )
    }

    /// A new node whose subscription to `TOPIC` has been answered.
    pub(crate) fn reader(&mut self, stations: &[usize]) -> Reader {
        let host = self.node(stations);
        let reader = self.subscribe(host, TOPIC);
        self.run(1000);
        reader
    }

    pub(crate) fn send(&mut self, host: usize, count: usize, topic: &str, one: bool) {
        for _ in 0..count {
            let (now, request) = (self.now(), Publish::raw(realm(), topic, vec![0]));
            let request = if one { request.one() } else { request };
            self.client(host)
                .publish(now, request)
                .expect("the window has room");
        }
        self.run(0);
    }

    pub(crate) fn publish(&mut self, host: usize, count: usize) {
        self.send(host, count, TOPIC, false);
    }

    pub(crate) fn items(&mut self, (host, stream): Reader) -> Vec<Item> {
        items(self.client(host), stream)
    }

    pub(crate) fn words(&mut self, reader: Reader) -> Vec<String> {
        words(&self.items(reader))
    }

    /// Drains a reader, and returns the reasons of the gaps that contain `time`.
    pub(crate) fn gaps_over(&mut self, reader: Reader, time: Now) -> Vec<&'static str> {
        let reason = |item| match item {
            Item::Notice(notice) => match *notice {
                Notice::Gap {
                    from, to, reason, ..
                } if (from..=to).contains(&time.wall) => Some(reason.text()),
                _ => None,
            },
            _ => None,
        };
        self.items(reader).into_iter().filter_map(reason).collect()
    }

    pub(crate) fn count(&self, station: usize, name: &str) -> u64 {
        counter(&self.stations[station].status().counters, name)
    }

    pub(crate) fn cut(&mut self, a: usize, b: usize) {
        self.stalled.extend([(a, b), (b, a)]);
        self.disconnect(|from, to| (from.0, to.0) == (a, b));
    }

    /// Restores all routes, and waits for the longest backoff.
    pub(crate) fn heal(&mut self) {
        self.stalled.clear();
        self.run(31_000);
    }

    fn disconnect(&mut self, select: impl Fn(End, End) -> bool) {
        let pairs = self.pipes.iter().map(|(from, pipe)| [*from, pipe.to]);
        let ends: Vec<End> = pairs.filter(|[a, b]| select(*a, *b)).flatten().collect();
        for (host, link) in ends {
            self.pipes.remove(&(host, link));
            let (now, reason) = (self.now(), CloseReason::Io);
            self.machine(host)
                .handle_link(now, LinkEvent::Down { link, reason })
                .expect("a live link");
        }
    }

    fn hosts(&self) -> usize {
        self.stations.len() + self.nodes.len()
    }

    fn machine(&mut self, host: usize) -> &mut dyn Machine {
        match self.nodes.get_mut(&host) {
            Some((client, _)) => client,
            None => &mut self.stations[host],
        }
    }

    pub(crate) fn run(&mut self, millis: u64) {
        let end = self.ms + millis;
        loop {
            while self.step() {}
            let due = (0..self.hosts())
                .filter_map(|host| self.machine(host).poll_timeout())
                .min();
            let due = due.map_or(u64::MAX, |at| at.as_micros().div_ceil(1000));
            self.ms = due.clamp(self.ms, end);
            let now = self.now();
            for host in 0..self.hosts() {
                let _more = self.machine(host).handle_timeout(now);
            }
            if due > end {
                return;
            }
        }
    }

    fn step(&mut self) -> bool {
        let (now, mut busy) = (self.now(), false);
        for (host, store) in &mut self.stores {
            busy |= store.serve(now, &mut self.stations[*host]);
        }
        for host in 0..self.hosts() {
            while let Some(action) = self.machine(host).poll_action() {
                busy = true;
                match action {
                    Action::Dial { station } => self.dial(host, station),
                    Action::Close { link, .. } => {
                        self.transfer((host, link));
                        self.disconnect(|from, _| from == (host, link));
                    }
                    Action::Ready(Ready::Link(link)) => {
                        self.pipes
                            .entry((host, link))
                            .and_modify(|pipe| pipe.ready = true);
                    }
                    Action::Settle { outcome, .. } => self.outcomes.push(outcome),
                    Action::Report(report) => self.reports.push((host, report.reason)),
                    _ => {}
                }
            }
        }
        for from in self.pipes.keys().copied().collect::<Vec<_>>() {
            busy |= self.transfer(from);
        }
        busy
    }

    fn transfer(&mut self, (host, link): End) -> bool {
        let Some(mut pipe) = self.pipes.remove(&(host, link)) else {
            return false;
        };
        let now = self.now();
        while pipe.ready && !pipe.paused && !self.stalled.contains(&(host, pipe.to.0)) {
            if self
                .socket_bytes
                .is_some_and(|most| pipe.bytes.len() >= most)
            {
                break;
            }
            let mut out = Vec::new();
            let transmit = self.machine(host).poll_transmit(link, &mut out);
            pipe.ready = transmit.as_ref().is_some_and(|transmit| transmit.more);
            out.extend(transmit.iter().flat_map(|transmit| transmit.body()));
            let rewritten = self.rewrites.get(&host).map(|rewrite| rewrite(&out));
            pipe.bytes
                .extend_from_slice(rewritten.as_ref().unwrap_or(&out));
            self.machine(host).handle_written(now, link, out.len());
        }
        let (before, was_paused) = (pipe.bytes.len(), pipe.paused);
        if before > 0 || was_paused {
            let intake = self
                .machine(pipe.to.0)
                .handle_input(now, pipe.to.1, &mut pipe.bytes);
            assert!(
                intake
                    .err()
                    .is_none_or(|error| error.code() != CloseReason::ProtocolError),
                "{intake:?}"
            );
            pipe.paused = intake != Ok(Intake::Open);
        }
        let moved = pipe.bytes.len() < before || (was_paused && !pipe.paused);
        self.pipes.insert((host, link), pipe);
        moved
    }

    fn dial(&mut self, host: usize, station: StationRef) {
        let now = self.now();
        let to = match self.nodes.get(&host) {
            Some((_, stations)) => stations[usize::from(station.0)],
            None => (0..self.stations.len())
                .find(|n| self.stations[host].peer_id(station) == Some(id(*n)))
                .expect("a listed peer"),
        };
        if self.stalled.contains(&(host, to)) || self.stalled.contains(&(to, host)) {
            let result = match self.stations.get_mut(host) {
                Some(dialler) => dialler.handle_dial_failed(now, station, "cut"),
                None => self.client(host).handle_dial_failed(now, station, "cut"),
            };
            return result.expect("it was dialled");
        }
        let [a, b] = [(host, Some(station)), (to, None)].map(|(host, dialled)| {
            let up = LinkEvent::Up {
                dialled,
                binding: Binding::Local,
            };
            (host, self.machine(host).handle_link(now, up).expect("room"))
        });
        for (from, to) in [(a, b), (b, a)] {
            self.pipes.insert(
                from,
                Pipe {
                    to,
                    bytes: BytesMut::new(),
                    ready: false,
                    paused: false,
                },
            );
        }
    }
}
