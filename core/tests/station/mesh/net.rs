//! A mesh and its nodes on an instant [`Net`], with shorthands for the tests.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut, Index, IndexMut};

use tidings::code::CloseReason;
use tidings::internal::sim::set_jobs;
use tidings::{
    Batches, Client, ClientConfig, Duration, Item, NodeId, Notice, Now, Outcome, Publish, Sources,
    Station, StationConfig, StationLimits, Subscribe, SubscriptionId, WallMs,
};
use tidings_sim::{Net, Tap};

use super::store::Store;
use crate::common::{TOPIC, at, base_config, counter, id_of, items, lagging, realm, signer, words};

/// A node and one of its subscriptions.
pub(crate) type Reader = (usize, SubscriptionId);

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

/// Makes a station push its jobs, as release 0.2.0 does.
pub(crate) fn pushing(mut config: StationConfig) -> StationConfig {
    set_jobs(&mut config, false);
    config
}

/// The network, indexed by its stations.
pub(crate) struct Stations {
    net: Net,
    count: usize,
}

impl Stations {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Station> {
        (0..self.count).map(|station| &self[station])
    }
}

impl Index<usize> for Stations {
    type Output = Station;

    fn index(&self, station: usize) -> &Station {
        self.net.running_station(station).expect("it runs")
    }
}

impl IndexMut<usize> for Stations {
    fn index_mut(&mut self, station: usize) -> &mut Station {
        self.net.at_station(station)
    }
}

/// Hosts are numbered stations first. The fields of the network's [`Tap`] are also its own.
pub(crate) struct MeshNet {
    pub(crate) ms: u64,
    /// The error of every wall clock, in milliseconds.
    wall_ahead: i64,
    pub(crate) stations: Stations,
    nodes: usize,
    pub(crate) outcomes: Vec<Outcome>,
    /// The setting of new nodes.
    pub(crate) batches: Batches,
    /// The most bytes that a socket takes before its peer reads.
    pub(crate) socket_bytes: Option<usize>,
    /// The stores of the stations that keep the realm.
    pub(crate) stores: BTreeMap<usize, Store>,
    restarts: u8,
}

impl Deref for MeshNet {
    type Target = Tap;

    fn deref(&self) -> &Tap {
        &self.stations.net.tap
    }
}

impl DerefMut for MeshNet {
    fn deref_mut(&mut self) -> &mut Tap {
        &mut self.stations.net.tap
    }
}

impl MeshNet {
    pub(crate) fn new(stations: usize) -> Self {
        Self::limited(stations, |_| {})
    }

    /// Stations that push their jobs.
    pub(crate) fn pushing(stations: usize) -> Self {
        Self::of((0..stations).map(|host| pushing(member(host, stations))))
    }

    pub(crate) fn limited(stations: usize, change: fn(&mut StationLimits)) -> Self {
        Self::of((0..stations).map(|host| member(host, stations).limits(limits(change))))
    }

    pub(crate) fn of(configs: impl IntoIterator<Item = StationConfig>) -> Self {
        let (mut net, mut count) = (Net::new(1), 0);
        for config in configs {
            count = net.station(config) + 1;
        }
        let mut mesh = Self {
            ms: 0,
            wall_ahead: 0,
            stations: Stations { net, count },
            nodes: 0,
            outcomes: Vec::new(),
            batches: Batches::default(),
            socket_bytes: None,
            stores: BTreeMap::new(),
            restarts: 0,
        };
        mesh.run(2000);
        mesh
    }

    /// The network, at the time that the test has set.
    fn net(&mut self) -> &mut Net {
        self.stations.net.skip_to(at(self.ms).mono);
        &mut self.stations.net
    }

    pub(crate) fn restart(&mut self, host: usize) {
        self.restart_as(host, member(host, self.stations.count));
    }

    /// Replaces a station. It keeps the realm if it has a store.
    pub(crate) fn restart_as(&mut self, host: usize, config: StationConfig) {
        let config = match self.stores.get_mut(&host) {
            Some(store) => store.open(config),
            None => config,
        };
        self.restarts += 1;
        self.net().kill(host);
        self.stations.net.start_station(host, config, self.restarts);
    }

    pub(crate) fn now(&self) -> Now {
        let Now { mono, wall } = at(self.ms);
        let wall = wall.as_millis().strict_add_signed(self.wall_ahead);
        Now::new(mono, WallMs::new(wall))
    }

    /// Sets the error of every wall clock, in milliseconds.
    pub(crate) fn set_wall_ahead(&mut self, millis: i64) {
        let step = millis - std::mem::replace(&mut self.wall_ahead, millis);
        self.net().step_wall(step);
    }

    pub(crate) fn node(&mut self, stations: &[usize]) -> usize {
        self.configured_node(stations, |config| config)
    }

    pub(crate) fn configured_node(
        &mut self,
        stations: &[usize],
        adjust: impl FnOnce(ClientConfig) -> ClientConfig,
    ) -> usize {
        let host = self.stations.count + self.nodes;
        let config = adjust(base_config(signer(host as u64))).batches(self.batches);
        self.nodes = self.net().client(config, stations) + 1;
        self.run(0);
        host
    }

    pub(crate) fn client(&mut self, host: usize) -> &mut Client {
        self.stations.net.at(host - self.stations.count)
    }

    pub(crate) fn subscribe(&mut self, host: usize, filter: &str) -> Reader {
        self.request(host, lagging(realm(), filter, Sources::Open))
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

    /// Like [`reader`](Self::reader), for a worker.
    pub(crate) fn worker(&mut self, stations: &[usize]) -> Reader {
        let host = self.node(stations);
        let request = lagging(realm(), TOPIC, Sources::Open);
        let worker = self.request(host, request.worker());
        self.run(1000);
        worker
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

    /// Lets the readers poll in turn, until none has had an item for 100 ms.
    pub(crate) fn work<const N: usize>(&mut self, readers: [Reader; N]) -> [Vec<Item>; N] {
        let (mut taken, mut idle) = (readers.map(|_| Vec::new()), 0);
        while idle <= 2 {
            idle += 1;
            for (reader, taken) in readers.into_iter().zip(&mut taken) {
                let items = self.items(reader);
                idle = if items.is_empty() { idle } else { 0 };
                taken.extend(items);
            }
            self.run(if idle == 0 { 0 } else { 50 });
        }
        taken
    }

    /// Lets one worker take all the jobs that wait for it.
    pub(crate) fn jobs(&mut self, worker: Reader) -> Vec<String> {
        words(&self.work([worker])[0])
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
        // A test may cut off a node before it starts.
        if a.max(b) < self.stations.count + self.nodes {
            self.net().cut_hosts([a, b], [Duration::ZERO; 2]);
            self.run(0);
        }
    }

    /// Restores all routes, and waits for the longest backoff.
    pub(crate) fn heal(&mut self) {
        self.stalled.clear();
        self.run(31_000);
    }

    pub(crate) fn run(&mut self, millis: u64) {
        let (end, bytes) = (at(self.ms + millis).mono, self.socket_bytes);
        self.net().socket_bytes(bytes.unwrap_or(usize::MAX));
        // Small reads leave in the socket what a paused link has not consumed.
        self.net().cut_reads(bytes.map_or(usize::MAX, |_| 16));
        while self.serve_stores() || self.stations.net.step(end) {}
        self.ms += millis;
        // Calls without a time use that of the last input, so every machine learns the present.
        let (now, Stations { net, count }) = (self.now(), &mut self.stations);
        (0..*count).for_each(|station| _ = net.at_station(station).handle_timeout(now));
        (0..self.nodes).for_each(|node| _ = net.at(node).handle_timeout(now));
        while self.serve_stores() {}
        for node in 0..self.nodes {
            let settled = self.net().settled(node).into_iter();
            self.outcomes.extend(settled.map(|(_, outcome)| outcome));
        }
        let mut codes = self.errors.iter().map(|error| error.code());
        assert!(
            codes.all(|code| code != CloseReason::ProtocolError),
            "{:?}",
            self.errors
        );
    }

    /// Runs what is due now, and answers one request for each store. Returns whether there was one.
    fn serve_stores(&mut self) -> bool {
        let (net, mut is_busy) = (&mut self.stations.net, false);
        net.run_for(Duration::ZERO);
        for (host, store) in &mut self.stores {
            is_busy |= store.serve(net.now(), net.at_station(*host));
        }
        is_busy
    }
}
