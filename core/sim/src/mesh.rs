//! Runs with stations that peer, or that share an external log.
//!
//! In both, a subscription is owed what *any* station admits, and a gap may account for a loss.

mod check;
mod disruptions;
mod draw;

use tidings::Instant;
use tidings::internal::sim::ORDER_TIMEOUT;

use self::check::Checker;
use self::disruptions::Disruptions;
use super::world::World;
use super::world::history::History;
use super::world::scenario::{Op, Scenario};
use super::{Options, Outcomes, Settings, Tally};

/// The seconds within which all links must return after the last fault.
const RECOVERY_SECS: u64 = 150;
/// The seconds in which a connected mesh reports a loss: one `feed_sync` and one repeated claim.
const SETTLE_SECS: u64 = 16;

/// Runs one seed: executes the acts, waits for recovery, and lets every node publish once more.
pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let mut scenario = match options.backbone {
        true => Scenario::draw_backbone(seed),
        false => Scenario::draw_mesh(seed),
    };
    if options.batches {
        scenario.add_batches();
    }
    let settings = Settings::draw(seed, options);
    scenario.draw_workers(settings, options.without_jobs);
    let scenario = &scenario;
    let mut world = World::new(scenario, options, Tally::of_mesh_run(options.backbone));
    (0..scenario.host(scenario.publishers)).for_each(|host| world.start(host));
    world.play();
    let recovered = recover(scenario, &mut world);
    for node in 0..scenario.publishers {
        let topic = node as u8 % scenario.topics.count();
        for one in [false, true] {
            world.apply(Op::Publish { node, topic, one });
        }
    }
    let disruptions = &Disruptions::of(&world.history.ops);
    if settings.resends() {
        // A job waits for a worker to return, and a fact for the ones before it.
        world.wait_for(History::is_settled);
        world.wait(ORDER_TIMEOUT.as_secs());
    }
    world.wait(final_wait(scenario, disruptions));
    world.finish(true, |history, found| {
        let checker = Checker {
            scenario,
            settings,
            history,
            disruptions,
        };
        checker.check(recovered, found)
    })
}

/// Waits until all links have been up for a while. Returns that time, unless it never comes.
fn recover(scenario: &Scenario, world: &mut World<'_>) -> Option<Instant> {
    let mut connected_secs = 0;
    for _ in (0..RECOVERY_SECS).step_by(4) {
        // The nodes must also renew the subscriptions that stations on a backbone withdrew.
        connected_secs = match world.is_connected() {
            true if !scenario.has_backbone() || world.is_served() => connected_secs + 4,
            _ => 0,
        };
        if connected_secs > SETTLE_SECS {
            return Some(world.now());
        }
        world.wait(4);
    }
    None
}

/// The seconds that the last notices may take.
fn final_wait(scenario: &Scenario, disruptions: &Disruptions) -> u64 {
    let mut nodes = scenario.nodes.iter().zip(scenario.stations.len()..);
    // A node that still has one station waits two minutes for a replay from another.
    if nodes.any(|(of, host)| of.stations.len() > 1 && !disruptions.spared(host, &of.stations)) {
        120
    } else if scenario.has_small_limits {
        SETTLE_SECS
    } else {
        1
    }
}
