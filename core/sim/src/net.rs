//! A single-threaded network of clients and stations, on a clock that the caller advances.
//!
//! The network drives machines only through their public API and [`LinkIo`](tidings::pump::LinkIo).
//! The same calls give the same [`Net::trace`].

mod conditions;
mod host;
mod io;
mod liar;
mod processor;
mod suspend;
mod tap;

pub(super) use self::liar::Liar;
pub(super) use self::processor::Processor;

use alloc::boxed::Box;
use alloc::collections::BinaryHeap;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use tidings::code::CloseReason;
use tidings::crypto::Profile;
use tidings::internal::sim::decisions;
use tidings::pump::Machine;

use super::clock::Clock;
use super::connection::{Connection, LinkModel, STATION};
use super::frame_log::FrameSummary;
use super::group_keys::GroupKeys;
use super::hash::Hash;
use super::lookups::Lookups;
use super::plan::Topics;
use super::sabotage::Saboteur;
use super::scripted::ScriptedStation;
use super::{Habit, Options};
use crate::foreign::unknown;
pub(super) use host::{Host, Kind};
pub use tap::Tap;
pub(super) use tidings::internal::fakes::START;
use tidings::{
    Action, Client, ClientConfig, Duration, Entropy, Instant, Item, LinkError, NodeId, Now,
    Outcome, Ready, Seed, Station, StationConfig, SubscriptionId, Ticket, Turn, soonest,
};

/// The number of `handle_timeout` calls at one instant that counts as a busy loop.
const BUSY_LOOP: usize = 10_000;

/// The kinds of scheduled event. Simultaneous events run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EventKind {
    Connect,
    Arrive,
    Down,
    Answer,
}

/// A scheduled event: time, kind, connection or host, and side.
type Due = (Instant, EventKind, usize, usize);

/// An event reported to the oracle.
#[derive(Clone, Copy, Debug)]
pub(super) enum Observation {
    /// A machine consumed a frame. A `publish` counts once the station has decided it.
    Received {
        conn: usize,
        side: usize,
        written: Instant,
        note: FrameSummary,
    },
    /// A machine wrote a frame. The connection may have blocked it from `since`.
    Wrote {
        conn: usize,
        side: usize,
        since: Instant,
        note: FrameSummary,
    },
    /// A client was suspended, or its wall clock was stepped.
    Suspended { host: usize },
    /// A connection is up at both ends.
    Up { conn: usize },
    /// One end of a connection closed.
    Ended {
        conn: usize,
        side: usize,
        reason: CloseReason,
    },
    /// A publication was settled.
    Settled {
        host: usize,
        ticket: Ticket,
        outcome: Outcome,
    },
    /// A stream has something to read.
    Readable {
        host: usize,
        subscription: SubscriptionId,
    },
    /// A machine closed a link because of a protocol error.
    Fault {
        conn: usize,
        side: usize,
        error: LinkError,
    },
}

/// Clients and stations on one clock.
#[derive(Debug)]
pub struct Net {
    now: Instant,
    seed: [u8; 8],
    pub(super) hosts: Vec<Host>,
    clients: Vec<usize>,
    stations: Vec<usize>,
    /// The host of each station that has run.
    hosts_by_id: BTreeMap<NodeId, usize>,
    pub(super) connections: Vec<Connection>,
    ways: BTreeMap<(usize, usize), LinkModel>,
    default_model: LinkModel,
    due: BinaryHeap<Reverse<Due>>,
    cut_at: usize,
    trace: Hash,
    /// Faults by hand, and what the hosts have reported.
    pub tap: Tap,
    /// The connection and side of each writer that the tap has stalled.
    stalled_writers: BTreeSet<(usize, usize)>,
    /// A machine whose deadlines make no progress.
    pub(super) stuck: Option<(usize, &'static str)>,
    /// Whether forged copies precede some batch-signed events.
    forges: bool,
    pub(super) liar: Option<Liar>,
    pub(super) saboteur: Saboteur,
    pub(super) group_keys: GroupKeys,
    pub(super) lookups: Lookups,
    /// The topics and profile for decoding frames. `None` disables observation.
    watch: Option<(Topics, Profile)>,
    pub(super) seen: Vec<Observation>,
    spare: Vec<Vec<u8>>,
}

impl Net {
    /// An empty network.
    pub fn new(seed: u8) -> Self {
        Self::seeded([seed; 8])
    }

    fn seeded(seed: [u8; 8]) -> Self {
        Self {
            now: Instant::ORIGIN,
            seed,
            hosts: Vec::new(),
            clients: Vec::new(),
            stations: Vec::new(),
            hosts_by_id: BTreeMap::new(),
            connections: Vec::new(),
            ways: BTreeMap::new(),
            default_model: LinkModel::default(),
            due: BinaryHeap::new(),
            cut_at: usize::MAX,
            trace: Hash::default(),
            tap: Tap::default(),
            stalled_writers: BTreeSet::new(),
            stuck: None,
            forges: false,
            liar: None,
            saboteur: Saboteur::default(),
            group_keys: GroupKeys::default(),
            lookups: Lookups::default(),
            watch: None,
            seen: Vec::new(),
            spare: Vec::new(),
        }
    }

    /// An empty network that records observations.
    pub(super) fn observed(
        seed: u64,
        topics: &Topics,
        profile: Profile,
        options: &Options,
    ) -> Self {
        let mut net = Self::seeded(seed.to_be_bytes());
        net.watch = Some((topics.clone(), profile));
        net.forges = options.batches
            && !(options.mesh || options.backbone || options.kept || options.resending);
        net.saboteur.plant(options.sabotage);
        if let Habit::Small { cut, .. } = options.habit {
            net.cut_reads(cut);
        }
        net
    }

    /// Limits each read to `bytes` bytes.
    pub fn cut_reads(&mut self, bytes: usize) {
        self.cut_at = bytes.max(1);
    }

    /// Sets the socket buffer size. A writer blocks while `bytes` bytes are in flight.
    pub fn socket_bytes(&mut self, bytes: usize) {
        self.default_model.budget = bytes;
        for model in self.ways.values_mut() {
            model.budget = bytes;
        }
    }

    /// Returns the current time.
    pub fn now(&self) -> Now {
        match self.hosts.first() {
            Some(host) => host.clock.now(self.now),
            None => Clock::default().now(self.now),
        }
    }

    pub(super) fn true_time(&self) -> Instant {
        self.now
    }

    pub(super) fn now_of(&self, host: usize) -> Now {
        self.hosts[host].clock.now(self.now)
    }

    /// Steps every host's wall clock by `by` milliseconds.
    pub fn step_wall(&mut self, by: i64) {
        for host in &mut self.hosts {
            host.clock.step_wall(self.now, by);
        }
    }

    fn seeds(&self, kind: u8, index: usize, run: u8) -> (Seed, Entropy) {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.seed);
        (bytes[8], bytes[9]) = (kind, run);
        bytes[10..18].copy_from_slice(&(index as u64).to_be_bytes());
        (Seed::new(bytes), Entropy::from_hardware(bytes))
    }

    /// Adds a station and returns its index.
    ///
    /// # Panics
    /// If the configuration is invalid.
    pub fn station(&mut self, config: StationConfig) -> usize {
        let index = self.add_station_host(None);
        self.start_station(index, config, 0);
        index
    }

    /// Adds a scripted station and returns its index among all stations.
    ///
    /// ```
    /// use tidings_sim::{FrameKind, Net, Script, ScriptedStation, fake_signer};
    /// use tidings::{ClientConfig, Duration, Outcome, Publish, RealmId, StationConfig};
    ///
    /// let mut net = Net::new(1);
    /// let mut peer = ScriptedStation::new(|| StationConfig::new(fake_signer(1)), net.now())?;
    /// peer.set_script(Script::default().withhold(FrameKind::Published));
    /// let station = net.scripted_station(peer);
    /// let config = ClientConfig::new(fake_signer(2)).resend_for(Duration::ZERO);
    /// let client = net.client(config, &[station]);
    /// net.run_for(Duration::from_secs(1));
    ///
    /// let now = net.now();
    /// let request = Publish::raw(RealmId::of_name("demo"), "demo/ticks", vec![0x01]);
    /// let ticket = net.at(client).publish(now, request).expect("the link is up");
    /// net.run_for(Duration::from_secs(10));
    /// assert_eq!(net.settled(client), [(ticket, Outcome::Unknown)]);
    /// # Ok::<(), tidings::ConfigError>(())
    /// ```
    pub fn scripted_station(&mut self, station: ScriptedStation) -> usize {
        self.add_station_host(Some(Kind::Scripted(Box::new(station))))
    }

    pub(super) fn add_station_host(&mut self, kind: Option<Kind>) -> usize {
        self.stations.push(self.hosts.len());
        self.hosts.push(Host {
            kind,
            ..Host::new(Vec::new())
        });
        self.stations.len() - 1
    }

    /// Starts a station that is not running. `run` selects its entropy.
    ///
    /// # Panics
    /// If the configuration is invalid.
    pub fn start_station(&mut self, index: usize, config: StationConfig, run: u8) {
        let (seed, entropy) = self.seeds(1, index, run);
        let host = self.stations[index];
        let config = config
            .allow_local(true)
            .build()
            .expect("a valid configuration");
        let now = self.now_of(host);
        let mut station = Station::new(config, seed, entropy, now);
        *decisions(&mut station) = self.watch.is_some().then(Vec::new);
        self.hosts_by_id.insert(station.id(), host);
        self.hosts[host].kind = Some(Kind::Station(Box::new(station)));
        self.hosts[host].dirty = true;
    }

    /// Adds a client of these stations and returns its index.
    ///
    /// # Panics
    /// If the configuration is invalid or a station is not running.
    pub fn client(&mut self, config: ClientConfig, stations: &[usize]) -> usize {
        let config = stations.iter().fold(config, |config, station| {
            config.station(Some(self.at_station(*station).id()))
        });
        let index = self.client_of(stations.to_vec());
        self.start_client(index, config, 0);
        index
    }

    /// Adds a host for a client of these stations.
    pub(super) fn client_of(&mut self, stations: Vec<usize>) -> usize {
        self.clients.push(self.hosts.len());
        self.hosts.push(Host::new(stations));
        self.clients.len() - 1
    }

    /// Starts a stopped client. `config` must already list its stations.
    pub(super) fn start_client(&mut self, index: usize, config: ClientConfig, run: u8) {
        let (seed, entropy) = self.seeds(2, index, run);
        let host = self.clients[index];
        let config = config
            .allow_local(true)
            .build()
            .expect("a valid configuration");
        let now = self.now_of(host);
        let client = Client::new(config, seed, entropy, now);
        self.hosts[host].kind = Some(Kind::Client(Box::new(client)));
        self.hosts[host].dirty = true;
    }

    pub(super) fn client_host(&self, client: usize) -> usize {
        self.clients[client]
    }

    pub(super) fn station_host(&self, station: usize) -> usize {
        self.stations[station]
    }

    /// Returns a client for direct calls.
    ///
    /// # Panics
    /// If the client is not running.
    pub fn at(&mut self, client: usize) -> &mut Client {
        match self.call(self.clients[client]) {
            Some(Kind::Client(client)) => client,
            _ => panic!("the client is not running"),
        }
    }

    /// Returns a station for direct calls.
    ///
    /// # Panics
    /// If the station was killed.
    pub fn at_station(&mut self, station: usize) -> &mut Station {
        match self.call(self.stations[station]) {
            Some(Kind::Scripted(scripted)) => scripted.station(),
            Some(Kind::Station(station)) => station,
            _ => panic!("the station is not running"),
        }
    }

    /// Returns a station that runs and is not scripted.
    pub fn running_station(&self, station: usize) -> Option<&Station> {
        match &self.hosts[self.stations[station]].kind {
            Some(Kind::Station(station)) => Some(station),
            _ => None,
        }
    }

    /// Returns a scripted station, to change its script or restart it.
    ///
    /// # Panics
    /// If the station was killed or is not scripted.
    pub fn at_scripted(&mut self, station: usize) -> &mut ScriptedStation {
        match self.call(self.stations[station]) {
            Some(Kind::Scripted(scripted)) => scripted,
            _ => panic!("the station is not a running scripted station"),
        }
    }

    /// Returns a host's machine for a call that may queue actions.
    fn call(&mut self, host: usize) -> Option<&mut Kind> {
        let host = &mut self.hosts[host];
        host.dirty = true;
        host.inputs += 1;
        host.kind.as_mut()
    }

    /// Kills a station without sending `goodbye`.
    pub fn kill(&mut self, station: usize) {
        self.end_host(self.stations[station]);
    }

    pub(super) fn kill_client(&mut self, client: usize) {
        self.end_host(self.clients[client]);
    }

    pub(super) fn end_host(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        host.kind = None;
        host.asks.clear();
        host.clock.wake(self.now);
        self.group_keys.forget(index);
        self.lookups.forget(index);
        let host = &mut self.hosts[index];
        for conn in core::mem::take(&mut host.connections) {
            let side = usize::from(self.connections[conn].hosts[STATION] == index);
            self.end(conn, side, CloseReason::Io);
            // The peer receives the bytes in flight, followed by the close.
            self.schedule_close(conn, 1 - side);
        }
    }

    /// Returns the outcomes of a client's publications since the last call.
    pub fn settled(&mut self, client: usize) -> Vec<(Ticket, Outcome)> {
        core::mem::take(&mut self.hosts[self.clients[client]].settled)
    }

    /// Drains a subscription's stream.
    pub fn items(&mut self, client: usize, subscription: SubscriptionId) -> Vec<Item> {
        let client = self.at(client);
        core::iter::from_fn(|| client.poll_item(subscription)).collect()
    }

    /// Returns how many links were closed because of protocol errors.
    pub fn faults(&self) -> u64 {
        self.tap.errors.len() as u64
    }

    /// Returns a hash of all bytes written and all outcomes so far.
    pub fn trace(&self) -> u128 {
        self.trace.value()
    }

    /// Advances the simulation by `time`.
    ///
    /// # Panics
    /// If a machine's deadlines make no progress.
    pub fn run_for(&mut self, time: Duration) {
        let end = self.now.saturating_add(time);
        while self.step(end) {}
        if let Some((host, how)) = self.stuck {
            panic!("host {host}: {how}");
        }
    }

    /// Advances the clocks to `time` without running anything. What was due then runs late.
    pub fn skip_to(&mut self, time: Instant) {
        self.now = self.now.max(time);
    }

    /// Advances to the next event and runs it. If none is due by `until`, advances to `until` and
    /// returns false.
    pub fn step(&mut self, until: Instant) -> bool {
        self.retry_stalled_writers();
        self.flush_all();
        if !self.seen.is_empty() {
            // The observer must process these before time advances.
            return true;
        }
        let timers = self.hosts.iter().filter(|host| !host.clock.is_asleep());
        let mut timers = timers.map(Host::due).fold(None, soonest);
        if self.saboteur.is_busy() {
            timers = soonest(
                timers,
                Some(self.now.saturating_add(Duration::from_millis(1))),
            );
        }
        let event = self.due.peek().map(|Reverse((at, ..))| *at);
        let next = soonest(timers, event).filter(|at| *at <= until);
        self.now = next.unwrap_or(until).max(self.now);
        if next.is_none() {
            return false;
        }
        while let Some(Reverse(due)) = self.due.peek().copied()
            && due.0 <= self.now
        {
            self.due.pop();
            self.dispatch(due);
        }
        for host in 0..self.hosts.len() {
            self.run_timers(host);
        }
        self.stuck.is_none()
    }

    fn dispatch(&mut self, (_, what, index, side): Due) {
        let host = match what {
            EventKind::Answer => index,
            _ => self.connections[index].hosts[side],
        };
        match what {
            EventKind::Connect => self.connect(index),
            EventKind::Answer => self.answer(index),
            _ if self.connections[index].gone[side] => {}
            _ if self.hosts[host].clock.is_asleep() => {
                self.connections[index].close_pending[side] |= what == EventKind::Down;
            }
            EventKind::Arrive => {
                let conn = &mut self.connections[index];
                if conn.pipes[side].arrive(self.now) || !conn.pipes[side].waiting.is_empty() {
                    self.read(index, side);
                }
            }
            EventKind::Down => self.down(index, side, CloseReason::Io),
        }
        self.flush(host);
    }

    /// Calls `handle_timeout` until nothing is due, and detects a lack of progress.
    fn run_timers(&mut self, index: usize) {
        let (true_time, busy) = (self.now, self.saboteur.is_busy());
        let host = &mut self.hosts[index];
        let idle = host.due().is_none_or(|at| at > true_time);
        if host.clock.is_asleep() || (idle && !busy) {
            return;
        }
        let lies = self.saboteur.deadline_stands();
        let now = host.clock.now(true_time);
        host.wakeups += 1;
        for turn in 0.. {
            let still = lies || host.due().is_some_and(|at| at <= true_time);
            if turn > 0 && !still {
                break;
            }
            let Some(machine) = host.machine() else { break };
            let done = machine.handle_timeout(now);
            let still = lies || host.due().is_some_and(|at| at <= true_time);
            if done == Turn::Done && still {
                self.stuck = Some((index, "a timer is due after Turn::Done"));
                break;
            }
            if turn > BUSY_LOOP {
                self.stuck = Some((index, "a deadline never clears"));
                break;
            }
        }
        self.hosts[index].dirty = true;
        self.flush(index);
    }

    pub(super) fn flush_all(&mut self) {
        for host in 0..self.hosts.len() {
            if self.hosts[host].dirty {
                self.flush(host);
            }
        }
    }

    /// Executes a machine's pending actions, as a driver does after each input.
    fn flush(&mut self, index: usize) {
        if self.hosts[index].clock.is_asleep() {
            return;
        }
        loop {
            self.hosts[index].dirty = false;
            self.observe_decisions(index);
            while let Some(action) = self.hosts[index].machine().and_then(Machine::poll_action) {
                self.act(index, action);
            }
            self.read_paused(index);
            if !self.hosts[index].dirty {
                return;
            }
        }
    }

    fn act(&mut self, index: usize, action: Action) {
        match action {
            Action::Ask { ask, question, .. } => self.asked(index, ask, question),
            Action::Close { link, reason } => {
                if let Some((conn, side)) = self.connection_of(index, link) {
                    self.close(conn, side, reason);
                }
            }
            Action::Dial { station } => self.dial(index, station),
            Action::Ready(Ready::Link(link)) => {
                if let Some((conn, side)) = self.connection_of(index, link) {
                    self.write(conn, side);
                }
            }
            Action::Ready(Ready::Subscription(subscription)) => {
                if self.watch.is_some() {
                    let host = index;
                    self.seen.push(Observation::Readable { host, subscription });
                }
            }
            Action::Settle { ticket, outcome } => {
                self.trace.word(u64::from(outcome.code().number()));
                if self.watch.is_none() {
                    self.hosts[index].settled.push((ticket, outcome));
                    return;
                }
                for _ in 0..self.saboteur.settles() {
                    let host = index;
                    self.seen.push(Observation::Settled {
                        host,
                        ticket,
                        outcome,
                    });
                }
            }
            Action::Report(report) => self.tap.reports.push((index, report.reason)),
            Action::Ready(
                Ready::Call(_)
                | Ready::Service(_)
                | Ready::View(_)
                | Ready::Presence(_)
                | Ready::Line,
            )
            | Action::Keys { .. }
            | Action::Progress { .. } => {}
            other => unknown(&other),
        }
    }
}
