//! Plays a plan on the bed, with an application on each node, and has the checker judge it.

use tidings::internal::checker::{unexplained_failures, violations};
use tidings::testbed::Testbed;
use tidings::{Duration, Publish};

use super::application::{Application, realm};
use super::campaign::{Failure, FailureKind};
use super::hosts::{Hosts, SETTLES_WITHIN, setup};
use super::plan::{Plan, Step, TOPICS, Who};

/// Returns what the first check that fails has found.
pub(super) fn run(plan: &Plan) -> Vec<Failure> {
    Run::play(plan).failures
}

/// Like `run`. Afterwards, single facts of `writer` must reach `reader` within a second, although
/// no other traffic follows them. The checker would allow for a keepalive interval.
pub(super) fn run_with_last_entries(plan: &Plan, writer: usize, reader: usize) -> Vec<Failure> {
    let mut run = Run::play(plan);
    // A reader holds the first fact that it gets of a sequence, in case earlier ones follow.
    run.step(Step::Publish(writer, TOPICS[2], None));
    // A station's timers cannot hide a late fact after each of these pauses.
    for pause_s in [6, 14, 27] {
        if !run.failures.is_empty() {
            break;
        }
        run.step(Step::Wait(pause_s));
        let before = run.applications[reader].facts;
        run.step(Step::Publish(writer, TOPICS[2], None));
        run.step(Step::Wait(1));
        if run.applications[reader].facts == before {
            let message = format!("node {reader} lacks the last entry after a second");
            (run.failures).push(Failure::new(FailureKind::Mistake, message));
        }
    }
    run.failures
}

struct Run<'a> {
    bed: Testbed,
    plan: &'a Plan,
    hosts: Hosts<'a>,
    applications: Vec<Application<'a>>,
    /// Each fact and each call has its own value.
    values: u32,
    failures: Vec<Failure>,
}

impl<'a> Run<'a> {
    /// Stops at the first check that fails.
    fn play(plan: &'a Plan) -> Self {
        let mut run = Self::new(plan);
        for step in plan.steps.iter().chain(&[Step::Check]) {
            run.step(*step);
            if !run.failures.is_empty() {
                break;
            }
        }
        run
    }

    fn new(plan: &'a Plan) -> Self {
        let mut bed = Testbed::new(setup(plan));
        let mut hosts = Hosts::new(&mut bed, plan);
        let applications = plan
            .roles
            .iter()
            .zip(&hosts.machines)
            .map(|(role, machine)| {
                let sources = hosts.sources(&bed, role.wants);
                Application::new(&mut bed, machine.host, role, sources)
            });
        let applications = applications.collect();
        hosts.back_up(&mut bed);
        let mut run = Self {
            bed,
            plan,
            hosts,
            applications,
            values: 0,
            failures: Vec::new(),
        };
        // Every run has something to check, whatever its steps.
        let first = run.fact(TOPICS[0]);
        run.submit(1, vec![first]);
        run.wait(Duration::from_secs(1), false);
        run
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Publish(node, topic, ttl) => {
                let ttl = ttl.map(Duration::from_secs);
                let request = ttl.into_iter().fold(self.fact(topic), Publish::ttl);
                self.submit(node, vec![request]);
            }
            Step::Burst(node, count, topics) => {
                let topics = topics.iter().cycle().take(count);
                let requests = topics.map(|topic| self.fact(topic)).collect();
                self.submit(node, requests);
            }
            Step::Anycast(node, topic) => {
                let request = self.fact(topic).one();
                self.submit(node, vec![request]);
            }
            Step::Clear(node, topic) => self.submit(node, vec![Publish::clear(realm(), topic)]),
            Step::Call(node, target, timeout_s) => {
                let (target, value) = (self.bed.id(self.hosts.machines[target].host), self.value());
                let timeout = Duration::from_secs(timeout_s);
                self.act(node, |it, bed| it.call(bed, target, value, timeout));
            }
            Step::Commit(node) => self.act(node, |it, bed| it.commit(bed)),
            Step::Hold(node) => self.act(node, |it, bed| it.hold(bed, true)),
            Step::StopServing(node) => self.act(node, Application::stop_serving),
            Step::Finish(node) => self.act(node, Application::finish),
            Step::Wait(seconds) => self.wait(Duration::from_secs(seconds), false),
            Step::Check => self.check(),
            fault => self.apply_fault(fault),
        }
        self.wait(Duration::ZERO, false);
    }

    fn apply_fault(&mut self, step: Step) {
        if let Some(node) = self.hosts.apply(&mut self.bed, step) {
            let new_filter = match step {
                Step::ChangeFilter(_, filter) => Some(filter),
                _ => None,
            };
            self.applications[node].restart(&mut self.bed, new_filter);
        }
        if let Step::Recover(Who::Node(node)) = step {
            self.applications[node].recover(&mut self.bed);
        }
    }

    fn check(&mut self) {
        self.bed.stop_faults();
        for who in self.plan.hosts() {
            self.step(Step::Recover(who));
        }
        self.wait(SETTLES_WITHIN, true);
        let mut fail = |kind, message| self.failures.push(Failure { kind, message });
        for (node, application) in self.applications.iter().enumerate() {
            for mistake in &application.mistakes {
                fail(FailureKind::Mistake, format!("node {node} {mistake}"));
            }
            if !application.is_running() {
                fail(
                    FailureKind::Unsettled,
                    format!("node {node} never finishes"),
                );
            }
        }
        let add_failures = |found| Ok([found, unexplained_failures(&self.bed)?].concat());
        let verdict = violations(&self.bed).and_then(add_failures);
        self.failures.extend(Failure::all_of(verdict));
    }

    /// Lets time pass, while the applications handle the steps of their nodes.
    fn wait(&mut self, limit: Duration, until_settled: bool) {
        let (machines, applications) = (&self.hosts.machines, &mut self.applications);
        self.bed.run_until(limit, |bed| {
            for (machine, application) in machines.iter().zip(&mut *applications) {
                if machine.is_awake() {
                    application.take_steps(bed);
                }
            }
            until_settled && applications.iter().all(Application::is_idle) && bed.is_settled()
        });
    }
}

/// The applications.
impl<'a> Run<'a> {
    fn value(&mut self) -> u32 {
        self.values += 1;
        self.values
    }

    fn fact(&mut self, topic: &str) -> Publish {
        Publish::new(realm(), topic, &self.value()).unwrap()
    }

    fn submit(&mut self, node: usize, requests: Vec<Publish>) {
        self.act(node, |it, bed| it.submit(bed, requests));
    }

    /// Does nothing unless the node's application runs.
    fn act(&mut self, node: usize, action: impl FnOnce(&mut Application<'a>, &mut Testbed)) {
        if self.hosts.machines[node].is_awake() && self.applications[node].is_running() {
            action(&mut self.applications[node], &mut self.bed);
        }
    }
}
