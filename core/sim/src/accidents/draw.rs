//! Generates the hosts and the acts of a run.
//!
//! The clocks of all hosts jump together, as on one machine. They do so between two rounds, when
//! the publishers have all their outcomes, and are right in the first round and after the last.

use alloc::vec;

use tidings::Batches;
use tidings::store::Retention;

use super::AGE;
use crate::foreign::with_defaults;
use crate::generate::{Draw, ms, rng};
use crate::plan::Topics;
use crate::world::scenario::{
    DiskOp, NodePlan, Op, ReaderPlan, SETTLED, Scenario, StationPlan, Storage, Wants,
};

/// The milliseconds of a round in which acts begin.
const ROUND: u64 = 6000;
/// The sizes of a jump, in minutes.
const JUMPS: [i64; 3] = [2, 60, 40 * 24 * 60];

impl Scenario {
    /// The last reader has no act. It starts when the faults are over.
    pub(super) fn draw_accidents(seed: u64) -> Self {
        let draw = &mut Draw(rng(seed, "accidents"));
        let retention = with_defaults!(Retention { age: AGE });
        let mut this = Self::new(seed, Topics::new(2), Storage::Kept(retention));
        this.delays = (0..8).map(|_| ms(draw.of(&[0, 1, 20]))).collect();
        this.resend_for = Some(ms(600_000));
        this.rounds = 2 + draw.below(3);
        for _ in 0..draw.of(&[1, 1, 1, 2]) {
            let mut plan = StationPlan {
                store_ms: draw.of(&[0, 2, 150]),
                store_work: draw.of(&[3, 1000]),
                ..StationPlan::default()
            };
            // A short tail sends the readers to the disk.
            (plan.limits.ring_bytes, plan.limits.publication_bytes) = (8 << 10, 1024);
            this.stations.push(plan);
        }
        this.publishers = 1 + draw.below(2);
        for node in 0..this.publishers + 1 + draw.below(3) {
            this.nodes.push(NodePlan {
                stations: vec![draw.below(this.stations.len())],
                replication: 1,
                batches: draw.of(&[Batches::Sign, Batches::Accept]),
            });
            this.readers
                .extend((node >= this.publishers).then_some(ReaderPlan {
                    node,
                    filter: draw.of(&[0, this.topics.count()]),
                    wants: Wants::Oldest,
                    queue: None,
                }));
        }
        for reader in 0..this.readers.len() - 1 {
            let at = (draw.below(this.rounds), draw.between(1, ROUND));
            this.add([(at, Op::StartReader(reader))]);
        }
        for round in 0..this.rounds {
            this.add_traffic(draw, round);
            (0..draw.below(4)).for_each(|_| this.add_outage(draw, round));
        }
        // The checker cannot tell which copies of a peer these faults would cost.
        if this.stations.len() == 1 {
            (0..draw.of(&[0, 0, 1, 3])).for_each(|_| this.add_damage(draw));
            (0..draw.of(&[0, 1, 1, 2])).for_each(|_| this.add_jump(draw));
        }
        this
    }

    fn add_traffic(&mut self, draw: &mut Draw, round: usize) {
        for _ in 0..1 + draw.below(5) {
            let op = Op::Burst {
                node: draw.below(self.publishers),
                topic: draw.below(self.topics.count().into()) as u8,
                count: draw.of(&[1, 3, 12]),
            };
            self.add([((round, draw.between(1, ROUND)), op)]);
        }
    }

    /// The longest ones outlast the minute for which a station lets a reader wait.
    fn add_outage(&mut self, draw: &mut Draw, round: usize) {
        let (station, from) = (draw.below(self.stations.len()), draw.between(1, ROUND));
        let longest = draw.of(&[1000, 5000, 30_000, 100_000]);
        let failing = [true, false].map(|is_on| Op::Disk(station, DiskOp::Failing(is_on)));
        let crash = [Op::Crash(station, draw.once_in(2)), Op::Restart(station)];
        let times = [from, from + draw.between(1, longest)].map(|at| (round, at));
        self.add(times.into_iter().zip(draw.of(&[failing, failing, crash])));
    }

    fn add_damage(&mut self, draw: &mut Draw) {
        let at = (draw.below(self.rounds), draw.between(1, ROUND));
        self.add([(at, Op::Disk(0, DiskOp::Damage(draw.between(1, 20))))]);
    }

    fn add_jump(&mut self, draw: &mut Draw) {
        let millis = draw.of(&JUMPS) * draw.of(&[60_000, -60_000]);
        let from = draw.below(self.rounds - 1);
        let to = from + 1 + draw.below(self.rounds - 1 - from);
        self.add([
            ((from, SETTLED), Op::Jump(millis)),
            ((to, SETTLED), Op::Jump(-millis)),
        ]);
    }
}
