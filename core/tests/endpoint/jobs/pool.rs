//! A sender and a pool of workers, each with its program.

use std::collections::BTreeMap;

use tidings::endpoint::{Error, Step, Submission};
use tidings::internal::checker::unexplained_failures;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{
    Accepted, Action, Duration, Instant, Item, Notice, Publish, Ready, RealmId, Sources, Subscribe,
    SubscriptionId,
};

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const JOBS: &str = "demo/acme/jobs";
/// The programs notice the end of a job or a pause this often.
const TICK: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Alone,
    /// Each node dials both stations of a mesh.
    Mesh,
    /// The sender dials one station of a mesh, and the workers the other.
    Apart,
}

/// Runs a test in each layout, and prints the layout in which it fails.
pub(super) fn in_each_layout(test: impl Fn(Layout)) {
    for layout in [Layout::Alone, Layout::Mesh, Layout::Apart] {
        println!("{layout:?}");
        test(layout);
    }
}

pub(super) fn realm() -> RealmId {
    RealmId::of_name("demo")
}

pub(super) fn request() -> Subscribe {
    Subscribe::new(realm(), JOBS, Sources::Invited).worker()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It must pull its next item.
    Ready,
    Waiting,
    BusyUntil(Instant),
    Finishing,
    DownUntil(Instant),
    /// It is killed or frozen.
    Gone,
}

pub(super) struct Worker {
    pub(super) host: Host,
    reader: SubscriptionId,
    state: State,
    /// If it is to end after its present job, this says for how long it then stays away.
    absence: Option<Duration>,
}

pub(super) struct Pool {
    pub(super) bed: Testbed,
    pub(super) layout: Layout,
    pub(super) sender: Host,
    pub(super) workers: Vec<Worker>,
    pub(super) request: Subscribe,
    pub(super) job_time: Duration,
    /// How many further jobs a worker submits when it takes the job with this number.
    pub(super) spawns: fn(u32) -> u32,
    /// The jobs are numbered from 0.
    pub(super) submitted: u32,
    open: BTreeMap<(Host, Submission), u32>,
    pub(super) results: BTreeMap<u32, Result<Accepted, Error>>,
    /// Each job that a program has got, and the index of its worker.
    pub(super) taken: Vec<(u32, usize)>,
    /// The values of the ordinary facts that the workers have got.
    pub(super) facts: Vec<u32>,
    pub(super) losses: Vec<Notice>,
    pub(super) reports: Vec<String>,
}

/// Starting and ending.
impl Pool {
    pub(super) fn new(layout: Layout, workers: usize, job_time: Duration) -> Self {
        let stations = if layout == Layout::Alone { 1 } else { 2 };
        let mut bed = Testbed::new(Setup::private("demo/acme").stations(stations));
        let sender = bed.invite("sender");
        if layout == Layout::Apart {
            bed.dial_only(sender, bed.station(0));
            bed.restart(sender);
        }
        let mut pool = Self {
            bed,
            layout,
            sender,
            workers: Vec::new(),
            request: request(),
            job_time,
            spawns: |_| 0,
            submitted: 0,
            open: BTreeMap::new(),
            results: BTreeMap::new(),
            taken: Vec::new(),
            facts: Vec::new(),
            losses: Vec::new(),
            reports: Vec::new(),
        };
        (0..workers).for_each(|_| pool.add_worker());
        // Afterwards, those restarts no longer excuse an `unknown`.
        pool.run_for(12 * SECOND);
        pool
    }

    pub(super) fn stations(&self) -> Vec<Host> {
        let count = if self.layout == Layout::Alone { 1 } else { 2 };
        Vec::from_iter((0..count).map(|index| self.bed.station(index)))
    }

    /// Invites a node that dials the workers' stations from its next start on.
    pub(super) fn invite(&mut self, name: &str) -> Host {
        let host = self.bed.invite(name);
        if self.layout == Layout::Apart {
            self.bed.dial_only(host, self.bed.station(1));
        }
        host
    }

    pub(super) fn add_worker(&mut self) {
        let host = self.invite(&format!("worker-{}", self.workers.len()));
        let worker = self.start(host);
        self.workers.push(worker);
    }

    fn start(&mut self, host: Host) -> Worker {
        self.bed.restart(host);
        let reader = self.bed.with(host, |node, now| {
            let reader = node.read_with(now, self.request.clone()).unwrap();
            node.hold_items(reader, true);
            reader
        });
        Worker {
            host,
            reader,
            state: State::Ready,
            absence: None,
        }
    }

    /// Lets a worker complete its present job and finish, and starts it again after `absence`.
    pub(super) fn deploy(&mut self, worker: usize, absence: Duration) {
        self.workers[worker].absence = Some(absence);
        self.run_until(60 * SECOND, |pool| pool.workers[worker].absence.is_none());
    }

    pub(super) fn is_busy(&self, worker: usize) -> bool {
        matches!(self.workers[worker].state, State::BusyUntil(_))
    }

    /// Kills or freezes a worker.
    pub(super) fn lose(&mut self, worker: usize, fault: fn(&mut Testbed, Host)) {
        self.workers[worker].state = State::Gone;
        fault(&mut self.bed, self.workers[worker].host);
    }

    pub(super) fn wake(&mut self, worker: usize) {
        self.workers[worker].state = State::Ready;
        self.bed.wake(self.workers[worker].host);
    }
}

/// Playing the programs.
impl Pool {
    pub(super) fn submit(&mut self, count: u32) {
        self.submit_from(self.sender, count);
    }

    fn submit_from(&mut self, host: Host, count: u32) {
        self.bed.with(host, |node, now| {
            for number in self.submitted..self.submitted + count {
                let job = Publish::new(realm(), JOBS, &number).unwrap().one();
                let submission = node.submit_with(now, job).unwrap();
                self.open.insert((host, submission), number);
            }
        });
        self.submitted += count;
    }

    pub(super) fn unsettled(&self) -> usize {
        self.open.len()
    }

    pub(super) fn now(&self) -> Instant {
        self.bed.now(self.sender).mono
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        let end = self.now().saturating_add(time);
        self.run_until(time + TICK, |pool| pool.now() >= end);
    }

    #[track_caller]
    pub(super) fn run_until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) {
        let end = self.now().saturating_add(limit);
        loop {
            self.take_steps(self.sender);
            (0..self.workers.len()).for_each(|worker| self.play(worker));
            if is_done(self) {
                return;
            }
            let (taken, open) = (self.taken.len(), self.open.len());
            assert!(self.now() < end, "{taken} jobs have run, and {open} wait");
            let hosts = Vec::from_iter(self.workers.iter().map(|it| it.host));
            let has_steps = |bed: &mut Testbed| hosts.iter().any(|it| !bed.steps(*it).is_empty());
            self.bed.run_until(TICK, has_steps);
        }
    }

    /// Notes the results and reports of a node, and returns its other steps.
    pub(super) fn take_steps(&mut self, host: Host) -> Vec<Step<'static>> {
        let mut steps = self.bed.take_steps(host);
        steps.retain(|step| {
            match step {
                Step::Settled(id, result) if let Some(job) = self.open.remove(&(host, *id)) => {
                    self.results.insert(job, result.clone());
                }
                Step::Other(Action::Report(report)) => self.reports.push(report.to_string()),
                _ => return true,
            }
            false
        });
        steps
    }

    fn play(&mut self, index: usize) {
        let (host, now) = (self.workers[index].host, self.now());
        let steps = self.take_steps(host);
        let is_ready =
            |it: &Step<'_>| matches!(it, Step::Other(Action::Ready(Ready::Subscription(_))));
        let has_finished = steps.iter().any(|it| matches!(it, Step::Finished));
        let worker = &mut self.workers[index];
        match (worker.state, worker.absence) {
            (State::BusyUntil(end), _) if end <= now => worker.state = State::Ready,
            (State::Waiting, _) if steps.iter().any(is_ready) => worker.state = State::Ready,
            (State::Finishing, Some(absence)) if has_finished => {
                worker.state = State::DownUntil(now.saturating_add(absence));
            }
            (State::DownUntil(end), _) if end <= now => self.workers[index] = self.start(host),
            _ => {}
        }
        let worker = &mut self.workers[index];
        if matches!(worker.state, State::Ready | State::Waiting) && worker.absence.is_some() {
            worker.state = State::Finishing;
            self.bed.with(host, |node, now| node.finish(now));
        }
        while self.workers[index].state == State::Ready {
            self.pull(index);
        }
    }

    fn pull(&mut self, index: usize) {
        let Worker { host, reader, .. } = self.workers[index];
        match self.bed.with(host, |node, _| node.poll_item(reader)) {
            Some(Item::Fact(fact)) if fact.anycast() => {
                assert!(fact.sealed());
                let number = fact.decode().unwrap();
                self.taken.push((number, index));
                self.submit_from(host, (self.spawns)(number));
                let end = self.now().saturating_add(self.job_time);
                self.workers[index].state = State::BusyUntil(end);
            }
            Some(Item::Fact(fact)) => self.facts.push(fact.decode().unwrap()),
            Some(Item::Notice(notice)) if notice.is_loss() => self.losses.push(*notice),
            Some(_) => {}
            None => self.workers[index].state = State::Waiting,
        }
    }
}

/// Judging.
impl Pool {
    /// Waits for every result, has the checker judge the run, and returns the failures.
    #[track_caller]
    pub(super) fn failures(&mut self, limit: Duration) -> Vec<(u32, Error)> {
        self.run_until(limit, |pool| pool.open.is_empty());
        self.run_for(31 * SECOND);
        self.run_until(600 * SECOND, |pool| pool.bed.is_settled());
        self.bed.check().unwrap();
        let unexplained = unexplained_failures(&self.bed).unwrap();
        assert!(unexplained.is_empty(), "{}", unexplained[0]);
        let results = self.results.iter();
        Vec::from_iter(results.filter_map(|(job, it)| Some((*job, it.clone().err()?))))
    }

    #[track_caller]
    pub(super) fn assert_each_job_runs_once(&mut self, limit: Duration) {
        let failures = self.failures(limit);
        assert!(failures.is_empty(), "{failures:?}");
        let mut taken = Vec::from_iter(self.taken.iter().map(|(job, _)| *job));
        taken.sort_unstable();
        assert_eq!(taken, Vec::from_iter(0..self.submitted));
    }
}
