//! Goal 20: the cost of a publication and of a subscription in a mesh.
//!
//! Every station has one subscriber. The first station's node also publishes, with real signatures.

mod network;

use tidings::wire::{FrameSplit, next_frame};
use tidings::{Item, Publish, Sources, Subscribe, SubscriptionId};

use self::network::Network;
use crate::fixtures::{TOPIC, payload, realm};
use crate::harness::Group;
use crate::line::{Line, nanos};
use crate::reader::PER_READ;

const GOAL: u8 = 20;
const SIZES: [u8; 3] = [2, 3, 16];
/// Reads per sample.
const READS: usize = 4;
/// Enough ticks for a subscription to reach all peers and be acknowledged.
const SETTLE: usize = 30;

#[derive(Debug)]
struct Mesh {
    network: Network,
    subscriptions: Vec<SubscriptionId>,
}

impl Mesh {
    fn new(stations: u8) -> Self {
        let mut network = Network::new(stations);
        let now = network.now();
        let subscribe = |station| {
            network
                .add_node(station)
                .subscribe(now, open(TOPIC))
                .expect("room")
        };
        let subscriptions = (0..stations.into()).map(subscribe).collect();
        network.run(SETTLE);
        let mut mesh = Self {
            network,
            subscriptions,
        };
        mesh.sample();
        mesh
    }

    /// Returns nanoseconds per publication at the first station, and the mean of the others.
    fn sample(&mut self) -> [f64; 2] {
        let (network, count) = (&mut self.network, READS * PER_READ);
        for _ in 0..READS {
            let now = network.now();
            for _ in 0..PER_READ {
                let request = Publish::raw(realm(), TOPIC, payload(1).to_vec());
                network.nodes[0]
                    .machine
                    .publish(now, request)
                    .expect("room");
            }
            network.run(1);
        }
        network.run(3);
        network.sent_to_peers.iter_mut().for_each(Vec::clear);
        for (node, &id) in network.nodes.iter_mut().zip(&self.subscriptions) {
            let items = std::iter::from_fn(|| node.machine.poll_item(id));
            assert_eq!(
                items.filter(|item| matches!(item, Item::Fact(_))).count(),
                count
            );
        }
        let busy = network
            .stations
            .iter_mut()
            .map(|station| std::mem::take(&mut station.busy));
        let mut times = busy.map(|busy| busy.as_nanos() as f64 / count as f64);
        let first = times.next().expect("a station");
        let others = times.len() as f64;
        [first, times.sum::<f64>() / others]
    }
}

fn open(topic: &str) -> Subscribe {
    Subscribe::new(realm(), topic, Sources::Open)
}

/// Forwarding in meshes of each size.
#[derive(Debug)]
pub(crate) struct Forwarding([Mesh; 3]);

impl Forwarding {
    pub(crate) fn new() -> Self {
        Self(SIZES.map(Mesh::new))
    }
}

impl Group for Forwarding {
    fn series(&self) -> &'static [&'static str] {
        &[
            "first of 2",
            "second of 2",
            "first of 3",
            "other of 3",
            "first of 16",
            "other of 16",
        ]
    }

    fn round(&mut self) -> Vec<f64> {
        self.0.iter_mut().flat_map(Mesh::sample).collect()
    }

    fn lines(&mut self, least: &[f64]) -> Vec<Line> {
        let what = "mesh: second station against first";
        let mut lines = vec![Line::ratio(GOAL, what, [least[1], least[0]], 1.2)];
        for (size, &[first, other]) in SIZES.iter().zip(least.as_chunks().0).skip(1) {
            let what = format!("mesh of {size}: first station, each other");
            lines.push(Line::shown(
                GOAL,
                &what,
                format!("{}, {}", nanos(first), nanos(other)),
            ));
        }
        lines
    }
}

/// Measures what a station with 10,000 subscriptions sends to each peer for one more.
pub(crate) fn subscription_lines() -> Vec<Line> {
    let mut network = Network::new(3);
    let now = network.now();
    for node in 0..10 {
        let client = network.add_node(0);
        for topic in 0..1000 {
            client
                .subscribe(now, open(&format!("{TOPIC}/{node}/{topic}")))
                .expect("room");
        }
    }
    // The measurement ends before the first periodic frame, which is due after 5 s.
    network.run(10 * SETTLE);
    assert_claims(&network, 10_000);

    network.sent_to_peers.iter_mut().for_each(Vec::clear);
    let now = network.now();
    network
        .add_node(0)
        .subscribe(now, open(TOPIC))
        .expect("room");
    network.run(SETTLE);
    assert_claims(&network, 10_001);

    let most = |measure: fn(&[u8]) -> usize| {
        let each = network.sent_to_peers.iter().map(|sent| measure(sent));
        each.max().expect("a peer") as f64
    };
    let what = "mesh: subscription 10,001, per peer";
    vec![
        Line::count(GOAL, what, (most(count_frames), "frames"), 1.0),
        Line::count(GOAL, what, (most(<[u8]>::len), "bytes"), 199.0),
    ]
}

fn assert_claims(network: &Network, expected: usize) {
    for station in &network.stations[1..] {
        let peers = station.machine.status().peers;
        assert_eq!(
            peers.iter().map(|peer| peer.claims).sum::<usize>(),
            expected
        );
    }
}

fn count_frames(mut bytes: &[u8]) -> usize {
    let mut frames = 0;
    while let Ok(FrameSplit::Frame { taken, .. }) = next_frame(bytes, 1 << 20) {
        bytes = &bytes[taken..];
        frames += 1;
    }
    frames
}
