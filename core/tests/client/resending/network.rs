//! With a real station and a real reader, resending loses nothing.

use tidings::code::NoticeCode;
use tidings::{
    Batches, Item, OnFull, Outcome, Refusal, Rng, Seed, Sources, StationConfig, StationLimits,
    SubscriptionId,
};
use tidings_sim::Net;

use crate::common::pubsub::{facts, notices, publish, publish_on, subscribe};
use crate::common::{TOPIC, base_config, counter, lagging, ms, open, realm, secs, signer};

const LINES: u64 = 500;
const SEEDS: std::ops::Range<u8> = 0..32;

/// A station, a publisher and a reader that keeps reading.
struct World {
    net: Net,
    publisher: usize,
    reader: usize,
    stream: SubscriptionId,
    /// The numbers that the application has handed over.
    published: u64,
    items: Vec<Item>,
}

impl World {
    fn new(seed: u8, resends: bool, limits: StationLimits) -> Self {
        let mut net = Net::new(seed);
        let station = StationConfig::new(signer(100)).batch_signatures(true);
        let station = net.station(station.limits(limits));
        let [sending, reading] = [seed & 1, seed & 2].map(|bit| match bit {
            0 => Batches::Sign,
            _ => Batches::Off,
        });
        let config = base_config(signer(1)).batches(sending);
        let config = match resends {
            true => config.resend_for(secs(300)),
            false => config,
        };
        let publisher = net.client(config, &[station]);
        let reader = net.client(base_config(signer(2)).batches(reading), &[station]);
        net.run_for(secs(1));
        let stream = subscribe(&mut net, reader, open().on_full(OnFull::Pause));
        assert_eq!(
            crate::common::words(&net.items(reader, stream)),
            ["caught_up"]
        );
        Self {
            net,
            publisher,
            reader,
            stream,
            published: 0,
            items: Vec::new(),
        }
    }

    /// Offers two numbers and reads in every tenth of a second.
    fn run(&mut self, tenths: u64) {
        for _ in 0..tenths {
            for _ in 0..2.min(LINES - self.published) {
                match publish(&mut self.net, self.publisher, self.published + 1) {
                    Ok(()) => self.published += 1,
                    Err(Refusal::WouldBlock | Refusal::NoStation) => {}
                    Err(other) => panic!("{other}"),
                }
            }
            self.net.run_for(ms(100));
            self.items.extend(self.net.items(self.reader, self.stream));
        }
    }

    /// Cuts or freezes one link. A freeze ends in a reset or in a thaw.
    fn fault(&mut self, rng: &mut Rng) {
        let client = [self.publisher, self.publisher, self.reader][rng.below(3) as usize];
        let (freezes, resets) = [(false, true), (true, true), (true, false)][rng.below(3) as usize];
        if freezes {
            let tenths = rng.between(1, 150);
            self.net.delay(client, 0, ms(100 * tenths + 100));
            self.run(tenths);
        }
        self.net.delay(client, 0, ms(rng.between(1, 200)));
        if resets {
            self.net.cut(client, 0);
        }
    }

    fn with_faults(seed: u8, resends: bool) -> Self {
        let mut world = Self::new(seed, resends, StationLimits::default());
        let mut rng = Seed::new([seed; 32]).fork("faults");
        for _ in 0..6 {
            world.fault(&mut rng);
            world.run(rng.between(0, 40));
        }
        world.run(1200);
        world
    }

    /// Checks that every number arrived once and in order, and that no notice claims a loss.
    fn assert_whole(&mut self, seed: u8) {
        assert!(facts(&self.items).into_iter().eq(1..=LINES), "seed {seed}");
        for notice in notices(&self.items) {
            let is_harmless = [NoticeCode::Interrupted, NoticeCode::Resumed];
            assert!(is_harmless.contains(&notice.code()), "{seed}: {notice:?}");
        }
        // A station answers `no_subscriber` while it records the topic for an absent reader.
        let outcomes = self.net.settled(self.publisher);
        for (_, outcome) in &outcomes {
            let is_accepted = matches!(outcome, Outcome::Routed { .. } | Outcome::NoSubscriber);
            assert!(is_accepted, "seed {seed}: {outcome:?}");
        }
        assert_eq!(outcomes.len() as u64, LINES, "seed {seed}");
    }
}

#[test]
fn short_link_faults_lose_nothing() {
    for seed in SEEDS {
        World::with_faults(seed, true).assert_whole(seed);
    }
}

#[test]
fn the_same_faults_lose_something_without_resending() {
    let loses = |seed| (facts(&World::with_faults(seed, false).items).len() as u64) < LINES;
    assert!(SEEDS.into_iter().any(loses));
}

#[test]
fn nothing_overtakes_a_publication_that_the_station_has_refused_for_a_while() {
    for seed in 0..4 {
        let mut limits = StationLimits::default();
        limits.topics = 1;
        let mut world = World::new(seed, true, limits);
        let (net, reader) = (&mut world.net, world.reader);
        let other = subscribe(net, reader, lagging(realm(), "a", Sources::Open));
        publish_on(net, reader, "a", 0).unwrap();
        // New publications are in flight behind the refused ones when the station gets room.
        net.delay(world.publisher, 0, secs(2));
        world.run(30);
        assert_eq!(facts(&world.items), [0; 0], "{TOPIC} has no ring");
        let now = world.net.now();
        world.net.at(reader).unsubscribe(now, other).unwrap();
        world.run(1800);
        world.assert_whole(seed);
    }
}

#[test]
fn a_full_window_at_the_station_pauses_a_resending_node_instead_of_refusing_it() {
    let refusals = |resends| {
        let mut limits = StationLimits::default();
        (limits.publish_window, limits.ring_items) = (1, 4);
        // The seed 3 turns batches off. A burst outruns the reader, which delays the answers.
        let mut world = World::new(3, resends, limits);
        (1..=50).for_each(|number| publish(&mut world.net, world.publisher, number).unwrap());
        world.net.run_for(secs(1));
        assert_eq!(world.net.settled(world.publisher).len(), 50);
        let status = world.net.at_station(0).status();
        counter(&status.counters, "publications_refused")
    };
    assert_ne!(refusals(false), 0);
    assert_eq!(refusals(true), 0);
}
