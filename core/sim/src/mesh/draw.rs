//! Generates a mesh or a backbone, its nodes, and timed operations and faults from a seed.

use alloc::vec::Vec;

use tidings::{Batches, Duration, Instant};

use crate::Settings;
use crate::generate::{Draw, ms, rng};
use crate::plan::Topics;
use crate::small_limits::{MESH, apply, choose};
use crate::world::scenario::{
    Condition, LogOp, NodePlan, Op, Pair, Scenario, StationPlan, Storage,
};

/// Where the faults of a run concentrate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Focus {
    PeerLinks,
    /// The first node has all subscriptions and keeps moving between its stations.
    Failover,
    Mixed,
}

type Act = Vec<(Instant, Op)>;

impl Scenario {
    pub(super) fn draw_mesh(seed: u64) -> Self {
        let draw = &mut Draw(rng(seed, "mesh"));
        let (stations, nodes) = (draw.of(&[2, 2, 3, 3, 3, 4]), 2 + draw.below(3));
        let small = if draw.once_in(3) { MESH } else { &[] };
        let focus = draw.of(&[
            Focus::PeerLinks,
            Focus::Failover,
            Focus::Mixed,
            Focus::Mixed,
        ]);
        let mut this = Self::new(seed, Topics::new(1 + draw.below(3)), Storage::Memory);
        this.named = !draw.once_in(4);
        for _ in 0..stations {
            let (chosen, mut plan) = (choose(small, &mut draw.0), station(draw));
            apply(MESH, &chosen, &mut plan.limits);
            this.has_small_limits |= !chosen.is_empty();
            this.stations.push(plan);
        }
        this.draw_nodes(draw, nodes, focus);
        this.draw_acts(draw, focus);
        this
    }

    pub(super) fn draw_backbone(seed: u64) -> Self {
        let draw = &mut Draw(rng(seed, "backbone"));
        let (stations, nodes) = (draw.of(&[1, 2, 2, 3]), 2 + draw.below(3));
        let focus = match stations {
            1 => Focus::Mixed,
            _ => draw.of(&[Focus::Failover, Focus::Mixed, Focus::Mixed]),
        };
        let (topics, history) = (Topics::new(1 + draw.below(3)), seed % 4 == 1);
        let mut this = Self::new(seed, topics, Storage::Backbone { history });
        for _ in 0..stations {
            // A backbone requires clocks within a second of the log's.
            let skew = draw.of(&[0, 0, -900, 900]);
            // A small ring makes the station read earlier entries from the log.
            let (ring_bytes, mut plan) = (draw.of(&[8000, 40_000, 4 << 20]), station(draw));
            (plan.skew, plan.limits.ring_bytes) = (skew, ring_bytes);
            this.stations.push(plan);
        }
        this.draw_nodes(draw, nodes, focus);
        this.draw_acts(draw, focus);
        this
    }

    fn draw_nodes(&mut self, draw: &mut Draw, nodes: usize, focus: Focus) {
        let stations = self.stations.len();
        let node = |index| node(draw, index, stations, focus);
        (self.nodes, self.publishers) = ((0..nodes).map(node).collect(), nodes);
        self.delays = (0..stations + nodes).map(|_| draw.time(1, 20)).collect();
        // No publication expires within a run.
        self.ttl = Some(Duration::from_secs(3600));
    }

    /// In most seeds, about half of the nodes have workers and the others watchers, and every
    /// station has the capability for jobs.
    pub(super) fn draw_workers(&mut self, settings: Settings, without_jobs: bool) {
        let draw = &mut Draw(rng(self.seed, "mesh jobs"));
        let has_watchers = (draw.once_in(3) || settings == Settings::Defaults) && !without_jobs;
        let is_mixed = draw.once_in(5);
        let nodes = 0..self.nodes.len();
        self.workers = nodes.filter(|_| !has_watchers || draw.once_in(2)).collect();
        for plan in &mut self.stations {
            plan.has_jobs = !without_jobs && (!is_mixed || draw.once_in(2));
        }
    }

    /// Gives most hosts the capability `batch`, and starts each subscription amid batches. On a
    /// backbone, all hosts need the capability.
    pub(super) fn add_batches(&mut self) {
        let draw = &mut Draw(rng(self.seed, "mesh batches"));
        let backbone = self.has_backbone();
        self.joins_publications = true;
        for plan in &mut self.stations {
            plan.batches = backbone || !draw.once_in(8);
            // An eighth of this must hold one anycast of each node, and batches lengthen them.
            plan.limits.ring_bytes = plan.limits.ring_bytes.max(16_000);
        }
        for plan in &mut self.nodes {
            let least = if backbone {
                Batches::Accept
            } else {
                Batches::Off
            };
            plan.batches = draw.of(&[least, Batches::Sign]);
        }
        let node = draw.below(self.nodes.len());
        self.nodes[node].batches = Batches::Sign;
        for (when, op) in self.acts.concat() {
            let Op::Subscribe { filter, .. } = op else {
                continue;
            };
            let (topic, one) = (filter % self.topics.count(), draw.once_in(8));
            let every = draw.of(&[10, 30, 150]);
            let start = (when.after.as_millis() as u64).saturating_sub(2 * every);
            let bursts = (0..8).flat_map(|n| {
                let at = Instant::from_millis(start + n * every);
                core::iter::repeat_n((at, Op::Publish { node, topic, one }), 1 + draw.below(3))
            });
            self.add(bursts);
        }
    }

    /// Places most acts close to the start or end of a fault, where races are likely.
    fn draw_acts(&mut self, draw: &mut Draw, focus: Focus) {
        let mut moments = alloc::vec![Instant::from_millis(8000)];
        let failover = focus == Focus::Failover;
        for index in 0..draw.below(5) + 4 * usize::from(failover) {
            // A fault from the start makes a node's stations accept at different times.
            let at = if failover && index < 2 {
                Instant::ORIGIN
            } else {
                near(draw, &moments)
            };
            let fault = match self.has_backbone() {
                true => self.backbone_fault(draw, at, focus),
                false => self.fault(draw, at, focus),
            };
            moments.extend(fault.iter().map(|(at, _)| *at));
            self.add(fault);
        }
        let stable = draw.once_in(3);
        for index in 0..2 + draw.below(4) {
            let node = self.subscriber(draw, focus);
            let filter = draw.below(usize::from(self.topics.count()) + 1) as u8;
            let at = match index < 2 || stable {
                true if draw.once_in(10) => Instant::ORIGIN,
                true => Instant::from_millis(draw.between(2000, 3000)),
                false => near(draw, &moments),
            };
            let mut act = alloc::vec![(at, Op::Subscribe { node, filter })];
            if !stable && draw.once_in(3) {
                let end = near(draw, &moments).max(at);
                act.push((end, Op::Unsubscribe { node, filter }));
                if draw.once_in(2) {
                    let again = end.saturating_add(duration(draw));
                    act.push((again, Op::Subscribe { node, filter }));
                }
            }
            moments.extend(act.iter().map(|(at, _)| *at));
            self.add(act);
        }
        for _ in 0..3 + draw.below(6) {
            let publish = Op::Publish {
                node: draw.below(self.nodes.len()),
                topic: draw.below(self.topics.count().into()) as u8,
                one: draw.once_in(6),
            };
            let (start, every) = (near(draw, &moments), ms(draw.of(&[0, 7, 60, 400, 3000])));
            let times = (0..draw.of(&[1, 1, 3, 6, 12])).map(|n| start.saturating_add(every * n));
            self.add(times.map(|at| (at, publish)));
        }
    }

    fn subscriber(&self, draw: &mut Draw, focus: Focus) -> usize {
        match focus {
            Focus::Failover => 0,
            _ => draw.below(self.nodes.len()),
        }
    }

    fn fault(&self, draw: &mut Draw, at: Instant, focus: Focus) -> Act {
        let stations = self.stations.len();
        let station = draw.below(stations);
        let peers = [station, (station + 1 + draw.below(stations - 1)) % stations];
        let node = self.subscriber(draw, focus);
        let access = [draw.of(&self.nodes[node].stations), stations + node];
        let condition = condition(draw);
        let kind = match focus {
            Focus::PeerLinks => draw.between(0, 4),
            Focus::Failover => draw.between(3, 9),
            Focus::Mixed => draw.between(0, 13),
        };
        let (start, end) = match kind {
            0 => return alloc::vec![(at, Op::Cut(peers, draw.time(0, 20_000)))],
            1..=4 => degrade(peers, condition),
            5 => return alloc::vec![(at, Op::Cut(access, draw.time(0, 5000)))],
            6..=8 => degrade(access, condition),
            9 | 10 => (Op::Crash(station, false), Op::Restart(station)),
            11 => (Op::Drain(station), Op::Restart(station)),
            12 => (Op::Suspend(station, draw.once_in(2)), Op::Wake(station)),
            _ => (Op::Remove(peers), Op::Add(peers)),
        };
        alloc::vec![(at, start), (at.saturating_add(duration(draw)), end)]
    }

    fn backbone_fault(&self, draw: &mut Draw, at: Instant, focus: Focus) -> Act {
        let stations = self.stations.len();
        let node = self.subscriber(draw, focus);
        let station = draw.of(&self.nodes[node].stations);
        let access = [station, stations + node];
        let lasts = duration(draw);
        let until = at.saturating_add(lasts);
        let log = |start, end| (Op::Log(start), Op::Log(end));
        let (start, end) = match draw.below(16) {
            0 => return alloc::vec![(at, Op::Cut(access, draw.time(0, 5000)))],
            1 => return alloc::vec![(at, Op::Log(LogOp::LoseFollower(station)))],
            2 | 3 => return alloc::vec![(at, log_change(draw))],
            4 => {
                let ops = |each| [(at, LogOp::Stall(each)), (until, LogOp::Continue(each))];
                let ops = (0..stations).flat_map(ops);
                return ops.map(|(at, op)| (at, Op::Log(op))).collect();
            }
            5 => log(LogOp::Stall(station), LogOp::Continue(station)),
            6 => log(LogOp::StallFollower(station), LogOp::Continue(station)),
            7 | 8 => log(LogOp::Flaky(draw.of(&[5, 20, 40])), LogOp::Flaky(0)),
            9..=11 => degrade(access, condition(draw)),
            12 | 13 => (Op::Crash(station, false), Op::Restart(station)),
            14 => (Op::Drain(station), Op::Restart(station)),
            _ => (Op::Suspend(station, draw.once_in(2)), Op::Wake(station)),
        };
        let mut act = alloc::vec![(at, start), (until, end)];
        // A resume is hardest if the log changes and grows again while a reader is away.
        if draw.once_in(3) {
            act.push((at.saturating_add(lasts / 4), log_change(draw)));
            let publish = Op::Publish {
                node: draw.below(self.nodes.len()),
                topic: draw.below(self.topics.count().into()) as u8,
                one: false,
            };
            act.extend((1..8).map(|n| (at.saturating_add(lasts * n / 8), publish)));
        }
        act
    }
}

fn degrade(hosts: Pair, condition: Condition) -> (Op, Op) {
    (Op::Set(hosts, condition), Op::Set(hosts, Condition::Normal))
}

fn condition(draw: &mut Draw) -> Condition {
    draw.of(&[
        Condition::Partitioned,
        Condition::OneWay,
        Condition::Unreachable,
        Condition::Unreachable,
        Condition::Slow,
    ])
}

/// Returns a fault that removes entries from the log.
fn log_change(draw: &mut Draw) -> Op {
    Op::Log(match draw.once_in(3) {
        true => LogOp::AgeOut(draw.of(&[0, 1, 3, 10])),
        false => LogOp::RollBack(draw.of(&[1, 2, 4, 8, 1000])),
    })
}

fn station(draw: &mut Draw) -> StationPlan {
    let mut plan = StationPlan {
        interest_interval: ms(draw.of(&[0, 50, 50, 500])),
        skew: draw.of(&[0, 0, -20_000, 20_000]),
        ..StationPlan::default()
    };
    let limits = &mut plan.limits;
    (limits.peers, limits.topics) = (3, 8);
    (limits.ring_items, limits.publication_bytes) = (1024, 900);
    plan
}

fn node(draw: &mut Draw, index: usize, stations: usize, focus: Focus) -> NodePlan {
    let least = if focus == Focus::Failover && index == 0 {
        2
    } else {
        1
    };
    let count = draw.of(&[1, 1, 1, 2, 2, 3]).clamp(least, stations);
    NodePlan {
        stations: (0..count).map(|n| (index + n) % stations).collect(),
        replication: 1 + draw.below(count),
        batches: Batches::Off,
    }
}

/// Returns a time shortly before one of `moments`, or somewhat after it.
fn near(draw: &mut Draw, moments: &[Instant]) -> Instant {
    let spread = draw.of(&[100, 100, 2000, 2000, 15_000]);
    let at = draw.of(moments).as_micros() / 1000 + draw.between(0, spread);
    Instant::from_millis(at.saturating_sub(spread.min(2000) / 2))
}

/// Returns the length of a fault. Some are close to the two minutes for which a feed is kept.
fn duration(draw: &mut Draw) -> Duration {
    match draw.below(12) {
        0..=3 => draw.time(1, 1500),
        4..=6 => draw.time(1000, 15_000),
        7..=9 => draw.time(10_000, 60_000),
        10 => ms(draw.between(100_000, 130_000)),
        _ => draw.time(125_000, 300_000),
    }
}
