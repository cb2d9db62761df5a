//! Runs in which disks fail for a while or damage entries, and wall clocks jump both ways.
//!
//! A station must delete and skip nothing on a guess. When the faults are over, a further reader
//! replays the log. The run then passes the retention's age, before which nothing may go and after
//! which nothing may stay.

mod check;
mod draw;

use tidings::Duration;

use self::check::{check_readers, check_retention, is_complete, is_emptied};
use super::world::World;
use super::world::scenario::{Op, Scenario};
use super::{Options, Outcomes, Tally};

const HOUR: Duration = Duration::from_secs(3600);
/// The age of the retention. A clock that is ahead exceeds it.
const AGE: Duration = Duration::from_secs(7 * 24 * 3600);

pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let scenario = &Scenario::draw_accidents(seed);
    let mut world = World::new(scenario, options, Tally::of_accident_run());
    (0..scenario.host(scenario.publishers)).for_each(|host| world.restart(host));
    world.play();
    world.apply(Op::Settle);
    world.apply(Op::StartReader(scenario.readers.len() - 1));
    world.wait_for(|history| is_complete(scenario, history));
    // A copy or a needless notice may still follow.
    world.wait(2);
    (0..scenario.readers.len()).for_each(|reader| world.apply(Op::KillReader(reader)));
    // The clocks settle, the age almost passes, and then it does.
    for time in [2 * HOUR, AGE - 3 * HOUR, 4 * HOUR] {
        world.apply(Op::Pass(time, false));
        world.wait(5);
    }
    // A slow disk removes only a few entries a second.
    world.wait_for(is_emptied);
    world.finish(false, |history, found| {
        check_retention(history, found);
        check_readers(scenario, history, found)
    })
}
