//! A full outbox deletes its expired facts to take fresh ones.

use std::time::Duration;

use tidings::{Endpoint, Instant, Now, Publish, WallMs};
use tidings_common::endpoint::Outbox;
use tidings_common::files::NodeConfig;
use tidings_tokio::NodeError;

use super::Realm;
use crate::daily_use::site::Site;

const TOPIC: &str = "demo/acme/pump";
const TTL: Option<Duration> = Some(Duration::from_secs(600));

fn small_realm() -> Realm {
    let realm = Realm::start_with(Site::new(), "", "");
    let config = realm.site.read("pump/offline.toml") + "outbox_bytes = '1MiB'\n";
    realm.site.write("pump/offline.toml", config);
    realm
}

/// A publisher without a link, whose clocks the test moves.
struct Pump {
    node: Endpoint,
    outbox: Outbox,
    now: Now,
}

impl Pump {
    fn open(realm: &Realm) -> Self {
        let config = NodeConfig::load(realm.site.folder.join("pump/offline.toml")).unwrap();
        let now = Now::new(Instant::ORIGIN, tidings_common::Clock::start().now().wall);
        let (node, _, outbox) = Outbox::open(config, now).unwrap();
        Self { node, outbox, now }
    }

    fn pass(&mut self, mono_s: u64, wall_s: i64) {
        let mono = self.now.mono.saturating_add(Duration::from_secs(mono_s));
        let wall = self.now.wall.as_millis().strict_add_signed(wall_s * 1000);
        self.now = Now::new(mono, WallMs::new(wall));
    }

    /// Returns whether the outbox had room for a fact of 10 kB.
    fn submit(&mut self, topic: &str, ttl: Option<Duration>) -> bool {
        let realm = self.node.realm_of(topic).unwrap();
        let request = Publish::new(realm, topic, &"x".repeat(10_000)).unwrap();
        let request = ttl.into_iter().fold(request, Publish::ttl);
        match self.outbox.submit_with(&mut self.node, self.now, request) {
            Err(NodeError::OutboxFull(_)) => false,
            result => result.map(|()| true).unwrap(),
        }
    }

    /// Returns how many facts the outbox has taken.
    fn fill(&mut self) -> u64 {
        (0..1000).take_while(|_| self.submit(TOPIC, TTL)).count() as u64
    }
}

#[test]
fn fresh_facts_take_the_place_of_expired_ones_without_a_link() {
    let realm = small_realm();
    let mut pump = Pump::open(&realm);
    assert!(pump.submit("demo/acme/lasting", None));
    let mut counts = vec![pump.fill()];
    for _ in 0..3 {
        pump.pass(599, 599);
        assert_eq!(pump.fill(), 0);
        pump.pass(1, 1);
        counts.push(pump.fill());
    }
    assert!(counts.iter().all(|it| (90..110).contains(it)), "{counts:?}");
    assert_eq!(pump.outbox.waiting().unwrap(), 1 + counts[3]);
    drop(pump);
    assert_eq!(realm.status()["set_aside"], counts[..3].iter().sum::<u64>());
    let status = realm.site.start("outbox status pump/outbox").exits(0).out();
    assert_eq!(status.matches("the full outbox has deleted").count(), 1);
}

#[test]
fn a_step_of_the_wall_clock_expires_nothing_and_delays_expiry_by_one_ttl_at_most() {
    let realm = small_realm();
    let mut pump = Pump::open(&realm);
    pump.fill();
    for step_s in [86_400, -2 * 86_400] {
        pump.pass(10, step_s);
        assert_eq!(pump.fill(), 0);
        pump.pass(599, 599);
        assert_eq!(pump.fill(), 0);
        pump.pass(1, 1);
        assert!(pump.fill() > 90);
    }
}

#[test]
fn facts_that_were_set_aside_as_expired_leave_their_room_to_fresh_ones() {
    let realm = small_realm();
    let mut pump = Pump::open(&realm);
    pump.pass(0, -3600);
    let count = pump.fill();
    drop(pump);
    realm.send("--wait 1m").exits(1);
    assert_eq!(realm.status()["set_aside"], count);

    let fresh = Pump::open(&realm).fill();
    assert!(fresh > 90, "{fresh}");
    let status = realm.status();
    assert_eq!([&status["waiting"], &status["set_aside"]], [fresh, count]);
}
