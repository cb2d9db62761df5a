//! Goal 11: a station's fan-out, compared with cloning `Bytes` into queues.
//!
//! Publications arrive singly or, under load, 32 per read. All links are drained after each read.
//! The baselines use the same batch sizes.

use std::collections::VecDeque;
use std::hint::black_box;

use allocation_counter::measure;
use bytes::{Bytes, BytesMut};

use tidings::pump::{LinkIo, Machine};
use tidings::wire::{MAX_HEAD, Route, publish_head};
use tidings::{
    Action, Binding, Client, ClientConfig, Entropy, Intake, LinkEvent, LinkId, Ready, Seed,
    Sources, Station, StationRef, Subscribe,
};
use tokio::sync::broadcast;

use crate::fixtures::{Facts, Keys, TOPIC, after, after_millis, realm};
use crate::harness::{Group, each};
use crate::line::{Line, nanos};
use crate::reader::{PER_READ, carry, plain_station};

/// Publications of one sample.
pub const COUNT: usize = 1024;
/// The batch sizes.
pub const TOGETHER: [usize; 2] = [1, PER_READ];
/// The subscriber counts.
const LINKS: [usize; 4] = [0, 1, 8, 64];
/// The number of distinct subscription ids. Half of them encode in two bytes.
const DISTINCT_IDS: usize = 48;
/// The largest subscriber count.
pub const MOST: usize = 64;

/// A station with one publisher and several subscribers that keep up.
#[derive(Debug)]
struct FanOutStation {
    station: Station,
    publisher: LinkId,
    facts: Facts,
    id: u64,
    out: Vec<u8>,
    /// Bytes sent to subscribers.
    delivered: u64,
}

impl FanOutStation {
    /// Each link first subscribes to `others` idle topics, which varies the measured subscription's
    /// id.
    fn new(links: usize, others: impl Fn(usize) -> usize) -> Self {
        let mut station = plain_station(Keys::Fake.key(1));
        let publisher = join(&mut station, 2, &[]);
        for n in 0..links {
            let others = (0..others(n)).map(|other| format!("{TOPIC}/{other}"));
            let topics: Vec<String> = others.chain([TOPIC.to_owned()]).collect();
            join(&mut station, 1000 + n as u64, &topics);
        }
        Self {
            station,
            publisher,
            facts: Facts::from(vec![Keys::Fake.key(2)]),
            id: 0,
            out: Vec::with_capacity(1 << 16),
            delivered: 0,
        }
    }

    /// Builds reads of `together` publish frames each.
    fn reads(&mut self, together: usize) -> Vec<BytesMut> {
        let objects = self.facts.many(after(0), COUNT);
        let reads = objects.chunks(together).map(|objects| {
            let mut read = Vec::new();
            for object in objects {
                self.id += 1;
                publish_head(&mut read, self.id, Route::All, object.len());
                read.extend_from_slice(object);
            }
            BytesMut::from(&read[..])
        });
        reads.collect()
    }

    /// Returns nanoseconds per publication.
    fn sample(&mut self, together: usize) -> f64 {
        let mut reads = self.reads(together);
        each(COUNT, || {
            for read in &mut reads {
                self.publish(read);
            }
        })
    }

    /// Feeds one read and drains every link.
    fn publish(&mut self, read: &mut BytesMut) {
        let now = after_millis(self.id / 1000);
        let intake = self.station.handle_input(now, self.publisher, read);
        assert!(matches!(intake, Ok(Intake::Open)));
        while let Some(action) = self.station.poll_action() {
            let Action::Ready(Ready::Link(link)) = action else {
                continue;
            };
            self.out.clear();
            let mut bytes = 0;
            while let Some(transmit) = self.station.poll_transmit(link, &mut self.out) {
                bytes += transmit.len();
                if !transmit.more {
                    break;
                }
            }
            if link != self.publisher {
                self.delivered += bytes as u64;
            }
            self.station.handle_written(now, link, bytes);
        }
    }
}

/// Connects a node and subscribes it to `topics`.
fn join(station: &mut Station, n: u64, topics: &[String]) -> LinkId {
    let now = after(0);
    let config = ClientConfig::new(Keys::Fake.key(n))
        .allow_local(true)
        .station(Some(station.id()));
    let config = config.build().expect("a valid configuration");
    let (seed, entropy) = (Seed::new([n as u8; 32]), Entropy::from_os([n as u8; 32]));
    let mut client = Client::new(config, seed, entropy, now);
    let up = |dialled| LinkEvent::Up {
        dialled,
        binding: Binding::Local,
    };
    assert!(matches!(client.poll_action(), Some(Action::Dial { .. })));
    let here = client
        .handle_link(now, up(Some(StationRef(0))))
        .expect("it asked for it");
    let there = station.handle_link(now, up(None)).expect("room");
    for topic in topics {
        let request = Subscribe::new(realm(), topic.as_str(), Sources::Open);
        client.subscribe(now, request).expect("room");
    }
    let (mut here, mut there) = (LinkIo::new(here), LinkIo::new(there));
    let link = there.link();
    for _ in 0..8 {
        carry(
            now,
            (&mut here, &mut client as &mut dyn Machine),
            (&mut there, station),
        );
        carry(now, (&mut there, station), (&mut here, &mut client));
    }
    while station.poll_action().is_some() {}
    link
}

/// The stations and baselines under test.
#[derive(Debug)]
pub(crate) struct FanOut {
    halls: Vec<FanOutStation>,
    /// 64 links whose subscriptions have ids of one byte and of two, in turn.
    mixed_ids: FanOutStation,
    queues: Vec<VecDeque<Bytes>>,
    rounds: u64,
}

impl FanOut {
    pub(crate) fn new() -> Self {
        Self {
            halls: LINKS.map(|links| FanOutStation::new(links, |_| 0)).into(),
            mixed_ids: FanOutStation::new(MOST, |n| n % DISTINCT_IDS),
            queues: vec![VecDeque::new(); MOST],
            rounds: 0,
        }
    }

    /// Times cloning a batch through one queue per link.
    fn clones(&mut self, bodies: &[Bytes]) -> f64 {
        each(COUNT * MOST, || {
            for _ in 0..COUNT / bodies.len() {
                for queue in &mut self.queues {
                    queue.extend(black_box(bodies).iter().cloned());
                }
                for queue in &mut self.queues {
                    while let Some(body) = queue.pop_front() {
                        black_box(body);
                    }
                }
            }
        })
    }
}

/// Builds `count` bodies.
pub fn bodies(count: usize) -> Vec<Bytes> {
    let body = |n| Bytes::from(vec![n as u8; 256]);
    (0..count).map(body).collect()
}

/// Returns nanoseconds per body for a batch through tokio's broadcast channel to 64 receivers.
pub fn tokio_broadcast(bodies: &[Bytes]) -> f64 {
    let (sender, first) = broadcast::channel(PER_READ);
    let mut receivers = vec![first];
    receivers.resize_with(MOST, || sender.subscribe());
    each(COUNT, || {
        for _ in 0..COUNT / bodies.len() {
            for body in black_box(bodies) {
                let heard = sender.send(body.clone());
                assert!(heard.is_ok_and(|heard| heard == MOST));
            }
            for receiver in &mut receivers {
                for _ in bodies {
                    let received: Bytes = receiver.try_recv().expect("it was sent");
                    black_box(received);
                }
            }
        }
    })
}

impl Group for FanOut {
    fn series(&self) -> &'static [&'static str] {
        &[
            "0 links",
            "1 link",
            "8 links",
            "64 links",
            "clone, push, pop",
            "tokio broadcast to 64",
            "0 links under load",
            "1 link under load",
            "8 links under load",
            "64 links under load",
            "clone, push, pop under load",
            "tokio broadcast to 64 under load",
            "64 links with different ids under load",
        ]
    }

    fn round(&mut self) -> Vec<f64> {
        self.rounds += 1;
        let mut samples = Vec::new();
        for together in TOGETHER {
            for hall in &mut self.halls {
                samples.push(hall.sample(together));
            }
            let bodies = bodies(together);
            samples.extend([self.clones(&bodies), tokio_broadcast(&bodies)]);
        }
        samples.push(self.mixed_ids.sample(PER_READ));
        samples
    }

    fn lines(&mut self, least: &[f64]) -> Vec<Line> {
        self.check();
        let (alone, load) = least.split_at(least.len() / 2);
        let [load @ .., mixed_ids] = load else {
            unreachable!("one figure for each sample");
        };
        let mut lines = times(alone, "one at a time", false);
        lines.extend(times(load, "under load", true));
        let more = (mixed_ids - load[0]) / MOST as f64;
        lines.push(Line::shown(
            11,
            "... each link of 64 whose subscriptions' ids differ",
            nanos(more),
        ));
        lines.extend(self.allocations());
        lines
    }
}

/// The lines for one batch size. Ratios have goals only under load.
fn times(least: &[f64], shape: &str, judged: bool) -> Vec<Line> {
    let &[none, one, eight, all, clone, tokio] = least else {
        unreachable!("one figure for each sample");
    };
    let each_more = (all - one) / (MOST - 1) as f64;
    let ratio = |what: &str, parts, wanted| match judged {
        true => Line::ratio(11, what, parts, wanted),
        false => Line::shown(11, what, Line::ratio(11, what, parts, wanted).figure),
    };
    vec![
        Line::time(
            11,
            &format!("station, each further link of 64, {shape}"),
            each_more,
            50.0,
        ),
        ratio("... vs Bytes clone, push and pop", [each_more, clone], 1.5),
        ratio(
            "... 64 links more than none, vs tokio broadcast to 64",
            [all - none, tokio],
            0.95,
        ),
        Line::shown(
            11,
            "... a publication to 0, 1, 8 and 64 links",
            format!("{none:.0}, {one:.0}, {eight:.0}, {all:.0} ns"),
        ),
    ]
}

impl FanOut {
    /// Checks that subscribers received exactly the events.
    fn check(&mut self) {
        let object = self.halls[0].facts.next(after(0)).len() as u64;
        for (hall, links) in self.halls.iter().zip(LINKS) {
            let events = self.rounds * (TOGETHER.len() * COUNT * links) as u64;
            // Earlier numbers are a few bytes shorter.
            let each = object - 8..=object + MAX_HEAD as u64;
            assert!((events * each.start()..=events * each.end()).contains(&hall.delivered));
            let status = hall.station.status();
            assert_eq!(status.faults.iter().map(|(_, count)| count).sum::<u64>(), 0);
            let counted = status.counters.iter().find(|(name, _)| *name == "events");
            assert_eq!(counted.map(|(_, count)| *count), Some(events));
        }
    }

    fn allocations(&mut self) -> Vec<Line> {
        let mut shape = |together, shape| {
            let halls = self.halls.iter_mut();
            let counts: Vec<u64> = halls
                .map(|hall| {
                    let mut reads = hall.reads(together);
                    let counted = measure(|| {
                        for read in &mut reads {
                            hall.publish(read);
                        }
                    });
                    counted.count_total
                })
                .collect();
            // Sharing starts with the second link.
            let more = counts[3].saturating_sub(counts[2]);
            let links = (COUNT * (LINKS[3] - LINKS[2])) as u64;
            let what = format!("station, allocations for each further link, {shape}");
            Line::allocations(11, &what, [more, links], 0)
        };
        let [alone, load] = TOGETHER;
        vec![shape(alone, "one at a time"), shape(load, "under load")]
    }
}
