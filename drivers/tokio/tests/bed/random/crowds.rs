//! Plans in which a node starts more calls at once than it has room for.

use super::dice::Dice;
use super::plan::{MEMBERS, Plan, Step, TOPICS, Who};

/// Later calls begin while the earlier ones still wait for a link, for keys or for room.
pub(super) fn append(seed: u64, plan: &mut Plan) {
    let dice = &mut Dice::new(seed, "crowds");
    let node = dice.below(MEMBERS);
    let who = Who::Node(node);
    let crowd = |dice: &mut Dice| Step::Burst(node, dice.choose(&[20, 150, 300]), &TOPICS[..1]);
    plan.steps.extend([
        dice.choose(&[Step::Cut(who), Step::Delay(who, 150)]),
        Step::Wait(dice.choose(&[0, 1, 70])),
        Step::Burst(node, 300, &TOPICS[..1]),
        Step::Wait(dice.choose(&[0, 2])),
        Step::Recover(who),
    ]);
    for _ in 0..3 {
        let send = Step::Publish(node, TOPICS[0], None);
        let wait = Step::Wait(dice.choose(&[0, 0, 1]));
        plan.steps.extend([crowd(dice), send, wait]);
    }
    if dice.one_in(3) {
        plan.steps.push(Step::Finish(node));
    }
}
