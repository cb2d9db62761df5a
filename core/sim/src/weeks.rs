//! Runs that last for weeks, in which every loss notice must be true, and no hole may be silent.
//!
//! One station keeps the realm. A run consists of short rounds, between which minutes or days pass.
//! The hosts are suspended for most of that time, but their clocks run on. They then run their
//! overdue timers and sweeps before the next round.

mod check;
mod draw;

use super::world::World;
use super::world::scenario::{Op, Scenario};
use super::{Options, Outcomes, Tally};

pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let scenario = &Scenario::draw_weeks(seed);
    let mut world = World::new(scenario, options, Tally::of_weeks_run());
    world.restart(0);
    world.play();
    (0..scenario.publishers).for_each(|node| world.apply(Op::Exit(node)));
    (0..scenario.readers.len()).for_each(|reader| world.apply(Op::StartReader(reader)));
    world.apply(Op::Wait(2 * check::NOTICE_DELAY));
    world.finish(false, |history, found| {
        check::check(scenario, history, found)
    })
}
