//! Goal 21: the lookups and the memory that a subscription to a realm's members costs.

use allocation_counter::measure;
use tidings::pump::LinkIo;
use tidings::record::{RecordDraft, Statement, key_id};
use tidings::wire::{Route, publish_head};
use tidings::{
    Binding, Client, ClientConfig, Duration, Entropy, Intake, Item, LinkEvent, Now, Seed, Sources,
    Station, StationConfig, StationRef, Subscribe, SubscriptionId, Turn,
};

use crate::fixtures::{Facts, Key, Keys, START, after, realm};
use crate::line::Line;
use crate::reader::{FILTER, carry};

const KEYS: Keys = Keys::Fake;
const CACHE_LIFE_SECONDS: u64 = 300;
const PUBLISHERS: u64 = 1000;
const STRANGERS: u64 = 100_000;

pub(crate) fn lines() -> Vec<Line> {
    let mut lines = vec![steady_publishers()];
    lines.extend(strangers());
    lines
}

/// Each member publishes every 10 s. The first cache life is a warm-up.
fn steady_publishers() -> Line {
    const LIVES: u64 = 9;
    const PER_SECOND: u64 = PUBLISHERS / 10;
    let members = keys(PUBLISHERS);
    let (mut rig, mut facts) = (Rig::new(&members), Facts::from(members));
    rig.run(&mut facts, CACHE_LIFE_SECONDS, PER_SECOND);
    let before = rig.lookups();
    let delivered = rig.run(&mut facts, LIVES * CACHE_LIFE_SECONDS, PER_SECOND);
    assert_eq!(delivered, LIVES * CACHE_LIFE_SECONDS * PER_SECOND);
    let each = (rig.lookups() - before) as f64 / (PUBLISHERS * LIVES) as f64;
    let what = "1,000 steady members, per 100 cache lives of one member";
    Line::count(21, what, (100.0 * each, "lookups"), 120.0)
}

/// Strangers publish once each, slowly enough that every one of them is looked up.
fn strangers() -> [Line; 2] {
    const PER_SECOND: u64 = 16;
    const FIFTH_SECONDS: u64 = STRANGERS / PER_SECOND / 5;
    let (mut rig, mut facts) = (Rig::new(&[]), Facts::from(keys(STRANGERS)));
    let [early, late] = [FIFTH_SECONDS, 4 * FIFTH_SECONDS].map(|seconds| {
        let run = || assert_eq!(rig.run(&mut facts, seconds, PER_SECOND), 0);
        measure(run).bytes_current
    });
    assert_eq!(rig.lookups(), STRANGERS);
    [
        Line::shown(
            21,
            "subscriber and station after 20,000 unknown keys",
            format!("{early} bytes"),
        ),
        Line::count(
            21,
            "their growth up to 100,000 unknown keys",
            (late as f64, "bytes"),
            65_536.0,
        ),
    ]
}

fn keys(count: u64) -> Vec<Key> {
    (100..100 + count).map(|number| KEYS.key(number)).collect()
}

/// A station, a subscriber, and a gateway's link that carries the publications of all publishers.
struct Rig {
    station: Station,
    subscriber: Node,
    gateway: LinkIo,
    subscription: SubscriptionId,
    second: u64,
    last_id: u64,
}

impl Rig {
    fn new(members: &[Key]) -> Self {
        let [realm_key, station, subscriber, gateway] = [0, 1, 2, 3].map(|number| KEYS.key(number));
        let endorse = |member: &Key| {
            let statement = Statement::Member {
                node: member.node_id(),
            };
            RecordDraft::new(realm(), statement, START)
                .sign(&realm_key)
                .expect("a valid draft")
        };
        let config = StationConfig::new(station)
            .allow_local(true)
            // The gateway answers no probes.
            .probe_every(Duration::from_secs(3600))
            .gateway(gateway.node_id())
            .stored_records(members.iter().map(endorse));
        let config = config.build().expect("valid settings");
        let mut station = Station::new(
            config,
            Seed::new([1; 32]),
            Entropy::from_os([1; 32]),
            after(0),
        );
        let config = ClientConfig::new(subscriber).trust(realm(), key_id(&realm_key));
        let mut subscriber = Node::connect(config, &mut station);
        let request = Subscribe::new(realm(), FILTER, Sources::Members);
        let subscription = subscriber
            .client
            .subscribe(after(0), request)
            .expect("room");
        subscriber.exchange(after(0), &mut station);
        let gateway = Node::connect(ClientConfig::new(gateway), &mut station).there;
        Self {
            station,
            subscriber,
            gateway,
            subscription,
            second: 0,
            last_id: 0,
        }
    }

    /// Publishes at a steady rate, and returns the number of delivered facts.
    fn run(&mut self, facts: &mut Facts, seconds: u64, per_second: u64) -> u64 {
        let mut delivered = 0;
        for _ in 0..seconds {
            self.second += 1;
            let now = after(self.second);
            for _ in 0..per_second {
                self.publish(now, &facts.next(now));
            }
            self.subscriber.exchange(now, &mut self.station);
            while let Some(item) = self.subscriber.client.poll_item(self.subscription) {
                delivered += u64::from(matches!(item, Item::Fact(_)));
            }
        }
        delivered
    }

    fn publish(&mut self, now: Now, object: &[u8]) {
        let (mut frame, link) = (Vec::new(), self.gateway.link());
        self.last_id += 1;
        publish_head(&mut frame, self.last_id, Route::All, object.len());
        frame.extend_from_slice(object);
        self.gateway.input().extend_from_slice(&frame);
        assert_eq!(
            self.gateway.handle_read(&mut self.station, now),
            Ok(Intake::Open)
        );
        while let Some(answer) = self.station.poll_transmit(link, &mut frame) {
            self.station.handle_written(now, link, answer.len());
        }
    }

    fn lookups(&self) -> u64 {
        let mut counters = self.station.status().counters.into_iter();
        counters
            .find(|(name, _)| *name == "record_lookups")
            .expect("a counter")
            .1
    }
}

/// A client and both ends of its link.
struct Node {
    client: Client,
    here: LinkIo,
    there: LinkIo,
}

impl Node {
    fn connect(config: ClientConfig, station: &mut Station) -> Self {
        let config = config
            .allow_local(true)
            .station(None)
            .build()
            .expect("valid settings");
        let now = after(0);
        let mut client = Client::new(config, Seed::new([2; 32]), Entropy::from_os([2; 32]), now);
        let up = |dialled| LinkEvent::Up {
            dialled,
            binding: Binding::Local,
        };
        let here = LinkIo::new(
            client
                .handle_link(now, up(Some(StationRef(0))))
                .expect("dialled"),
        );
        let there = LinkIo::new(station.handle_link(now, up(None)).expect("room"));
        let mut node = Self {
            client,
            here,
            there,
        };
        node.exchange(now, station);
        node
    }

    /// Runs enough round trips for a handshake, or for events and their lookups.
    fn exchange(&mut self, now: Now, station: &mut Station) {
        let Self {
            client,
            here,
            there,
        } = self;
        for _ in 0..4 {
            while client.handle_timeout(now) == Turn::More {}
            while station.handle_timeout(now) == Turn::More {}
            carry(now, (here, client), (there, station));
            carry(now, (there, station), (here, client));
            while client
                .poll_action()
                .or_else(|| station.poll_action())
                .is_some()
            {}
        }
    }
}
