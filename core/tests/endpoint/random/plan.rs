//! Draws the setting and the steps of a random run.
//!
//! Each seed uses only some kinds of steps and hits only some hosts. Faults then meet each other
//! far more often than if every run had a little of everything.
//!
//! Any change here gives each seed another plan, so find new seeds for the tests that name one.

use std::fmt;

use tidings::{Rng, Seed};

pub(super) const NODES: usize = 3;
pub(super) const TOPICS: [&str; 3] = ["demo/acme/orders", "demo/acme/readings", "demo/public"];
const FILTERS: [&str; 3] = ["demo/**", "demo/acme/*", "demo/acme/orders"];
/// What a reader may change to. The last one lies beside the two before it.
pub(super) const NEW_FILTERS: [&str; 4] = [FILTERS[0], FILTERS[1], FILTERS[2], TOPICS[2]];

const SHORT_WAITS_S: [u64; 6] = [0, 1, 3, 12, 45, 200];
/// Long enough for the keys to rotate, and for idle publishers to stop fetching them.
const QUIET_S: u64 = 1_200;
const OUTAGES_S: [u64; 3] = [480, 2_400, 6_000];
/// A run has no further long wait after this time, which bounds its cost.
const LONGEST_RUN_S: u64 = 7_200;
const TTLS_S: [Option<u64>; 4] = [None, None, Some(10), Some(60)];
const CLOCK_ERRORS_S: [i64; 6] = [-86_400, -3_600, -120, 120, 3_600, 86_400];

#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) realm: Realm,
    pub(super) stations: usize,
    pub(super) roles: [Role; NODES],
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Realm {
    /// Private and sealed, with a history of this many seconds.
    Private(u64),
    /// Open to all, without a history.
    Open,
}

/// What a node's application does at each of its starts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Role {
    pub(super) reads: Option<&'static str>,
    pub(super) views: Option<&'static str>,
    /// Whether its sources are `members`, and not `invited`.
    pub(super) wants_members: bool,
    pub(super) commits: Commits,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Commits {
    EachFact,
    /// Only in a step `Commit`.
    Sometimes,
    /// The reader keeps no position.
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Who {
    Node(usize),
    Station(usize),
    Distributor,
}

/// A step that does not apply, such as a call of a stopped node, does nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A node, a topic and a time to live in seconds.
    Publish(usize, &'static str, Option<u64>),
    Clear(usize, &'static str),
    Commit(usize),
    /// The node's reader takes no items until `Recover`.
    Hold(usize),
    /// In seconds.
    Wait(u64),
    Cut(Who),
    /// Cuts the link with one station.
    CutFrom(Who, usize),
    /// In milliseconds.
    Delay(Who, u64),
    Stop(Who),
    Suspend(Who),
    /// Sets the error of a clock, in seconds.
    SetClock(Who, i64),
    /// Ends all faults of a host, and corrects its clock.
    Recover(Who),
    Restart(Who),
    /// Restarts a node, whose reader passes its stored position to a request with this filter.
    ChangeFilter(usize, &'static str),
    Revoke(usize),
    /// Starts the bed's own faults with this seed, or stops them.
    RandomFaults(Option<u64>),
}

struct Dice(Rng);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// Chooses `count` times, so that some come more often and others not at all.
    fn sample<T: Copy>(&mut self, all: &[T], count: usize) -> Vec<T> {
        (0..count).map(|_| self.choose(all)).collect()
    }
}

/// Draws one fault of a host.
type FaultKind = fn(&mut Dice, Who) -> Step;

const FAULT_KINDS: [FaultKind; 11] = [
    |_, who| Step::Cut(who),
    |dice, who| Step::CutFrom(who, dice.below(2)),
    |dice, who| Step::Delay(who, dice.choose(&[30, 700, 4_000, 100_000])),
    |_, who| Step::Stop(who),
    |_, who| Step::Stop(who),
    |_, who| Step::Suspend(who),
    |dice, who| Step::SetClock(who, dice.choose(&CLOCK_ERRORS_S)),
    |_, who| Step::Restart(who),
    |dice, _| Step::Hold(dice.below(NODES)),
    |dice, _| match dice.one_in(3) {
        true => Step::Revoke(dice.below(NODES)),
        false => Step::Commit(dice.below(NODES)),
    },
    |dice, _| Step::RandomFaults(Some(dice.0.below(1000))),
];

impl Plan {
    pub(super) fn draw(seed: u64) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        let dice = &mut Dice(Seed::new(bytes).fork("plan"));
        let (week, short) = (Realm::Private(604_800), Realm::Private(900));
        let realm = dice.choose(&[week, week, week, week, short, Realm::Open]);
        let stations = dice.choose(&[1, 1, 2]);
        let is_slow = dice.one_in(2);
        let roles = std::array::from_fn(|node| Role {
            reads: (node == 0 || dice.one_in(2)).then(|| dice.choose(&FILTERS)),
            views: (realm != Realm::Open && dice.one_in(3)).then(|| dice.choose(&FILTERS)),
            wants_members: dice.one_in(4),
            // A reader with a position wakes twice a second, which makes a slow run expensive.
            commits: match is_slow && (node > 0 || dice.one_in(2)) {
                true => Commits::Never,
                false => dice.choose(&[Commits::EachFact, Commits::Sometimes]),
            },
        });
        let mut hosts = Vec::from_iter((0..NODES).map(Who::Node));
        hosts.extend((0..stations).map(Who::Station));
        if realm != Realm::Open {
            hosts.extend([Who::Distributor; 2]);
        }
        let mut steps = draw_steps(dice, &hosts, is_slow);
        // The gap after a wider filter covers every earlier loss, so most runs keep their filters.
        if seed % 4 == 2 {
            for _ in 0..4 {
                let change =
                    Step::ChangeFilter(dice.choose(&[0, 0, 1, 2]), dice.choose(&NEW_FILTERS));
                steps.insert(dice.below(steps.len()), change);
            }
        }
        Self {
            realm,
            stations,
            roles,
            steps,
        }
    }
}

/// Only a run that `is_slow` has long waits.
fn draw_steps(dice: &mut Dice, hosts: &[Who], is_slow: bool) -> Vec<Step> {
    let (kinds, victims) = (dice.sample(&FAULT_KINDS, 3), dice.sample(hosts, 3));
    let mut steps = Vec::new();
    for _ in 0..20 + dice.below(30) {
        let (node, victim) = (dice.below(NODES), dice.choose(&victims));
        let fault = dice.choose(&kinds)(dice, victim);
        let may_wait_long = is_slow && seconds(&steps) < LONGEST_RUN_S;
        let step = match dice.below(20) {
            0..=5 => draw_publication(dice),
            6 => Step::Commit(node),
            7 if may_wait_long => Step::Wait(QUIET_S),
            // The nodes go on publishing during a long outage.
            8 if may_wait_long => {
                steps.push(fault);
                steps.extend((0..=dice.below(3)).map(|_| draw_publication(dice)));
                steps.push(Step::Wait(dice.choose(&OUTAGES_S)));
                Step::Recover(victim)
            }
            7..=11 => Step::Wait(dice.choose(&SHORT_WAITS_S)),
            12..=15 => fault,
            16..=18 => Step::Recover(victim),
            _ if dice.one_in(2) => Step::RandomFaults(None),
            _ => Step::Restart(Who::Node(node)),
        };
        steps.push(step);
    }
    steps
}

fn draw_publication(dice: &mut Dice) -> Step {
    let (node, topic) = (dice.below(NODES), dice.choose(&TOPICS));
    match dice.one_in(12) {
        true => Step::Clear(node, topic),
        false => Step::Publish(node, topic, dice.choose(&TTLS_S)),
    }
}

fn seconds(steps: &[Step]) -> u64 {
    let wait = |step: &Step| {
        if let Step::Wait(wait) = step {
            *wait
        } else {
            0
        }
    };
    steps.iter().map(wait).sum()
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}, {} station(s)", self.realm, self.stations)?;
        for (node, role) in self.roles.iter().enumerate() {
            writeln!(f, "node {node}: {role:?}")?;
        }
        self.steps
            .iter()
            .try_for_each(|step| writeln!(f, "  {step:?}"))
    }
}
