//! Runs with stations that peer, or that share an external log.
//!
//! In both, a subscription is owed what *any* station admits. These runs therefore have their own
//! scenarios and rules. They share the network, the saboteur and the shrinker with the other runs.

mod backbone;
mod check;
mod disruptions;
mod history;
mod scenario;
mod world;

use super::findings::Findings;
use super::{Options, Outcomes};

/// Runs one seed.
pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let mut scenario = match options.backbone {
        true => scenario::Scenario::draw_backbone(seed),
        false => scenario::Scenario::draw(seed),
    };
    if options.batches {
        scenario.add_batches();
    }
    let mut found = Findings::default();
    let (mut history, disruptions) = world::World::new(&scenario, options).run(&mut found);
    let checker = check::Checker {
        scenario: &scenario,
        history: &history,
        disruptions: &disruptions,
    };
    history.tally.owed = checker.check(&mut found);
    Outcomes {
        seed,
        trace: history.hash.value(),
        streams: history.subs.iter().map(|sub| sub.hash.value()).collect(),
        tally: history.tally,
        broken: found.into_broken(),
        lines: history.trace.lines,
        acts: scenario.acts.len(),
    }
}
