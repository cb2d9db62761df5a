//! Draws the hosts and the acts of a run with views.

use alloc::vec;
use alloc::vec::Vec;

use tidings::store::Retention;
use tidings::{Batches, Duration, Rng};

use crate::Fault;
use crate::generate::ms;
use crate::plan::Topics;
use crate::world::scenario::{NodePlan, Pair, Scenario, StationPlan, Storage};

pub(super) const WRITERS: usize = 3;
pub(super) const VIEWERS: usize = 2;
const ROUNDS: usize = 3;
const MINUTE: u64 = 60_000;

#[derive(Clone, Copy, Debug)]
pub(super) enum Payload {
    Value,
    /// A value with a short time to live.
    Fleeting,
    Clear,
    /// A `null` without a time to live.
    Null,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Act {
    Publish {
        writer: usize,
        topic: u8,
        payload: Payload,
    },
    PublishAll(usize),
    /// A writer continues its first epoch after this number, as a restored outbox does.
    SignAgain {
        writer: usize,
        topic: u8,
        after: u64,
    },
    /// The writer's clock also steps by this many milliseconds.
    RestartWriter(usize, i64),
    Reopen(usize),
    /// A viewer takes up to this many changes.
    TakeChanges(usize, usize),
    /// A viewer reads its values without taking a change.
    Read(usize),
    /// The lookups refuse a writer, because its records have expired.
    Lapse(usize),
    /// All writers have valid records again.
    Renew,
    Cut(Pair),
    Partition(Pair),
    Heal,
    BackUp(usize),
    /// The station stays stopped until it is restarted, or the network heals.
    Stop(usize),
    Restart(usize),
    Restore(usize),
    /// The backbone loses this many entries.
    RollBack(u64),
    /// Time passes while no host runs.
    Skip(Duration),
    /// Only its pause matters, in which the links stay up.
    Idle,
    Check,
}

impl Act {
    pub(super) fn fault(self) -> Option<Fault> {
        match self {
            Self::SignAgain { .. } => Some(Fault::PublisherRestored),
            Self::RestartWriter(..) => Some(Fault::CrashForgetful),
            Self::Cut(_) => Some(Fault::Cut),
            Self::Partition(_) => Some(Fault::Partition),
            Self::Lapse(_) => Some(Fault::Revoked),
            Self::Stop(_) | Self::Restart(_) | Self::Restore(_) => Some(Fault::CrashStation),
            _ => None,
        }
    }
}

pub(super) fn hosts(seed: u64, rng: &mut Rng) -> Scenario {
    let kept = Storage::Kept(Retention::default());
    let backbone = Storage::Backbone { history: true };
    let (storage, stations) = pick(
        rng,
        &[(kept, 1), (kept, 1), (kept, 2), (kept, 3), (backbone, 2)],
    );
    let mut scenario = Scenario::new(seed, Topics::new(pick(rng, &[1, 2, 3, 3, 20])), storage);
    let sources = &mut scenario.client_limits.sources;
    sources.cache_ttl_ms = pick(rng, &[500, 3000, 300_000]);
    (sources.refresh_margin_ms, sources.lookup_timeout_ms) = (100, 2000);
    scenario.stations.resize_with(stations, || StationPlan {
        store_ms: pick(rng, &[0, 5, 40]),
        store_work: pick(rng, &[16, 1000]),
        ..StationPlan::default()
    });
    for node in 0..WRITERS + VIEWERS + stations {
        let own = match node.checked_sub(WRITERS + VIEWERS) {
            Some(checked) => vec![checked],
            None if rng.below(2) == 0 => vec![index(rng, stations)],
            None => (0..stations).collect(),
        };
        scenario.nodes.push(NodePlan {
            stations: own,
            replication: 1,
            batches: Batches::Sign,
        });
    }
    let hosts = stations + scenario.nodes.len();
    scenario
        .delays
        .resize_with(hosts, || ms(pick(rng, &[1, 5, 40])));
    scenario
}

/// Each act, with the pause that follows it.
pub(super) fn acts(scenario: &Scenario, rng: &mut Rng) -> Vec<(Act, Duration)> {
    let mut acts = Vec::new();
    // Once a writer has used a number twice, the order of a topic's writes decides nothing.
    let signs_again = rng.below(2) == 0;
    for _ in 0..ROUNDS {
        // A lost link makes a view load again, which would hide an earlier mistake.
        let fault_percent = pick(rng, &[0, 10, 30]);
        for _ in 0..rng.between(4, 24) {
            let act = match rng.below(100) < fault_percent {
                true => fault(scenario, rng),
                false => work(scenario, signs_again, rng),
            };
            acts.push((act, ms(pick(rng, &[0, 0, 10, 60, 300, 2000, 2000]))));
        }
        if scenario.is_kept() && rng.below(8) == 0 {
            acts.extend(undone_change(scenario, rng).map(|act| (act, ms(2000))));
        }
        if scenario.stations.len() == 3 && rng.below(2) == 0 {
            acts.extend(missed_changes(rng).map(|act| (act, ms(2000))));
        }
        match rng.below(16) {
            0 => acts.push((Act::Idle, ms(6 * MINUTE))),
            1 | 2 => acts.push((Act::Skip(ms(pick(rng, &[6, 70]) * MINUTE)), ms(0))),
            _ => {}
        }
        acts.push((Act::Check, ms(0)));
    }
    acts
}

/// A restore that takes back a change which a viewer has seen. Single draws rarely add up to that.
fn undone_change(scenario: &Scenario, rng: &mut Rng) -> [Act; 6] {
    let (station, viewer) = (index(rng, scenario.stations.len()), index(rng, VIEWERS));
    let look = Act::TakeChanges(viewer, usize::MAX);
    let mut write = || Act::Publish {
        writer: index(rng, WRITERS),
        topic: 0,
        payload: Payload::Value,
    };
    let (back_up, restore) = (Act::BackUp(station), Act::Restore(station));
    [write(), look, back_up, write(), look, restore]
}

/// A station of three misses two writes with different keys, and then reaches its peers in turn.
fn missed_changes(rng: &mut Rng) -> [Act; 9] {
    let away = index(rng, 3);
    let later_peer = (away + 1 + index(rng, 2)) % 3;
    let write = |writer, payload| Act::Publish {
        writer,
        topic: 0,
        payload,
    };
    [
        Act::Heal,
        Act::Stop(away),
        Act::Idle,
        write(0, Payload::Value),
        Act::Idle,
        write(2, pick(rng, &[Payload::Value, Payload::Clear])),
        Act::Partition([away, later_peer]),
        Act::Restart(away),
        Act::Idle,
    ]
}

fn work(scenario: &Scenario, signs_again: bool, rng: &mut Rng) -> Act {
    use Payload::{Clear, Fleeting, Null, Value};
    let (writer, viewer) = (index(rng, WRITERS), index(rng, VIEWERS));
    let topic = rng.below(scenario.topics.count().min(3).into()) as u8;
    match rng.below(20) {
        0 => Act::PublishAll(writer),
        1 | 2 if signs_again => Act::SignAgain {
            writer,
            topic,
            after: rng.below(3),
        },
        3 => Act::RestartWriter(writer, pick(rng, &[0, 0, -20_000, 20_000])),
        4 => Act::Reopen(viewer),
        5 | 6 => Act::TakeChanges(viewer, 1 + index(rng, 4)),
        7 => Act::Read(viewer),
        _ => {
            let payload = pick(rng, &[Value, Value, Value, Value, Fleeting, Clear, Null]);
            Act::Publish {
                writer,
                topic,
                payload,
            }
        }
    }
}

fn fault(scenario: &Scenario, rng: &mut Rng) -> Act {
    let (station, hosts) = (
        index(rng, scenario.stations.len()),
        scenario.host(WRITERS + VIEWERS),
    );
    let other = (station + 1 + index(rng, hosts - 1)) % hosts;
    match rng.below(15) {
        0 | 1 => Act::Cut([station, other]),
        2 | 3 => Act::Partition([station, other]),
        4 => Act::Heal,
        5 => Act::Restart(station),
        6 | 7 => Act::Stop(station),
        8 | 9 => Act::Lapse(index(rng, WRITERS)),
        10 => Act::Renew,
        _ if scenario.has_backbone() => Act::RollBack(rng.between(1, 3)),
        11 | 12 => Act::BackUp(station),
        _ => Act::Restore(station),
    }
}

fn index(rng: &mut Rng, count: usize) -> usize {
    rng.below(count as u64) as usize
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[index(rng, choices.len())]
}
