//! Plays a plan on the bed, with an application on each node, and has the checker judge it.

use tidings::endpoint::Step as NodeStep;
use tidings::internal::checker::violations;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{
    Action, Duration, Endpoint, Item, Publish, Ready, RealmId, Sources, Subscribe, SubscriptionId,
};

use super::plan::{Commits, NEW_FILTERS, NODES, Plan, Realm, Step, TOPICS, Who};

/// A submission can wait five minutes for keys, and five more for a station.
const SETTLES_WITHIN: Duration = Duration::from_secs(30 * 60);

#[derive(Debug)]
pub(super) struct Failure {
    /// `None` if the bed has not settled.
    pub(super) rule: Option<u8>,
    pub(super) message: String,
}

pub(super) fn run(plan: &Plan) -> Vec<Failure> {
    let mut run = Run::new(plan);
    for step in &plan.steps {
        run.step(*step);
    }
    run.finish();
    let failure = |rule, message| Failure { rule, message };
    if let Some(message) = run.wrong_start {
        return vec![failure(Some(8), message)];
    }
    match violations(&run.bed) {
        Ok(found) => Vec::from_iter(
            found
                .iter()
                .map(|it| failure(Some(it.rule), it.to_string())),
        ),
        Err(error) => vec![failure(None, error.to_string())],
    }
}

struct Run<'a> {
    bed: Testbed,
    plan: &'a Plan,
    /// The nodes come first.
    machines: Vec<Machine>,
    values: u32,
    /// The first reader that has started with a gap although its position covers it, or the
    /// reverse.
    wrong_start: Option<String>,
}

struct Machine {
    who: Who,
    host: Host,
    is_stopped: bool,
    is_suspended: bool,
    is_revoked: bool,
    clock_error_s: i64,
    reader: Option<SubscriptionId>,
    /// The filter of its latest reader.
    filter: Option<&'static str>,
    /// The position from which that reader has resumed, and the filter for which it was stored.
    resumed: Option<(Vec<u8>, &'static str)>,
}

impl<'a> Run<'a> {
    fn new(plan: &'a Plan) -> Self {
        let setup = match plan.realm {
            Realm::Private(age) => {
                Setup::private("demo/acme").keep("demo", Duration::from_secs(age))
            }
            Realm::Open => Setup::open(),
        };
        let mut bed = Testbed::new(setup.stations(plan.stations));
        let mut hosts = Vec::from_iter((0..NODES).map(|node| match plan.realm {
            Realm::Private(_) => (Who::Node(node), bed.invite(&format!("node-{node}"))),
            Realm::Open => (Who::Node(node), bed.add_node()),
        }));
        hosts.extend((0..plan.stations).map(|index| (Who::Station(index), bed.station(index))));
        if plan.realm != Realm::Open {
            hosts.push((Who::Distributor, bed.distributor()));
        }
        let machines = hosts.into_iter().map(|(who, host)| Machine {
            who,
            host,
            is_stopped: false,
            is_suspended: false,
            is_revoked: false,
            clock_error_s: 0,
            reader: None,
            filter: None,
            resumed: None,
        });
        let mut run = Self {
            bed,
            plan,
            machines: machines.collect(),
            values: 0,
            wrong_start: None,
        };
        (0..NODES).for_each(|node| run.start_application(node, None));
        // Every run has something to check, whatever its steps.
        run.publish(1, TOPICS[0], None);
        run.wait(Duration::from_secs(1), false);
        run
    }

    fn machine(&mut self, who: Who) -> &mut Machine {
        let machine = self.machines.iter_mut().find(|it| it.who == who);
        machine.expect("a plan names only its own hosts")
    }

    fn host(&mut self, who: Who) -> Host {
        self.machine(who).host
    }

    /// The host of a node whose application runs.
    fn awake(&self, node: usize) -> Option<Host> {
        let machine = &self.machines[node];
        (!machine.is_stopped && !machine.is_suspended).then_some(machine.host)
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Publish(node, topic, ttl) => self.publish(node, topic, ttl),
            Step::Clear(node, topic) => self.submit(node, Publish::clear(realm(), topic)),
            Step::Commit(node) => self.commit(node),
            Step::Hold(node) => self.hold(node, true),
            Step::Wait(seconds) => self.wait(Duration::from_secs(seconds), false),
            Step::Cut(who) => {
                let host = self.host(who);
                self.bed.cut(host);
            }
            Step::CutFrom(who, station) => {
                let pair = (
                    self.host(who),
                    self.bed.station(station % self.plan.stations),
                );
                self.bed.cut(pair);
            }
            Step::Delay(who, millis) => {
                let host = self.host(who);
                self.bed.delay(host, Duration::from_millis(millis));
            }
            Step::Stop(who) => {
                let machine = self.machine(who);
                (machine.is_stopped, machine.is_suspended) = (true, false);
                let host = machine.host;
                self.bed.stop(host);
            }
            Step::Suspend(who) => {
                let machine = self.machine(who);
                machine.is_suspended = true;
                let host = machine.host;
                self.bed.suspend(host);
            }
            Step::SetClock(who, error) => self.set_clock(who, error),
            Step::Recover(who) => self.recover(who),
            Step::Restart(who) => self.restart(who, None),
            Step::ChangeFilter(node, filter) => self.restart(Who::Node(node), Some(filter)),
            Step::Revoke(node) => self.revoke(node),
            Step::RandomFaults(Some(seed)) => self.bed.start_faults(seed),
            Step::RandomFaults(None) => self.bed.stop_faults(),
        }
        self.wait(Duration::ZERO, false);
    }

    /// Ends all faults, and waits until the bed has settled.
    fn finish(&mut self) {
        self.bed.stop_faults();
        for who in Vec::from_iter(self.machines.iter().map(|it| it.who)) {
            self.step(Step::Recover(who));
        }
        self.wait(SETTLES_WITHIN, true);
    }

    fn publish(&mut self, node: usize, topic: &str, ttl: Option<u64>) {
        self.values += 1;
        let request = Publish::new(realm(), topic, &self.values).unwrap();
        match ttl {
            Some(seconds) => self.submit(node, request.ttl(Duration::from_secs(seconds))),
            None => self.submit(node, request),
        }
    }

    /// A revoked node may refuse at once, which the checker learns from its journal.
    fn submit(&mut self, node: usize, request: Publish) {
        if let Some(host) = self.awake(node) {
            _ = self
                .bed
                .with(host, |node, now| node.submit_with(now, request));
        }
    }

    fn commit(&mut self, node: usize) {
        if let Some((host, reader)) = self.awake(node).zip(self.machines[node].reader)
            && self.plan.roles[node].commits != Commits::Never
        {
            self.bed.with(host, |node, _| node.commit(reader)).unwrap();
        }
    }

    fn hold(&mut self, node: usize, hold: bool) {
        if let Some((host, reader)) = self.awake(node).zip(self.machines[node].reader) {
            self.bed.with(host, |node, _| node.hold_items(reader, hold));
        }
    }

    fn revoke(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if self.plan.realm != Realm::Open && !std::mem::replace(&mut machine.is_revoked, true) {
            self.bed.revoke(machine.host);
        }
    }

    fn set_clock(&mut self, who: Who, error_s: i64) {
        let machine = self.machine(who);
        let (host, jump_s) = (machine.host, error_s - machine.clock_error_s);
        if jump_s != 0 {
            machine.clock_error_s = error_s;
            self.bed.step_clock(host, 1000 * jump_s);
        }
    }

    fn recover(&mut self, who: Who) {
        self.set_clock(who, 0);
        let host = self.host(who);
        self.bed.restore(host);
        if self.machine(who).is_stopped {
            self.restart(who, None);
        } else if std::mem::take(&mut self.machine(who).is_suspended) {
            self.bed.wake(host);
        }
        if let Who::Node(node) = who {
            self.hold(node, false);
        }
    }

    fn restart(&mut self, who: Who, new_filter: Option<&'static str>) {
        let machine = self.machine(who);
        (machine.is_stopped, machine.is_suspended) = (false, false);
        let host = machine.host;
        self.bed.restart(host);
        if let Who::Node(node) = who {
            self.start_application(node, new_filter);
        }
    }

    /// Opens the node's reader at its stored position, and its view.
    fn start_application(&mut self, node: usize, new_filter: Option<&'static str>) {
        let role = self.plan.roles[node];
        let sources = match self.plan.realm {
            Realm::Open => Sources::Open,
            Realm::Private(_) if role.wants_members => Sources::Members,
            Realm::Private(_) => Sources::Invited,
        };
        if let Some(first_filter) = role.reads {
            let filter = new_filter.or(self.machines[node].filter);
            self.start_reader(node, filter.unwrap_or(first_filter), sources.clone());
        }
        let machine = &self.machines[node];
        if let Some(filter) = role.views {
            let opened = self
                .bed
                .with(machine.host, |node, now| node.latest(now, filter, sources));
            opened.unwrap();
        }
    }

    fn start_reader(&mut self, node: usize, filter: &'static str, sources: Sources) {
        let (bed, machine) = (&mut self.bed, &mut self.machines[node]);
        let mut request = Subscribe::new(realm(), filter, sources);
        if self.plan.roles[node].commits != Commits::Never {
            request = request.committing();
        }
        let stored = machine.reader.and_then(|id| bed.position(machine.host, id));
        // Unless the last run has stored a new position, the one before it is still there.
        if stored.as_ref() != machine.resumed.as_ref().map(|(position, _)| position) {
            machine.resumed = stored.zip(machine.filter);
        }
        if let Some((position, _)) = &machine.resumed {
            request = request.resume_from(position).unwrap();
        }
        let (reader, queued) = bed.with(machine.host, |node, now| {
            let reader = node.read_with(now, request).unwrap();
            (reader, node.client().subscription(reader).unwrap().queued)
        });
        (machine.reader, machine.filter) = (Some(reader), Some(filter));
        let earlier = machine.resumed.as_ref().map(|(_, filter)| *filter);
        let is_uncovered = earlier.is_some_and(|earlier| !covers(earlier, filter));
        if queued != usize::from(is_uncovered) && self.wrong_start.is_none() {
            self.wrong_start = Some(format!(
                "node {node} starts {filter:?} with {queued} notice(s), from a position for {earlier:?}"
            ));
        }
    }

    /// Lets time pass, while the applications commit their facts and follow their views.
    fn wait(&mut self, limit: Duration, until_settled: bool) {
        let awake = Vec::from_iter((0..NODES).filter(|node| self.awake(*node).is_some()));
        let (roles, machines) = (&self.plan.roles, &self.machines);
        self.bed.run_until(limit, |bed| {
            for node in &awake {
                machines[*node].take_steps(bed, roles[*node].commits);
            }
            until_settled && bed.is_settled()
        });
    }
}

impl Machine {
    fn take_steps(&self, bed: &mut Testbed, commits: Commits) {
        for step in bed.take_steps(self.host) {
            match step {
                NodeStep::Item(reader, Item::Fact(_)) if commits == Commits::EachFact => {
                    bed.with(self.host, |node, _| node.commit(reader)).unwrap();
                }
                NodeStep::Other(Action::Ready(Ready::View(view))) => {
                    let take = |node: &mut Endpoint, _| node.poll_change(view);
                    while bed.with(self.host, take).is_some() {}
                }
                _ => {}
            }
        }
    }
}

fn covers(outer: &str, inner: &str) -> bool {
    let [all, group, orders, _] = NEW_FILTERS;
    outer == inner || outer == all || (outer, inner) == (group, orders)
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}
