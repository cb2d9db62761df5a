//! The lookups and the memory that a subscription to a realm's members costs.

use allocation_counter::measure;
use tidings::crypto::Signer;
use tidings::pump::LinkIo;
use tidings::record::{RecordDraft, Statement, key_id};
use tidings::wire::{Route, publish_head};
use tidings::{
    ClientConfig, Duration, Intake, Item, Now, OnFull, Sources, Station, StationConfig, Subscribe,
    SubscriptionId,
};
use tidings_benches::fixtures::{Facts, Key, START, after, realm};
use tidings_benches::node::{Node, station};
use tidings_benches::reader::FILTER;
use tidings_sim::fake_signer;

const CACHE_LIFE_SECONDS: u64 = 300;
const PUBLISHERS: u64 = 1000;
const STRANGERS: u64 = 100_000;

/// Each member publishes every 10 s. The first cache life is a warm-up.
pub(crate) fn lookups() {
    const LIVES: u64 = 9;
    const PER_SECOND: u64 = PUBLISHERS / 10;
    let members = keys(PUBLISHERS);
    let (mut realm, mut facts) = (Realm::new(&members), Facts::from(members));
    realm.run(&mut facts, CACHE_LIFE_SECONDS, PER_SECOND);
    let before = realm.lookups();
    let delivered = realm.run(&mut facts, LIVES * CACHE_LIFE_SECONDS, PER_SECOND);
    assert_eq!(delivered, LIVES * CACHE_LIFE_SECONDS * PER_SECOND);
    let each = (realm.lookups() - before) as f64 / (PUBLISHERS * LIVES) as f64;
    println!("{each:.2} lookups per member and cache life");
}

/// Strangers publish once each, slowly enough that every one of them is looked up.
pub(crate) fn strangers() {
    const PER_SECOND: u64 = 16;
    const FIFTH_SECONDS: u64 = STRANGERS / PER_SECOND / 5;
    let (mut realm, mut facts) = (Realm::new(&[]), Facts::from(keys(STRANGERS)));
    let [early, late] = [FIFTH_SECONDS, 4 * FIFTH_SECONDS].map(|seconds| {
        let run = || assert_eq!(realm.run(&mut facts, seconds, PER_SECOND), 0);
        measure(run).bytes_current
    });
    assert_eq!(realm.lookups(), STRANGERS);
    println!("{early} bytes after 20,000 unknown keys, and {late} more after 100,000");
}

fn keys(count: u64) -> Vec<Key> {
    (100..100 + count).map(fake_key).collect()
}

fn fake_key(number: u64) -> Key {
    Key::new(fake_signer(number))
}

/// A station, a subscriber, and a gateway's link that carries the publications of all publishers.
struct Realm {
    station: Station,
    subscriber: Node,
    gateway: LinkIo,
    subscription: SubscriptionId,
    second: u64,
    last_id: u64,
}

impl Realm {
    fn new(members: &[Key]) -> Self {
        let [realm_key, station_key, subscriber, gateway] = [0, 1, 2, 3].map(fake_key);
        let endorse = |member: &Key| {
            let statement = Statement::Member {
                node: member.node_id(),
            };
            RecordDraft::new(realm(), statement, START)
                .sign(&realm_key)
                .expect("a valid draft")
        };
        let config = StationConfig::new(station_key)
            // The gateway answers no probes.
            .probe_every(Duration::from_secs(3600))
            .gateway(gateway.node_id())
            .stored_records(members.iter().map(endorse));
        let mut station = station(config);
        let config = ClientConfig::new(subscriber).trust(realm(), key_id(&realm_key));
        let mut subscriber = Node::connect(config, &mut station);
        let request = Subscribe::new(realm(), FILTER, Sources::Members).on_full(OnFull::Lag);
        let subscription = subscriber.subscribe(&mut station, request);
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
