//! Generates the actors of a run, and what each of them does in each round.

use alloc::vec;
use alloc::vec::Vec;

use tidings::store::Retention;
use tidings::{Batches, Duration, OnFull};

use crate::foreign::with_defaults;
use crate::generate::{Draw, ms, rng};
use crate::plan::Topics;
use crate::world::scenario::{
    DiskOp, NodePlan, Op, Queue, ReaderPlan, SETTLED, Scenario, SignAgain, StationPlan, Storage,
    Wants,
};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// The milliseconds of a round in which acts begin.
const ROUND: u64 = 3000;
/// The milliseconds that a new process needs to connect, and again to get its answers.
const CONNECT: u64 = 150;
/// The times between two rounds. A lane rests after 10 minutes, and a fact expires after 15.
const PAUSES: [u64; 10] = [
    0,
    4 * MINUTE,
    6 * MINUTE,
    11 * MINUTE,
    16 * MINUTE,
    20 * MINUTE,
    2 * HOUR,
    DAY,
    3 * DAY,
    9 * DAY,
];
/// The keys of the publishers. The first ones last, and each of the others serves one run.
const KEYS: usize = 48;
const LASTING_KEYS: usize = 6;

/// A key, and how much its processes reserve in its epoch file.
#[derive(Clone, Copy)]
struct Key {
    index: usize,
    reserves: Duration,
}

struct Builder {
    draw: Draw,
    scenario: Scenario,
    /// The time after each round, in milliseconds.
    pauses: Vec<u64>,
    lasting: Vec<Key>,
    keyless_runs: usize,
}

impl Scenario {
    /// The readers that are down after the last round start then.
    pub(super) fn draw_weeks(seed: u64) -> Self {
        let mut builder = Builder::new(seed);
        builder.add_publishers();
        for _ in 0..2 + builder.draw.below(3) {
            builder.add_reader();
        }
        builder.add_pauses();
        builder.finish()
    }
}

impl Builder {
    fn new(seed: u64) -> Self {
        let mut draw = Draw(rng(seed, "weeks"));
        let forgets = draw.once_in(8);
        let retention = with_defaults!(Retention {
            age: if forgets { ms(2 * DAY) } else { Duration::MAX },
        });
        let topics = Topics::new(1 + draw.below(3));
        let mut scenario = Scenario::new(seed, topics, Storage::Kept(retention));
        scenario.forgets = forgets;
        scenario.resend_for = Some(ms(10 * MINUTE));
        scenario.rounds = 3 + draw.below(7);
        scenario.spare_keys = KEYS;
        let mut station = StationPlan {
            store_ms: draw.of(&[0, 2]),
            store_work: draw.of(&[20, 1000]),
            ..StationPlan::default()
        };
        station.limits.links = 64;
        scenario.stations.push(station);
        if draw.once_in(4) {
            let limits = &mut scenario.client_limits;
            limits.lanes = draw.of(&[2, 4, 64]);
            limits.resting_lanes = draw.of(&[1, 3, 8, 20]);
            limits.lane_epochs = draw.of(&[2, 3, 64]);
        }
        Self {
            pauses: (0..scenario.rounds).map(|_| draw.of(&PAUSES)).collect(),
            draw,
            scenario,
            lasting: Vec::new(),
            keyless_runs: 0,
        }
    }

    /// Puts the keys behind those of the nodes, whose number is known only now.
    fn finish(mut self) -> Scenario {
        let nodes = self.scenario.nodes.len();
        for (_, op) in self.scenario.acts.iter_mut().flatten() {
            if let Op::Launch { key, .. } | Op::AdvanceEpoch(key, _) = op {
                *key += nodes;
            }
        }
        self.scenario.delays = (0..=nodes).map(|_| ms(self.draw.of(&[0, 1, 5]))).collect();
        self.scenario
    }

    fn add_node(&mut self) -> usize {
        self.scenario.nodes.push(NodePlan {
            stations: vec![0],
            replication: 1,
            batches: self.draw.of(&[Batches::Sign, Batches::Accept]),
        });
        self.scenario.nodes.len() - 1
    }

    fn add_publishers(&mut self) {
        for _ in 0..1 + self.draw.below(3) {
            self.add_processes(1);
        }
        if self.draw.once_in(3) {
            let workers = self.draw.of(&[2, 4, 4, 4, 9, 32]);
            self.add_processes(workers);
        }
        if self.draw.once_in(3) {
            // The job may share the key of processes that keep running.
            let key = match self.draw.once_in(3) {
                true => self.draw.of(&self.lasting),
                false => self.add_key(),
            };
            self.add_cron_job(Some(key));
        }
        if self.draw.once_in(3) {
            self.add_cron_job(None);
        }
        if self.draw.once_in(3) {
            self.add_repeats();
        }
        self.scenario.publishers = self.scenario.nodes.len();
    }

    /// Some keys reserve 10 s for each process, so they leave epochs ahead of the clock.
    fn add_key(&mut self) -> Key {
        let key = Key {
            index: self.lasting.len(),
            reserves: ms(self.draw.of(&[1, 1, 10_000])),
        };
        if self.draw.once_in(4) {
            let ahead = self.draw.of(&[6 * MINUTE, 620_000, 620_000, HOUR, 2 * DAY]);
            let at = (self.early_round(), 0);
            let op = Op::AdvanceEpoch(key.index, ms(ahead));
            self.scenario.add([(at, op)]);
        }
        self.lasting.push(key);
        key
    }

    /// Processes on one key that run for many rounds, and are quiet in some: a sensor, or the
    /// workers of a web server.
    fn add_processes(&mut self, count: usize) {
        let (key, first) = (self.add_key(), self.early_round());
        let (topic, has_topics) = (self.topic(), self.draw.once_in(4));
        let last = match count {
            0..=4 => self.scenario.rounds,
            _ => self.scenario.rounds.min(first + 3),
        };
        for _ in 0..count {
            let node = self.add_node();
            for round in first..last {
                if round == first || self.draw.once_in(10) {
                    self.scenario.add([((round, 0), launch(node, key))]);
                }
                for _ in 0..self.draw.below(3) {
                    let topic = if has_topics { self.topic() } else { topic };
                    let count = if count > 4 { 1 } else { self.burst() };
                    let at = self.moment(round);
                    self.scenario.add([(at, Op::Burst { node, topic, count })]);
                }
            }
            self.scenario.add([((last - 1, SETTLED), Op::Exit(node))]);
        }
    }

    /// Short runs, one after the other. Without a key, each run draws its own.
    fn add_cron_job(&mut self, key: Option<Key>) {
        let (node, topic, busy_round) = (self.add_node(), self.topic(), self.round());
        for round in 0..self.scenario.rounds {
            let runs = match round == busy_round && self.draw.once_in(4) {
                true => self.draw.of(&[20, 70]),
                false => self.draw.below(3) as u64,
            };
            let start = self.moment(round).1;
            for at in (0..runs).map(|run| start + run * 3 * CONNECT) {
                let Some(key) = key.or_else(|| self.fresh_key()) else {
                    return;
                };
                let count = if runs > 2 { 1 } else { self.burst() };
                self.add_run(round, at, node, key, Op::Burst { node, topic, count });
            }
        }
    }

    fn fresh_key(&mut self) -> Option<Key> {
        let index = LASTING_KEYS + self.keyless_runs;
        self.keyless_runs += 1;
        let reserves = Duration::ZERO;
        (index < KEYS).then_some(Key { index, reserves })
    }

    /// Restored keys that sign other payloads under used numbers, and outboxes that sign twins.
    fn add_repeats(&mut self) {
        let node = self.add_node();
        let kinds = self.draw.of(&[[true; 2], [false; 2], [true, false]]);
        for round in 0..self.scenario.rounds {
            if self.draw.once_in(2) {
                let plan = SignAgain {
                    node,
                    pick: self.draw.below(1000),
                    count: self.draw.of(&[1, 1, 3, 20]),
                    is_twin: self.draw.of(&kinds),
                };
                let (key, at) = (self.draw.of(&self.lasting), self.moment(round).1);
                self.add_run(round, at, node, key, Op::SignAgain(plan));
            }
        }
    }

    fn add_run(&mut self, round: usize, at: u64, node: usize, key: Key, work: Op) {
        let times = [0, 1, 2].map(|step| (round, at + step * CONNECT));
        let ops = [launch(node, key), work, Op::Exit(node)];
        self.scenario.add(times.into_iter().zip(ops));
    }

    /// A reader that may stop and return. The world lets half of those with history use `read`.
    fn add_reader(&mut self) {
        let (node, reader) = (self.add_node(), self.scenario.readers.len());
        // A reader that starts after the last round sees the whole run as history.
        let first = match self.draw.once_in(4) {
            true => self.scenario.rounds,
            false => self.early_round(),
        };
        let round = self.draw.below(first + 1);
        let since = self.pauses[..round].iter().sum::<u64>() + self.draw.between(0, 4 * ROUND);
        let (oldest, since) = (Wants::Oldest, Wants::Since(since));
        let starts = [Wants::Now, Wants::Now, Wants::Last, oldest, oldest, since];
        let plan = ReaderPlan {
            node,
            filter: self.draw.of(&[0, u8::MAX, u8::MAX]).min(self.topics()),
            wants: self.draw.of(&starts),
            queue: Some(Queue {
                on_full: OnFull::Pause,
                capacity: self.draw.of(&[4, 1024, 1024]),
                item_time: ms(self.draw.of(&[0, 0, 1])),
            }),
        };
        self.scenario.readers.push(plan);
        let (mut is_running, stops) = (false, !self.draw.once_in(3));
        for round in first..self.scenario.rounds {
            let at = self.moment(round);
            if !is_running && (round == first || self.draw.once_in(2)) {
                self.scenario.add([(at, Op::StartReader(reader))]);
                is_running = true;
            }
            if is_running && stops && self.draw.once_in(2) {
                self.add_stop(reader, round, at.1);
                is_running = false;
            }
        }
    }

    /// A reader saves its position and stops. Sometimes it reads on in between.
    fn add_stop(&mut self, reader: usize, round: usize, from: u64) {
        let saved = from + self.draw.between(1, ROUND);
        let killed = saved + self.draw.of(&[0, 0, 0, 500]);
        self.scenario.add([
            ((round, saved), Op::Checkpoint(reader)),
            ((round, killed), Op::KillReader(reader)),
        ]);
    }

    /// Lets the time between the rounds pass, and rolls the log back before some of them.
    fn add_pauses(&mut self) {
        let rolls_back = !self.scenario.forgets && self.draw.once_in(2);
        let mut backup = None;
        for round in 0..self.scenario.rounds {
            let end = (round, SETTLED);
            if rolls_back && backup.is_none() && self.draw.once_in(2) {
                backup = Some((round, self.draw.of(&[0, ROUND / 3, ROUND / 2])));
            }
            if let Some(backup) = backup.take_if(|_| !self.draw.once_in(3)) {
                let [back_up, restore] =
                    [DiskOp::BackUp, DiskOp::Restore].map(|op| Op::Disk(0, op));
                self.scenario.add([(backup, back_up), (end, restore)]);
            }
            // The readers finish first. Afterwards, a sweep can need the result of an earlier one.
            let pause = ms(self.pauses[round]);
            let passes = match pause <= ms(20 * MINUTE) && self.draw.once_in(100) {
                true => Op::Wait(pause),
                false => Op::Pass(pause, false),
            };
            let sweeps = Op::Wait(ms(self.draw.of(&[0, 2000, 32_000, 62_000])));
            let ops = [Op::Wait(super::check::NOTICE_DELAY), passes, sweeps];
            self.scenario.add(ops.map(|op| (end, op)));
        }
    }

    fn round(&mut self) -> usize {
        self.draw.below(self.scenario.rounds)
    }

    fn early_round(&mut self) -> usize {
        self.round().min(self.round()) * self.draw.below(2)
    }

    fn moment(&mut self, round: usize) -> (usize, u64) {
        (round, self.draw.between(CONNECT, ROUND))
    }

    fn topics(&self) -> u8 {
        self.scenario.topics.count()
    }

    fn topic(&mut self) -> u8 {
        self.draw.below(self.topics().into()) as u8
    }

    fn burst(&mut self) -> u8 {
        self.draw.of(&[1, 1, 2, 5])
    }
}

fn launch(node: usize, Key { index, reserves }: Key) -> Op {
    Op::Launch {
        node,
        key: index,
        reserves,
    }
}
