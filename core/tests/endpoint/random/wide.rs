//! Draws a *wide* plan, which adds all other settings, traffic and faults to a basic one.
//!
//! Its steps come in *episodes*. In each, up to three faults begin and end in any order, amid
//! traffic and short waits. As in a basic plan, each seed uses only some kinds of each.

use tidings::Mode;

use super::basic::{self, CLOCK_ERRORS_S};
use super::dice::Dice;
use super::limits::{self, Limit};
use super::plan::{
    Commits, FILTERS, MEMBERS, NEW_FILTERS, Plan, Realm, Role, Step, TOPICS, Wants, Who,
};

const MODES: [Mode; 3] = [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives];
const EPISODES: usize = 6;
const MOST_OPEN_FAULTS: usize = 3;
const WAITS_S: [u64; 8] = [1, 1, 1, 2, 3, 9, 12, 40];
/// A submission fails within the first, and a short time to live ends within the second.
const LONG_WAITS_S: [u64; 2] = [330, 700];
const TTLS_S: [u64; 4] = [1, 10, 60, 3_600];
const DISK_DELAYS_MS: [u64; 4] = [20, 1_500, 8_000, 25_000];
const MANY_TOPICS: [&str; 6] = [
    TOPICS[0],
    TOPICS[1],
    TOPICS[2],
    "demo/acme/a",
    "demo/acme/b",
    "demo/c",
];

pub(super) fn draw(seed: u64) -> Plan {
    let (mut plan, dice) = (basic::draw(seed), &mut Dice::new(seed, "wide"));
    // The basic steps take most of the time of a run, and their wrong clocks excuse much.
    let is_short = !dice.one_in(4);
    let basic_steps = std::mem::take(&mut plan.steps);
    widen_stations(dice, &mut plan);
    widen_roles(dice, &mut plan, is_short);
    let episodes = Episodes::new(dice, &plan);
    for _ in 0..if is_short { EPISODES } else { EPISODES / 2 } {
        episodes.draw(dice, &mut plan.steps);
    }
    if !is_short {
        plan.steps.extend(basic_steps);
    }
    // These come last and have their own dice, so that they change no earlier step of a seed.
    draw_open_calls(&mut Dice::new(seed, "calls"), &mut plan);
    let dice = &mut Dice::new(seed, "modes");
    // An endpoint keeps a position only in the mode `ordered`.
    for role in (plan.roles.iter_mut()).filter(|role| role.commits == Commits::Never) {
        role.mode = dice.choose(&MODES);
    }
    plan
}

/// Makes most readers watchers, as they are by default. Without this, every reader is a worker.
pub(super) fn add_watchers(seed: u64, mut plan: Plan) -> Plan {
    let dice = &mut Dice::new(seed, "watchers");
    for role in &mut plan.roles {
        role.is_watcher = !dice.one_in(3);
    }
    plan
}

/// Lets a service hold some requests through a fault, before it answers them or finishes.
fn draw_open_calls(dice: &mut Dice, plan: &mut Plan) {
    let (nodes, node) = (plan.roles.len(), dice.below(plan.roles.len()));
    let who = Who::Node(node);
    plan.steps.extend([Step::Check, Step::Hold(node)]);
    for _ in 0..dice.choose(&[1, 5, 50]) {
        plan.steps
            .push(Step::Call(dice.below(nodes), node, dice.choose(&[15, 60])));
    }
    let faults = [
        Step::Cut(who),
        Step::CutFrom(who, 0),
        Step::Delay(who, 150),
        Step::Reset(who),
    ];
    plan.steps.extend([
        Step::Wait(1),
        dice.choose(&faults),
        dice.choose(&[Step::Finish(node), Step::Finish(node), Step::Recover(who)]),
        dice.choose(&faults),
        Step::Wait(dice.choose(&WAITS_S)),
        Step::Recover(who),
        Step::Wait(60),
    ]);
}

fn widen_stations(dice: &mut Dice, plan: &mut Plan) {
    if plan.realm == Realm::Open(None) && dice.one_in(3) {
        plan.realm = Realm::Open(Some(604_800));
    }
    let stations = &mut plan.stations;
    stations.count += usize::from(dice.one_in(6));
    stations.admit_strangers = plan.realm.is_private() && dice.one_in(4);
    stations.page_entries = dice.choose(&[None, Some(1), Some(3), Some(8)]);
    stations.limits = draw_limits(dice, &limits::OF_STATIONS);
}

fn widen_roles(dice: &mut Dice, plan: &mut Plan, is_short: bool) {
    if dice.one_in(3) {
        plan.roles.push(Role {
            reads: Some(FILTERS[0]),
            wants: Wants::Anybody,
            ..Role::default()
        });
    }
    for role in &mut plan.roles {
        if plan.realm.is_kept() && dice.one_in(3) {
            role.views = Some(dice.choose(&FILTERS));
        }
        if dice.one_in(4) {
            role.wants = dice.choose(&[Wants::Listed, Wants::Anybody]);
        }
        if is_short && dice.one_in(2) {
            role.commits = dice.choose(&[Commits::EachFact, Commits::Sometimes]);
        }
        role.replays = plan.realm.is_kept() && dice.one_in(4);
        role.serves = !dice.one_in(4);
        if plan.stations.count > 1 && dice.one_in(3) {
            role.only_station = Some(dice.below(plan.stations.count));
        }
        role.limits = draw_limits(dice, &limits::OF_NODES);
    }
}

fn draw_limits<L: Clone>(dice: &mut Dice, all: &[Limit<L>]) -> Vec<Limit<L>> {
    let count = dice.choose(&[0, 0, 0, 0, 1, 3]);
    Vec::from_iter((0..count).map(|_| all[dice.below(all.len())].clone()))
}

/// Draws what a node does, among this many nodes.
type Traffic = fn(&mut Dice, usize, usize) -> Step;

const TRAFFIC: [Traffic; 8] = [
    |dice, node, _| Step::Publish(node, dice.choose(&TOPICS), Some(dice.choose(&TTLS_S))),
    |dice, node, _| Step::Burst(node, dice.choose(&[2, 3, 8]), &[TOPICS[0]]),
    |dice, node, _| Step::Burst(node, dice.choose(&[6, 12, 40]), &MANY_TOPICS),
    // The longest overflows the queue of submissions.
    |dice, node, _| Step::Burst(node, dice.choose(&[5, 5, 5, 20, 20, 20, 20, 270]), &TOPICS),
    |dice, node, _| match dice.one_in(2) {
        true => Step::Anycast(node, dice.choose(&TOPICS)),
        false => Step::Clear(node, dice.choose(&TOPICS)),
    },
    |dice, node, nodes| Step::Call(node, dice.below(nodes), dice.choose(&[1, 15, 60])),
    |dice, node, nodes| Step::Call(node, dice.below(nodes), 15),
    |_, node, _| Step::Commit(node),
];

/// The hosts that one fault may hit.
#[derive(Clone, Copy)]
struct Victims {
    node: usize,
    station: usize,
    any: Who,
}

/// Draws the step that begins a fault, and the one that ends it.
type Fault = fn(&mut Dice, Victims) -> (Step, Option<Step>);

const COMMON_FAULTS: [Fault; 14] = [
    |_, hit| until_recovery(hit.any, Step::Cut(hit.any)),
    |dice, hit| until_recovery(hit.any, Step::CutFrom(hit.any, dice.below(3))),
    |dice, hit| {
        let delay = dice.choose(&[30, 700, 4_000, 100_000]);
        until_recovery(hit.any, Step::Delay(hit.any, delay))
    },
    |_, hit| until_recovery(hit.any, Step::Stop(hit.any)),
    |_, hit| until_recovery(hit.any, Step::Suspend(hit.any)),
    |_, hit| until_recovery(Who::Node(hit.node), Step::Hold(hit.node)),
    |_, hit| until_recovery(Who::Node(hit.node), Step::Finish(hit.node)),
    |_, hit| until_recovery(Who::Node(hit.node), Step::Stop(Who::Node(hit.node))),
    |_, hit| (Step::Restore(hit.station), None),
    |_, hit| (Step::BackUp(hit.station), Some(Step::Restore(hit.station))),
    |_, hit| (Step::BackUp(hit.station), Some(Step::Restore(hit.station))),
    |dice, hit| disk_fault(dice, Who::Node(hit.node)),
    |dice, hit| disk_fault(dice, Who::Station(hit.station)),
    |dice, hit| disk_fault(dice, Who::Station(hit.station)),
];

/// These excuse much, or last for the rest of a run.
const RARE_FAULTS: [Fault; 6] = [
    |dice, hit| {
        until_recovery(
            hit.any,
            Step::SetClock(hit.any, dice.choose(&CLOCK_ERRORS_S)),
        )
    },
    |_, hit| until_recovery(Who::Node(hit.node), Step::StopServing(hit.node)),
    |dice, hit| {
        (
            Step::ChangeFilter(hit.node, dice.choose(&NEW_FILTERS)),
            None,
        )
    },
    |_, hit| (Step::Revoke(hit.node), None),
    |dice, _| (Step::Revoke(dice.below(MEMBERS)), None),
    |dice, _| {
        let seed = dice.below(1000) as u64;
        (
            Step::RandomFaults(Some(seed)),
            Some(Step::RandomFaults(None)),
        )
    },
];

fn until_recovery(who: Who, begin: Step) -> (Step, Option<Step>) {
    (begin, Some(Step::Recover(who)))
}

fn disk_fault(dice: &mut Dice, who: Who) -> (Step, Option<Step>) {
    let kind = dice.choose(&[Step::SlowDisk, Step::FailDisk]);
    until_recovery(who, kind(who, dice.choose(&DISK_DELAYS_MS)))
}

/// Draws what interrupts the traffic of a node while that may still be under way.
type Interruption = fn(usize, Victims) -> Step;

const INTERRUPTIONS: [Interruption; 4] = [
    |node, _| Step::Reset(Who::Node(node)),
    |node, _| Step::Reset(Who::Node(node)),
    |_, hit| Step::Restart(Who::Node(hit.node)),
    |_, hit| Step::Restart(Who::Station(hit.station)),
];

/// What the episodes of one plan are made of.
struct Episodes {
    nodes: usize,
    traffic: Vec<Traffic>,
    faults: Vec<Fault>,
    rare_fault: Fault,
    victims: Vec<Victims>,
    /// One in this many steps of traffic is interrupted.
    interrupt_every: usize,
    /// Idle nodes take time too, so most plans have none.
    has_long_waits: bool,
}

impl Episodes {
    fn new(dice: &mut Dice, plan: &Plan) -> Self {
        let (nodes, hosts) = (plan.roles.len(), plan.hosts());
        let victims = (0..3).map(|_| Victims {
            node: dice.below(nodes),
            station: dice.below(plan.stations.count),
            any: dice.choose(&hosts),
        });
        Self {
            nodes,
            victims: victims.collect(),
            traffic: dice.sample(&TRAFFIC, 4),
            faults: dice.sample(&COMMON_FAULTS, 4),
            rare_fault: dice.choose(&RARE_FAULTS),
            interrupt_every: dice.choose(&[3, 8, 50]),
            has_long_waits: dice.one_in(3),
        }
    }

    fn draw(&self, dice: &mut Dice, steps: &mut Vec<Step>) {
        let mut ends = Vec::new();
        self.begin_fault(dice, steps, &mut ends);
        for _ in 0..6 + dice.below(14) {
            match dice.below(16) {
                0..=2 if ends.len() < MOST_OPEN_FAULTS => self.begin_fault(dice, steps, &mut ends),
                0..=3 if !ends.is_empty() => steps.push(ends.remove(dice.below(ends.len()))),
                4..=6 => steps.push(self.draw_wait(dice, 16)),
                _ => self.draw_traffic(dice, steps),
            }
        }
        // A host often meets traffic before it has recovered.
        for end in ends {
            steps.push(end);
            self.draw_traffic(dice, steps);
        }
        steps.push(self.draw_wait(dice, 4));
        if dice.one_in(2) {
            steps.push(Step::Check);
        }
    }

    fn begin_fault(&self, dice: &mut Dice, steps: &mut Vec<Step>, ends: &mut Vec<Step>) {
        let victims = dice.choose(&self.victims);
        let (begin, end) = match dice.one_in(12) {
            true => (self.rare_fault)(dice, victims),
            false => dice.choose(&self.faults)(dice, victims),
        };
        steps.push(begin);
        ends.extend(end);
    }

    fn draw_wait(&self, dice: &mut Dice, long_every: usize) -> Step {
        match self.has_long_waits && dice.one_in(long_every) {
            true => Step::Wait(dice.choose(&LONG_WAITS_S)),
            false => Step::Wait(dice.choose(&WAITS_S)),
        }
    }

    fn draw_traffic(&self, dice: &mut Dice, steps: &mut Vec<Step>) {
        let node = dice.below(self.nodes);
        steps.push(match dice.below(8) {
            0 => Step::Commit(node),
            1 | 2 => Step::Publish(node, dice.choose(&TOPICS), None),
            3 => Step::Publish(node, dice.choose(&MANY_TOPICS), Some(dice.choose(&TTLS_S))),
            _ => dice.choose(&self.traffic)(dice, node, self.nodes),
        });
        if dice.one_in(self.interrupt_every) {
            for _ in 0..=dice.below(3) {
                let victims = dice.choose(&self.victims);
                steps.extend([dice.choose(&INTERRUPTIONS)(node, victims), Step::Wait(1)]);
            }
        }
    }
}
