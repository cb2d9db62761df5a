//! Plays a plan on the bed, with an application on each node, and has the checker judge it.

use tidings::internal::checker::{unexplained_failures, violations};
use tidings::testbed::{Backup, Host, Setup, Testbed};
use tidings::{Admission, Duration, Publish, Sources};

use super::application::{Application, realm};
use super::limits;
use super::plan::{MEMBERS, Plan, Realm, Step, TOPICS, Wants, Who};

/// A submission can wait five minutes for keys, and five more for a station.
const SETTLES_WITHIN: Duration = Duration::from_secs(30 * 60);

#[derive(Debug)]
pub(super) struct Failure {
    pub(super) kind: FailureKind,
    pub(super) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The checker's rule with this number is broken.
    Rule(u8),
    /// An application has seen its node do wrong.
    Mistake,
    Unsettled,
}

/// Returns what the first check that fails has found.
pub(super) fn run(plan: &Plan) -> Vec<Failure> {
    let mut run = Run::new(plan);
    for step in plan.steps.iter().chain(&[Step::Check]) {
        run.step(*step);
        if !run.failures.is_empty() {
            break;
        }
    }
    run.failures
}

struct Run<'a> {
    bed: Testbed,
    plan: &'a Plan,
    /// The nodes come first.
    machines: Vec<Machine>,
    applications: Vec<Application<'a>>,
    /// By the index of the station.
    backups: Vec<Backup>,
    /// Each fact and each call has its own value.
    values: u32,
    failures: Vec<Failure>,
}

/// The faults of one host.
struct Machine {
    who: Who,
    host: Host,
    is_stopped: bool,
    is_suspended: bool,
    is_revoked: bool,
    clock_error_s: i64,
}

impl<'a> Run<'a> {
    fn new(plan: &'a Plan) -> Self {
        let mut bed = Testbed::new(setup(plan));
        let machines = Vec::from_iter(plan.hosts().into_iter().map(|who| Machine {
            who,
            host: match who {
                Who::Node(node) if is_member(plan, node) => bed.invite(&format!("node-{node}")),
                Who::Node(_) => bed.add_node(),
                Who::Station(index) => bed.station(index),
                Who::Distributor => bed.distributor(),
            },
            is_stopped: false,
            is_suspended: false,
            is_revoked: false,
            clock_error_s: 0,
        }));
        let listed = Vec::from_iter(machines[..2].iter().map(|it| bed.id(it.host)));
        let applications = plan.roles.iter().zip(&machines).map(|(role, machine)| {
            let sources = match role.wants {
                Wants::Listed => Sources::Nodes(listed.clone()),
                Wants::Invited if plan.realm.is_private() => Sources::Invited,
                Wants::Members if plan.realm.is_private() => Sources::Members,
                _ => Sources::Open,
            };
            Application::new(&mut bed, machine.host, role, sources)
        });
        let mut run = Self {
            applications: applications.collect(),
            backups: Vec::from_iter((0..plan.stations.count).map(|it| bed.backup(bed.station(it)))),
            bed,
            plan,
            machines,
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
                let (target, value) = (self.bed.id(self.machines[target].host), self.value());
                let timeout = Duration::from_secs(timeout_s);
                self.act(node, |it, bed| it.call(bed, target, value, timeout));
            }
            Step::Commit(node) => self.act(node, |it, bed| it.commit(bed)),
            Step::Hold(node) => self.act(node, |it, bed| it.hold(bed, true)),
            Step::StopServing(node) => self.act(node, Application::stop_serving),
            Step::Finish(node) => self.act(node, Application::finish),
            Step::Wait(seconds) => self.wait(Duration::from_secs(seconds), false),
            Step::Cut(who) => self.bed.cut(self.host(who)),
            Step::Reset(who) => {
                self.bed.cut(self.host(who));
                self.bed.restore(self.host(who));
            }
            Step::CutFrom(who, station) => {
                let station = self.bed.station(station % self.plan.stations.count);
                self.bed.cut((self.host(who), station));
            }
            Step::Delay(who, ms) => self.bed.delay(self.host(who), Duration::from_millis(ms)),
            Step::SlowDisk(who, ms) => self.disturb_disk(who, ms, false),
            Step::FailDisk(who, ms) => self.disturb_disk(who, ms, true),
            Step::Stop(who) => {
                let machine = self.machine(who);
                (machine.is_stopped, machine.is_suspended) = (true, false);
                self.bed.stop(self.host(who));
            }
            Step::Suspend(who) => {
                self.machine(who).is_suspended = true;
                self.bed.suspend(self.host(who));
            }
            Step::SetClock(who, error) => self.set_clock(who, error),
            Step::Recover(who) => self.recover(who),
            Step::Restart(who) => self.restart(who, None),
            Step::ChangeFilter(node, filter) => self.restart(Who::Node(node), Some(filter)),
            Step::BackUp(station) => {
                self.backups[station] = self.bed.backup(self.bed.station(station))
            }
            Step::Restore(station) => self.restore(station),
            Step::Revoke(node) => self.revoke(node),
            Step::RandomFaults(Some(seed)) => self.bed.start_faults(seed),
            Step::RandomFaults(None) => self.bed.stop_faults(),
            Step::Check => self.check(),
        }
        self.wait(Duration::ZERO, false);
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
        match violations(&self.bed).and_then(add_failures) {
            Ok(found) => {
                (found.iter()).for_each(|it| fail(FailureKind::Rule(it.rule), it.to_string()))
            }
            Err(error) => fail(FailureKind::Unsettled, error.to_string()),
        }
    }

    /// Lets time pass, while the applications handle the steps of their nodes.
    fn wait(&mut self, limit: Duration, until_settled: bool) {
        let (machines, applications) = (&self.machines, &mut self.applications);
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
        if self.machines[node].is_awake() && self.applications[node].is_running() {
            action(&mut self.applications[node], &mut self.bed);
        }
    }
}

/// Faults.
impl Run<'_> {
    fn index(&self, who: Who) -> usize {
        let index = self.machines.iter().position(|it| it.who == who);
        index.expect("a plan names only its own hosts")
    }

    fn machine(&mut self, who: Who) -> &mut Machine {
        let index = self.index(who);
        &mut self.machines[index]
    }

    fn host(&self, who: Who) -> Host {
        self.machines[self.index(who)].host
    }

    fn disturb_disk(&mut self, who: Who, delay_ms: u64, fails: bool) {
        let delay = Duration::from_millis(delay_ms);
        self.bed.disturb_disk(self.host(who), delay, fails);
    }

    fn revoke(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if is_member(self.plan, node) && !std::mem::replace(&mut machine.is_revoked, true) {
            self.bed.revoke(machine.host);
        }
    }

    fn set_clock(&mut self, who: Who, error_s: i64) {
        let jump_s = error_s - std::mem::replace(&mut self.machine(who).clock_error_s, error_s);
        if jump_s != 0 {
            self.bed.step_clock(self.host(who), 1000 * jump_s);
        }
    }

    fn recover(&mut self, who: Who) {
        self.set_clock(who, 0);
        self.bed.restore(self.host(who));
        self.disturb_disk(who, 0, false);
        if self.machine(who).is_stopped {
            self.restart(who, None);
        } else if std::mem::take(&mut self.machine(who).is_suspended) {
            self.bed.wake(self.host(who));
        }
        if let Who::Node(node) = who {
            self.applications[node].recover(&mut self.bed);
        }
    }

    fn restart(&mut self, who: Who, new_filter: Option<&'static str>) {
        self.machine(who).wake();
        match who {
            Who::Node(node) => self.applications[node].restart(&mut self.bed, new_filter),
            _ => self.bed.restart(self.host(who)),
        }
    }

    fn restore(&mut self, station: usize) {
        self.machine(Who::Station(station)).wake();
        self.bed
            .restore_backup(self.bed.station(station), &self.backups[station]);
    }
}

impl Machine {
    fn is_awake(&self) -> bool {
        !self.is_stopped && !self.is_suspended
    }

    fn wake(&mut self) {
        (self.is_stopped, self.is_suspended) = (false, false);
    }
}

fn is_member(plan: &Plan, node: usize) -> bool {
    plan.realm.is_private() && node < MEMBERS
}

fn setup(plan: &Plan) -> Setup {
    let keep = |setup: Setup, age_s| setup.keep("demo", Duration::from_secs(age_s));
    let setup = match plan.realm {
        Realm::Private(age_s) => keep(Setup::private("demo/acme"), age_s),
        Realm::Open(age_s) => age_s.into_iter().fold(Setup::open(), keep),
    };
    let stations = plan.stations.clone();
    let setup = (stations.page_entries.into_iter()).fold(setup, Setup::page_entries);
    setup.stations(stations.count).configure(move |config| {
        let config = config.limits(limits::apply(&stations.limits));
        match stations.admit_strangers {
            true => config.admit(realm(), Admission::Open),
            false => config,
        }
    })
}
