//! Executes a scenario on a network.

use alloc::format;
use alloc::vec::Vec;

use super::check::is_complete;
use super::disk::Disk;
use super::history::{Entry, History, Stored};
use super::scenario::{Condition, Op, Pair, SETTLED, Scenario, Wants};
use crate::code::HandshakeRefusal;
use crate::notice::Notice;
use crate::sim::check::{check_hosts_memory, check_wakeups};
use crate::sim::connection::LinkModel;
use crate::sim::credit_audit::CreditAudit;
use crate::sim::findings::Findings;
use crate::sim::frame_log::payload_of;
use crate::sim::generate::ms;
use crate::sim::keys::Keys;
use crate::sim::net::{Kind, Net, Observation, START};
use crate::sim::trace::Name;
use crate::sim::{Fault, Options};
use crate::store::Event;
use crate::{
    ClientLimits, Duration, Instant, LinkError, OnFull, Publish, Sources, Start, Subscribe, soonest,
};

/// The seconds within which publishers and readers must finish after the last fault.
const PATIENCE_SECS: u64 = 300;

pub(super) struct World<'a> {
    scenario: &'a Scenario,
    options: &'a Options,
    found: &'a mut Findings,
    keys: Keys,
    net: Net,
    /// One for each station, unless the realm is in memory.
    disks: Vec<Disk>,
    starts: u8,
    credit: CreditAudit,
    history: History,
}

impl<'a> World<'a> {
    pub(super) fn new(
        scenario: &'a Scenario,
        options: &'a Options,
        found: &'a mut Findings,
    ) -> Self {
        let keys = Keys::new(
            options.real_keys,
            scenario.nodes.len(),
            scenario.stations.len(),
        );
        let kept = scenario
            .stations
            .iter()
            .filter(|_| scenario.retention.is_some());
        let disks = kept
            .enumerate()
            .map(|(station, plan)| Disk::new(scenario.seed, station, plan));
        let mut world = Self {
            scenario,
            options,
            found,
            net: Net::observed(scenario.seed, &scenario.topics, keys.profile(), options),
            keys,
            disks: disks.collect(),
            starts: 0,
            credit: CreditAudit::default(),
            history: History::new(scenario, options.trace),
        };
        world.populate();
        world
    }

    fn trace(&mut self, who: Name, what: core::fmt::Arguments<'_>) {
        self.history.trace.line(self.net.true_time(), who, what);
    }

    fn populate(&mut self) {
        let scenario = self.scenario;
        let (named, retention) = (scenario.named, scenario.retention);
        self.trace(
            Name::Run,
            format_args!("mesh has a name: {named}, {retention:?}"),
        );
        for (station, plan) in scenario.stations.iter().enumerate() {
            self.trace(Name::Station(station), format_args!("{plan:?}"));
            self.net.add_station_host(None);
            self.start_station(station);
        }
        for (node, plan) in scenario.nodes.iter().enumerate() {
            self.trace(Name::Node(node), format_args!("{plan:?}"));
            self.net.client_of(plan.stations.clone());
            self.history.nodes.insert(self.keys.node_id(node), node);
        }
        for (reader, plan) in scenario.readers.iter().enumerate() {
            self.trace(Name::Sub(reader), format_args!("{plan:?}"));
        }
        for station in 0..scenario.stations.len() {
            for other in station + 1..self.net.hosts.len() {
                self.set_condition([station, other], Condition::Normal);
            }
        }
        (0..scenario.publishers).for_each(|node| self.start_node(node));
    }

    fn start_station(&mut self, station: usize) {
        let scenario = self.scenario;
        let limits = scenario.stations[station].limits();
        let mut config = self.keys.station_config(station).limits(limits);
        if let Some(retention) = scenario.retention {
            config = config.keep(
                Keys::realm(),
                retention,
                self.disks[station].store.contents(),
            );
        }
        for peer in (0..scenario.stations.len()).filter(|peer| *peer != station) {
            config = config.peer(self.keys.station_id(peer));
        }
        if scenario.named {
            config = config.mesh_name("sim");
        }
        self.starts += 1;
        self.net.start_station(station, config, self.starts);
    }

    fn start_node(&mut self, node: usize) {
        let plan = &self.scenario.nodes[node];
        let mut config = self.keys.client_config(node).limits(client_limits());
        for station in &plan.stations {
            config = config.station(Some(self.keys.station_id(*station)));
        }
        let config = config
            .batches(plan.batches)
            .replication_factor(plan.replication)
            .resend_for(Duration::from_secs(600));
        self.starts += 1;
        self.net.start_client(node, config, self.starts);
    }

    /// Executes the acts, and waits until the readers have everything.
    pub(super) fn run(mut self) -> History {
        let scenario = self.scenario;
        let mut ops: Vec<_> = (0..=scenario.rounds)
            .map(|round| ((round, SETTLED), Op::Settle))
            .collect();
        let acts = scenario.acts.iter().enumerate();
        let acts = acts.filter(|(index, _)| !self.options.omits(*index));
        ops.extend(acts.flat_map(|(_, act)| act.iter().copied()));
        ops.sort_by_key(|(at, _)| *at);
        let mut began = Instant::ORIGIN;
        for ((_, at), op) in ops {
            if at != SETTLED {
                self.run_until(began.saturating_add(ms(at)));
            }
            self.apply(op);
            if at == SETTLED {
                began = self.net.true_time();
            }
        }
        self.wait_for(|history| is_complete(scenario, history));
        // A copy may still follow. A needless gap can take two minutes.
        self.wait(if scenario.seed.is_multiple_of(16) {
            130
        } else {
            2
        });
        self.wait_for(|history| is_complete(scenario, history));
        self.check_resources();
        self.history
    }

    fn check_resources(&mut self) {
        let station = |index: usize| self.scenario.stations[index].limits().worst_case_bytes(1);
        let bounds = (client_limits().worst_case_bytes(), station);
        check_hosts_memory(&mut self.net, bounds, false, self.found);
        check_wakeups(&self.net, self.found);
        if let Some((host, how)) = self.net.stuck {
            self.found
                .add("deadlines", || format!("host {host}: {how}"));
        }
    }

    fn wait(&mut self, seconds: u64) {
        self.run_until(
            self.net
                .true_time()
                .saturating_add(Duration::from_secs(seconds)),
        );
    }

    fn wait_for(&mut self, is_done: impl Fn(&History) -> bool) {
        for _ in 0..PATIENCE_SECS {
            if is_done(&self.history) {
                return;
            }
            self.wait(1);
        }
    }

    fn is_awake(&self, host: usize) -> bool {
        let host = &self.net.hosts[host];
        host.kind.is_some() && !host.clock.is_asleep()
    }

    fn disk_due(&self, station: usize) -> Option<Instant> {
        self.disks[station].due().filter(|_| self.is_awake(station))
    }

    fn reader_due(&self, reader: usize) -> Option<Instant> {
        let host = self.scenario.host(self.scenario.readers[reader].node);
        self.history.streams[reader]
            .due
            .filter(|_| self.is_awake(host))
    }

    fn run_until(&mut self, end: Instant) {
        let (disks, readers) = (0..self.disks.len(), 0..self.scenario.readers.len());
        while self.net.stuck.is_none() {
            self.poll_stores();
            let due = disks.clone().map(|station| self.disk_due(station));
            let due = due.chain(readers.clone().map(|reader| self.reader_due(reader)));
            let due = due.fold(None, soonest).filter(|due| *due <= end);
            if self.net.step(due.unwrap_or(end)) {
                self.observe();
                continue;
            }
            if due.is_none() {
                return;
            }
            let now = self.net.true_time();
            for station in disks.clone() {
                if self.disk_due(station).is_some_and(|due| due <= now)
                    && let Some(event) = self.finish_request(station)
                {
                    let now = self.net.now_of(station);
                    self.net
                        .at_station(station)
                        .handle_store(now, Keys::realm(), event);
                }
            }
            for reader in readers.clone() {
                if self.reader_due(reader).is_some_and(|due| due <= now) {
                    self.read(reader);
                }
            }
        }
    }

    /// Polls each station for its store, as a driver does after every other call.
    fn poll_stores(&mut self) {
        self.net.flush_all();
        let now = self.net.true_time();
        for (disk, host) in self.disks.iter_mut().zip(&mut self.net.hosts) {
            if let Some(Kind::Station(station)) = &mut host.kind
                && !host.clock.is_asleep()
            {
                if let Err(how) = disk.poll(now, station) {
                    self.found.add("store", || how.into());
                }
                host.touch();
            }
        }
    }

    /// Lets a store complete its request, and records what it has stored and removed.
    fn finish_request(&mut self, station: usize) -> Option<Event> {
        let (event, entries) = self.disks[station].finish()?;
        let (at, who) = (self.net.true_time(), Name::Station(station));
        for (number, topic, rank) in entries {
            let node = self.history.nodes.get(&rank.publisher).copied();
            let place = (
                node?,
                self.scenario.topics.number(&topic),
                rank.epoch,
                rank.seq,
            );
            let made = *self
                .history
                .by_place
                .get(&place)
                .expect("a station has accepted it");
            self.trace(who, format_args!("stored #{made} as {number}"));
            self.history.publications[made].stored.push(Stored {
                station,
                number,
                at,
                removed: None,
                is_erased: false,
            });
        }
        if let Event::Committed { is_stored, extent } = event {
            self.trace(
                who,
                format_args!(
                    "committed: {is_stored}, has {}..{}",
                    extent.removed, extent.last
                ),
            );
            self.history
                .tally
                .fault(Fault::CommitFailed, (!is_stored).into());
            for stored in self.history.stored_at(station) {
                stored.removed = stored
                    .removed
                    .or_else(|| (stored.number <= extent.removed).then_some(at));
            }
        }
        Some(event)
    }

    fn observe(&mut self) {
        let mut seen = core::mem::take(&mut self.net.seen);
        for seen in seen.drain(..) {
            if let Err(how) = self.credit.observe(&seen, &self.net.saboteur) {
                self.found.add("credit", || how);
            }
            match seen {
                Observation::Readable { host, .. } => {
                    for (plan, stream) in
                        self.scenario.readers.iter().zip(&mut self.history.streams)
                    {
                        if self.scenario.host(plan.node) == host {
                            stream.due.get_or_insert_with(|| self.net.true_time());
                        }
                    }
                }
                Observation::Fault { conn, error, .. } if !is_expected(error) => {
                    self.found
                        .add("wire", || format!("connection {conn} failed: {error}"));
                }
                other => self.history.observe(self.scenario, &self.net, other),
            }
        }
        self.net.seen = seen;
    }

    /// Takes one item, or all of them if the reader needs no time.
    fn read(&mut self, reader: usize) {
        let (plan, now) = (self.scenario.readers[reader], self.net.true_time());
        self.history.streams[reader].due = None;
        while let Some(id) = self.history.streams[reader].id
            && let Some(item) = self.net.at(plan.node).poll_item(id)
        {
            for item in self.net.saboteur.item(reader, item).into_iter().flatten() {
                self.history.read(now, reader, item);
            }
            if plan.item_ms > 0 {
                self.history.streams[reader].due = Some(now.saturating_add(ms(plan.item_ms)));
                return;
            }
        }
    }

    fn apply(&mut self, op: Op) {
        self.trace(Name::Run, format_args!("{op:?}"));
        if let Some(fault) = fault_of(op) {
            self.history.tally.fault(fault, 1);
        }
        match op {
            Op::Publish { node, topic, count } => {
                (0..count).for_each(|_| self.publish(node, topic))
            }
            Op::RestartPublisher(node) => {
                self.net.kill_client(node);
                // The next epoch is the time of the start.
                self.wait(1);
                self.start_node(node);
            }
            Op::StartReader(reader) => self.start_reader(reader),
            Op::Checkpoint(reader) => self.checkpoint(reader),
            Op::KillReader(reader) => {
                self.net.kill_client(self.scenario.readers[reader].node);
                self.history.streams[reader].id = None;
            }
            Op::Set(hosts, condition) => self.set_condition(hosts, condition),
            Op::Cut(hosts, after) => self.net.cut_hosts(hosts, [Duration::ZERO, after]),
            Op::Suspend(host, mono_stops) if self.is_awake(host) => {
                self.net.sleep(host, mono_stops)
            }
            Op::Wake(host) => self.net.wake(host),
            Op::PowerCut(station, is_synced) => self.stop_station(station, is_synced),
            Op::Drain(station) if self.is_awake(station) => {
                let now = self.net.now_of(station);
                self.net.at_station(station).drain(now);
            }
            Op::Suspend(..) | Op::Drain(_) => {}
            Op::Restart(station) => {
                self.stop_station(station, false);
                self.start_station(station);
            }
            Op::DiskFull(station, is_full) => self.disks[station].store.is_full = is_full,
            Op::Backup(station) => self.disks[station].back_up(),
            Op::Restore(station) => self.restore(station),
            Op::Settle => self.wait_for(History::is_settled),
            Op::Pass(time, mono_stops) => self.pass(time, mono_stops),
        }
    }

    fn stop_station(&mut self, station: usize, is_synced: bool) {
        if is_synced {
            self.finish_request(station);
        }
        let is_lost = self.disks[station].cut_power();
        self.history.tally.fault(Fault::WriteLost, is_lost.into());
        self.net.kill(station);
    }

    fn restore(&mut self, station: usize) {
        self.stop_station(station, false);
        if let Some(last) = self.disks[station].restore() {
            self.history.was_restored = true;
            for stored in self.history.stored_at(station) {
                stored.is_erased = stored.number > last;
            }
        }
        self.start_station(station);
    }

    fn pass(&mut self, time: Duration, mono_stops: bool) {
        let hosts = 0..self.net.hosts.len();
        let awake: Vec<usize> = hosts.filter(|host| self.is_awake(*host)).collect();
        for host in &awake {
            self.net.sleep(*host, mono_stops);
        }
        self.run_until(self.net.true_time().saturating_add(time));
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
            Condition::Frozen => model.partitioned = true,
            Condition::Slow => (model.rate, model.budget) = (1, 300),
            Condition::Unreachable => {
                model.refuses = true;
                self.net.cut_hosts([a, b], [Duration::ZERO; 2]);
            }
        }
        self.net.set_host_model([a, b], model);
    }

    fn publish(&mut self, node: usize, topic: u8) {
        let payload = payload_of(self.history.publications.len() as u32, 8);
        let request = Publish::raw(Keys::realm(), self.scenario.topics.name(topic), payload);
        let now = self.net.now_of(self.scenario.host(node));
        match self.net.at(node).publish(now, request) {
            Ok(ticket) => self
                .history
                .published(self.net.true_time(), node, topic, ticket),
            Err(_) => self.history.tally.refused += 1,
        }
    }

    fn start_reader(&mut self, reader: usize) {
        let plan = self.scenario.readers[reader];
        let host = self.scenario.host(plan.node);
        if self.history.streams[reader].id.is_some() {
            return;
        }
        if self.net.hosts[host].kind.is_none() {
            self.start_node(plan.node);
        }
        let filter = self.scenario.topics.filter(plan.filter);
        let request = Subscribe::new(Keys::realm(), filter, Sources::Open)
            .on_full(plan.on_full)
            .queue_capacity(plan.capacity)
            .committing();
        let mut request = match plan.wants {
            Wants::Nothing => request,
            Wants::Now => request.history(Start::Now),
            Wants::Last => request.history(Start::Last),
            Wants::Oldest => request.history(Start::Oldest),
            Wants::Since(since) => request.history(Start::Time(START.saturating_add(since))),
        };
        // Half of the readers that could do so follow the rules of the drivers' `read`.
        if plan.on_full == OnFull::Pause && plan.wants != Wants::Nothing && reader.is_multiple_of(2)
        {
            request = request.reading();
        }
        let stream = &mut self.history.streams[reader];
        stream
            .entries
            .truncate(stream.checkpoint.as_ref().map_or(0, |(count, _)| *count));
        if let Some((_, bytes)) = &stream.checkpoint {
            request = request
                .resume_from(bytes)
                .expect("the client has written it");
            self.history.tally.fault(Fault::Import, 1);
        }
        let now = self.net.now_of(host);
        let id = self.net.at(plan.node).subscribe(now, request);
        stream.id = Some(id.expect("room for one subscription"));
        stream.entries.push((self.net.true_time(), Entry::Start));
    }

    fn checkpoint(&mut self, reader: usize) {
        let plan = self.scenario.readers[reader];
        let is_awake = self.is_awake(self.scenario.host(plan.node));
        let stream = &mut self.history.streams[reader];
        // A checkpoint has no position until the last values are read, so the start moves on.
        let is_caught_up = |(_, entry): &_| matches!(entry, Entry::Notice(Notice::CaughtUp));
        let has_begun = plan.wants != Wants::Last || stream.entries.iter().any(is_caught_up);
        if let Some(id) = stream.id.filter(|_| is_awake && has_begun)
            && let Ok(bytes) = self.net.at(plan.node).checkpoint(id)
        {
            stream.checkpoint = Some((stream.entries.len(), bytes));
        }
    }
}

fn fault_of(op: Op) -> Option<Fault> {
    Some(match op {
        Op::Checkpoint(_) => Fault::Commit,
        Op::KillReader(_) | Op::RestartPublisher(_) => Fault::CrashForgetful,
        Op::Set(_, Condition::Frozen) => Fault::Partition,
        Op::Set(_, Condition::Unreachable) => Fault::DialRefused,
        Op::Set(_, Condition::Slow) => Fault::SlowLink,
        Op::Cut(..) => Fault::CutHalf,
        Op::Suspend(_, true) => Fault::SleepNodeStands,
        Op::Suspend(_, false) => Fault::SleepNodeRuns,
        Op::PowerCut(..) => Fault::CrashStation,
        Op::Drain(_) => Fault::Drain,
        Op::Restore(_) => Fault::BackupRestored,
        Op::Pass(..) => Fault::LongAbsence,
        _ => return None,
    })
}

/// Limits that no node reaches.
fn client_limits() -> ClientLimits {
    ClientLimits {
        links: 4,
        subscriptions: 16,
        dedup_entries: 1 << 12,
        publishers: 16,
        ..ClientLimits::default()
    }
}

/// Whether a frozen link or a stopping station explains the failure of a link.
fn is_expected(error: LinkError) -> bool {
    matches!(
        error,
        LinkError::HandshakeTimeout
            | LinkError::Refused(HandshakeRefusal::Draining)
            | LinkError::RefusedByStation(HandshakeRefusal::Draining)
    )
}
