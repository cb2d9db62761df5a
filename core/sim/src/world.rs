//! Stations, nodes and their storage on one network. The world executes a scenario and records
//! its history.
//!
//! [`mesh`](super::mesh), [`lossless`](super::lossless), [`accidents`](super::accidents),
//! [`weeks`](super::weeks), [`outbox`](super::outbox) and [`tallies`](super::tallies) each draw
//! scenarios, say when a run is over, and check its history.
//!
//! A new fault needs an [`Op`], its effect in [`World::apply`], and a scenario that draws it. The
//! world itself checks the rules `credit`, `deadlines`, `memory`, `store` and `wire`.

mod backbone;
mod changes;
mod disk;
pub(super) mod history;
mod outbox_disk;
mod outboxes;
pub(super) mod outstanding;
pub(super) mod publishers;
mod readers;
pub(super) mod scenario;
pub(super) mod stores;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use tidings::code::HandshakeRefusal;
use tidings::internal::sim::set_jobs;
use tidings::{
    ClientConfig, Duration, Instant, LinkError, LinkState, Now, Station, StationConfig, soonest,
};

use self::changes::Changes;
use self::history::History;
use self::outboxes::Outboxes;
use self::publishers::Processes;
use self::scenario::{Condition, DiskOp, Op, Pair, Scenario};
use self::stores::{Change, Stores};
use super::check::{check_wakeups, memory_violations};
use super::connection::LinkModel;
use super::credit_audit::CreditAudit;
use super::findings::Findings;
use super::keys::Keys;
use super::net::{Kind, Liar, Net, Observation};
use super::offer_audit::OfferAudit;
use super::{Fault, Options, Outcomes, Settings, Tally};

/// The longest wait of [`World::wait_for`], in seconds.
const PATIENCE_SECS: u64 = 300;

pub(super) struct World<'a> {
    scenario: &'a Scenario,
    options: &'a Options,
    settings: Settings,
    keys: Keys,
    net: Net,
    stores: Stores,
    /// The number of restarts so far. It gives each of them new entropy.
    restarts: u8,
    /// The first station of each pair does not list the second as a peer.
    removed: BTreeSet<Pair>,
    changes: Changes,
    processes: Processes,
    outboxes: Outboxes,
    credit: CreditAudit,
    offers: OfferAudit,
    found: Findings,
    pub(super) history: History,
}

impl<'a> World<'a> {
    /// Creates the hosts and their links. No host runs yet.
    pub(super) fn new(scenario: &'a Scenario, options: &'a Options, tally: Tally) -> Self {
        let stations = scenario.stations.len();
        let keys = Keys::new(options.real_keys, scenario.keys(), stations);
        let mut world = Self {
            scenario,
            options,
            settings: Settings::draw(scenario.seed, options),
            net: Net::observed(scenario.seed, &scenario.topics, keys.profile(), options),
            stores: Stores::new(scenario),
            restarts: 0,
            removed: BTreeSet::new(),
            changes: Changes::default(),
            processes: Processes::default(),
            outboxes: Outboxes::new(scenario, keys.node_id(0)),
            credit: CreditAudit::default(),
            offers: OfferAudit::default(),
            found: Findings::default(),
            history: History::new(scenario, &keys, tally, options.trace),
            keys,
        };
        for (station, plan) in scenario.stations.iter().enumerate() {
            world.net.add_station_host(None);
            world.net.step_host(station, plan.skew);
        }
        let readers = scenario.host(scenario.publishers);
        world.net.liar = (scenario.has_liars).then(|| Liar::new(scenario.seed, readers));
        for plan in &scenario.nodes {
            world.net.client_of(plan.stations.clone());
        }
        for station in 0..stations {
            for other in station + 1..world.net.hosts.len() {
                world.set_condition([station, other], Condition::Normal);
            }
        }
        world
    }

    /// Starts a host that is not running.
    pub(super) fn start(&mut self, host: usize) {
        let (run, stations) = (self.restarts, self.scenario.stations.len());
        match host.checked_sub(stations) {
            None if self.changes.is_retired(host) => {}
            None => self.net.start_station(host, self.station_config(host), run),
            Some(node) => {
                let epoch = self.changes.start_node(node, self.net.now_of(host).wall);
                let config = self.client_config(node).last_epoch(epoch);
                self.net.start_client(node, config, run);
            }
        }
    }

    /// Stops a host if it runs, and starts it with new entropy.
    pub(super) fn restart(&mut self, host: usize) {
        self.stop(host, false);
        self.restarts += 1;
        self.start(host);
    }

    /// Kills a host. `is_synced` says whether the commit that is under way reaches its disk.
    fn stop(&mut self, host: usize, is_synced: bool) {
        let changes = self.stores.stop(host, is_synced);
        self.record(changes);
        self.net.end_host(host);
        if let Some(node) = host.checked_sub(self.scenario.stations.len()) {
            self.outboxes.stop(node);
        }
    }

    fn station_config(&self, station: usize) -> StationConfig {
        let (scenario, plan) = (self.scenario, &self.scenario.stations[station]);
        let config = self.keys.station_config(station);
        let config = config
            .limits(plan.limits.clone())
            .batch_signatures(plan.batches);
        let mut config = self.stores.configure(station, config);
        set_jobs(&mut config, plan.has_jobs);
        if scenario.has_backbone() {
            return config;
        }
        for peer in 0..scenario.stations.len() {
            if !self.removed.contains(&[station, peer]) {
                config = config.peer(self.keys.station_id(peer));
            }
        }
        if scenario.has_members {
            let members = (0..scenario.publishers).map(|node| self.keys.endorse(node));
            let trusting = config.trust(Keys::realm(), self.keys.realm_key());
            config = trusting.stored_records(members);
        }
        if scenario.named {
            config = config.mesh_name("sim");
        }
        config.interest_interval(plan.interest_interval)
    }

    fn client_config(&self, node: usize) -> ClientConfig {
        let plan = &self.scenario.nodes[node];
        let config = self
            .keys
            .client_config(self.processes.key_of(node), self.settings);
        let mut config = config.limits(self.scenario.client_limits.clone());
        for station in &plan.stations {
            config = config.station(Some(self.keys.station_id(*station)));
        }
        if self.scenario.has_members {
            config = config.trust(Keys::realm(), self.keys.realm_key());
        }
        if let Some(time) = self.scenario.resend_for {
            config = config.resend_for(time);
        }
        config
            .batches(plan.batches)
            .replication_factor(plan.replication)
    }

    /// Executes the scenario's acts, except those that the options omit.
    pub(super) fn play(&mut self) {
        let mut began = Instant::ORIGIN;
        for (when, op) in self.scenario.timeline(|act| !self.options.omits(act)) {
            if when.is_settled() {
                self.apply(op);
                began = self.net.true_time();
                continue;
            }
            let at = began.saturating_add(when.after);
            // Publications of one instant form a batch only if the network does not run in between.
            let joins = self.scenario.joins_publications && matches!(op, Op::Publish { .. });
            if !joins || at != self.net.true_time() {
                self.run_until(at);
            }
            self.apply(op);
        }
    }

    pub(super) fn now(&self) -> Instant {
        self.net.true_time()
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.run_until(self.now().saturating_add(Duration::from_secs(seconds)));
    }

    /// Waits for a condition, and gives up silently. A checker must then report what is missing.
    pub(super) fn wait_for(&mut self, is_done: impl Fn(&History) -> bool) {
        for _ in 0..PATIENCE_SECS {
            if is_done(&self.history) {
                return;
            }
            self.wait(1);
        }
    }

    /// Whether every host runs and has all its links.
    pub(super) fn is_connected(&self) -> bool {
        self.net.hosts.iter().enumerate().all(|(index, host)| {
            !self.net.has_dead_connection(index)
                && match &host.kind {
                    Some(Kind::Client(client)) => {
                        let links = client.status().links;
                        links.iter().all(|link| link.state == LinkState::Up)
                    }
                    Some(Kind::Station(station)) => {
                        station.status().peers.iter().all(|peer| peer.connected)
                    }
                    _ => false,
                }
        })
    }

    /// Ends the run. `at_rest` says that nothing may be under way. `check` applies the rules of the
    /// run, and returns the number of owed deliveries.
    pub(super) fn finish(
        mut self,
        at_rest: bool,
        check: impl FnOnce(&History, &mut Findings) -> u64,
    ) -> Outcomes {
        self.check_memory(at_rest);
        check_wakeups(&self.net, &mut self.found);
        let (mut history, mut found) = (self.history, self.found);
        if let Some((host, how)) = self.net.stuck {
            found.add("deadlines", || format!("host {host}: {how}"));
        }
        history.tally.fault(Fault::LogRead, self.stores.log_reads());
        let failed_reads = self.stores.failed_reads();
        history.tally.fault(Fault::ReadFailed, failed_reads);
        history.tally.owed = check(&history, &mut found);
        Outcomes {
            seed: self.scenario.seed,
            trace: history.hash.value(),
            streams: history.streams.iter().map(|of| of.hash.value()).collect(),
            tally: history.tally,
            broken: found.into_broken(),
            lines: history.trace.lines,
            acts: self.scenario.acts.len(),
        }
    }

    fn check_memory(&mut self, at_rest: bool) {
        let (plans, kept) = (&self.scenario.stations, self.scenario.is_kept());
        let most = |host: usize| match plans.get(host) {
            Some(station) => station.limits.worst_case_bytes(kept.into()),
            None => self.scenario.client_limits.worst_case_bytes(),
        };
        for how in memory_violations(&mut self.net, most, at_rest) {
            self.found.add("memory", || how);
        }
    }

    /// Runs the network, the stores and the readers, in that order at any one instant.
    fn run_until(&mut self, end: Instant) {
        while self.net.stuck.is_none() {
            let due = self.schedule_outboxes();
            let due = soonest(due, self.stores.schedule(&mut self.net, &mut self.found));
            let due = soonest(due, self.next_read()).filter(|due| *due <= end);
            if self.net.step(due.unwrap_or(end)) {
                self.observe();
            } else if due.is_some() {
                let changes = self.stores.step(&mut self.net);
                self.record(changes);
                self.step_outboxes();
                self.read_due();
            } else {
                return;
            }
        }
    }

    fn record(&mut self, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            self.history.changed(self.net.true_time(), change);
        }
    }

    fn observe(&mut self) {
        let mut seen = core::mem::take(&mut self.net.seen);
        for seen in seen.drain(..) {
            // That audit does not see tallies, although they use credit.
            if self.scenario.tally.is_none()
                && let Err(how) = self.credit.observe(&seen, &self.net.saboteur)
            {
                self.found.add("credit", || how);
            }
            if let Err(how) = self.offers.observe(&seen) {
                self.found.add("offers", || how);
            }
            match seen {
                Observation::Readable { host, .. } => {
                    self.wake_readers(host - self.scenario.stations.len());
                }
                Observation::Fault { conn, error, .. } if !self.is_expected(error) => {
                    self.found
                        .add("wire", || format!("connection {conn} failed: {error:?}"));
                }
                other => self.history.observe(&self.net, other),
            }
        }
        self.net.seen = seen;
    }

    /// Whether a partition, a draining station or a removed peer explains the failure of a link.
    fn is_expected(&self, error: LinkError) -> bool {
        let (LinkError::Refused(reason) | LinkError::RefusedByStation(reason)) = error else {
            return error == LinkError::HandshakeTimeout;
        };
        let mut ops = self.history.ops.iter();
        reason == HandshakeRefusal::Draining
            || reason == HandshakeRefusal::NotAccepted
                && ops.any(|(_, op)| matches!(op, Op::Remove(_)))
    }

    pub(super) fn apply(&mut self, op: Op) {
        self.history.applied(self.net.true_time(), op);
        match op {
            Op::Publish { node, topic, one } => self.publish(node, topic, one),
            Op::Burst { node, topic, count } => {
                (0..count).for_each(|_| self.publish(node, topic, false));
            }
            Op::Subscribe { node, filter } => self.subscribe(node, filter),
            Op::Unsubscribe { node, filter } => self.unsubscribe(node, filter),
            Op::StartReader(reader) => self.start_reader(reader),
            Op::Checkpoint(reader) => self.checkpoint(reader),
            Op::KillReader(reader) => self.kill_reader(reader),
            Op::ResetReader(reader) => {
                self.kill_reader(reader);
                self.history.streams[reader].checkpoint = None;
            }
            Op::StallReader(reader, time) => {
                self.history.streams[reader].due = Some(self.now().saturating_add(time));
            }
            Op::RestorePublisher(node) => self.restore_publisher(node),
            Op::Retire(station, leaving) => self.retire(station, leaving),
            Op::RestartPublisher(node) => {
                self.stop(self.scenario.host(node), false);
                // The next epoch is the time of the start.
                self.wait(1);
                self.restart(self.scenario.host(node));
            }
            Op::Launch {
                node,
                key,
                reserves,
            } => self.launch(node, key, reserves),
            Op::Exit(node) => self.stop(self.scenario.host(node), false),
            Op::AdvanceEpoch(key, time) => self.advance_epoch(key, time),
            Op::Outbox(op) => self.apply_to_outbox(op),
            Op::SignAgain(plan) => self.sign_again(plan),
            Op::Set(hosts, condition) => {
                if condition == Condition::Normal {
                    // The queues are at their longest when a fault ends.
                    self.check_memory(false);
                }
                self.set_condition(hosts, condition);
            }
            Op::Cut(hosts, after) => self.net.cut_hosts(hosts, [Duration::ZERO, after]),
            Op::Suspend(host, mono_stops) => self.suspend(host, mono_stops),
            Op::Wake(host) => self.net.wake(host),
            Op::Pass(time, mono_stops) => self.pass(time, mono_stops),
            Op::Wait(time) => self.run_until(self.now().saturating_add(time)),
            Op::Jump(millis) => {
                (0..self.net.hosts.len()).for_each(|host| self.net.step_host(host, millis));
            }
            Op::Settle => self.wait_for(History::is_settled),
            Op::Crash(station, is_synced) => self.stop(station, is_synced),
            Op::Drain(station) => self.call(station, |station, now| station.drain(now)),
            Op::Restart(station) => self.restart(station),
            Op::Remove([station, peer]) => {
                self.removed.insert([station, peer]);
                let peer = self.keys.station_id(peer);
                self.call(station, |station, now| _ = station.remove_peer(now, peer));
            }
            Op::Add([station, peer]) => {
                self.removed.remove(&[station, peer]);
                let peer = self.keys.station_id(peer);
                self.call(station, |station, now| {
                    station.add_peer(now, peer).expect("room for every peer");
                });
            }
            Op::Disk(station, op) => {
                let change = self.stores.apply_to_disk(station, op);
                self.record(change);
                if matches!(op, DiskOp::Restore) {
                    self.restart(station);
                }
            }
            Op::Log(op) => {
                let change = self.stores.apply_to_log(op);
                self.record(change);
            }
        }
    }

    /// Calls a station unless it has crashed. A suspended station is woken first.
    fn call(&mut self, station: usize, call: impl FnOnce(&mut Station, Now)) {
        if self.net.hosts[station].kind.is_some() {
            self.net.wake(station);
            let now = self.net.now_of(station);
            call(self.net.at_station(station), now);
        }
    }

    fn suspend(&mut self, host: usize, mono_stops: bool) {
        if self.net.hosts[host].is_awake() {
            self.net.sleep(host, mono_stops);
        }
    }

    fn pass(&mut self, time: Duration, mono_stops: bool) {
        let mut awake: Vec<usize> = (0..self.net.hosts.len()).collect();
        awake.retain(|host| self.net.hosts[*host].is_awake());
        for host in &awake {
            self.net.sleep(*host, mono_stops);
        }
        self.run_until(self.now().saturating_add(time));
        self.history.passed += time;
        for host in awake {
            self.net.wake(host);
        }
    }

    fn set_condition(&mut self, [a, b]: Pair, condition: Condition) {
        let delay = self.scenario.delays[a] + self.scenario.delays[b];
        let mut model = LinkModel {
            delay,
            jitter: delay / 4,
            ..LinkModel::default()
        };
        match condition {
            Condition::Normal => {}
            Condition::Partitioned => model.partitioned = true,
            Condition::OneWay => model.blocked_to = Some(b),
            Condition::Slow => (model.rate, model.budget) = (1000, 300),
            Condition::Unreachable => {
                model.refuses = true;
                self.net.cut_hosts([a, b], [Duration::ZERO; 2]);
            }
        }
        self.net.set_host_model([a, b], model);
    }
}
