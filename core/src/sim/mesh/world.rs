//! Executes a mesh or backbone scenario on a network.

use alloc::format;
use alloc::vec::Vec;

use super::backbone::Backbone;
use super::disruptions::Disruptions;
use super::history::{History, Publication, Sub};
use super::scenario::{Condition, LogOp, Op, Pair, Scenario};
use crate::sim::check::{check_hosts_memory, check_wakeups};
use crate::sim::connection::LinkModel;
use crate::sim::findings::Findings;
use crate::sim::frame_log::payload_of;
use crate::sim::hash::Hash;
use crate::sim::keys::Keys;
use crate::sim::net::{Kind, Net, Observation};
use crate::sim::trace::Name;
use crate::sim::{Fault, Options};
use crate::{
    ClientLimits, Duration, Instant, LinkState, Now, Publish, Sources, Start, Station,
    StationConfig, Subscribe,
};

/// The seconds within which all links must return after the last fault.
const RECOVERY_SECS: u64 = 150;
/// The seconds in which a connected mesh reports a loss: one `feed_sync` and one repeated claim.
const SETTLE_SECS: u64 = 16;
/// The longest entry of the external log. It holds about five publications.
const MAX_ENTRY: usize = 1500;

pub(super) struct World<'a> {
    scenario: &'a Scenario,
    options: &'a Options,
    keys: Keys,
    net: Net,
    backbone: Option<Backbone>,
    restarts: u8,
    history: History,
    disruptions: Disruptions,
}

impl<'a> World<'a> {
    pub(super) fn new(scenario: &'a Scenario, options: &'a Options) -> Self {
        let stations = scenario.stations.len();
        let keys = Keys::new(options.real_keys, scenario.nodes.len(), stations);
        let mut world = Self {
            scenario,
            options,
            net: Net::observed(scenario.seed, &scenario.topics, keys.profile(), options),
            keys,
            backbone: scenario.backbone.then(|| Backbone::new(scenario)),
            restarts: 0,
            history: History::new(scenario, options.trace),
            disruptions: Disruptions::default(),
        };
        world.populate();
        world
    }

    fn populate(&mut self) {
        let (scenario, start) = (self.scenario, Instant::ORIGIN);
        self.history.trace.line(
            start,
            Name::Run,
            format_args!("mesh has a name: {}", scenario.named),
        );
        for (station, plan) in scenario.stations.iter().enumerate() {
            self.net.add_station_host(None);
            self.net.hosts[station].clock.step_wall(start, plan.skew);
            self.net
                .start_station(station, self.station_config(station), 0);
            self.history
                .trace
                .line(start, Name::Station(station), format_args!("{plan:?}"));
        }
        for (node, plan) in scenario.nodes.iter().enumerate() {
            let config = self.keys.client_config(node).limits(client_limits());
            let config = config.batches(plan.batches);
            self.net
                .client(config.replication_factor(plan.replication), &plan.stations);
            self.history
                .trace
                .line(start, Name::Node(node), format_args!("{plan:?}"));
        }
        for station in 0..scenario.stations.len() {
            for other in station + 1..self.net.hosts.len() {
                self.set_condition([station, other], None);
            }
        }
        self.history
            .tally
            .fault(Fault::SmallLimits, scenario.has_small_limits().into());
    }

    fn station_config(&self, station: usize) -> StationConfig {
        let plan = &self.scenario.stations[station];
        let config = self.keys.station_config(station).limits(plan.limits());
        let mut config = config.batch_signatures(plan.batches);
        if self.scenario.has_history() {
            config = config.keep_on_backbone(Keys::realm(), Duration::from_secs(24 * 3600));
        }
        if self.scenario.backbone {
            return config.backbone("sim", [Keys::realm()], MAX_ENTRY);
        }
        // A peer that was added at this very instant is listed.
        let soon = self
            .net
            .true_time()
            .saturating_add(Duration::from_micros(1));
        for peer in 0..self.scenario.stations.len() {
            if !self.disruptions.is_removed([station, peer], soon) {
                config = config.peer(self.keys.station_id(peer));
            }
        }
        if self.scenario.named {
            config = config.mesh_name("sim");
        }
        config.interest_interval(plan.interest_interval)
    }

    /// Executes the acts, waits for recovery, and lets every node publish once more.
    pub(super) fn run(mut self, found: &mut Findings) -> (History, Disruptions) {
        let acts = self.scenario.acts.iter().enumerate();
        let acts = acts.filter(|(index, _)| !self.options.omits(*index));
        let mut ops: Vec<_> = acts.flat_map(|(_, act)| act.iter().copied()).collect();
        ops.sort_by_key(|(at, _)| *at);
        for (at, op) in ops {
            // Publications of one instant form a batch only if the network does not run in between.
            if !(self.options.batches
                && matches!(op, Op::Publish { .. })
                && at == self.net.true_time())
            {
                self.run_until(at);
            }
            if matches!(op, Op::Heal(_)) {
                self.check_memory(false, found);
            }
            self.apply(op);
        }
        self.recover();
        for node in 0..self.scenario.nodes.len() {
            let topic = node as u8 % self.scenario.topics.count();
            for one in [false, true] {
                self.apply(Op::Publish { node, topic, one });
            }
        }
        self.wait(self.final_wait());
        self.check_memory(true, found);
        check_wakeups(&self.net, found);
        if let Some((host, how)) = self.net.stuck {
            found.add("deadlines", || format!("host {host}: {how}"));
        }
        let reads = self.backbone.as_ref().map_or(0, Backbone::reads);
        self.history.tally.fault(Fault::LogRead, reads);
        (self.history, self.disruptions)
    }

    /// The seconds that the last notices may take.
    fn final_wait(&self) -> u64 {
        let mut nodes = self
            .scenario
            .nodes
            .iter()
            .zip(self.scenario.stations.len()..);
        // A node that still has one station waits two minutes for a replay from another.
        if nodes.any(|(plan, host)| {
            plan.stations.len() > 1 && !self.disruptions.spared(host, &plan.stations)
        }) {
            120
        } else if self.scenario.has_small_limits() {
            SETTLE_SECS
        } else {
            1
        }
    }

    fn recover(&mut self) {
        let mut connected_secs = 0;
        for _ in (0..RECOVERY_SECS).step_by(4) {
            connected_secs = if self.is_connected() && self.is_served() {
                connected_secs + 4
            } else {
                0
            };
            if connected_secs > SETTLE_SECS {
                self.history.recovered = Some(self.net.true_time());
                return;
            }
            self.wait(4);
        }
    }

    fn is_connected(&self) -> bool {
        self.net.hosts.iter().enumerate().all(|(index, host)| {
            !self.net.has_dead_connection(index)
                && match &host.kind {
                    Some(Kind::Client(client)) => client
                        .status()
                        .links
                        .iter()
                        .all(|link| link.state == LinkState::Up),
                    Some(Kind::Station(station)) => {
                        station.status().peers.iter().all(|peer| peer.connected)
                    }
                    _ => false,
                }
        })
    }

    /// Whether the nodes have renewed the subscriptions that stations on a backbone withdrew.
    fn is_served(&self) -> bool {
        let mut open = self.history.subs.iter().filter(|sub| sub.ended.is_none());
        !self.scenario.backbone
            || open.all(|sub| {
                let host = &self.net.hosts[self.net.client_host(sub.node)];
                matches!(&host.kind, Some(Kind::Client(client))
                    if client.subscription(sub.id).is_some_and(|status| status.carriers > 0))
            })
    }

    fn check_memory(&mut self, at_rest: bool, found: &mut Findings) {
        let station = |index: usize| self.scenario.stations[index].limits().worst_case_bytes(0);
        let bounds = (client_limits().worst_case_bytes(), station);
        check_hosts_memory(&mut self.net, bounds, at_rest, found);
    }

    fn wait(&mut self, seconds: u64) {
        self.run_until(
            self.net
                .true_time()
                .saturating_add(Duration::from_secs(seconds)),
        );
    }

    fn run_until(&mut self, end: Instant) {
        loop {
            let backbone = self.backbone.as_mut();
            let due = backbone.and_then(|backbone| backbone.schedule(&mut self.net));
            let due = due.filter(|due| *due <= end);
            if self.net.step(due.unwrap_or(end)) {
                self.observe();
            } else if due.is_some() && self.net.stuck.is_none() {
                self.step_backbone();
            } else {
                return;
            }
        }
    }

    fn step_backbone(&mut self) {
        let (now, profile) = (self.net.true_time(), self.keys.profile());
        if let Some(backbone) = &mut self.backbone {
            for (station, entry) in backbone.step(&mut self.net) {
                self.history.stored(now, station, &entry, profile);
            }
        }
    }

    fn observe(&mut self) {
        let mut seen = core::mem::take(&mut self.net.seen);
        for seen in seen.drain(..) {
            match seen {
                Observation::Readable { host, .. } => {
                    self.read(host - self.scenario.stations.len())
                }
                other => self.history.observe(&self.net, other),
            }
        }
        self.net.seen = seen;
    }

    fn read(&mut self, node: usize) {
        for index in 0..self.history.subs.len() {
            let sub = &self.history.subs[index];
            if sub.node != node || sub.ended.is_some() {
                continue;
            }
            for item in self.net.items(node, sub.id) {
                for item in self.net.saboteur.item(index, item).into_iter().flatten() {
                    self.history.read(self.net.true_time(), index, item);
                }
            }
        }
    }

    fn apply(&mut self, op: Op) {
        let now = self.net.true_time();
        self.history
            .trace
            .line(now, Name::Run, format_args!("{op:?}"));
        if let Some(fault) = self.fault_of(op) {
            self.history.tally.fault(fault, 1);
        }
        self.disruptions.record(now, op);
        match op {
            Op::Publish { node, topic, one } => self.publish(node, topic, one),
            Op::Subscribe { node, filter } => self.subscribe(node, filter),
            Op::Unsubscribe { node, filter } => self.unsubscribe(node, filter),
            Op::Degrade(hosts, condition) => self.set_condition(hosts, Some(condition)),
            Op::Heal(hosts) => self.set_condition(hosts, None),
            Op::Cut(hosts, after) => self.net.cut_hosts(hosts, [Duration::ZERO, after]),
            Op::Crash(station) => self.kill(station),
            Op::Drain(station) => self.call(station, |station, now| station.drain(now)),
            Op::Restart(station) => {
                self.kill(station);
                self.restarts += 1;
                self.net
                    .start_station(station, self.station_config(station), self.restarts);
            }
            Op::Suspend(station, mono_stops) => self.net.sleep(station, mono_stops),
            Op::Wake(station) => self.net.wake(station),
            Op::Remove([station, peer]) => {
                let peer = self.keys.station_id(peer);
                self.call(station, |station, now| _ = station.remove_peer(now, peer));
            }
            Op::Add([station, peer]) => {
                let peer = self.keys.station_id(peer);
                self.call(station, |station, now| {
                    station.add_peer(now, peer).expect("room for every peer");
                });
            }
            Op::Log(op) => {
                if let Some(log) = &mut self.backbone {
                    match log.apply(op) {
                        Some(rollback) => self.history.rolled_back(now, &rollback),
                        None => self.history.aged_out(log.first()),
                    }
                }
            }
        }
    }

    fn kill(&mut self, station: usize) {
        self.net.kill(station);
        if let Some(backbone) = &mut self.backbone {
            backbone.stop(station);
        }
    }

    fn fault_of(&self, op: Op) -> Option<Fault> {
        let is_node = |host| host >= self.scenario.stations.len();
        Some(match op {
            Op::Degrade(_, Condition::Slow) => Fault::SlowLink,
            Op::Degrade([_, host], _) if is_node(host) => Fault::Partition,
            Op::Degrade(_, Condition::OneWay) => Fault::PeerPartitionOneWay,
            Op::Degrade(..) => Fault::PeerPartition,
            Op::Cut(..) => Fault::CutHalf,
            Op::Crash(_) => Fault::CrashStation,
            Op::Drain(_) => Fault::Drain,
            Op::Suspend(..) => Fault::SleepStation,
            Op::Remove(_) => Fault::PeerRemoved,
            Op::Unsubscribe { .. } => Fault::Unsubscribe,
            Op::Log(LogOp::Stall(_) | LogOp::StallFollower(_)) => Fault::LogStalled,
            Op::Log(LogOp::Flaky(1..)) => Fault::LogFlaky,
            Op::Log(LogOp::LoseFollower(_)) => Fault::LogFollowerLost,
            Op::Log(LogOp::AgeOut(_)) => Fault::LogAgedOut,
            Op::Log(LogOp::RollBack(_)) => Fault::LogRolledBack,
            _ => return None,
        })
    }

    /// Calls a station unless it has crashed. A suspended station is woken first.
    fn call(&mut self, station: usize, call: impl FnOnce(&mut Station, Now)) {
        if self.net.hosts[station].kind.is_some() {
            self.net.wake(station);
            let now = self.net.now_of(station);
            call(self.net.at_station(station), now);
        }
    }

    fn set_condition(&mut self, [a, b]: Pair, condition: Option<Condition>) {
        let delay = self.scenario.delays[a] + self.scenario.delays[b];
        let mut model = LinkModel {
            delay,
            jitter: delay / 4,
            ..LinkModel::default()
        };
        match condition {
            None => {}
            Some(Condition::Partitioned) => model.partitioned = true,
            Some(Condition::OneWay) => model.blocked_to = Some(b),
            Some(Condition::Slow) => (model.rate, model.budget) = (1, 300),
            Some(Condition::Unreachable) => {
                model.refuses = true;
                self.net.cut_hosts([a, b], [Duration::ZERO; 2]);
            }
        }
        self.net.set_host_model([a, b], model);
    }

    fn node_now(&self, node: usize) -> Now {
        self.net.now_of(self.net.client_host(node))
    }

    fn publish(&mut self, node: usize, topic: u8, one: bool) {
        let payload = payload_of(self.history.publications.len() as u32, 8);
        let request = Publish::raw(Keys::realm(), self.scenario.topics.name(topic), payload);
        // No publication expires within a run.
        let request = request.ttl(Duration::from_secs(3600));
        let request = if one { request.one() } else { request };
        let now = self.node_now(node);
        let Ok(ticket) = self.net.at(node).publish(now, request) else {
            self.history.tally.refused += 1;
            return;
        };
        self.history.tally.published += 1;
        self.history.publications.push(Publication {
            node,
            topic,
            one,
            ticket,
            admitted: Vec::new(),
            entries: Vec::new(),
            is_aged_out: false,
            witnesses: Vec::new(),
            forwarded: Vec::new(),
            outcomes: Vec::new(),
        });
    }

    fn subscribe(&mut self, node: usize, filter: u8) {
        if self.history.open_sub(node, filter).is_some() {
            return;
        }
        let mut request = Subscribe::new(
            Keys::realm(),
            self.scenario.topics.filter(filter),
            Sources::Open,
        );
        if self.scenario.has_history() {
            request = request.history(Start::Oldest);
        }
        let now = self.node_now(node);
        let id = self.net.at(node).subscribe(now, request);
        self.history.subs.push(Sub {
            node,
            filter,
            id: id.expect("room for every subscription"),
            accepted: None,
            ended: None,
            items: Vec::new(),
            hash: Hash::default(),
        });
    }

    fn unsubscribe(&mut self, node: usize, filter: u8) {
        let Some(sub) = self.history.open_sub(node, filter) else {
            return;
        };
        let (now, id) = (self.node_now(node), self.history.subs[sub].id);
        self.net
            .at(node)
            .unsubscribe(now, id)
            .expect("an open subscription");
        self.read(node);
        self.history.subs[sub].ended = Some(self.net.true_time());
    }
}

/// Limits that no node reaches, so that every loss is the stations' doing.
fn client_limits() -> ClientLimits {
    ClientLimits {
        links: 4,
        subscriptions: 16,
        dedup_entries: 1 << 12,
        publishers: 16,
        ..ClientLimits::default()
    }
}
