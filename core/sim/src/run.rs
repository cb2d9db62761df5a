//! The state and main loop of one simulated *run*, which is the scenario that a seed generates.
//!
//! Its plan lists *acts*, which are timed operations and faults. The loop advances the network to
//! the next scheduled `Job`, and records what happened after each step. At the plan's time `calm`,
//! all faults end, and every link must then return within 150 s. Finally, the run stops publishing
//! and waits until nothing more arrives, so that the checkers do not mistake a delay for a loss. A
//! violation that is found on the way stops the loop.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use tidings::Notice;
use tidings::internal::endpoint::RESEND_FOR;
use tidings::{
    Delivery, Duration, Instant, LinkState, NodeId, OnFull, PublisherId, SubscriptionId,
};

use super::clock_skew::ClockSkew;
use super::commit::Commit;
use super::credit_audit::CreditAudit;
use super::extra_faults::ExtraFaults;
use super::group_keys::GroupKeys;
use super::hash::Hash;
use super::keys::Keys;
use super::link_progress::LinkProgress;
use super::lookups::Lookups;
use super::net::{Host, Kind, Net};
use super::offer_audit::OfferAudit;
use super::oracle::Oracle;
use super::plan::{Fault, Op, Plan, SubscriptionPlan};
use super::report::Tally;
use super::small_limits::SmallLimits;
use super::trace::{Name, Trace};
use super::{Options, Settings};

/// An item read from a stream.
#[derive(Clone, Debug)]
pub(super) enum StreamItem {
    Fact { number: u32, late: bool },
    Notice(Notice),
}

/// One subscription of one run of a client.
#[derive(Debug)]
pub(super) struct Sub {
    pub(super) wanted: SubscriptionPlan,
    pub(super) is_worker: bool,
    pub(super) client_run: usize,
    pub(super) upstream: usize,
    pub(super) inbox: usize,
    pub(super) id: SubscriptionId,
    pub(super) created: Instant,
    /// The oracle's event numbers at the subscription's start and end.
    pub(super) order: (u64, u64),
    pub(super) hash: Hash,
    /// When and how the subscription ended.
    pub(super) ended: Option<(Instant, End)>,
    pub(super) stalled_until: Instant,
    pub(super) was_stalled: bool,
    pub(super) items: Vec<(Instant, StreamItem)>,
    pub(super) superseded: u64,
    /// The source in which publishers are looked up, if any.
    pub(super) looked_up: Option<tidings::Source>,
    pub(super) unread: bool,
    /// The last delivered fact, if the subscription commits.
    pub(super) last: Option<Delivery>,
    /// The commit that the subscription resumes from.
    pub(super) after: Option<Commit>,
}

/// How a subscription ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The client was killed.
    Crash,
    /// The application unsubscribed.
    Unsubscribed,
    /// The reader was too slow.
    Lagged,
}

/// Scheduled work: an act, the end of a fault, or the next publication of a burst.
#[derive(Clone, Copy, Debug)]
pub(super) enum Job {
    Act(usize),
    Publish {
        burst: usize,
        node: usize,
        left: u16,
    },
    Heal {
        node: usize,
        station: usize,
    },
    StartStation(usize),
    StartNode(usize),
    Wake(usize),
    EndTwin(usize),
    Read(usize),
}

/// The current state of a node.
#[derive(Debug)]
pub(super) struct NodeState {
    pub(super) client: usize,
    pub(super) client_run: usize,
    pub(super) runs: u8,
    pub(super) up: bool,
    /// The last epoch, as a driver persists it.
    pub(super) last_epoch: u64,
    /// The node's index in the plan. Two processes with one key share it.
    pub(super) plan: usize,
    pub(super) last_ticket: Option<tidings::Ticket>,
    /// The group that the node has joined, if any.
    pub(super) group: Option<tidings::GroupId>,
}

/// The current state of a station.
#[derive(Debug)]
pub(super) struct StationState {
    pub(super) run: usize,
    pub(super) runs: u8,
    pub(super) up: bool,
}

/// One simulated scenario in progress.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) plan: Plan,
    pub(super) extra: ExtraFaults,
    pub(super) small_limits: Option<SmallLimits>,
    pub(super) options: Options,
    pub(super) settings: Settings,
    pub(super) keys: Keys,
    pub(super) net: Net,
    pub(super) oracle: Oracle,
    pub(super) credit: CreditAudit,
    pub(super) offers: OfferAudit,
    /// By connection.
    pub(super) progress: BTreeMap<usize, LinkProgress>,
    pub(super) nodes: Vec<NodeState>,
    pub(super) stations: Vec<StationState>,
    pub(super) subs: Vec<Sub>,
    /// The current subscription of each slot.
    pub(super) slots: Vec<Option<usize>>,
    /// The last commit of each slot.
    pub(super) kept: Vec<Option<(Commit, Vec<u8>)>>,
    /// By burst and node: the client run, the publisher handle and its publications.
    pub(super) publishers: BTreeMap<(usize, usize), (usize, PublisherId, Vec<usize>)>,
    pub(super) by_stream: BTreeMap<(usize, SubscriptionId), usize>,
    jobs: alloc::collections::BinaryHeap<Reverse<(Instant, u32, usize)>>,
    job_list: Vec<Job>,
    pub(super) bursts: Vec<super::plan::Burst>,
    pub(super) calm: bool,
    /// Whether publishing has stopped.
    resting: bool,
    pub(super) tally: Tally,
    pub(super) trace: Trace,
    pub(super) hash: Hash,
    /// Each inbox and publication that was out of date on arrival.
    pub(super) stale: BTreeSet<(usize, u32)>,
    /// The periods in which faults were active.
    pub(super) fault_periods: Vec<(Instant, Instant)>,
    /// Violations found during the run.
    pub(super) violations: Vec<(&'static str, alloc::string::String)>,
    pub(super) steps: u32,
}

impl Run {
    pub(super) fn new(mut plan: Plan, options: Options) -> Self {
        let extra = ExtraFaults::draw(&plan);
        plan.acts.extend_from_slice(&extra.acts);
        plan.calm = plan.calm.max(extra.calm);
        let keys = Keys::new(options.real_keys, plan.nodes.len(), plan.stations.len());
        let mut net = Net::observed(plan.seed, &plan.topics, keys.profile(), &options);
        net.group_keys = GroupKeys::draw(&plan);
        net.lookups = Lookups::draw(&plan);
        let skew = ClockSkew::draw(&plan, net.group_keys.on, net.lookups.on, &extra.commits);
        plan.acts.extend_from_slice(&skew.acts);
        plan.calm = plan.calm.max(skew.calm);
        if let Some((node, by)) = skew.skew {
            plan.nodes.iter_mut().for_each(|plan| plan.skew = 0);
            plan.nodes[node].skew = by;
            net.group_keys.allow_for_skew();
            net.lookups.allow_for_skew();
        }
        let small_limits = SmallLimits::draw(&plan);
        plan.acts
            .extend(small_limits.iter().flat_map(|small| &small.acts));
        let settings = Settings::draw(plan.seed, &options);
        settings.adapt(&mut plan);
        net.lookups.name(&keys, plan.nodes.len());
        let mut run = Self {
            oracle: Oracle::default(),
            credit: CreditAudit::default(),
            offers: OfferAudit::default(),
            progress: BTreeMap::new(),
            net,
            nodes: Vec::new(),
            stations: Vec::new(),
            subs: Vec::new(),
            slots: alloc::vec![None; plan.slots],
            kept: alloc::vec![None; plan.slots],
            publishers: BTreeMap::new(),
            small_limits,
            extra,
            by_stream: BTreeMap::new(),
            jobs: alloc::collections::BinaryHeap::new(),
            job_list: Vec::new(),
            bursts: Vec::new(),
            calm: false,
            resting: false,
            tally: Tally::default(),
            trace: Trace::new(options.trace),
            hash: Hash::default(),
            stale: BTreeSet::new(),
            fault_periods: Vec::new(),
            violations: Vec::new(),
            steps: 0,
            keys,
            options,
            settings,
            plan,
        };
        run.populate();
        run
    }

    pub(super) fn node_of(&self, sub: usize) -> usize {
        self.oracle.client_runs[self.subs[sub].client_run].node
    }

    /// Returns when each publication first arrived for a subscription.
    pub(super) fn arrivals(&self, sub: usize) -> &BTreeMap<u32, Instant> {
        &self.oracle.inboxes[self.subs[sub].inbox].arrivals
    }

    pub(super) fn count(&mut self, fault: Fault) {
        self.tally.fault(fault, 1);
        let now = self.net.true_time();
        self.fault_periods.push((now, now));
    }

    pub(super) fn schedule_at(&mut self, at: Instant, job: Job) {
        let number = self.job_list.len();
        self.job_list.push(job);
        self.jobs.push(Reverse((at, number as u32, number)));
    }

    pub(super) fn schedule_in(&mut self, time: Duration, job: Job) {
        if let Some((_, until)) = self.fault_periods.last_mut()
            && !matches!(job, Job::Publish { .. })
        {
            *until = (*until).max(self.net.true_time().saturating_add(time));
        }
        self.schedule_at(self.net.true_time().saturating_add(time), job);
    }

    /// Runs the scenario to its end.
    pub(super) fn run(&mut self) {
        let calm = self.plan.calm;
        self.run_until(calm);
        self.inspect(false);
        self.end_faults();
        let second = Duration::from_secs(1);
        let patience = calm.saturating_add(Duration::from_secs(150));
        while !self.all_links_up() && self.is_running() {
            if self.net.true_time() >= patience {
                self.violation(
                    "liveness",
                    alloc::format!(
                        "not every link came back after the faults ended: {}",
                        self.missing()
                    ),
                );
                break;
            }
            self.run_until(self.net.true_time().saturating_add(second));
        }
        self.run_until(self.net.true_time().saturating_add(second * 3));
        if self.plan.last_words {
            self.publish_final_round();
        }
        self.resting = true;
        self.run_until(self.net.true_time().saturating_add(second * 3));
        self.wait_for_resending();
        // A tiny queue takes a round trip for each fact, and a notice can follow 10 s later.
        let mut arrived = None;
        while self.is_running() && arrived.replace(self.count_arrivals()) != arrived {
            self.run_until(self.net.true_time().saturating_add(second * 11));
            if self.awaits_verdicts() {
                let wait = self.net.lookups.longest_wait(OnFull::Pause) + second * 11;
                self.run_until(self.net.true_time().saturating_add(wait));
            }
        }
        self.finish();
        self.inspect(true);
    }

    /// Waits until no client resends. The rule `tickets` reports one that never stops.
    fn wait_for_resending(&mut self) {
        let patience = self.net.true_time().saturating_add(2 * RESEND_FOR);
        let is_resending = |host: &Host| match &host.kind {
            Some(Kind::Client(client)) => client.status().unsettled > 0,
            _ => false,
        };
        while self.settings.resends()
            && self.is_running()
            && self.net.true_time() < patience
            && self.net.hosts.iter().any(is_resending)
        {
            self.run_until(self.net.true_time().saturating_add(Duration::from_secs(5)));
        }
    }

    /// Whether a client holds facts for a lookup. A full table of verdicts can delay one for long.
    fn awaits_verdicts(&self) -> bool {
        self.net.hosts.iter().any(|host| match &host.kind {
            Some(Kind::Client(client)) => client.status().sources.held > 0,
            _ => false,
        })
    }

    /// Counts copies too, because a second station may still be sending its backlog.
    fn count_arrivals(&self) -> usize {
        let holds = self.oracle.holds.iter();
        holds.map(|hold| hold.arrived.len()).sum()
    }

    fn is_running(&self) -> bool {
        self.net.stuck.is_none() && self.violations.is_empty()
    }

    pub(super) fn violation(&mut self, rule: &'static str, how: alloc::string::String) {
        self.violations.push((rule, how));
    }

    fn run_until(&mut self, end: Instant) {
        while self.is_running() {
            let job = self.jobs.peek().map(|Reverse((at, ..))| *at);
            let next = job.filter(|at| *at <= end).unwrap_or(end);
            let moved = self.net.step(next);
            self.observe();
            if moved {
                continue;
            }
            if job.is_none_or(|at| at > end) {
                break;
            }
            if let Some(Reverse((_, _, number))) = self.jobs.pop() {
                self.work(self.job_list[number]);
                self.observe();
            }
        }
        if let Some((host, how)) = self.net.stuck {
            self.violation(
                "deadlines",
                alloc::format!("{}: {how}", Name::host(host, self.stations.len())),
            );
        }
    }

    /// Whether every link of every node is up.
    fn all_links_up(&mut self) -> bool {
        self.missing() == ""
    }

    fn missing(&self) -> alloc::string::String {
        for (node, state) in self.nodes.iter().enumerate() {
            let host = self.net.client_host(state.client);
            let Some(Kind::Client(client)) = &self.net.hosts[host].kind else {
                continue;
            };
            let status = client.status();
            if let Some(link) = status.links.iter().find(|link| link.state != LinkState::Up) {
                return alloc::format!("{}: {link:?}", Name::Node(node));
            }
            if self.net.has_dead_connection(host) {
                return alloc::format!("{}: an unnoticed dead link", Name::Node(node));
            }
        }
        alloc::string::String::new()
    }

    /// Drains every stream and records the counts that only its status shows.
    fn finish(&mut self) {
        for index in 0..self.subs.len() {
            self.subs[index].stalled_until = Instant::ORIGIN;
            self.read_now(index);
            let sub = &self.subs[index];
            let host = self.oracle.client_runs[sub.client_run].host;
            if self.oracle.current[host] != sub.client_run {
                continue;
            }
            if let Some(Kind::Client(client)) = &self.net.hosts[host].kind
                && let Some(status) = client.subscription(sub.id)
            {
                self.subs[index].superseded = status.superseded;
            }
        }
    }

    /// Returns the key index of a node id.
    pub(super) fn key_of(&self, id: &NodeId) -> Option<u8> {
        self.keys.key_of(id)
    }

    pub(super) fn work(&mut self, job: Job) {
        match job {
            Job::Act(act) => {
                let op: Op = self.plan.acts[act].op;
                self.act(op);
            }
            Job::Publish { .. } if self.resting => {}
            Job::Publish { burst, node, left } => self.publish_next(burst, node, left),
            _ if self.calm => {}
            Job::Heal { node, station } => self.heal(node, station),
            Job::StartStation(station) => self.restart_station(station),
            Job::StartNode(node) => self.start_node(node),
            Job::Wake(host) => self.net.wake(host),
            Job::EndTwin(node) => self.crash_node(node, true),
            Job::Read(sub) => {
                self.subs[sub].stalled_until = Instant::ORIGIN;
                self.read_now(sub);
            }
        }
    }
}
