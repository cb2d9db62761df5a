//! Runs in which a notice does not excuse a loss, because the publishers resend.
//!
//! With [`Options::kept`], one to three meshed stations keep the realm, and anything may restart.
//! With [`Options::resending`], one station holds it in memory and stays up, and slow readers
//! pause.

mod check;
mod disk;
mod history;
mod scenario;
mod world;

use super::findings::Findings;
use super::{Options, Outcomes};

/// Runs one seed.
pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let scenario = match options.kept {
        true => scenario::Scenario::draw_kept(seed),
        false => scenario::Scenario::draw_in_memory(seed),
    };
    let mut found = Findings::default();
    let mut history = world::World::new(&scenario, options, &mut found).run();
    history.tally.owed = check::check(&scenario, &history, &mut found);
    Outcomes {
        seed,
        trace: history.hash.value(),
        streams: history.streams.iter().map(|of| of.hash.value()).collect(),
        tally: history.tally,
        broken: found.into_broken(),
        lines: history.trace.lines,
        acts: scenario.acts.len(),
    }
}
