//! Generates the hosts and the acts of a run.
//!
//! A run has rounds. A round ends when the publishers have all their outcomes, and minutes or days
//! may pass before the next. Only a fault that does not stop a publisher lasts into the next round.

use alloc::vec;
use alloc::vec::Vec;

use crate::sim::generate::{Draw, ms, rng};
use crate::sim::plan::Topics;
use crate::store::Retention;
use crate::{Batches, Duration, OnFull, StationLimits};

const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;
/// The milliseconds of a round in which acts begin.
const ROUND: u64 = 6000;

/// A round, and the milliseconds since its start.
pub(super) type When = (usize, u64);
/// The moment of a round at which the publishers have all their outcomes.
pub(super) const SETTLED: u64 = u64::MAX;

/// Two hosts. Stations come first, and then the nodes.
pub(super) type Pair = [usize; 2];

#[derive(Clone, Copy, Debug)]
pub(super) enum Condition {
    Normal,
    /// Bytes wait, and the link may time out.
    Frozen,
    /// The link is cut, and dials fail.
    Unreachable,
    Slow,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Op {
    Publish {
        node: usize,
        topic: u8,
        count: u8,
    },
    /// Restarts a publisher that has nothing unsettled.
    RestartPublisher(usize),
    /// Starts the node of a reader if it is down, and subscribes.
    StartReader(usize),
    Checkpoint(usize),
    KillReader(usize),
    Set(Pair, Condition),
    /// Cuts a link. The second host notices after the delay.
    Cut(Pair, Duration),
    /// Suspends a host. The flag stops its monotonic clock.
    Suspend(usize, bool),
    Wake(usize),
    /// Stops a station. The flag says whether the commit that is under way reaches the disk.
    PowerCut(usize, bool),
    Drain(usize),
    Restart(usize),
    DiskFull(usize, bool),
    Backup(usize),
    /// Restarts a station from its backup.
    Restore(usize),
    /// Waits until the publishers have all their outcomes.
    Settle,
    /// Lets time pass while every host is suspended. The flag stops their monotonic clocks.
    Pass(Duration, bool),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct StationPlan {
    pub(super) ring_items: usize,
    /// Also sizes the commits, the tail and the pages of a kept realm.
    pub(super) ring_bytes: usize,
    /// The longest time that the store takes for a request.
    pub(super) store_ms: u64,
    pub(super) store_work: u64,
}

impl StationPlan {
    pub(super) fn limits(&self) -> StationLimits {
        StationLimits {
            links: 32,
            peers: 4,
            topics: 16,
            dedup_entries: 1 << 14,
            publishers: 16,
            publication_bytes: 1024,
            ring_items: self.ring_items,
            ring_bytes: self.ring_bytes,
            ..StationLimits::default()
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct NodePlan {
    pub(super) stations: Vec<usize>,
    pub(super) replication: usize,
    pub(super) batches: Batches,
}

/// The history that a reader asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wants {
    Nothing,
    Now,
    Last,
    Oldest,
    /// Everything since this many milliseconds after the start of the run.
    Since(u64),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ReaderPlan {
    pub(super) node: usize,
    pub(super) filter: u8,
    pub(super) wants: Wants,
    pub(super) on_full: OnFull,
    pub(super) capacity: usize,
    /// The time that the reader spends on each item.
    pub(super) item_ms: u64,
}

#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) topics: Topics,
    /// `None` if the realm is in memory.
    pub(super) retention: Option<Retention>,
    /// Whether entries can age out during the run.
    pub(super) forgets: bool,
    pub(super) named: bool,
    pub(super) stations: Vec<StationPlan>,
    /// The publishers come first.
    pub(super) nodes: Vec<NodePlan>,
    pub(super) publishers: usize,
    pub(super) readers: Vec<ReaderPlan>,
    /// The delay of each host. A link has the sum of both.
    pub(super) delays: Vec<Duration>,
    pub(super) rounds: usize,
    /// The shrinker omits an act as a whole.
    pub(super) acts: Vec<Vec<(When, Op)>>,
}

impl Scenario {
    fn new(seed: u64, draw: &mut Draw) -> Self {
        Self {
            seed,
            topics: Topics::new(1 + draw.below(3)),
            retention: None,
            forgets: false,
            named: draw.once_in(2),
            stations: Vec::new(),
            nodes: Vec::new(),
            publishers: 1 + draw.below(2),
            readers: Vec::new(),
            delays: (0..8).map(|_| ms(draw.of(&[0, 1, 5, 20]))).collect(),
            rounds: 1,
            acts: Vec::new(),
        }
    }

    pub(super) fn host(&self, node: usize) -> usize {
        self.stations.len() + node
    }

    /// One station that stays up, readers that pause, and short faults of the links.
    pub(super) fn draw_in_memory(seed: u64) -> Self {
        let draw = &mut Draw(rng(seed, "resending"));
        let mut this = Self::new(seed, draw);
        let ring_items = draw.of(&[2, 4, 16, 4096, 4096]);
        this.stations.push(StationPlan {
            ring_items,
            ring_bytes: 4 << 20,
            store_ms: 0,
            store_work: 1,
        });
        for _ in 0..this.publishers {
            this.add_node(draw, &[Batches::Off]);
        }
        for reader in 0..1 + draw.below(3) {
            let node = match reader == 0 && draw.once_in(3) {
                true => 0,
                false => this.add_node(draw, &[Batches::Off]),
            };
            this.add_reader(draw, node, Wants::Nothing, OnFull::Pause);
            this.acts.push(vec![((0, 0), Op::StartReader(reader))]);
        }
        for _ in 0..2 + draw.below(5) {
            let at = draw.between(1000, ROUND);
            this.add_burst(draw, (0, at));
        }
        for _ in 0..draw.below(8) {
            let (node, at) = (draw.below(this.nodes.len()), draw.between(1000, ROUND));
            let (pair, end) = ([0, this.host(node)], (0, at + draw.between(1, 2500)));
            // A station does not wait for a subscriber without a link, so its ring must then hold
            // what is published meanwhile.
            if ring_items < 4096 && this.readers.iter().any(|reader| reader.node == node) {
                this.add_condition(pair, Condition::Frozen, (0, at), end);
            } else {
                this.add_link_fault(draw, pair, (0, at), end);
            }
        }
        this
    }

    /// Stations that keep the realm, readers of history, and faults of every part.
    pub(super) fn draw_kept(seed: u64) -> Self {
        let draw = &mut Draw(rng(seed, "kept"));
        let mut this = Self::new(seed, draw);
        this.forgets = draw.once_in(6);
        let age = match this.forgets {
            true => draw.of(&[3000, 20_000, 5 * MINUTE, 60 * MINUTE]),
            false => 30 * DAY,
        };
        this.retention = Some(Retention {
            age: ms(age),
            ..Retention::default()
        });
        for _ in 0..draw.of(&[1, 1, 2, 2, 3]) {
            this.stations.push(StationPlan {
                ring_items: draw.of(&[4, 512]),
                ring_bytes: draw.of(&[8 << 10, 32 << 10, 4 << 20]),
                store_ms: draw.of(&[0, 2, 20, 150]),
                store_work: draw.of(&[3, 20, 1000]),
            });
        }
        this.rounds = 1 + draw.below(3);
        for _ in 0..this.publishers {
            this.add_node(draw, &[Batches::Sign, Batches::Accept]);
        }
        for reader in 0..1 + draw.below(3) {
            let node = this.add_node(draw, &[Batches::Accept]);
            let since = Wants::Since(draw.between(0, ROUND));
            let wants = [
                Wants::Nothing,
                Wants::Now,
                Wants::Last,
                Wants::Oldest,
                Wants::Oldest,
                since,
            ];
            let (wants, on_full) = (draw.of(&wants), draw.of(&[OnFull::Pause, OnFull::Lag]));
            this.add_reader(draw, node, wants, on_full);
            let at = (
                draw.of(&[0, this.rounds - 1]),
                draw.time(0, ROUND).as_millis() as u64,
            );
            this.acts.push(vec![(at, Op::StartReader(reader))]);
        }
        for round in 0..this.rounds {
            this.add_round(draw, round);
        }
        if draw.once_in(6) {
            let station = draw.below(this.stations.len());
            let mut moments = [(); 2].map(|()| (draw.below(this.rounds), draw.between(0, ROUND)));
            moments.sort_unstable();
            let ops = [Op::Backup(station), Op::Restore(station)];
            this.acts.push(moments.into_iter().zip(ops).collect());
        }
        this
    }

    fn add_node(&mut self, draw: &mut Draw, batches: &[Batches]) -> usize {
        let (all, first) = (self.stations.len(), draw.below(self.stations.len()));
        let count = draw.of(&[1, 1, 2, 3]).min(all);
        self.nodes.push(NodePlan {
            stations: (0..count).map(|next| (first + next) % all).collect(),
            replication: 1 + draw.below(count.min(2)),
            batches: draw.of(batches),
        });
        self.nodes.len() - 1
    }

    fn add_reader(&mut self, draw: &mut Draw, node: usize, wants: Wants, on_full: OnFull) {
        let (capacity, item_ms) = match on_full {
            OnFull::Pause => (draw.of(&[1, 2, 8, 64]), draw.of(&[0, 3, 30, 150])),
            _ => (1024, 0),
        };
        let all = self.topics.count();
        self.readers.push(ReaderPlan {
            node,
            filter: (draw.below(2 * usize::from(all)) as u8).min(all),
            wants,
            on_full,
            capacity,
            item_ms,
        });
    }

    fn add_burst(&mut self, draw: &mut Draw, (round, at): When) {
        let op = Op::Publish {
            node: draw.below(self.publishers),
            topic: draw.below(self.topics.count().into()) as u8,
            count: draw.of(&[1, 1, 2, 6]),
        };
        let every = draw.of(&[1, 30, 400]);
        let times = (0..draw.between(1, 6)).map(|step| ((round, at + step * every), op));
        self.acts.push(times.collect());
    }

    fn add_condition(&mut self, pair: Pair, condition: Condition, from: When, to: When) {
        let ops = [(from, condition), (to, Condition::Normal)];
        self.acts.push(
            ops.map(|(at, condition)| (at, Op::Set(pair, condition)))
                .into(),
        );
    }

    fn add_link_fault(&mut self, draw: &mut Draw, pair: Pair, from: When, to: When) {
        if draw.once_in(3) {
            let pair = draw.of(&[pair, [pair[1], pair[0]]]);
            return self
                .acts
                .push(vec![(from, Op::Cut(pair, draw.time(0, 2000)))]);
        }
        let condition = draw.of(&[Condition::Frozen, Condition::Unreachable, Condition::Slow]);
        self.add_condition(pair, condition, from, to);
    }

    fn add_round(&mut self, draw: &mut Draw, round: usize) {
        for _ in 0..1 + draw.below(4) {
            let at = draw.between(0, ROUND);
            self.add_burst(draw, (round, at));
        }
        for _ in 0..draw.below(5) {
            self.add_fault(draw, round);
        }
        if draw.once_in(4) {
            let (station, back) = (draw.below(self.stations.len()), draw.between(0, ROUND));
            self.acts.push(vec![
                ((round, SETTLED), Op::PowerCut(station, false)),
                ((round + 1, back), Op::Restart(station)),
            ]);
        }
        if draw.once_in(4) {
            let op = Op::RestartPublisher(draw.below(self.publishers));
            self.acts.push(vec![((round, SETTLED), op)]);
        }
        if draw.once_in(2) {
            let time = ms(draw.of(&[MINUTE, 3 * MINUTE, 20 * MINUTE, 300 * MINUTE, 3 * DAY]));
            self.acts
                .push(vec![((round, SETTLED), Op::Pass(time, draw.once_in(3)))]);
        }
    }

    fn add_fault(&mut self, draw: &mut Draw, round: usize) {
        let (at, longest) = (draw.between(0, ROUND), draw.of(&[1000, 5000, 5000, 40_000]));
        let (from, soon) = ((round, at), (round, at + draw.between(1, longest)));
        let next_round = (round + 1, draw.between(0, ROUND));
        let later = draw.of(&[soon, next_round]);
        let (station, reader) = (
            draw.below(self.stations.len()),
            draw.below(self.readers.len()),
        );
        let (begin, end, to) = match draw.below(10) {
            0 | 1 => (
                Op::PowerCut(station, draw.once_in(2)),
                Op::Restart(station),
                soon,
            ),
            2 => (Op::Drain(station), Op::Restart(station), soon),
            3 => (
                Op::DiskFull(station, true),
                Op::DiskFull(station, false),
                soon,
            ),
            4 | 5 => {
                let saved = (round, at.saturating_sub(draw.of(&[0, 20, 1000])));
                return self.acts.push(vec![
                    (saved, Op::Checkpoint(reader)),
                    (from, Op::KillReader(reader)),
                    (later, Op::StartReader(reader)),
                ]);
            }
            6 => {
                let host = self.host(self.readers[reader].node);
                (Op::Suspend(host, draw.once_in(2)), Op::Wake(host), later)
            }
            7 | 8 if self.stations.len() > 1 => {
                let peer = (station + 1) % self.stations.len();
                return self.add_link_fault(draw, [station, peer], from, later);
            }
            _ => {
                let node = draw.below(self.nodes.len());
                let pair = [draw.of(&self.nodes[node].stations), self.host(node)];
                let to = if node < self.publishers { soon } else { later };
                return self.add_link_fault(draw, pair, from, to);
            }
        };
        self.acts.push(vec![(from, begin), (to, end)]);
    }
}
