//! Draws a plan of jobs, amid which workers and stations end in order, freeze or are killed.
//!
//! Half of the plans have only orderly ends, so nothing excuses an `unknown` in them. Most links
//! have a short delay, so that offers and answers are in transit when a host ends.

use super::dice::Dice;
use super::plan::{FILTERS, MEMBERS, Plan, Step, TOPICS, Who};
use super::wide;

const ROUNDS: usize = 6;
const DELAYS_MS: [u64; 4] = [0, 20, 70, 110];
/// Around the times for which an offer stays open, and a sender waits for a worker to return.
const ABSENCES_S: [u64; 6] = [0, 1, 2, 4, 7, 14];

/// Like `draw`, with readers that must get no job. The second node stays a worker.
pub(super) fn draw_with_watchers(seed: u64) -> Plan {
    let (mut plan, dice) = (draw(seed), &mut Dice::new(seed, "watchers"));
    for (node, role) in plan.roles.iter_mut().enumerate() {
        role.is_watcher = match node {
            1 => false,
            2 => dice.one_in(4),
            _ => !dice.one_in(4),
        };
    }
    plan
}

pub(super) fn draw(seed: u64) -> Plan {
    let (mut plan, dice) = (wide::draw(seed), &mut Dice::new(seed, "jobs"));
    plan.steps.clear();
    // Each reader is a worker. The first node may only send.
    for role in &mut plan.roles[1..MEMBERS] {
        role.reads.get_or_insert(FILTERS[0]);
    }
    let has_accidents = dice.one_in(2);
    // The restarts that apply the nodes' settings must not excuse anything.
    plan.steps.push(Step::Wait(12));
    for _ in 0..ROUNDS {
        draw_round(dice, &mut plan, has_accidents);
    }
    plan
}

fn draw_round(dice: &mut Dice, plan: &mut Plan, has_accidents: bool) {
    let (worker, station) = (dice.below(MEMBERS), dice.below(plan.stations.count));
    let (node, relay) = (Who::Node(worker), Who::Station(station));
    let mut faults = vec![
        (node, Step::Finish(worker)),
        (node, Step::Finish(worker)),
        (node, Step::Hold(worker)),
        (relay, Step::Drain(station)),
    ];
    if has_accidents {
        faults.extend([
            (node, Step::Stop(node)),
            (node, Step::Suspend(node)),
            (node, Step::Cut(node)),
            (relay, Step::Stop(relay)),
            (relay, Step::Suspend(relay)),
        ]);
    }
    let (who, fault) = dice.choose(&faults);
    let slow = Who::Station(dice.below(plan.stations.count));
    let steps = &mut plan.steps;
    steps.push(Step::Delay(slow, dice.choose(&DELAYS_MS)));
    draw_jobs(dice, steps);
    steps.extend([Step::Wait(dice.choose(&[0, 1, 1, 2])), fault]);
    draw_jobs(dice, steps);
    // A station needs up to 5 s to drain.
    let least_s = if fault == Step::Drain(station) { 6 } else { 0 };
    steps.push(Step::Wait(dice.choose(&ABSENCES_S).max(least_s)));
    steps.push(Step::Recover(who));
    draw_jobs(dice, steps);
    steps.extend([Step::Wait(dice.choose(&ABSENCES_S)), Step::Recover(slow)]);
}

fn draw_jobs(dice: &mut Dice, steps: &mut Vec<Step>) {
    let (sender, topic) = (dice.choose(&[0, 0, 1, 2]), dice.choose(&TOPICS));
    // The longest burst overflows a topic's window.
    let count = dice.choose(&[0, 1, 3, 3, 8, 8, 40]);
    steps.extend(vec![Step::Anycast(sender, topic); count]);
    steps.push(Step::Publish(sender, topic, None));
}
