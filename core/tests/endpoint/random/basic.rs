//! Draws a *basic* plan: three members that publish and read, under faults of links, hosts and
//! clocks that can last for hours.
//!
//! Each seed uses only some kinds of steps and hits only some hosts. Faults then meet each other
//! far more often than if every run had a little of everything.
//!
//! Tests name the seeds of some basic plans, and any change here gives each seed another plan. So
//! draw new things in `wide.rs`.

use super::dice::Dice;
use super::plan::{
    Commits, FILTERS, MEMBERS, NEW_FILTERS, Plan, Realm, Role, Step, TOPICS, Wants, Who,
};

const SHORT_WAITS_S: [u64; 6] = [0, 1, 3, 12, 45, 200];
/// Long enough for the keys to rotate, and for idle publishers to stop fetching them.
const QUIET_S: u64 = 1_200;
const OUTAGES_S: [u64; 3] = [480, 2_400, 6_000];
/// A run has no further long wait after this time, which bounds its cost.
const LONGEST_RUN_S: u64 = 7_200;
const TTLS_S: [Option<u64>; 4] = [None, None, Some(10), Some(60)];
pub(super) const CLOCK_ERRORS_S: [i64; 6] = [-86_400, -3_600, -120, 120, 3_600, 86_400];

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
    |dice, _| Step::Hold(dice.below(MEMBERS)),
    |dice, _| match dice.one_in(3) {
        true => Step::Revoke(dice.below(MEMBERS)),
        false => Step::Commit(dice.below(MEMBERS)),
    },
    |dice, _| Step::RandomFaults(Some(dice.below(1000) as u64)),
];

pub(super) fn draw(seed: u64) -> Plan {
    let dice = &mut Dice::new(seed, "plan");
    let (week, short) = (Realm::Private(604_800), Realm::Private(900));
    let realm = dice.choose(&[week, week, week, week, short, Realm::Open(None)]);
    let stations = dice.choose(&[1, 1, 2]);
    let is_slow = dice.one_in(2);
    let roles = (0..MEMBERS).map(|node| Role {
        reads: (node == 0 || dice.one_in(2)).then(|| dice.choose(&FILTERS)),
        views: (realm.is_kept() && dice.one_in(3)).then(|| dice.choose(&FILTERS)),
        wants: match dice.one_in(4) {
            true => Wants::Members,
            false => Wants::Invited,
        },
        // A reader with a position wakes twice a second, which makes a slow run expensive.
        commits: match is_slow && (node > 0 || dice.one_in(2)) {
            true => Commits::Never,
            false => dice.choose(&[Commits::EachFact, Commits::Sometimes]),
        },
        ..Role::default()
    });
    let mut plan = Plan::new(realm, stations, roles.collect());
    let mut hosts = plan.hosts();
    // The distributor is hit twice as often as another host.
    hosts.extend(realm.is_private().then_some(Who::Distributor));
    plan.steps = draw_steps(dice, &hosts, is_slow);
    // The gap after a wider filter covers every earlier loss, so most runs keep their filters.
    if seed % 4 == 2 {
        for _ in 0..4 {
            let change = Step::ChangeFilter(dice.choose(&[0, 0, 1, 2]), dice.choose(&NEW_FILTERS));
            plan.steps.insert(dice.below(plan.steps.len()), change);
        }
    }
    plan
}

/// Only a run that `is_slow` has long waits.
fn draw_steps(dice: &mut Dice, hosts: &[Who], is_slow: bool) -> Vec<Step> {
    let (kinds, victims) = (dice.sample(&FAULT_KINDS, 3), dice.sample(hosts, 3));
    let mut steps = Vec::new();
    for _ in 0..20 + dice.below(30) {
        let (node, victim) = (dice.below(MEMBERS), dice.choose(&victims));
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
    let (node, topic) = (dice.below(MEMBERS), dice.choose(&TOPICS));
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
