//! Sets a few limits of each host to very small values, in about one run of seven.
//!
//! A separate random stream leaves the base plan unchanged. The base plan, `lookups` and `weeks`
//! vary the limits that are not listed here.

use alloc::vec::Vec;
use core::fmt;

use tidings::{ClientLimits, Duration, Instant, Rng, StationLimits};

use super::generate::rng;
use super::plan::{Act, Burst, Op, Plan};

/// The `max_frame` of stations in these runs. The byte limits cannot be smaller than one frame.
pub(super) const MAX_FRAME: u32 = 1024;

/// A field of the limits `L`, with the small values that it can take.
pub(super) struct Field<L> {
    name: &'static str,
    values: &'static [usize],
    set: fn(&mut L, usize),
}

macro_rules! fields {
    ($($name:ident: $values:expr,)+) => {
        &[$(Field {
            name: stringify!($name),
            values: &$values,
            set: |limits, value| limits.$name = value,
        },)+]
    };
}

const STATION: &[Field<StationLimits>] = fields! {
    subscribed_realms: [1],
    topics: [1, 1, 2],
    subscribers_per_topic: [1, 2],
    filters_per_link: [0, 1],
    ring_bytes: [1024, 4096],
    dedup_entries: [1, 4, 16],
    publish_window: [1, 2],
    publishers: [1],
    answers: [1, 2],
    ones_per_link: [0, 1],
    read_bytes: [MAX_FRAME as usize],
    publication_bytes: [400, 500],
};

/// The limits that mesh runs vary.
pub(super) const MESH: &[Field<StationLimits>] = fields! {
    topics: [1, 2],
    ring_items: [1, 4],
    dedup_entries: [4, 16],
    answers: [1, 2],
    ones_per_link: [0, 1],
    claims_per_peer: [1, 2],
    peer_ring_items: [1, 2, 8],
    peer_ring_bytes: [1000, 3000],
    dead_letters: [0, 1],
};

const CLIENT: &[Field<ClientLimits>] = fields! {
    subscriptions: [1, 2],
    publish_window: [1, 2, 4],
    tickets: [1, 2, 4],
    open_publishers: [1],
    counters: [1, 2],
    pending_verifications: [1, 2],
    publishers: [1],
    answers: [1],
    groups: [1],
    group_periods: [1, 2],
    group_pulls: [1],
    group_publishers: [1],
};

/// The names and values of one host's small limits.
pub(super) type Chosen = Vec<(&'static str, usize)>;

/// The small limits of one run.
#[derive(Clone, Debug)]
pub(super) struct SmallLimits {
    stations: Vec<Chosen>,
    nodes: Vec<Chosen>,
    /// Bursts on every topic, appended to the plan so that the limits are reached.
    pub(super) acts: Vec<Act>,
}

impl SmallLimits {
    pub(super) fn draw(plan: &Plan) -> Option<Self> {
        // 39 is coprime to the periods of the other additions, so all combinations occur.
        if !matches!(plan.seed % 39, 20..=22 | 32 | 36 | 37) {
            return None;
        }
        let rng = &mut rng(plan.seed, "small limits");
        let topics = (0..plan.topics.count()).flat_map(|topic| [topic; 2]);
        Some(Self {
            stations: plan.stations.iter().map(|_| choose(STATION, rng)).collect(),
            nodes: plan.nodes.iter().map(|_| choose(CLIENT, rng)).collect(),
            acts: topics.map(|topic| burst(plan, topic, rng)).collect(),
        })
    }

    pub(super) fn limit_station(&self, plan: &Plan, station: usize, limits: &mut StationLimits) {
        // Every node fits, but a second process or an early reconnect does not.
        let nodes = plan
            .nodes
            .iter()
            .filter(|node| node.stations.contains(&station));
        limits.links = nodes.count().max(1);
        limits.publication_bytes = MAX_FRAME as usize - tidings::wire::MAX_HEAD;
        apply(STATION, &self.stations[station], limits);
    }

    pub(super) fn limit_client(&self, plan: &Plan, node: usize, limits: &mut ClientLimits) {
        limits.links = plan.nodes[node].stations.len();
        limits.recent_facts = 64;
        apply(CLIENT, &self.nodes[node], limits);
    }
}

impl fmt::Display for SmallLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "limits of stations {:?}, of nodes {:?}",
            self.stations, self.nodes
        )
    }
}

pub(super) fn choose<L>(fields: &[Field<L>], rng: &mut Rng) -> Chosen {
    let chosen = fields.iter().filter_map(|field| {
        let value = field.values[rng.below(field.values.len() as u64) as usize];
        (rng.below(5) == 0).then_some((field.name, value))
    });
    chosen.collect()
}

pub(super) fn apply<L>(fields: &[Field<L>], chosen: &Chosen, limits: &mut L) {
    for field in fields {
        if let Some((_, value)) = chosen.iter().find(|(name, _)| *name == field.name) {
            (field.set)(limits, *value);
        }
    }
}

fn burst(plan: &Plan, topic: u8, rng: &mut Rng) -> Act {
    Act {
        at: Instant::from_millis(rng.between(1500, 3500)),
        op: Op::Burst(Burst {
            node: rng.below(plan.nodes.len() as u64) as usize,
            topic,
            count: rng.between(2, 12) as u16,
            every: Duration::from_millis(20 * rng.below(3)),
            size: if rng.below(4) == 0 { 200 } else { 8 },
            one: rng.below(5) == 0,
            ttl: None,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts that `fields` and `elsewhere` together name every field of `L`.
    fn assert_covered<L: Default + core::fmt::Debug>(fields: &[Field<L>], elsewhere: &str) {
        let text = alloc::format!("{:#?}", L::default());
        let lines = text
            .lines()
            .filter_map(|line| line.strip_prefix("    ")?.split_once(':'));
        let mut all: Vec<_> = lines
            .map(|(name, _)| name)
            .filter(|name| !name.starts_with(' '))
            .collect();
        let mut varied: Vec<_> = elsewhere.split(' ').collect();
        varied.extend(fields.iter().map(|field| field.name));
        all.sort_unstable();
        varied.sort_unstable();
        assert_eq!(varied, all);
    }

    /// No run reaches `record_bytes` or `batch_window`. Integration tests cover those two.
    #[test]
    fn every_limit_is_varied() {
        assert_covered(
            STATION,
            "links ring_items subscriptions_per_link peers claims_per_peer peer_ring_items \
             peer_ring_bytes dead_letters record_bytes",
        );
        assert_covered(
            CLIENT,
            "links lanes resting_lanes dedup_entries held_bytes queue_capacity order_max_buffer \
             sources batch_window lane_epochs recent_facts",
        );
    }
}
