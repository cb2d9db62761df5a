//! Configures, starts and restarts the hosts of a plan.

use tidings::internal::sim::{set_credit, set_jobs};
use tidings::wire::SKEW_MS;
use tidings::{ClientConfig, ClientLimits, StationConfig, StationLimits, Verification};

use super::connection::LinkModel;
use super::generate::{Draw, rng};
use super::group_keys::GroupKeys;
use super::oracle::{ClientRun, StationRun};
use super::plan::Fault;
use super::run::{End, Job, NodeState, Run, StationState};
use super::small_limits::MAX_FRAME;
use super::trace::Name;
use crate::foreign::with_defaults;

impl Run {
    pub(super) fn populate(&mut self) {
        if let Some(small) = &self.small_limits {
            self.tally.fault(Fault::SmallLimits, 1);
            self.trace
                .line(self.net.true_time(), Name::Run, format_args!("{small}"));
        }
        for station in 0..self.plan.stations.len() {
            self.net.station(self.station_config(station));
            self.oracle.current.push(0);
            self.stations.push(StationState {
                run: 0,
                runs: 0,
                up: false,
            });
            self.record_station_start(station);
            if self.plan.stations[station].ring_items < 64 {
                self.count(Fault::SmallRing);
            }
        }
        for node in 0..self.plan.nodes.len() {
            self.add_node(node);
            let plan = &self.plan.nodes[node];
            let small = plan.order_max_buffer < 64
                || plan.held_bytes < 1 << 20
                || plan.lanes < 64
                || plan.resting_lanes < 64;
            let (skew, asks) = (plan.skew, plan.asks);
            if small {
                self.count(Fault::SmallBounds);
            }
            match skew {
                0 => {}
                _ if skew.unsigned_abs() * 2 <= SKEW_MS => self.count(Fault::Skew),
                1.. => self.count(Fault::ToleratedAhead),
                _ => self.count(Fault::ToleratedBehind),
            }
            if asks.is_some_and(|(_, lose)| lose > 0) {
                self.count(Fault::LostAnswers);
            }
        }
        for act in 0..self.plan.acts.len() {
            if !self.options.omits(act) {
                self.schedule_at(self.plan.acts[act].at, Job::Act(act));
            }
        }
    }

    /// Adds a host for a planned node, or for a second process with its key.
    pub(super) fn add_node(&mut self, plan: usize) -> usize {
        let node = self.nodes.len();
        let stations = self.plan.nodes[plan].stations.clone();
        for station in &stations {
            // The station need not be running.
            debug_assert!(*station < self.stations.len(), "a planned station");
        }
        let client = self.net.client_of(stations);
        let host = self.net.client_host(client);
        self.oracle.current.resize(host + 1, 0);
        self.nodes.push(NodeState {
            client,
            client_run: 0,
            runs: 0,
            up: false,
            last_epoch: 0,
            plan,
            last_ticket: None,
            group: None,
        });
        let planned = &self.plan.nodes[plan];
        if planned.skew != 0 {
            let now = self.net.true_time();
            self.net.hosts[host].clock.step_wall(now, planned.skew);
        }
        if let Some((after, lose)) = planned.asks {
            let host = &mut self.net.hosts[host];
            (host.answers_after, host.answers_lose) = (after, lose);
        }
        for station in planned.stations.clone() {
            self.heal(node, station);
        }
        self.start_node(node);
        node
    }

    pub(super) fn station_limits(&self, station: usize) -> StationLimits {
        let plan = &self.plan.stations[station];
        let mut limits = with_defaults!(StationLimits {
            links: 16,
            ring_items: plan.ring_items,
            subscriptions_per_link: plan.subscriptions_per_link,
            topics: 8,
            subscribers_per_topic: 32,
            subscribed_realms: 2,
            dedup_entries: 1 << 14,
            publishers: 16,
            ring_bytes: 4 << 20,
            read_bytes: 4 << 20,
        });
        if let Some(small) = &self.small_limits {
            small.limit_station(&self.plan, station, &mut limits);
        }
        limits
    }

    pub(super) fn station_config(&self, station: usize) -> StationConfig {
        let limits = self.station_limits(station);
        let mut config = self
            .keys
            .station_config(station)
            .limits(limits)
            .batch_signatures(self.station_takes_batches(station));
        set_credit(&mut config, self.has_credit(station));
        set_jobs(&mut config, self.has_jobs(station));
        match self.small_limits {
            Some(_) => config.max_frame(MAX_FRAME),
            None => config,
        }
    }

    fn has_credit(&self, station: usize) -> bool {
        let mut draw = Draw(rng(self.plan.seed, &alloc::format!("credit {station}")));
        !(self.options.without_credit || draw.once_in(5))
    }

    fn has_jobs(&self, station: usize) -> bool {
        let mut draw = Draw(rng(self.plan.seed, &alloc::format!("jobs {station}")));
        self.has_credit(station) && !(self.options.without_jobs || draw.once_in(8))
    }

    pub(super) fn client_limits(&self, node: usize) -> ClientLimits {
        let plan = &self.plan.nodes[self.nodes[node].plan];
        let mut limits = with_defaults!(ClientLimits {
            links: 4,
            subscriptions: 16,
            lanes: plan.lanes,
            resting_lanes: plan.resting_lanes,
            dedup_entries: plan.dedup_entries,
            held_bytes: plan.held_bytes,
            order_max_buffer: plan.order_max_buffer,
            counters: 16,
            publishers: 16,
            sources: self.net.lookups.limits,
        });
        if let Some(small) = &self.small_limits {
            small.limit_client(&self.plan, self.nodes[node].plan, &mut limits);
        }
        limits
    }

    pub(super) fn client_config(&self, node: usize) -> ClientConfig {
        let state = &self.nodes[node];
        let plan = &self.plan.nodes[state.plan];
        let mut config = self
            .keys
            .client_config(usize::from(plan.key), self.settings);
        for station in &plan.stations {
            config = config.station(Some(self.keys.station_id(*station)));
        }
        if plan.asks.is_some() {
            config = config.verification(Verification::Asked);
        }
        if plan.held_bytes < 1 << 20 {
            config = config.max_frame(512);
        }
        config
            .limits(self.client_limits(node))
            .batches(self.node_batches(state.plan))
            .order_timeout(plan.order_timeout)
            .replication_factor(plan.replication)
            .last_epoch(self.net.saboteur.last_epoch(state.last_epoch))
            .keep_epochs(self.extra.keep_epochs)
    }

    pub(super) fn start_node(&mut self, node: usize) {
        let config = self.net.saboteur.client_config(self.client_config(node));
        let now = self.net.true_time();
        let state = &mut self.nodes[node];
        if state.up {
            return;
        }
        state.up = true;
        let (client, run) = (state.client, state.runs);
        state.runs += 1;
        let host = self.net.client_host(client);
        let floor = state.last_epoch;
        state.client_run = self.oracle.client_runs.len();
        self.oracle.current[host] = state.client_run;
        let inbox = self.oracle.add_inbox();
        self.oracle.client_runs.push(ClientRun {
            node,
            host,
            ended: None,
            inbox,
            answered_at: alloc::vec::Vec::new(),
            floor,
        });
        self.net.start_client(client, config, run);
        self.join_group(node);
        self.trace
            .line(now, Name::Node(node), format_args!("starts"));
        // Restore the subscriptions that the crash ended.
        for slot in 0..self.slots.len() {
            if let Some(sub) = self.slots[slot]
                && self.nodes[self.node_of(sub)].client == client
                && matches!(self.subs[sub].ended, Some((_, End::Crash)))
            {
                let wanted = self.subs[sub].wanted;
                self.subscribe(slot, wanted);
            }
        }
    }

    /// Joins the run's sealed group, if there is one.
    fn join_group(&mut self, node: usize) {
        let state = &self.nodes[node];
        let (client, plan) = (state.client, state.plan);
        if !self.net.group_keys.on {
            return;
        }
        let host = self.net.client_host(client);
        if self.net.group_keys.outsider == Some(self.plan.nodes[plan].key)
            && !self.net.group_keys.outsiders.contains(&host)
        {
            self.net.group_keys.outsiders.push(host);
        }
        let now = self.net.now_of(host);
        let joined = self.net.at(client).join_group(now, GroupKeys::group());
        self.nodes[node].group = joined.ok();
    }

    /// Records that a station has started.
    pub(super) fn record_station_start(&mut self, station: usize) {
        let host = self.net.station_host(station);
        let state = &mut self.stations[station];
        state.up = true;
        state.runs += 1;
        state.run = self.oracle.runs.len();
        self.oracle.current[host] = state.run;
        self.oracle.runs.push(StationRun {
            station,
            has_jobs: self.has_jobs(station),
            ..StationRun::default()
        });
        let now = self.net.true_time();
        self.trace
            .line(now, Name::Station(station), format_args!("starts"));
    }

    /// Restores the planned network conditions between a node and a station.
    pub(super) fn heal(&mut self, node: usize, station: usize) {
        let state = &self.nodes[node];
        let plan = self.plan.ways[state.plan][station];
        let model = LinkModel {
            delay: plan.delay,
            jitter: plan.jitter,
            ..LinkModel::default()
        };
        self.net.set_model(state.client, station, model);
    }
}
