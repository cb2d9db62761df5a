//! Generates the rounds of a run with an outbox. Every fault ends within its round.

use alloc::vec::Vec;

use tidings::store::Retention;
use tidings::{Batches, Duration, OnFull};

use crate::foreign::with_defaults;
use crate::generate::{Draw, ms, rng};
use crate::plan::Topics;
use crate::world::scenario::{
    Condition, DiskOp, NodePlan, Op, OutboxOp, Queue, ReaderPlan, SETTLED, Scenario, StationPlan,
    Storage, Wants,
};

const MINUTE: u64 = 60_000;
const YEAR: i64 = 365 * 24 * 60 * MINUTE as i64;
/// The milliseconds of a round in which acts begin.
const ROUND: u64 = 400;
/// The times between two rounds. A signature is sent for 10 minutes, and expires after 15.
const PAUSES: [u64; 7] = [
    0,
    0,
    4 * MINUTE,
    9 * MINUTE,
    12 * MINUTE,
    16 * MINUTE,
    4320 * MINUTE,
];
/// Errors of the publishers' clock that stations tolerate, and some that they refuse.
const CLOCK_ERRORS: [i64; 6] = [
    -56 * YEAR,
    -1_200_000,
    -200_000,
    200_000,
    480_000,
    73 * YEAR,
];

struct Builder {
    draw: Draw,
    scenario: Scenario,
}

impl Scenario {
    /// One power cut comes `steps` steps after its moment. It changes no other act.
    pub(super) fn draw_outbox(seed: u64, steps: u64) -> Self {
        Builder::new(seed).build(steps)
    }

    /// The same with tallies, and with further readers that begin at any moment.
    pub(crate) fn draw_tallies(seed: u64) -> Self {
        let mut builder = Builder::new(seed);
        builder.scenario.tally = Some(builder.draw.of(&[MINUTE, 15 * MINUTE]));
        builder.scenario.has_liars = seed % 2 == 1;
        let steps = builder.draw.between(0, 40);
        builder.build(steps)
    }
}

impl Builder {
    fn build(self, steps: u64) -> Scenario {
        let mut builder = self;
        let rounds = 2 + builder.draw.below(5);
        let swept = builder.draw.below(rounds);
        builder.add_readers(rounds);
        for round in 0..rounds {
            let cut = builder.draw.once_in(2).then(|| builder.draw.between(0, 40));
            builder.add_round(round, if round == swept { Some(steps) } else { cut });
        }
        if builder.scenario.tally.is_some() {
            builder.add_tallies(rounds);
        }
        let Self {
            mut draw,
            mut scenario,
        } = builder;
        let hosts = 0..scenario.stations.len() + scenario.nodes.len();
        scenario.delays = hosts.map(|_| ms(draw.of(&[0, 1, 5]))).collect();
        scenario
    }

    fn new(seed: u64) -> Self {
        let mut draw = Draw(rng(seed, "outbox"));
        let kept = Storage::Kept(with_defaults!(Retention { age: Duration::MAX }));
        let backbone = Storage::Backbone { history: true };
        let (storage, stations) = draw.of(&[(kept, 1), (kept, 1), (kept, 2), (backbone, 2)]);
        let mut scenario = Scenario::new(seed, Topics::new(1 + draw.below(3)), storage);
        scenario.resend_for = Some(ms(5 * MINUTE));
        scenario.client_limits.publish_window = draw.of(&[4, 256, 256]);
        // The stations of a backbone must agree on this.
        let batches = !draw.once_in(4);
        for _ in 0..stations {
            scenario.stations.push(StationPlan {
                batches,
                store_ms: draw.of(&[0, 2, 20]),
                store_work: 1000,
                ..StationPlan::default()
            });
        }
        let mut builder = Self { draw, scenario };
        builder.scenario.publishers = 1 + builder.draw.below(3);
        for _ in 0..builder.scenario.publishers {
            builder.add_node();
        }
        builder
    }

    fn add_node(&mut self) -> usize {
        self.scenario.nodes.push(NodePlan {
            stations: (0..self.scenario.stations.len()).collect(),
            replication: 2,
            batches: self
                .draw
                .of(&[Batches::Sign, Batches::Sign, Batches::Accept]),
        });
        self.scenario.nodes.len() - 1
    }

    /// One reader runs throughout, one stops and resumes, and one replays at the end.
    fn add_readers(&mut self, rounds: usize) {
        for _ in 0..3 {
            let plan = ReaderPlan {
                node: self.add_node(),
                filter: self.scenario.topics.count(),
                wants: Wants::Oldest,
                queue: Some(Queue {
                    on_full: OnFull::Pause,
                    capacity: 1024,
                    item_time: Duration::ZERO,
                }),
            };
            self.scenario.readers.push(plan);
        }
        self.scenario.add([((0, 0), Op::StartReader(0))]);
        for round in 0..rounds {
            let (start, stop) = (self.moment(round), (round, 2 * ROUND));
            let ops = [Op::StartReader(1), Op::Checkpoint(1), Op::KillReader(1)];
            self.scenario.add([start, stop, stop].into_iter().zip(ops));
        }
    }

    fn add_tallies(&mut self, rounds: usize) {
        for _ in 0..self.draw.below(4 * rounds) {
            let (round, closes) = (self.draw.below(rounds), self.draw.once_in(4));
            let at = self.moment(round);
            self.scenario
                .add([(at, Op::Outbox(OutboxOp::Tally(closes)))]);
        }
        let since = self.draw.between(1, ROUND);
        for wants in [Wants::Now, Wants::Last, Wants::Since(since)] {
            let (round, reader) = (self.draw.below(rounds), self.scenario.readers.len());
            let plan = ReaderPlan {
                node: self.add_node(),
                filter: self.draw.of(&[0, self.scenario.topics.count()]),
                wants,
                queue: Some(Queue {
                    on_full: OnFull::Pause,
                    capacity: self.draw.of(&[8, 1024]),
                    item_time: ms(self.draw.of(&[0, 0, 3])),
                }),
            };
            self.scenario.readers.push(plan);
            // A start in the future would give a gap.
            let begins = self.moment(round).max((0, since));
            let stops = (round, begins.1 + self.draw.between(20, 200));
            self.scenario.add([(begins, Op::StartReader(reader))]);
            if self.draw.once_in(2) {
                let killed = (round, stops.1 + self.draw.of(&[0, 30]));
                self.scenario.add([
                    (stops, Op::Checkpoint(reader)),
                    (killed, Op::KillReader(reader)),
                ]);
            }
        }
    }

    fn add_round(&mut self, round: usize, cut_after: Option<u64>) {
        // The power cut counts its steps from a moment at which there is work.
        let mut busy = (round, 0);
        for node in 0..self.scenario.publishers {
            if node == 0 || self.draw.once_in(2) {
                self.scenario
                    .add([((round, 0), Op::Outbox(OutboxOp::Open(node)))]);
            }
            for _ in 0..1 + self.draw.below(3) {
                let topic = self.draw.below(self.scenario.topics.count().into()) as u8;
                let (at, count) = (self.moment(round), self.draw.of(&[1, 1, 3, 20]));
                let mut ops = Vec::from([OutboxOp::Store { node, topic, count }]);
                ops.extend(self.draw.once_in(2).then_some(OutboxOp::Sync));
                self.scenario
                    .add(ops.into_iter().map(|op| (at, Op::Outbox(op))));
                busy = if node == 0 { at } else { busy };
            }
            if self.draw.once_in(3) {
                let killed = (round, busy.1 + self.draw.between(0, 30));
                self.scenario.add([(killed, Op::Exit(node))]);
            }
        }
        self.scenario
            .add([(busy, Op::Outbox(OutboxOp::CutPowerAfter(cut_after)))]);
        for _ in 0..self.draw.below(3) {
            self.add_fault(round, busy.1);
        }
        let (pause, end) = (ms(self.draw.of(&PAUSES)), (round, SETTLED));
        let ops = [
            Op::Wait(ms(self.draw.of(&[0, 5000]))),
            Op::Pass(pause, false),
        ];
        self.scenario.add(ops.map(|op| (end, op)));
    }

    /// Most faults begin while the facts that were stored at `busy` are under way.
    fn add_fault(&mut self, round: usize, busy: u64) {
        let station = self.draw.below(self.scenario.stations.len());
        let link = [station, self.scenario.host(0)];
        let set = |condition| [Op::Set(link, condition), Op::Set(link, Condition::Normal)];
        let is_alone = self.scenario.stations.len() == 1;
        let ops = match self.draw.below(7) {
            0 => set(Condition::OneWay),
            1 => set(Condition::Partitioned),
            2 if is_alone => [Op::Crash(0, self.draw.once_in(2)), Op::Restart(0)],
            3 if is_alone => [true, false].map(|is_full| Op::Disk(0, DiskOp::Full(is_full))),
            4 => [true, false].map(|fails| Op::Outbox(OutboxOp::Failing(fails))),
            5 if !self.has_jump(round) => {
                let error = self.draw.of(&CLOCK_ERRORS);
                [error, -error].map(|millis| Op::Outbox(OutboxOp::Jump(millis)))
            }
            _ => set(Condition::Unreachable),
        };
        let soon = busy + self.draw.between(0, 30);
        let begins = self.draw.of(&[0, soon, soon]);
        let lasts = self.draw.of(&[20, 1000, 1000, 20_000, 20_000, 6 * MINUTE]);
        let times = [(round, begins), (round, begins + lasts)];
        self.scenario.add(times.into_iter().zip(ops));
    }

    /// Two errors of the clock could add up to one that stations tolerate and readers do not.
    fn has_jump(&self, round: usize) -> bool {
        let mut ops = self.scenario.acts.iter().flatten();
        ops.any(|(when, op)| {
            matches!(op, Op::Outbox(OutboxOp::Jump(_))) && *when >= (round, 0).into()
        })
    }

    fn moment(&mut self, round: usize) -> (usize, u64) {
        (round, self.draw.between(1, ROUND))
    }
}
