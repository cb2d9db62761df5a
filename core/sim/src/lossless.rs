//! Runs in which a notice does not excuse a loss, because the publishers resend.
//!
//! With [`Options::kept`], one to three meshed stations keep the realm, and anything may restart.
//! With [`Options::resending`], one station holds it in memory and stays up, and slow readers
//! pause.

mod check;
mod draw;

use self::check::{check, is_complete};
use super::world::World;
use super::world::scenario::Scenario;
use super::{Options, Outcomes, Tally};

/// Runs one seed: executes the acts, and waits until the readers have everything.
pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let scenario = &match options.kept {
        true => Scenario::draw_kept(seed),
        false => Scenario::draw_resending(seed),
    };
    let mut world = World::new(scenario, options, Tally::of_lossless_run(options.kept));
    (0..scenario.host(scenario.publishers)).for_each(|host| world.restart(host));
    world.play();
    world.wait_for(|history| is_complete(scenario, history));
    // A copy may still follow. A needless gap can take two minutes.
    world.wait(if seed.is_multiple_of(16) { 130 } else { 2 });
    world.wait_for(|history| is_complete(scenario, history));
    // A slow reader may still be reading what it is not owed.
    world.finish(false, |history, found| check(scenario, history, found))
}
