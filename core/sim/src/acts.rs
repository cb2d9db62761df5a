//! Executes the acts of a plan as API calls and injected faults.

use alloc::vec::Vec;

use tidings::code::CloseReason;
use tidings::keyring::ACCEPT_MS;
use tidings::wire::SKEW_MS;
use tidings::{Duration, Publish};

use super::check::memory_violations;
use super::frame_log::payload_of;
use super::group_keys::GroupKeys;
use super::keys::Keys;
use super::oracle::PublicationRecord;
use super::plan::{Burst, Fault, Op};
use super::run::{End, Job, Run, Sub};
use super::trace::Name;

/// A station that is suspended for this long loses its links to the keepalive timeout.
const HELD: Duration = Duration::from_secs(60);

impl Run {
    pub(super) fn act(&mut self, op: Op) {
        let now = self.net.true_time();
        self.trace.line(now, Name::Run, format_args!("{op:?}"));
        match op {
            Op::Burst(burst) => self.burst(burst),
            Op::Cancel { node } => self.cancel(node),
            Op::Commit { slot } => self.commit(slot),
            Op::CrashNode {
                node,
                lasts,
                persist,
            } => {
                self.count(if persist {
                    Fault::CrashNode
                } else {
                    Fault::CrashForgetful
                });
                self.count_absence(node, lasts);
                self.crash_node(node, persist);
                self.schedule_in(lasts, Job::StartNode(node));
            }
            Op::CrashStation { station, lasts } => self.crash_station(station, lasts),
            Op::Cut {
                node,
                station,
                after,
            } => {
                let half = after != [Duration::ZERO; 2];
                if !self
                    .net
                    .between(self.nodes[node].client, station)
                    .is_empty()
                {
                    self.count(if half { Fault::CutHalf } else { Fault::Cut });
                }
                self.net.cut_after(self.nodes[node].client, station, after);
            }
            Op::DrainStation { station, lasts } => self.drain(station, lasts),
            Op::Hangup { node, station } => self.hang_up(node, station),
            Op::Part {
                node,
                station,
                lasts,
            } => {
                self.change(node, station, lasts, Fault::Partition, |model| {
                    model.partitioned = true
                });
                if self.is_cut_off(node) {
                    self.count_absence(node, lasts);
                }
            }
            Op::Purge { station, node } => self.purge(station, node),
            Op::Refuse {
                node,
                station,
                lasts,
            } => {
                self.change(node, station, lasts, Fault::DialRefused, |model| {
                    model.refuses = true
                });
                self.net.cut(self.nodes[node].client, station);
            }
            Op::Resubscribe { slot } => self.resubscribe(slot),
            Op::SleepNode {
                node,
                lasts,
                mono_stands,
            } => {
                let host = self.net.client_host(self.nodes[node].client);
                self.count(if mono_stands {
                    Fault::SleepNodeStands
                } else {
                    Fault::SleepNodeRuns
                });
                self.net.sleep(host, mono_stands);
                self.schedule_in(lasts, Job::Wake(host));
                self.count_absence(node, lasts);
            }
            Op::SleepStation {
                station,
                lasts,
                mono_stands,
            } => {
                let host = self.net.station_host(station);
                self.count(Fault::SleepStation);
                if lasts >= HELD {
                    self.count(Fault::HeldStation);
                }
                self.net.sleep(host, mono_stands);
                self.schedule_in(lasts, Job::Wake(host));
            }
            Op::Slow {
                node,
                station,
                lasts,
                rate,
                budget,
            } => {
                self.change(node, station, lasts, Fault::SlowLink, |model| {
                    (model.rate, model.budget) = (rate * 1000, budget);
                });
            }
            Op::Stall { slot, lasts } => self.stall(slot, lasts),
            Op::StepNode { node, by } => {
                let host = self.net.client_host(self.nodes[node].client);
                self.count(if by < 0 {
                    Fault::StepNodeBack
                } else {
                    Fault::StepNodeOn
                });
                self.net.step_host(host, by);
            }
            Op::StepStation { station, by } => {
                let host = self.net.station_host(station);
                self.count(Fault::StepStation);
                self.net.step_host(host, by);
            }
            Op::Stretch {
                node,
                station,
                lasts,
                delay,
            } => {
                self.change(node, station, lasts, Fault::Stretch, |model| {
                    model.delay = delay
                });
            }
            Op::Subscribe { slot, wanted } => {
                if now.as_micros() > 3_000_000 {
                    self.count(Fault::LateJoin);
                }
                self.subscribe(slot, wanted);
            }
            Op::Twin { node, lasts } => self.twin(node, lasts),
            Op::Unsubscribe { slot } => {
                if let Some(sub) = self.slots[slot]
                    && self.subs[sub].ended.is_none()
                {
                    self.count(Fault::Unsubscribe);
                    self.unsubscribe(sub);
                }
            }
        }
    }

    fn change(
        &mut self,
        node: usize,
        station: usize,
        lasts: Duration,
        fault: Fault,
        how: impl Fn(&mut super::connection::LinkModel),
    ) {
        self.count(fault);
        let client = self.nodes[node].client;
        let mut model = self.net.model(client, station);
        how(&mut model);
        self.net.set_model(client, station, model);
        self.schedule_in(lasts, Job::Heal { node, station });
    }

    fn burst(&mut self, burst: Burst) {
        let number = self.bursts.len();
        self.bursts.push(burst);
        for node in self.with_key_of(burst.node) {
            self.publish_next(number, node, burst.count);
        }
    }

    /// Returns every process that uses this node's key.
    fn with_key_of(&self, node: usize) -> Vec<usize> {
        let plan = self.nodes[node].plan;
        let all = 0..self.nodes.len();
        all.filter(|other| self.nodes[*other].plan == plan)
            .collect()
    }

    pub(super) fn publish_next(&mut self, burst: usize, node: usize, left: u16) {
        let wanted = self.bursts[burst];
        let count = match wanted.every.is_zero() {
            true => left,
            false => left.min(self.publications_per_step(burst)),
        };
        for _ in 0..count {
            self.publish(burst, node, &wanted);
        }
        let left = left - count;
        if left > 0 {
            return self.schedule_in(wanted.every, Job::Publish { burst, node, left });
        }
        self.end_publisher(burst, node);
    }

    fn publish(&mut self, burst: usize, node: usize, wanted: &Burst) {
        let state = &self.nodes[node];
        let (client, client_run, key) = (
            state.client,
            state.client_run,
            self.plan.nodes[state.plan].key,
        );
        let host = self.net.client_host(client);
        if !state.up || self.net.hosts[host].clock.is_asleep() {
            return;
        }
        let number = self.oracle.publications.len() as u32;
        let topic = self.plan.topics.name(wanted.topic);
        let payload = payload_of(number, wanted.size);
        let payload_bytes = payload.len() as u64;
        let mut request = Publish::raw(Keys::realm(), topic, payload);
        if let Some(ttl) = wanted.ttl {
            request = request.ttl(ttl);
        }
        if wanted.one {
            request = request.one();
        }
        if let Some(group) = self.nodes[node].group {
            request = request.group(group);
        }
        let now = self.net.now_of(host);
        let by = self.publisher_of(burst, node, wanted.one);
        if let Some(by) = by {
            request = request.by(by);
        }
        match self.publish_kept(node, now, request) {
            Ok(ticket) => {
                let last_epoch = self.net.at(client).last_epoch();
                let state = &mut self.nodes[node];
                state.last_ticket = Some(ticket);
                state.last_epoch = state.last_epoch.max(last_epoch);
                if let Some((.., made)) = self.publishers.get_mut(&(burst, node))
                    && by.is_some()
                {
                    made.push(number as usize);
                }
                let at = self.net.true_time();
                self.oracle.publications.push(PublicationRecord {
                    key,
                    client_run,
                    topic: wanted.topic,
                    one: wanted.one,
                    payload_bytes,
                    ttl: wanted.ttl,
                    at,
                    ticket,
                    fact: None,
                    settled: Vec::new(),
                    cancelled: false,
                });
                self.trace.line(
                    at,
                    Name::Node(node),
                    format_args!(
                        "publishes #{number} on {}",
                        self.plan.topics.name(wanted.topic)
                    ),
                );
                self.tally.published += 1;
            }
            Err(_) => self.tally.refused += 1,
        }
    }

    fn cancel(&mut self, node: usize) {
        let state = &self.nodes[node];
        let (client, client_run, Some(ticket), true) =
            (state.client, state.client_run, state.last_ticket, state.up)
        else {
            return;
        };
        let host = self.net.client_host(client);
        if self.net.hosts[host].clock.is_asleep() {
            return;
        }
        let now = self.net.now_of(host);
        if self.net.at(client).cancel(now, ticket).is_ok() {
            self.count(Fault::Cancel);
            let mut made = self.oracle.publications.iter_mut().rev();
            if let Some(made) =
                made.find(|made| made.client_run == client_run && made.ticket == ticket)
            {
                made.cancelled = true;
            }
        }
    }

    pub(super) fn crash_node(&mut self, node: usize, persist: bool) {
        let now = self.net.true_time();
        if !self.nodes[node].up {
            return;
        }
        // Drain the streams first, so that the result does not depend on the reading habit.
        for sub in 0..self.subs.len() {
            if self.subs[sub].client_run == self.nodes[node].client_run {
                self.read_now(sub);
            }
        }
        let state = &mut self.nodes[node];
        state.up = false;
        state.last_ticket = None;
        if !persist {
            state.last_epoch = 0;
        }
        let (client, client_run) = (state.client, state.client_run);
        self.trace
            .line(now, Name::Node(node), format_args!("is killed"));
        self.oracle.client_runs[client_run].ended = Some(now);
        let host = self.net.client_host(client);
        let asleep = self.net.hosts[host].clock.is_asleep();
        self.net.kill_client(client);
        self.observe();
        for sub in self
            .subs
            .iter_mut()
            .filter(|sub| sub.client_run == client_run)
        {
            // A suspended node has read nothing since it was suspended.
            sub.was_stalled |= asleep;
            sub.ended.get_or_insert((now, End::Crash));
        }
    }

    fn crash_station(&mut self, station: usize, lasts: Duration) {
        if !self.stations[station].up {
            return;
        }
        self.count(Fault::CrashStation);
        self.stations[station].up = false;
        self.trace.line(
            self.net.true_time(),
            Name::Station(station),
            format_args!("is killed"),
        );
        self.net.kill(station);
        self.schedule_in(lasts, Job::StartStation(station));
    }

    pub(super) fn restart_station(&mut self, station: usize) {
        if self.stations[station].up {
            return;
        }
        let config = self.station_config(station);
        let run = self.stations[station].runs;
        self.net.start_station(station, config, run);
        self.record_station_start(station);
    }

    /// Shuts a station down gracefully and schedules its restart.
    fn drain(&mut self, station: usize, lasts: Duration) {
        let host = self.net.station_host(station);
        if !self.stations[station].up || self.net.hosts[host].clock.is_asleep() {
            return;
        }
        self.count(Fault::Drain);
        let run = self.stations[station].run;
        self.oracle.runs[run].draining = true;
        let now = self.net.now_of(host);
        self.net.at_station(station).close(now);
        let end = self.net.true_time();
        self.net.step(end);
        self.observe();
        self.stations[station].up = false;
        self.net.kill(station);
        self.schedule_in(lasts, Job::StartStation(station));
    }

    fn hang_up(&mut self, node: usize, station: usize) {
        let (client, up) = (self.nodes[node].client, self.nodes[node].up);
        let host = self.net.client_host(client);
        if !up || self.net.hosts[host].clock.is_asleep() {
            return;
        }
        for conn in self.net.between(client, station) {
            let Some(link) = self.net.link_of(conn, host) else {
                continue;
            };
            let now = self.net.now_of(host);
            if self
                .net
                .at(client)
                .close_link(now, link, CloseReason::Normal)
                .is_ok()
            {
                self.count(Fault::Hangup);
            }
        }
    }

    fn purge(&mut self, station: usize, node: usize) {
        let host = self.net.station_host(station);
        if !self.stations[station].up || self.net.hosts[host].clock.is_asleep() {
            return;
        }
        let id = self
            .keys
            .node_id(usize::from(self.plan.nodes[self.nodes[node].plan].key));
        let now = self.net.now_of(host);
        if self.net.at_station(station).purge(now, id) > 0 {
            self.count(Fault::Purge);
            let run = self.stations[station].run;
            let client_runs: Vec<usize> = self.with_key_of(node);
            let client_runs: Vec<usize> = client_runs
                .iter()
                .map(|node| self.nodes[*node].client_run)
                .collect();
            self.oracle.purged(self.net.true_time(), run, &client_runs);
        }
    }

    fn resubscribe(&mut self, slot: usize) {
        let Some(sub) = self.slots[slot] else { return };
        if self.subs[sub].ended.is_some() {
            return;
        }
        self.count(Fault::Resubscribe);
        let wanted = self.subs[sub].wanted;
        self.unsubscribe(sub);
        self.subscribe(slot, wanted);
    }

    fn stall(&mut self, slot: usize, lasts: Duration) {
        let Some(sub) = self.slots[slot] else { return };
        self.count(Fault::Stall);
        self.subs[sub].stalled_until = self.net.true_time().saturating_add(lasts);
        self.subs[sub].was_stalled = true;
        self.schedule_in(lasts, Job::Read(sub));
    }

    /// Starts a second process with the same key. Both try to start an epoch at the same instant.
    fn twin(&mut self, node: usize, lasts: Duration) {
        if self.nodes.len() > self.plan.nodes.len() {
            return;
        }
        self.count(Fault::Twin);
        self.crash_node(node, false);
        self.start_node(node);
        let twin = self.add_node(self.nodes[node].plan);
        self.schedule_in(lasts, Job::EndTwin(twin));
        let burst = Burst {
            node,
            topic: 0,
            count: (lasts.as_millis() / 500).clamp(3, 160) as u16,
            every: Duration::from_millis(500),
            size: 8,
            one: false,
            ttl: None,
        };
        let number = self.bursts.len();
        self.bursts.push(burst);
        for node in [node, twin] {
            self.schedule_in(
                Duration::from_secs(1),
                Job::Publish {
                    burst: number,
                    node,
                    left: burst.count,
                },
            );
        }
    }

    /// Ends all faults: starts and wakes every host, repairs every link and resumes every reader.
    pub(super) fn end_faults(&mut self) {
        let now = self.net.true_time();
        self.trace.line(now, Name::Run, format_args!("faults end"));
        self.net.group_keys.calm = true;
        self.net.lookups.calm = true;
        for node in 0..self.nodes.len() {
            let plan = self.nodes[node].plan;
            for station in self.plan.nodes[plan].stations.clone() {
                self.heal(node, station);
            }
        }
        for station in 0..self.stations.len() {
            self.net.wake(self.net.station_host(station));
            self.restart_station(station);
        }
        for node in 0..self.nodes.len() {
            self.net.wake(self.net.client_host(self.nodes[node].client));
            if node < self.plan.nodes.len() {
                self.start_node(node);
            } else {
                self.crash_node(node, true);
            }
        }
        for sub in 0..self.subs.len() {
            self.subs[sub].stalled_until = now;
            self.read_now(sub);
        }
        self.calm = true;
        // A client requests a withdrawn subscription again after it reconnects.
        for upstream in self.oracle.purged_upstreams() {
            let node = self.oracle.client_runs[self.oracle.upstreams[upstream].client_run].node;
            for station in 0..self.stations.len() {
                self.net.cut(self.nodes[node].client, station);
            }
        }
    }

    /// Publishes from every node on every topic, after the faults have ended.
    pub(super) fn publish_final_round(&mut self) {
        for node in 0..self.plan.nodes.len() {
            for topic in 0..self.plan.topics.count() {
                let burst = Burst {
                    node,
                    topic,
                    count: 2,
                    every: Duration::ZERO,
                    size: 8,
                    one: false,
                    ttl: None,
                };
                self.burst(burst);
            }
        }
    }

    /// Checks the memory report of every running machine.
    pub(super) fn inspect(&mut self, at_rest: bool) {
        let bound = |host: usize| match host.checked_sub(self.stations.len()) {
            Some(node) => self.client_limits(node).worst_case_bytes(),
            None => self.station_limits(host).worst_case_bytes(0),
        };
        let most: Vec<_> = (0..self.net.hosts.len()).map(bound).collect();
        for how in memory_violations(&mut self.net, |host| most[host], at_rest) {
            self.violation("memory", how);
        }
    }

    /// Counts the absence of a node that reads sealed facts.
    fn count_absence(&mut self, node: usize, lasts: Duration) {
        let client_run = self.nodes[node].client_run;
        let reads = |sub: &Sub| {
            let filter = self.plan.topics.filter(sub.wanted.filter);
            sub.client_run == client_run && sub.ended.is_none() && GroupKeys::covers(filter)
        };
        if !self.net.group_keys.on || !self.subs.iter().any(reads) {
            return;
        }
        let rotation = Duration::from_millis(self.net.group_keys.rotation);
        let opens = rotation + Duration::from_millis(ACCEPT_MS + SKEW_MS);
        if lasts > opens {
            self.count(Fault::AwayAcceptance);
        } else if lasts > rotation {
            self.count(Fault::AwayPeriod);
        }
    }

    /// Whether a node is partitioned from all its stations.
    fn is_cut_off(&self, node: usize) -> bool {
        let state = &self.nodes[node];
        let mut stations = self.plan.nodes[state.plan].stations.iter();
        stations.all(|station| self.net.model(state.client, *station).partitioned)
    }
}
