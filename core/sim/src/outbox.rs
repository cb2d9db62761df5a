//! Runs in which processes share an outbox, through power cuts, outages and wrong clocks.
//!
//! [`STEPS`] consecutive seeds have one scenario. They cut the power before its first step, before
//! its second, and so on, counted from one moment of that scenario.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `drained` | The outbox empties once the faults are over. |
//! | `ledger` | Every reader gets every fact that survived the power cuts, and no other. |
//! | `once` | No fact is delivered twice. |
//! | `order` | The facts of a topic arrive in the order of their storing. |
//! | `cause` | No reader reports a loss. |
//! | `twins` | No reader gets two signatures of a fact whose times to live overlap. |

mod draw;

use alloc::collections::BTreeSet;
use alloc::format;

use tidings::wire::SKEW_MS;

use super::findings::Findings;
use super::trace::describe_notice;
use super::world::World;
use super::world::history::{Entry, History, Stream};
use super::world::scenario::{Op, OutboxOp, Scenario};
use super::{Options, Outcomes, Tally};

const STEPS: u64 = 25;
/// Longer than a row can wait for its signature to expire.
const DRAIN_SECS: u64 = 30 * 60;

pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let scenario = &Scenario::draw_outbox(seed / STEPS, seed % STEPS);
    let outcomes = play(scenario, options, Tally::of_outbox_run(), check);
    Outcomes { seed, ..outcomes }
}

/// Plays a scenario, drains the outbox, and lets every reader catch up.
pub(super) fn play(
    scenario: &Scenario,
    options: &Options,
    tally: Tally,
    check: impl FnOnce(&History, &mut Findings) -> u64,
) -> Outcomes {
    let mut world = World::new(scenario, options, tally);
    (0..scenario.stations.len()).for_each(|station| world.restart(station));
    world.play();
    world.apply(Op::Outbox(OutboxOp::CutPowerAfter(None)));
    world.apply(Op::Outbox(OutboxOp::Open(0)));
    let mut is_drained = drain(&mut world);
    if scenario.tally.is_some() {
        world.wait(1);
        world.apply(Op::Outbox(OutboxOp::Tally(false)));
        world.wait(30);
        is_drained = drain(&mut world);
    }
    (0..scenario.readers.len()).for_each(|reader| world.apply(Op::StartReader(reader)));
    world.wait(90);
    world.finish(false, |history, found| {
        if !is_drained {
            found.add("drained", || "facts still wait in the outbox".into());
        }
        check(history, found)
    })
}

/// Returns whether the outbox is empty.
fn drain(world: &mut World<'_>) -> bool {
    for _ in 0..DRAIN_SECS {
        if !world.is_outbox_empty() {
            world.wait(1);
        }
    }
    world.is_outbox_empty()
}

/// Returns the number of facts that the readers were owed.
fn check(history: &History, found: &mut Findings) -> u64 {
    let mut owed: BTreeSet<usize> = (0..history.publications.len()).collect();
    owed.retain(|number| !history.never_stored.contains(number));
    for (reader, stream) in history.streams.iter().enumerate() {
        let (mut delivered, mut last) = (BTreeSet::new(), [None; 256]);
        for (_, entry) in &stream.entries {
            match entry {
                Entry::Fact(number, _) if !delivered.insert(*number) => {
                    found.add("once", || format!("reader {reader} got #{number} twice"));
                }
                Entry::Fact(number, _) => {
                    let topic = history.publications.get(*number).map_or(0, |it| it.topic);
                    if last[usize::from(topic)].replace(*number) > Some(*number) {
                        found.add("order", || format!("reader {reader} got #{number} late"));
                    }
                }
                Entry::Notice(notice) if notice.is_loss() => {
                    found.add("cause", || {
                        format!("reader {reader}: {}", describe_notice(notice))
                    });
                }
                _ => {}
            }
        }
        if let Some(number) = find_overlap(stream) {
            found.add("twins", || {
                format!("reader {reader} got overlapping signatures of #{number}")
            });
        }
        let wrong = (owed.difference(&delivered)).chain(delivered.difference(&owed));
        if let Some(number) = wrong.min() {
            found.add("ledger", || {
                format!("reader {reader} is wrong about #{number}")
            });
        }
    }
    (owed.len() * history.streams.len()) as u64
}

/// Returns a fact whose signatures have reached this reader, and overlap in their times to live.
fn find_overlap(stream: &Stream) -> Option<u32> {
    let events = stream.runs.iter().flat_map(|run| &run.events);
    let lifetimes = events.map(|(_, it)| (it.number, it.published_at, it.expires_at));
    let lifetimes: BTreeSet<_> = lifetimes.collect();
    let mut pairs = lifetimes.iter().zip(lifetimes.iter().skip(1));
    pairs.find_map(|((number, _, end), (next, start, _))| {
        (number == next && *start < end.saturating_sub(SKEW_MS)).then_some(*number)
    })
}
