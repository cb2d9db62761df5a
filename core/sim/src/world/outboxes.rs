//! Runs the processes that share one outbox, as their drivers do. They have the key 0.
//!
//! Each request of a sender and each sync is one *step*, which takes time. The power can fail
//! before any of them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::task::Waker;

use bytes::Bytes;
use tidings::internal::sim::placeholder_ticket;
use tidings::outbox::{self, Answer, Request, Row, Sender};
use tidings::tally::{self, Book};
use tidings::{Duration, Instant, NodeId, WallMs, soonest};

use super::World;
use super::history::Publication;
use super::outbox_disk::{OutboxDisk, Tallying};
use super::scenario::{OutboxOp, Scenario};
use crate::Fault;
use crate::frame_log::payload_of;
use crate::generate::{Draw, ms, rng};

#[derive(Debug)]
enum Step {
    Serve(Request),
    Sync,
}

#[derive(Debug)]
struct Process {
    sender: Sender,
    /// The step under way, and its end.
    step: Option<(Instant, Step)>,
}

pub(super) struct Outboxes {
    disk: OutboxDisk,
    draw: Draw,
    /// The running processes, by node.
    processes: BTreeMap<usize, Process>,
    lock: Option<usize>,
    /// The epoch and the last number of each topic, since nobody had the outbox open.
    numbers: BTreeMap<u8, (u64, u64)>,
    epoch_file: u64,
    /// The steps that remain until the power fails.
    cut_after: Option<u64>,
    is_failing: bool,
    /// The publisher, and the interval of its tallies.
    tallies: (NodeId, u64),
    /// Present while a tally is wanted before its time. It says whether that one closes.
    wanted: Option<bool>,
    /// Whether a tally was stored since nobody had the outbox open.
    has_tallied: bool,
    /// The `until` of the tallies that stations have accepted in the current step.
    sent: Vec<WallMs>,
}

impl Outboxes {
    pub(super) fn new(scenario: &Scenario, publisher: NodeId) -> Self {
        Self {
            disk: OutboxDisk::new(scenario.tally.is_some()),
            draw: Draw(rng(scenario.seed, "outbox disk")),
            processes: BTreeMap::new(),
            lock: None,
            numbers: BTreeMap::new(),
            epoch_file: 0,
            cut_after: None,
            is_failing: false,
            tallies: (publisher, scenario.tally.unwrap_or(0)),
            wanted: None,
            has_tallied: false,
            sent: Vec::new(),
        }
    }

    /// Ends the process of a node, if it has one.
    pub(super) fn stop(&mut self, node: usize) {
        self.processes.remove(&node);
        self.lock.take_if(|holder| *holder == node);
        if self.processes.is_empty() {
            self.numbers.clear();
            self.has_tallied = false;
        }
    }

    /// Returns the answer, or `None` if a sync must come first.
    fn serve(&mut self, node: usize, step: Step, now: WallMs) -> Option<Answer> {
        let fails = self.is_failing && self.draw.once_in(3);
        Some(match step {
            Step::Serve(Request::Unlock) => {
                self.lock.take_if(|holder| *holder == node);
                Answer::Done
            }
            Step::Serve(Request::Find(_) | Request::Tally)
                if *self.lock.get_or_insert(node) != node =>
            {
                Answer::Locked
            }
            _ if fails => Answer::Failed,
            Step::Serve(Request::Find(from)) => Answer::Found(self.disk.find(from)),
            Step::Serve(Request::Load(load)) => {
                Answer::Loaded(self.disk.load(&load, self.draw.of(&[1, 7, usize::MAX])))
            }
            Step::Serve(Request::Commit(commit)) => {
                let must_sync = commit.must_sync;
                self.sent = self.disk.sent_tallies(&commit);
                self.disk.commit(commit);
                return (!must_sync).then_some(Answer::Done);
            }
            Step::Serve(Request::Tally) => {
                let wanted = self.wanted.take();
                let (waiting, is_new) = self.disk.tally(Tallying {
                    topic: tally::topic(self.tallies.0),
                    now,
                    every: self.tallies.1,
                    is_closing: wanted == Some(true),
                    is_forced: wanted == Some(false),
                    is_new_run: !self.has_tallied,
                });
                self.has_tallied |= is_new;
                Answer::Tallied(waiting)
            }
            Step::Sync => {
                self.disk.sync();
                Answer::Done
            }
        })
    }
}

impl World<'_> {
    pub(crate) fn is_outbox_empty(&self) -> bool {
        self.outboxes.disk.is_empty()
    }

    pub(super) fn apply_to_outbox(&mut self, op: OutboxOp) {
        match op {
            OutboxOp::Open(node) => {
                self.launch(node, 0, Duration::ZERO);
                let sender = Sender::new(self.net.now_of(self.scenario.host(node)));
                let process = Process { sender, step: None };
                self.outboxes.processes.insert(node, process);
            }
            OutboxOp::Store { node, topic, count } => {
                (0..count).for_each(|_| self.store(node, topic));
            }
            OutboxOp::Sync => self.outboxes.disk.sync(),
            OutboxOp::CutPowerAfter(steps) => self.outboxes.cut_after = steps,
            OutboxOp::Failing(is_failing) => self.outboxes.is_failing = is_failing,
            OutboxOp::Tally(closes) => self.outboxes.wanted = Some(closes),
            OutboxOp::Jump(millis) => {
                for node in 0..self.scenario.publishers {
                    self.net.step_host(self.scenario.host(node), millis);
                }
            }
        }
    }

    fn store(&mut self, node: usize, topic: u8) {
        let (now, at) = (self.net.now_of(self.scenario.host(node)), self.now());
        let outboxes = &mut self.outboxes;
        if !outboxes.processes.contains_key(&node) {
            return;
        }
        let (epoch, seq) = outboxes.numbers.entry(topic).or_insert_with(|| {
            let epoch = outbox::new_epoch(self.net.at(node), now, outboxes.epoch_file);
            outboxes.epoch_file = epoch.expect("an epoch below the limit");
            (outboxes.epoch_file, 0)
        });
        *seq += 1;
        let number = self.history.publications.len();
        let row = Row {
            epoch: *epoch,
            seq: *seq,
            stored_at: now.wall,
            ttl_ms: None,
            group_len: 0,
            payload: Bytes::from(payload_of(number as u32, 8)),
            signatures: Vec::new(),
            queue_signed_at: WallMs::new(0),
        };
        // No action reports the outcome of a stored fact, so its ticket is never looked up.
        let mut made = Publication::new(at, node, topic, number, placeholder_ticket());
        (made.key, made.place) = (0, Some((row.epoch, row.seq)));
        self.history.published(made);
        let name = self.scenario.topics.name(topic);
        outboxes.disk.append(topic.into(), name, row, number);
        for process in outboxes.processes.values_mut() {
            process.sender.handle_stored();
        }
    }

    /// Drives the senders, and begins their next steps. Returns when one of them is due.
    pub(super) fn schedule_outboxes(&mut self) -> Option<Instant> {
        let (at, mut due) = (self.net.true_time(), None);
        for (node, process) in &mut self.outboxes.processes {
            let host = self.scenario.host(*node);
            if !self.net.hosts[host].is_awake() {
                continue;
            }
            let now = self.net.now_of(host);
            let every = self.outboxes.tallies.1;
            if let Some(due_at) = self.outboxes.disk.tally_due_at(every) {
                let is_due = Book::is_due(due_at, now.wall, every);
                (process.sender).handle_tallies(is_due || self.outboxes.wanted.is_some());
                let left = ms(due_at.since(now.wall).unsigned_abs());
                due = soonest(due, (!is_due).then(|| at.saturating_add(left)));
            }
            process.sender.drive(self.net.at(*node), now, Waker::noop());
            if let Some(request) = process.sender.poll_request() {
                let time = ms(self.outboxes.draw.of(&[0, 0, 1, 4]));
                process.step = Some((at.saturating_add(time), Step::Serve(request)));
            }
            let timeout = process.sender.poll_timeout();
            let timeout = timeout.map(|due| at.saturating_add(due.saturating_since(now.mono)));
            due = soonest(due, process.step.as_ref().map(|(end, _)| *end).or(timeout));
        }
        due
    }

    /// Ends the steps that are due.
    pub(super) fn step_outboxes(&mut self) {
        let at = self.now();
        for node in Vec::from_iter(self.outboxes.processes.keys().copied()) {
            let is_awake = self.net.hosts[self.scenario.host(node)].is_awake();
            let process = self.outboxes.processes.get_mut(&node).filter(|_| is_awake);
            let Some((_, step)) = process.and_then(|it| it.step.take_if(|(end, _)| *end <= at))
            else {
                continue;
            };
            if self
                .outboxes
                .cut_after
                .take_if(|steps| *steps == 0)
                .is_some()
            {
                return self.cut_power();
            }
            self.outboxes.cut_after = self.outboxes.cut_after.map(|steps| steps - 1);
            let wall = self.net.now_of(self.scenario.host(node)).wall;
            let answer = self.outboxes.serve(node, step, wall);
            let sent = self.outboxes.sent.drain(..);
            self.history.tallies.extend(sent.map(|until| (at, until)));
            let process = self.outboxes.processes.get_mut(&node);
            match (process.expect("a running process"), answer) {
                (process, Some(answer)) => process.sender.handle_answer(answer),
                (process, None) => process.step = Some((at.saturating_add(ms(2)), Step::Sync)),
            }
        }
    }

    fn cut_power(&mut self) {
        let unsynced = self.outboxes.disk.unsynced();
        let some = self.outboxes.draw.below(unsynced + 1);
        let kept = self.outboxes.draw.of(&[0, some, unsynced]);
        let lost = self.outboxes.disk.cut_power(kept);
        self.history.cut_power(self.net.true_time(), lost);
        self.history
            .tally
            .fault(Fault::WriteLost, (kept < unsynced).into());
        for node in 0..self.scenario.publishers {
            self.stop(self.scenario.host(node), false);
        }
    }
}
