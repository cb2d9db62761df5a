//! Generates the hosts and the acts of a run.
//!
//! A run has rounds. A round ends when the publishers have all their outcomes, and minutes or days
//! may pass before the next. Only a fault that does not stop a publisher lasts into the next round.

use tidings::store::Retention;
use tidings::{Batches, OnFull};

use crate::foreign::with_defaults;
use crate::generate::{Draw, ms, rng};
use crate::plan::Topics;
use crate::world::scenario::{
    Condition, DiskOp, Leaving, NodePlan, Op, Pair, Queue, ReaderPlan, SETTLED, Scenario,
    StationPlan, Storage, Wants,
};

const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;
/// The milliseconds of a round in which acts begin.
const ROUND: u64 = 6000;

/// A round, and the milliseconds since its start.
type Moment = (usize, u64);

impl Scenario {
    fn draw_resenders(seed: u64, draw: &mut Draw) -> Self {
        let mut this = Self::new(seed, Topics::new(1 + draw.below(3)), Storage::Memory);
        this.named = draw.once_in(2);
        this.publishers = 1 + draw.below(2);
        this.delays = (0..8).map(|_| ms(draw.of(&[0, 1, 5, 20]))).collect();
        this.resend_for = Some(ms(10 * MINUTE));
        // No fault begins in the last round.
        this.rounds = 2;
        this
    }

    /// One station that stays up, readers that pause, and short faults of the links.
    pub(super) fn draw_resending(seed: u64) -> Self {
        let draw = &mut Draw(rng(seed, "resending"));
        let mut this = Self::draw_resenders(seed, draw);
        let ring_items = draw.of(&[2, 4, 16, 4096, 4096]);
        this.stations.push(station(ring_items, 4 << 20));
        for _ in 0..this.publishers {
            this.add_node(draw, &[Batches::Off]);
        }
        for reader in 0..1 + draw.below(3) {
            let node = match reader == 0 && draw.once_in(3) {
                true => 0,
                false => this.add_node(draw, &[Batches::Off]),
            };
            this.add_reader(draw, node, Wants::Now, OnFull::Pause);
            this.add([((0, 0), Op::StartReader(reader))]);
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
                this.add_condition(pair, Condition::Partitioned, (0, at), end);
            } else {
                this.add_link_fault(draw, pair, (0, at), end);
            }
        }
        this
    }

    /// Stations that keep the realm, readers of history, and faults of every part.
    pub(super) fn draw_kept(seed: u64) -> Self {
        let draw = &mut Draw(rng(seed, "kept"));
        let mut this = Self::draw_resenders(seed, draw);
        this.forgets = draw.once_in(6);
        let age = match this.forgets {
            true => draw.of(&[3000, 20_000, 5 * MINUTE, 60 * MINUTE]),
            false => 30 * DAY,
        };
        this.storage = Storage::Kept(with_defaults!(Retention { age: ms(age) }));
        for _ in 0..draw.of(&[1, 1, 2, 2, 3]) {
            let plan = station(draw.of(&[4, 512]), draw.of(&[8 << 10, 32 << 10, 4 << 20]));
            this.stations.push(StationPlan {
                store_ms: draw.of(&[0, 2, 20, 150]),
                store_work: draw.of(&[3, 20, 1000]),
                ..plan
            });
        }
        let rounds = 1 + draw.below(3);
        this.rounds = rounds + 1;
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
                draw.of(&[0, rounds - 1]),
                draw.time(0, ROUND).as_millis() as u64,
            );
            this.add([(at, Op::StartReader(reader))]);
        }
        for round in 0..rounds {
            this.add_round(draw, round);
        }
        if draw.once_in(6) {
            let station = draw.below(this.stations.len());
            let mut moments = [(); 2].map(|()| (draw.below(rounds), draw.between(0, ROUND)));
            moments.sort_unstable();
            let ops = [DiskOp::BackUp, DiskOp::Restore].map(|op| Op::Disk(station, op));
            this.add(moments.into_iter().zip(ops));
        }
        this.add_changes(&mut Draw(rng(seed, "kept changes")), rounds);
        this
    }

    /// Adds members, readers that stall, a restored publisher and a retired station.
    fn add_changes(&mut self, draw: &mut Draw, rounds: usize) {
        self.has_members = draw.once_in(4);
        for _ in 0..draw.of(&[0, 0, 1, 3]) {
            let time = ms(draw.of(&[300, 2500, 12_000, 70_000]));
            let op = Op::StallReader(draw.below(self.readers.len()), time);
            self.add([((draw.below(rounds), draw.between(0, ROUND)), op)]);
        }
        if rounds > 1 && draw.once_in(4) {
            let op = Op::RestorePublisher(draw.below(self.publishers));
            self.add([((draw.below(rounds - 1), SETTLED), op)]);
        }
        let (station, reader) = (
            draw.below(self.stations.len()),
            draw.below(self.readers.len()),
        );
        let has_other = |reader: &ReaderPlan| self.nodes[reader.node].stations != [station];
        if self.readers.iter().all(has_other) && draw.once_in(2) {
            let leaving = draw.of(&[Leaving::Runs, Leaving::HasDrained, Leaving::HasCrashed]);
            // An orderly retirement waits until the links have recovered.
            let at = match leaving {
                Leaving::HasCrashed => draw.between(0, ROUND),
                _ => 2 * MINUTE,
            };
            self.add([((rounds, at), Op::Retire(station, leaving))]);
            let replay = [Op::ResetReader(reader), Op::StartReader(reader)];
            self.add(replay.map(|op| ((rounds, at + 20_000), op)));
        }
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
        // A reader that pauses always asks for history.
        let wants = match (wants, on_full) {
            (Wants::Nothing, OnFull::Pause) => Wants::Now,
            _ => wants,
        };
        let all = self.topics.count();
        self.readers.push(ReaderPlan {
            node,
            filter: (draw.below(2 * usize::from(all)) as u8).min(all),
            wants,
            queue: Some(Queue {
                on_full,
                capacity,
                item_time: ms(item_ms),
            }),
        });
    }

    fn add_burst(&mut self, draw: &mut Draw, (round, at): Moment) {
        let op = Op::Burst {
            node: draw.below(self.publishers),
            topic: draw.below(self.topics.count().into()) as u8,
            count: draw.of(&[1, 1, 2, 6]),
        };
        let every = draw.of(&[1, 30, 400]);
        let times = (0..draw.between(1, 6)).map(|step| ((round, at + step * every), op));
        self.add(times);
    }

    fn add_condition(&mut self, pair: Pair, condition: Condition, from: Moment, to: Moment) {
        let ops = [(from, condition), (to, Condition::Normal)];
        self.add(ops.map(|(at, condition)| (at, Op::Set(pair, condition))));
    }

    fn add_link_fault(&mut self, draw: &mut Draw, pair: Pair, from: Moment, to: Moment) {
        if draw.once_in(3) {
            let pair = draw.of(&[pair, [pair[1], pair[0]]]);
            return self.add([(from, Op::Cut(pair, draw.time(0, 2000)))]);
        }
        let condition = draw.of(&[
            Condition::Partitioned,
            Condition::Unreachable,
            Condition::Slow,
        ]);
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
            self.add([
                ((round, SETTLED), Op::Crash(station, false)),
                ((round + 1, back), Op::Restart(station)),
            ]);
        }
        if draw.once_in(4) {
            let op = Op::RestartPublisher(draw.below(self.publishers));
            self.add([((round, SETTLED), op)]);
        }
        if draw.once_in(2) {
            let time = ms(draw.of(&[MINUTE, 3 * MINUTE, 20 * MINUTE, 300 * MINUTE, 3 * DAY]));
            self.add([((round, SETTLED), Op::Pass(time, draw.once_in(3)))]);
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
                Op::Crash(station, draw.once_in(2)),
                Op::Restart(station),
                soon,
            ),
            2 => (Op::Drain(station), Op::Restart(station), soon),
            3 => (
                Op::Disk(station, DiskOp::Full(true)),
                Op::Disk(station, DiskOp::Full(false)),
                soon,
            ),
            4 | 5 => {
                let saved = (round, at.saturating_sub(draw.of(&[0, 20, 1000])));
                return self.add([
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
        self.add([(from, begin), (to, end)]);
    }
}

/// `ring_bytes` also sizes the commits, the tail and the pages of a kept realm.
fn station(ring_items: usize, ring_bytes: usize) -> StationPlan {
    let mut plan = StationPlan::default();
    let limits = &mut plan.limits;
    (limits.peers, limits.topics, limits.publication_bytes) = (4, 16, 1024);
    (limits.ring_items, limits.ring_bytes) = (ring_items, ring_bytes);
    plan
}
