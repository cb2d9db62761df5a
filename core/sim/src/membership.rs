//! Runs with revocations, a stale station, a lying station and a distributor that restarts.
//!
//! Every node uses three stations. Station 0 is honest. Station 1 is either its peer or never
//! learns of a revocation. Station 2 follows a script. Every node publishes to all the others, both
//! sealed and in the clear, and accepts only members as publishers.

mod check;
mod deployment;

use alloc::format;
use alloc::vec::Vec;

use self::check::{Checker, Sent};
pub use self::deployment::Deployment;
use super::hash::Hash;
use super::{FrameKind, Habit, Options, Outcomes, Script, Settings};
use tidings::code::PublishRefusal;
use tidings::record::{Record, Statement};
use tidings::{
    Duration, GroupId, NodeId, OnFull, Publish, Rng, Seed, Sources, Subscribe, SubscriptionId,
};

const ROTATION_MS: u64 = 60_000;
const ROUND_MS: u64 = 12_000;
const ROUNDS: usize = 45;

const STATIONS: [usize; 3] = [0, 1, 2];
const LIAR: usize = 2;

/// The nodes below this one start as members. The stranger has a grant, but no endorsement.
const STRANGER: u64 = 4;
/// The nodes below this one remain members.
const FIRST_SUSPECT: u64 = 2;
const DISTRIBUTOR: u64 = 5;

const CLEAR: &str = "plant/acme/clear";
const SEALED: &str = "plant/acme/sealed";

#[derive(Clone, Copy, Debug)]
enum Act {
    Revoke(u64),
    /// Adds a node to the distributor's removed set.
    Remove(u64),
    /// Submits a node's first endorsement to every station again.
    Replay(u64),
    Restart {
        down_ms: u64,
    },
    /// Cuts a node's link to the second or the third station.
    Cut(u64, usize),
    Lie(Lie),
}

#[derive(Clone, Copy, Debug)]
enum Lie {
    /// Answers truthfully from records that include no revocation.
    Stale,
    NoRecords,
    /// Answers every lookup with this node's endorsement. The stranger has signed its own.
    Endorse(u64),
    SwallowEvents,
    RefusePublications,
}

impl Act {
    fn draw(rng: &mut Rng) -> Option<Self> {
        let suspect = rng.between(FIRST_SUSPECT, STRANGER - 1);
        Some(match rng.below(32) {
            0 | 1 => Self::Revoke(suspect),
            2 => Self::Remove(suspect),
            3..=5 => Self::Replay(suspect),
            6 | 7 => Self::Restart {
                down_ms: rng.below(30_000),
            },
            8 | 9 => Self::Cut(rng.between(0, DISTRIBUTOR), rng.between(1, 2) as usize),
            10 | 11 => Self::Lie(Lie::Stale),
            12 => Self::Lie(Lie::NoRecords),
            13..=15 => Self::Lie(Lie::Endorse(rng.between(0, STRANGER))),
            16 => Self::Lie(Lie::SwallowEvents),
            17 => Self::Lie(Lie::RefusePublications),
            _ => return None,
        })
    }
}

struct Node {
    endorsement: Record,
    group: GroupId,
    streams: [SubscriptionId; 2],
}

struct World {
    site: Deployment,
    nodes: Vec<Node>,
    /// The removed set, as the distributor's driver stores it.
    removed: Vec<NodeId>,
    checker: Checker,
}

/// Runs one seed.
pub(super) fn run(seed: u64, options: &Options) -> Outcomes {
    let mut rng = Seed::new([0; 32]).fork(&format!("membership {seed}"));
    let (mut world, mut lines) = (
        World::new(&mut rng, Settings::draw(seed, options), options),
        Vec::new(),
    );
    for round in 0..ROUNDS {
        if let Some(act) = Act::draw(&mut rng).filter(|_| !options.omits(round)) {
            lines.extend(
                options
                    .trace
                    .then(|| format!("{} ms: {act:?}", world.now_ms())),
            );
            world.perform(act);
        }
        world.site.run_ms(rng.below(2000));
        world.publish();
        world.site.run_ms(ROUND_MS);
        world.read();
    }
    world.site.run_ms(ROTATION_MS);
    world.read();
    let mut trace = Hash::default();
    let (tally, broken) = world.checker.finish(world.site.net.faults(), &mut trace);
    Outcomes {
        seed,
        trace: trace.value(),
        streams: Vec::new(),
        tally,
        broken,
        lines,
        acts: ROUNDS,
    }
}

impl World {
    fn new(rng: &mut Rng, settings: Settings, options: &Options) -> Self {
        let mut site = Deployment::new(rng.next_u64() as u8, options.real_keys);
        site.settings = settings;
        if let Habit::Small { cut, .. } = options.habit {
            site.net.cut_reads(cut);
        }
        let meshes: &[usize] = if rng.below(2) == 0 { &[2] } else { &[1, 1] };
        for size in meshes {
            site.add_mesh(*size, |config| config);
        }
        site.add_scripted();
        for node in 0..=DISTRIBUTOR {
            site.add_node(node, &STATIONS);
            for station in STATIONS {
                // A restarted distributor must not decide before it has reached the honest station.
                let delay = rng.below(40) * u64::from((node, station) != (DISTRIBUTOR, 0));
                site.net
                    .delay(site.index(node), station, Duration::from_millis(delay));
            }
        }
        site.delegate(DISTRIBUTOR);
        let checker = Checker::new((0..=STRANGER).map(|node| site.id(node)).collect());
        let mut world = Self {
            site,
            nodes: Vec::new(),
            removed: Vec::new(),
            checker,
        };
        world.start_distributor();
        world.site.run_ms(2000);
        world.nodes = (0..=STRANGER).map(|node| world.join(node)).collect();
        world.site.run_ms(5000);
        world
    }

    fn start_distributor(&mut self) {
        let rotation = Duration::from_millis(ROTATION_MS);
        self.site.distribute(DISTRIBUTOR, |config| {
            config.rotation(rotation).removed(self.removed.clone())
        });
    }

    fn join(&mut self, key: u64) -> Node {
        let (site, node) = (&mut self.site, self.checker.ids[key as usize]);
        let endorsement = match key {
            STRANGER => site.record(STRANGER, Statement::Member { node }),
            _ => site.admit(key),
        };
        let group = site.join(key, SEALED);
        // The checker allows a fact one rotation, but a reader that pauses can hold it longer.
        let request = |topic| {
            Subscribe::new(Deployment::realm(), topic, Sources::Members).on_full(OnFull::Lag)
        };
        let streams = [request(CLEAR), request(SEALED).group(group)].map(|request| {
            site.with(key, |client, now| client.subscribe(now, request))
                .expect("a valid request")
        });
        Node {
            endorsement,
            group,
            streams,
        }
    }

    fn now_ms(&self) -> u64 {
        self.site.net.true_time().as_micros() / 1000
    }

    fn perform(&mut self, act: Act) {
        let (now, site) = (self.now_ms(), &mut self.site);
        match act {
            Act::Revoke(node) => {
                site.revoke(node);
                self.checker.revoke(now, node);
            }
            Act::Remove(node) => {
                self.removed.push(site.id(node));
                site.with(DISTRIBUTOR, |client, _| {
                    client
                        .removed_nodes()
                        .expect("a distributor")
                        .extend(&self.removed);
                });
                self.checker.exclude(now, node);
            }
            Act::Replay(node) => {
                for station in STATIONS {
                    site.put(station, &self.nodes[node as usize].endorsement);
                }
            }
            Act::Restart { down_ms } => {
                site.kill(DISTRIBUTOR);
                site.run_ms(down_ms);
                site.restart(DISTRIBUTOR, DISTRIBUTOR);
                self.start_distributor();
                self.checker.outages.push(now..now + down_ms);
            }
            Act::Cut(node, station) => {
                site.net.cut(site.index(node), station);
            }
            Act::Lie(lie) => {
                let script = Script::default();
                site.net.at_scripted(LIAR).set_script(match lie {
                    Lie::Stale => script,
                    Lie::NoRecords => script.answer_lookups(&[]),
                    Lie::Endorse(node) => {
                        script.answer_lookups(self.nodes[node as usize].endorsement.as_bytes())
                    }
                    Lie::SwallowEvents => script.withhold(FrameKind::Event),
                    Lie::RefusePublications => script.refuse_publications(PublishRefusal::Draining),
                });
            }
        }
    }

    fn publish(&mut self) {
        let at = self.now_ms();
        for (publisher, node) in (0..).zip(&self.nodes) {
            let request = |topic| Publish::raw(Deployment::realm(), topic, &[0x01][..]);
            for (sealed, request) in [
                (false, request(CLEAR)),
                (true, request(SEALED).group(node.group)),
            ] {
                let result = self
                    .site
                    .with(publisher, |client, now| client.publish(now, request));
                self.checker.publish(
                    Sent {
                        publisher,
                        sealed,
                        at,
                    },
                    result.err().map(|refused| refused.reason),
                );
            }
        }
    }

    fn read(&mut self) {
        let now = self.now_ms();
        for (reader, node) in (0..).zip(&self.nodes) {
            let client = self.site.index(reader);
            for item in node
                .streams
                .iter()
                .flat_map(|stream| self.site.net.items(client, *stream))
            {
                self.checker.receive(reader, &item);
            }
            let status = self.site.net.at(client).group(node.group);
            self.checker
                .check_keys(now, reader, status.map_or(0, |status| status.periods));
        }
    }
}
