//! Plays random, overlapping faults against a running publisher, subscriber and their servers, to
//! find the combinations that no fixed script covers.
//!
//! A fault kills, stops or suspends a process, freezes a connection, or cuts a server off from the
//! others. A seed fixes the faults and their times. The processes still race, so two runs can
//! differ.

use std::thread::sleep;
use std::time::{Duration, Instant};

use tidings::{Rng, Seed};

use crate::party::Signal;
use crate::pipeline::Pipeline;
use crate::relay::{Frozen, Gate, Relay};

/// The lines that the publisher sends in a second.
const RATE: u32 = 100;
/// The shortest and the longest fault, in milliseconds.
const LENGTHS: (u64, u64) = (300, 7000);

/// The servers in which the stations keep their publications.
pub trait Backbone {
    /// The relay through which a station reaches them.
    fn link(&self, station: usize) -> &Relay;

    fn kill(&mut self, server: usize);

    fn restart(&mut self, server: usize);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    Station(usize),
    Publisher,
    Subscriber,
    PublisherLink(usize),
    SubscriberLink(usize),
    /// The links from a station to its peers or to the backbone.
    Partition(usize),
    /// One server of the backbone. The others stay up meanwhile.
    Backbone,
}

#[derive(Clone, Copy, Debug)]
struct Fault {
    target: Target,
    /// When the fault begins and ends, in milliseconds.
    times: [u64; 2],
    /// What a process gets.
    signal: Signal,
    /// What a link holds back.
    frozen: Frozen,
    /// Whether a frozen link ends in a reset.
    resets: bool,
    /// The server of the backbone that is killed.
    server: usize,
}

/// The faults of one run.
pub struct Schedule {
    faults: Vec<Fault>,
    seconds: u64,
}

impl Schedule {
    /// Draws about one fault for every two seconds. Each target has at most one at a time.
    pub fn draw(seed: u64, seconds: u64, pipeline: &Pipeline, has_backbone: bool) -> Self {
        let rng = &mut Seed::new([0; 32]).fork(&format!("mixed faults {seed}"));
        let stations = 0..pipeline.servers.len();
        let [publisher, subscriber] = pipeline.layout.known();
        let mut targets = vec![Target::Publisher, Target::Subscriber];
        targets.extend(stations.clone().map(Target::Station));
        targets.extend(publisher.map(Target::PublisherLink));
        targets.extend(subscriber.map(Target::SubscriberLink));
        if stations.len() > 1 {
            targets.extend(stations.clone().map(Target::Partition));
        }
        targets.extend(has_backbone.then_some(Target::Backbone));
        let mut faults: Vec<Fault> = Vec::new();
        for _ in 0..2 + seconds / 2 {
            let from = rng.below(1000 * seconds);
            let fault = Fault {
                target: pick(rng, &targets),
                times: [from, from + rng.between(LENGTHS.0, LENGTHS.1)],
                signal: pick(rng, &[Signal::KILL, Signal::TERM, Signal::STOP]),
                frozen: pick(rng, &[Frozen::Both, Frozen::Both, Frozen::Answers]),
                resets: pick(rng, &[false, true]),
                server: rng.below(stations.len() as u64) as usize,
            };
            if !faults.iter().any(|other| other.collides_with(&fault)) {
                faults.push(fault);
            }
        }
        Self { faults, seconds }
    }

    /// Whether the subscriber is killed, which lets it repeat lines.
    pub fn kills_subscriber(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| fault.target == Target::Subscriber && fault.signal == Signal::KILL)
    }

    /// Publishes lines and plays the faults. All of them have ended when this returns.
    pub fn play(&self, pipeline: &mut Pipeline, mut backbone: Option<&mut dyn Backbone>) {
        let mut steps = Vec::new();
        for fault in &self.faults {
            steps.extend([
                (fault.times[0], true, fault),
                (fault.times[1], false, fault),
            ]);
        }
        steps.sort_by_key(|(at, ..)| *at);
        pipeline.start_publisher(Some(RATE));
        pipeline.feed(0..u64::from(RATE) * self.seconds);
        pipeline.output.wait_for(0);
        let started = Instant::now();
        for (at, begins, fault) in steps {
            sleep(Duration::from_millis(at).saturating_sub(started.elapsed()));
            if begins {
                let arrived = pipeline.output.received().distinct.len();
                println!("after {arrived} lines: {fault:?}");
            }
            fault.apply(begins, pipeline, &mut backbone);
        }
    }
}

impl Fault {
    fn collides_with(&self, other: &Self) -> bool {
        let ([from, to], [other_from, other_to]) = (self.times, other.times);
        self.target == other.target && from <= other_to && other_from <= to
    }

    /// Begins or ends the fault.
    fn apply(
        &self,
        begins: bool,
        pipeline: &mut Pipeline,
        backbone: &mut Option<&mut dyn Backbone>,
    ) {
        let pause = if begins { Signal::STOP } else { Signal::CONT };
        let pauses = self.signal == Signal::STOP;
        match (self.target, backbone) {
            // A publisher's queue ends with its process, so it is only paused.
            (Target::Publisher, _) => pipeline.publisher.signal(pause),
            (Target::Subscriber, _) if pauses => pipeline.subscriber.signal(pause),
            (Target::Subscriber, _) if begins => pipeline.stop_subscriber(self.signal),
            (Target::Subscriber, _) => pipeline.start_subscriber(),
            (Target::Station(index), _) if pauses => pipeline.servers[index].signal(pause),
            (Target::Station(index), _) if begins => pipeline.servers[index].signal(self.signal),
            (Target::Station(index), _) => {
                pipeline.servers[index].wait();
                pipeline.spawn_server(index);
            }
            (Target::PublisherLink(index), _) => {
                self.block(begins, [&pipeline.publisher_link.gates[index]]);
            }
            (Target::SubscriberLink(index), _) => {
                self.block(begins, [&pipeline.subscriber_link.gates[index]]);
            }
            (Target::Partition(index), None) => self.block(begins, pipeline.peer_gates(index)),
            (Target::Partition(index), Some(backbone)) => {
                self.block(begins, &backbone.link(index).gates);
            }
            (Target::Backbone, Some(backbone)) if begins => backbone.kill(self.server),
            (Target::Backbone, Some(backbone)) => backbone.restart(self.server),
            (Target::Backbone, None) => panic!("the schedule was drawn for a backbone"),
        }
    }

    fn block<'a>(&self, begins: bool, gates: impl IntoIterator<Item = &'a Gate>) {
        for gate in gates {
            match (begins, self.resets) {
                (true, _) => gate.freeze(self.frozen),
                (false, true) => gate.reset(),
                (false, false) => gate.freeze(Frozen::Neither),
            }
        }
    }
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}
