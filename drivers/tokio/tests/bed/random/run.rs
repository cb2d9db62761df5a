//! Plays a plan on the bed, with a tokio program on each node, and has the checker judge it.

use std::path::Path;

use tidings::internal::checker::violations;
use tidings_tokio::testbed::{Bed, Testbed};
use tokio::time::{Duration, Instant};

use super::application::Application;
use super::campaign::{Failure, FailureKind};
use super::dice::Dice;
use super::hosts::{Hosts, SETTLES_WITHIN, setup};
use super::plan::{Plan, Step, TOPICS, Who};
use super::program::{Command, Program};
use crate::{folder, in_virtual_time, sleep_ms};

pub(super) struct Report {
    /// What the first check that fails has found.
    pub(super) failures: Vec<Failure>,
    pub(super) digest: u64,
}

pub(super) fn run(seed: u64, plan: &Plan) -> Report {
    let folder = folder();
    // Every run has something to check, whatever its steps.
    let first = [
        Step::Wait(1),
        Step::Publish(1, TOPICS[0], None),
        Step::Wait(1),
    ];
    in_virtual_time(async {
        let mut run = Run::new(seed, plan, folder.path());
        let mut failures = Vec::new();
        for step in first.iter().chain(&plan.steps).chain(&[Step::Check]) {
            match *step {
                _ if !failures.is_empty() => break,
                Step::Check => failures = run.check().await,
                Step::Wait(seconds) => sleep_ms(1000 * seconds).await,
                step => {
                    run.step(step);
                    run.let_tasks_run().await;
                }
            }
        }
        let digest = run.bed.digest();
        Report { failures, digest }
    })
}

struct Run<'a> {
    bed: Bed,
    plan: &'a Plan,
    hosts: Hosts<'a>,
    applications: Vec<Application>,
    dice: Dice,
    /// Each fact and each call has its own value.
    values: u32,
}

impl<'a> Run<'a> {
    fn new(seed: u64, plan: &'a Plan, folder: &Path) -> Self {
        let (bed, mut dice) = (Bed::new(setup(plan), seed), Dice::new(seed, "run"));
        let mut hosts = bed.with(|bed| Hosts::new(bed, plan));
        bed.with(|bed| hosts.back_up(bed));
        let applications = plan.roles.iter().enumerate().map(|(node, role)| {
            let program = Program {
                role: role.clone(),
                sources: bed.with(|bed| hosts.sources(bed, role.wants)),
                position: folder.join(format!("position-{node}")),
                outbox: dice
                    .one_in(4)
                    .then(|| folder.join(format!("outbox-{node}"))),
            };
            Application::start(&bed, hosts.machines[node].host, program)
        });
        Self {
            applications: applications.collect(),
            bed,
            plan,
            hosts,
            dice,
            values: 0,
        }
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Publish(node, topic, None) => self.command(node, Command::Send(topic)),
            Step::Publish(node, topic, Some(ttl_s)) => {
                self.command(node, Command::Expiring(topic, Duration::from_secs(ttl_s)));
            }
            Step::Burst(node, count, topics) => {
                for topic in topics.iter().cycle().take(count) {
                    self.command(node, Command::Submit(topic));
                }
            }
            Step::Anycast(node, topic) => self.command(node, Command::Anycast(topic)),
            Step::Clear(node, topic) => self.command(node, Command::Clear(topic)),
            Step::Call(node, target, timeout_s) => {
                let target = self
                    .bed
                    .with(|bed| bed.id(self.hosts.machines[target].host));
                self.command(node, Command::Call(target, Duration::from_secs(timeout_s)));
            }
            Step::Commit(node) => self.applications[node].switch(|it| it.commits += 1),
            Step::Hold(node) => self.applications[node].switch(|it| it.is_holding = true),
            Step::StopServing(node) => self.applications[node].switch(|it| it.is_resting = true),
            Step::Finish(node) => self.command(node, Command::Finish),
            fault => self.apply_fault(fault),
        }
    }

    /// Does nothing unless the node's program runs.
    fn command(&mut self, node: usize, command: Command) {
        self.values += 1;
        if self.hosts.machines[node].is_awake() {
            self.applications[node].command(command, self.values);
        }
    }

    /// A position file belongs to one filter, so `ChangeFilter` only restarts its node.
    fn apply_fault(&mut self, step: Step) {
        if let Some(node) = self.bed.with(|bed| self.hosts.apply(bed, step)) {
            self.applications[node].restart();
        }
        match step {
            Step::Stop(Who::Node(node)) => self.applications[node].abort(),
            Step::Suspend(Who::Node(node)) => {
                self.applications[node].switch(|it| it.is_suspended = true);
            }
            Step::Recover(Who::Node(node)) => self.applications[node].recover(),
            _ => {}
        }
    }

    /// The next step often comes in the middle of the tasks' work.
    async fn let_tasks_run(&mut self) {
        if self.dice.one_in(2) {
            return sleep_ms(1).await;
        }
        for _ in 0..self.dice.below(8) {
            tokio::task::yield_now().await;
        }
    }

    async fn check(&mut self) -> Vec<Failure> {
        self.bed.with(Testbed::stop_faults);
        for who in self.plan.hosts() {
            self.apply_fault(Step::Recover(who));
        }
        let end = Instant::now() + SETTLES_WITHIN;
        while Instant::now() < end {
            sleep_ms(5_000).await;
            if self.applications.iter().all(Application::is_idle)
                && self.bed.with(|bed| bed.is_settled())
            {
                break;
            }
            // A node that was finishing may have ended meanwhile.
            self.applications.iter_mut().for_each(Application::recover);
        }
        let mut failures = Vec::new();
        for (node, application) in self.applications.iter().enumerate() {
            let mut fail = |kind, text| failures.push(Failure::new(kind, text));
            for mistake in application.mistakes() {
                fail(FailureKind::Mistake, format!("node {node}: {mistake}"));
            }
            if !application.is_idle() {
                fail(
                    FailureKind::Unsettled,
                    format!("a call of node {node} never returns"),
                );
            }
        }
        failures.extend(Failure::all_of(self.bed.with(|bed| violations(bed))));
        failures
    }
}
