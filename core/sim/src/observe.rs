//! Plays the subscribing applications of a simulated run, and records what happens for the
//! checkers.
//!
//! The main loop calls `observe` after each step. It passes the network's *observations*, such as a
//! frame that was written or received, to the trace and to the *oracle*, which is the simulator's
//! record of the wire. It also reads the *streams*, which are the facts and notices of each
//! subscription. Each item first passes the *saboteur*, which changes it only if a test has planted
//! a bug.

use alloc::vec::Vec;

use tidings::code::EndReason;
use tidings::internal::sim::is_exclusive;
use tidings::{Instant, Subscribe};
use tidings::{Item, Notice};

use super::Habit;
use super::connection::CLIENT;
use super::frame_log::number_of;
use super::group_keys::GroupKeys;
use super::hash::Hash;
use super::keys::Keys;
use super::link_progress::LinkProgress;
use super::net::{Kind, Observation};
use super::plan::{Op, SubscriptionPlan};
use super::run::{End, Run, StreamItem, Sub};
use super::trace::Name;
use crate::foreign::unknown;

impl Run {
    /// Processes new observations and reads the streams that are ready.
    pub(super) fn observe(&mut self) {
        let seen = core::mem::take(&mut self.net.seen);
        let now = self.net.true_time();
        self.net
            .lookups
            .trace_answers(&mut self.trace, &self.keys, self.stations.len());
        for seen in &seen {
            self.trace_observation(now, seen);
            if let Err(how) = self.credit.observe(seen, &self.net.saboteur) {
                self.violation("credit", how);
            }
            if let Err(how) = self.offers.observe(seen) {
                self.violation("offers", how);
            }
            self.note_progress(now, *seen);
            match *seen {
                Observation::Up { conn } => {
                    let hosts = self.net.connections[conn].hosts;
                    self.oracle.up(conn, hosts);
                }
                Observation::Settled {
                    host,
                    ticket,
                    outcome,
                } => {
                    let client_run = self.oracle.current[host];
                    let mut made = self.oracle.publications.iter_mut().rev();
                    let found =
                        made.find(|made| made.client_run == client_run && made.ticket == ticket);
                    match found {
                        Some(made) => made.settled.push((now, outcome)),
                        None => {
                            self.violation("tickets", alloc::format!("{ticket:?} was never issued"))
                        }
                    }
                    self.tally.outcome(outcome);
                }
                Observation::Readable { host, subscription } => {
                    if let Some(sub) = self.by_stream.get(&(host, subscription)).copied() {
                        self.subs[sub].unread = true;
                        self.read(sub);
                    }
                }
                Observation::Received { conn, side, .. }
                | Observation::Wrote { conn, side, .. }
                | Observation::Ended { conn, side, .. }
                | Observation::Fault { conn, side, .. } => {
                    let host = self.net.connections[conn].hosts[side];
                    self.oracle.record(now, self.net.now_of(host), *seen);
                }
                Observation::Suspended { host } => {
                    self.oracle.record(now, self.net.now_of(host), *seen)
                }
            }
        }
        let mut seen = seen;
        seen.clear();
        if self.net.seen.is_empty() {
            self.net.seen = seen;
        }
        if self.options.habit != Habit::Prompt {
            self.read_lazily();
        }
    }

    fn note_progress(&mut self, now: Instant, seen: Observation) {
        match seen {
            Observation::Up { conn } => {
                let client_run = self.oracle.current[self.net.connections[conn].hosts[CLIENT]];
                self.progress
                    .insert(conn, LinkProgress::new(now, client_run));
            }
            Observation::Wrote {
                conn,
                side: CLIENT,
                note,
                ..
            } => self.progress.entry(conn).or_default().on_written(note),
            Observation::Received {
                conn,
                side: CLIENT,
                note,
                ..
            } => {
                let pipe = &self.net.connections[conn].pipes[CLIENT];
                let arrived = pipe.written.saturating_sub(pipe.bytes() as u64);
                self.progress
                    .entry(conn)
                    .or_default()
                    .on_received(now, note, arrived);
            }
            Observation::Ended {
                conn, side: CLIENT, ..
            } => self.progress.entry(conn).or_default().ended = Some(now),
            _ => {}
        }
    }

    /// Polls every stream periodically, ready or not.
    pub(super) fn read_lazily(&mut self) {
        self.steps += 1;
        let Habit::Small { every, .. } = self.options.habit else {
            return;
        };
        if !self.steps.is_multiple_of(every) {
            return;
        }
        for sub in 0..self.subs.len() {
            self.read_now(sub);
        }
    }

    pub(super) fn read(&mut self, sub: usize) {
        let plan = &self.plan.nodes[self.nodes[self.node_of(sub)].plan];
        // If a queue can fill, the time of reading affects the result.
        let fills = self.subs[sub].wanted.capacity < 64 || plan.held_bytes < 1 << 20;
        if self.options.habit == Habit::Prompt || fills || self.commits(sub) {
            self.read_now(sub);
        }
    }

    /// Drains a stream, unless its reader is stalled or suspended.
    pub(super) fn read_now(&mut self, index: usize) {
        let now = self.net.true_time();
        let sub = &self.subs[index];
        if now < sub.stalled_until || matches!(sub.ended, Some((_, End::Crash))) {
            return;
        }
        let host = self.oracle.client_runs[sub.client_run].host;
        if self.net.hosts[host].clock.is_asleep() || self.oracle.current[host] != sub.client_run {
            return;
        }
        let id = sub.id;
        let commits = self.commits(index);
        loop {
            self.net.saboteur.polled();
            let Some(Kind::Client(client)) = &mut self.net.hosts[host].kind else {
                return;
            };
            let superseded = client.subscription(id).map(|status| status.superseded);
            let Some(item) = client.poll_item(id) else {
                break;
            };
            self.net.hosts[host].touch();
            if let Item::Fact(fact) = &item
                && commits
            {
                self.subs[index].last = Some(fact.clone());
            }
            if let Some(superseded) = superseded {
                self.subs[index].superseded = superseded;
            }
            for item in self.net.saboteur.item(index, item).into_iter().flatten() {
                self.record_item(now, index, item);
            }
        }
        self.subs[index].unread = false;
    }

    pub(super) fn record_item(&mut self, now: Instant, index: usize, item: Item) {
        let told = match item {
            Item::Fact(fact) => {
                let Some(number) = number_of(fact.payload()) else {
                    return self.violation("once", "a payload was never published".into());
                };
                self.check_key_expiry(now, index, number, &fact);
                self.check_verdict(now, index, number);
                StreamItem::Fact {
                    number,
                    late: fact.late(),
                }
            }
            Item::Notice(notice) => {
                self.tally.notice(&notice);
                if let Notice::Ended { reason } = *notice
                    && reason == EndReason::LaggedOut
                {
                    self.subs[index].ended.get_or_insert((now, End::Lagged));
                    if let Some(upstream) = self.unused_upstream(index) {
                        self.oracle.lagged_out(now, upstream);
                    }
                }
                StreamItem::Notice(*notice)
            }
            other => unknown(&other),
        };
        self.hash_item(index, &told);
        self.trace_item(now, index, &told);
        self.subs[index].items.push((now, told));
    }

    /// Checks that a fact was opened before its key expired. For a delayed reader, the arrival time
    /// counts instead of the reading time.
    fn check_key_expiry(
        &mut self,
        now: Instant,
        index: usize,
        number: u32,
        fact: &tidings::Delivery,
    ) {
        let Some(id) = fact.seal_key_id() else {
            if self.net.group_keys.on {
                self.violation("sealed", alloc::format!("#{number} was sent unsealed"));
            }
            return;
        };
        let client_run = &self.oracle.client_runs[self.subs[index].client_run];
        let until = self.net.group_keys.opens_until(id);
        let until = self.net.saboteur.opens_until(until);
        let clock = &self.net.hosts[client_run.host].clock;
        let came = self.arrivals(index).get(&number).copied().unwrap_or(now);
        let reads_late = self.options.habit != Habit::Prompt || self.subs[index].was_stalled;
        if clock.wall(now) > until && !(reads_late && clock.wall(came) <= until) {
            self.violation(
                "sealed",
                alloc::format!("#{number} was opened with an expired key"),
            );
        }
    }

    /// Returns the upstream subscription of an ended stream, if no other stream uses it.
    fn unused_upstream(&self, index: usize) -> Option<usize> {
        let sub = &self.subs[index];
        let (upstream, client_run) = (sub.upstream, sub.client_run);
        let held = |sub: &Sub| {
            sub.client_run == client_run && sub.upstream == upstream && sub.ended.is_none()
        };
        (!self.subs.iter().any(held)).then_some(upstream)
    }

    pub(super) fn subscribe(&mut self, slot: usize, wanted: SubscriptionPlan) {
        let node = wanted.node;
        let state = &self.nodes[node];
        if !state.up {
            return;
        }
        let (client, client_run) = (state.client, state.client_run);
        let host = self.net.client_host(client);
        if self.net.hosts[host].clock.is_asleep() {
            return;
        }
        let sources = self.net.lookups.sources_of(&self.keys, slot, &wanted);
        let looked_up = self.net.lookups.source(slot, &wanted);
        let filter = self.plan.topics.filter(wanted.filter);
        let request = Subscribe::new(Keys::realm(), filter, sources)
            .mode(wanted.mode)
            .on_full(wanted.on_full)
            .queue_capacity(wanted.capacity);
        let is_worker =
            self.has_jobs_for(wanted.filter) && !self.settings.is_watcher(self.plan.seed, slot);
        let request = self.net.saboteur.with_role(request, is_worker);
        let request = match self.nodes[node].group {
            Some(group) if GroupKeys::covers(filter) => request.group(group),
            _ => request,
        };
        let (request, after) = self.resume_request(slot, request);
        let is_exclusive = is_exclusive(&request);
        let now = self.net.now_of(host);
        let Ok(id) = self.net.at(client).subscribe(now, request) else {
            return;
        };
        let created = self.net.true_time();
        let upstream = match is_exclusive {
            true => self.oracle.exclusive_upstream(client_run, id, &wanted),
            false => self.oracle.upstream_for(client_run, wanted.filter),
        };
        self.oracle.upstreams[upstream].after = after.map(|of| self.subs[of.sub].upstream);
        self.oracle.upstreams[upstream].is_worker = is_worker;
        let index = self.subs.len();
        self.by_stream.insert((host, id), index);
        self.slots[slot] = Some(index);
        self.trace.line(
            created,
            Name::Sub(index),
            format_args!(
                "{} subscribes to {} ({:?}, {:?}, {})",
                Name::Node(node),
                self.plan.topics.filter(wanted.filter),
                wanted.mode,
                wanted.on_full,
                wanted.capacity
            ),
        );
        self.subs.push(Sub {
            wanted,
            is_worker,
            client_run,
            upstream,
            inbox: self.oracle.upstreams[upstream].inbox,
            id,
            created,
            order: (self.oracle.order, u64::MAX),
            hash: Hash::default(),
            ended: None,
            stalled_until: Instant::ORIGIN,
            was_stalled: false,
            items: Vec::new(),
            superseded: 0,
            looked_up,
            unread: false,
            last: None,
            after,
        });
    }

    /// Only such a filter gets workers, because a worker shares its subscription with no reader.
    fn has_jobs_for(&self, filter: u8) -> bool {
        self.plan.acts.iter().any(|act| match act.op {
            Op::Burst(burst) => burst.one && self.plan.topics.matches(filter, burst.topic),
            _ => false,
        })
    }

    pub(super) fn unsubscribe(&mut self, index: usize) {
        let sub = &self.subs[index];
        let node = &self.nodes[self.node_of(index)];
        if sub.ended.is_some() || !node.up {
            return;
        }
        let (client, id) = (node.client, sub.id);
        let host = self.net.client_host(client);
        if self.net.hosts[host].clock.is_asleep() {
            return;
        }
        self.subs[index].stalled_until = Instant::ORIGIN;
        let now = self.net.now_of(host);
        if self.net.at(client).unsubscribe(now, id).is_err() {
            return;
        }
        let now = self.net.true_time();
        self.subs[index].ended = Some((now, End::Unsubscribed));
        self.subs[index].order.1 = self.oracle.order;
        self.trace
            .line(now, Name::Sub(index), format_args!("unsubscribes"));
        if let Some(upstream) = self.unused_upstream(index) {
            self.oracle.end_upstream(now, upstream);
        }
    }
}
