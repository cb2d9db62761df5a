//! Memory returns to its baseline after ten thousand visitors, and never exceeds the limits.

use tidings::code::CloseReason;
use tidings::{
    ClientConfig, ClientLimits, Intake, Item, LinkEvent, LinkId, MemoryReport, Sources, Station,
    StationConfig, StationLimits, StationRef,
};

use crate::common::pubsub::PubSub;
use crate::common::{self, Fact, Far, TOPIC, at, closed, lagging, ms, open, realm, secs, signer};

/// The spare capacity that an empty table may retain to avoid repeated allocation.
const KEPT_BYTES: usize = 32 * 1024;

fn show(report: &MemoryReport) -> String {
    let line = |line: &tidings::MemoryLine| {
        format!(
            "{}: {} of {}, {} B",
            line.name, line.used, line.capacity, line.bytes
        )
    };
    report.lines.iter().map(line).collect::<Vec<_>>().join(", ")
}

/// The line of a reader's silent sequences, which stay until their room runs out.
const RESTING: &str = "resting_lanes";

/// Asserts that every other line is back at its baseline.
fn back(before: &MemoryReport, after: &MemoryReport) {
    let lines = before.lines.iter().zip(&after.lines);
    for (before, after) in lines.filter(|(before, _)| before.name != RESTING) {
        assert_eq!(before.name, after.name);
        assert_eq!(after.used, before.used, "{}", before.name);
        let most = before.bytes + KEPT_BYTES;
        assert!(
            after.bytes <= most,
            "{}: {} B, was {} B",
            before.name,
            after.bytes,
            before.bytes
        );
    }
}

fn down(station: &mut Station, now: tidings::Now, link: LinkId) {
    let reason = CloseReason::Io;
    let told = station.handle_link(now, LinkEvent::Down { link, reason });
    assert_eq!(told, Ok(link));
}

/// A station with one permanent subscriber and many short-lived nodes.
struct VisitedStation {
    pubsub: PubSub,
    stream: tidings::SubscriptionId,
    heard: u64,
}

impl VisitedStation {
    fn new() -> Self {
        let mut pubsub = PubSub::new(66, 1, |_| {});
        let stream = pubsub.subscribe(open());
        pubsub.net.run_for(secs(4));
        Self {
            pubsub,
            stream,
            heard: 0,
        }
    }

    /// A new identity connects, subscribes, publishes on two topics and leaves.
    fn stranger(&mut self, n: u64) {
        let now = self.pubsub.net.now();
        let there = self.pubsub.net.at_station(0);
        let key = signer(1000 + n);
        let mut far = Far::dial(there, now, key.clone());
        let topic = format!("strangers/n{n}/app/x/y_v1");
        assert_eq!(far.subscribe(there, now, 1, &topic), Ok(Intake::Open));
        for (id, topic) in [(2, TOPIC), (3, topic.as_str())] {
            let fact = Fact {
                topic,
                published_at: now.wall,
                epoch: Some(now.wall.as_millis() * 1000),
                ..Fact::numbered(1)
            };
            let taken = far.publish(there, now, id, &fact.sign(&key));
            assert_eq!(taken, Ok(Intake::Open));
        }
        let told = far.types(there, now);
        assert!(told.contains(&"subscribed 1".to_string()), "{told:?}");
        down(there, now, far.id);
        self.pubsub.net.run_for(ms(300));
        for item in self.pubsub.items(self.stream) {
            match item {
                Item::Fact(_) => self.heard += 1,
                // All these publishers are new.
                other => panic!("{other:?}"),
            }
        }
    }

    fn memory(&mut self) -> [MemoryReport; 2] {
        let there = self.pubsub.net.at_station(0).memory();
        [there, self.pubsub.net.at(self.pubsub.reader).memory()]
    }
}

/// Every way in which a peer can leave must release its state.
#[test]
fn ten_thousand_strangers_leave_only_their_sequences_behind() {
    let mut visited = VisitedStation::new();
    // Wait until lingering interests and publications have expired.
    let calm = secs(3600);
    // After this many facts, the reader's ring of digests has its final size.
    (0..300).for_each(|n| visited.stranger(n));
    visited.pubsub.net.run_for(calm);
    let before = visited.memory();
    (300..10_300).for_each(|n| visited.stranger(n));
    let most = visited.memory();
    visited.pubsub.net.run_for(calm);
    let after = visited.memory();
    assert_eq!(visited.heard, 10_300);
    let resting = after[1].line(RESTING).unwrap();
    assert_eq!(resting.used, 10_300);
    assert!(resting.bytes <= 300 * resting.used, "{}", show(&after[1]));
    for (before, after) in before.iter().zip(&after) {
        back(before, after);
    }
    for (before, most) in before.iter().zip(&most) {
        assert!(
            most.bytes() > 4 * before.bytes(),
            "they left a trace: {}",
            show(most)
        );
    }
    assert_eq!(visited.pubsub.net.faults(), 0);
}

/// Peers that arrive together or leave during the handshake are released too.
#[test]
fn a_crowd_that_leaves_releases_its_memory() {
    let mut station = common::station(StationConfig::new(signer(100)));
    let before = station.memory();
    let mut links = Vec::new();
    for n in 0..2000u64 {
        let mut far = Far::new(&mut station, at(n), signer(1000 + n));
        if n % 3 > 0 {
            far.shake_hands(&mut station, at(n));
        }
        if n % 3 > 1 {
            let taken = far.subscribe(&mut station, at(n), 1, TOPIC);
            assert_eq!(taken, Ok(Intake::Open));
        }
        links.push(far.id);
    }
    assert_eq!(station.status().links.len(), 2000);
    for link in links {
        down(&mut station, at(2000), link);
        assert!(closed(&mut station).is_empty());
    }
    common::move_to(&mut station, at(4_000_000));
    back(&before, &station.memory());
}

/// Overfills tiny tables and compares the memory report with the worst case.
#[test]
fn measured_bytes_never_exceed_the_worst_case() {
    for n in [1, 2, 3, 5, 8] {
        let mut limits = StationLimits::default();
        (limits.links, limits.subscribed_realms, limits.topics) = (n + 1, n, n);
        (limits.subscribers_per_topic, limits.subscriptions_per_link) = (n, n);
        (
            limits.filters_per_link,
            limits.ring_items,
            limits.publish_window,
        ) = (n, n, n);
        (limits.dedup_entries, limits.publishers, limits.ring_bytes) = (n, n, 4096);
        (limits.publication_bytes, limits.answers) = (1024, 64);
        limits.read_bytes = 4096;
        let most = limits.worst_case_bytes(0);
        let mut station = common::station(
            StationConfig::new(signer(100))
                .limits(limits)
                .max_frame(4096),
        );
        let mut client_limits = ClientLimits::default();
        (client_limits.links, client_limits.subscriptions) = (1, n);
        (client_limits.lanes, client_limits.resting_lanes) = (n, n);
        (client_limits.order_max_buffer, client_limits.dedup_entries) = (n, 2 * n);
        (client_limits.held_bytes, client_limits.queue_capacity) = (2048, n);
        (
            client_limits.publishers,
            client_limits.tickets,
            client_limits.counters,
            client_limits.open_publishers,
        ) = (n, n, n, n);
        let client_most = client_limits.worst_case_bytes();
        let config = ClientConfig::new(signer(2)).limits(client_limits);
        let mut client = common::client(config.max_frame(512).station(None));
        let far = &mut Far::answer(&mut client, at(0), signer(101), StationRef(0));
        let mut streams = Vec::new();
        for _ in 0..2 * n {
            let request = lagging(realm(), TOPIC, Sources::Open);
            streams.extend(client.subscribe(at(0), request).ok());
        }
        assert_eq!(streams.len(), n);
        far.accept(&mut client, at(0), 1);
        let mut links: Vec<Far> = (0..=n as u64)
            .map(|key| Far::dial(&mut station, at(0), signer(7 + key)))
            .collect();
        for round in 0..200u64 {
            let now = at(round * 10);
            for (key, link) in links.iter_mut().enumerate() {
                let topic = format!("t{}/x", round % 11);
                let id = 2 * round + 1;
                let taken = link.subscribe(&mut station, now, id, &topic);
                assert_eq!(taken, Ok(Intake::Open));
                let fact = Fact {
                    topic: &topic,
                    ..Fact::numbered(1 + round * 2)
                };
                let object = fact.sign(&signer(7 + key as u64));
                let taken = link.publish(&mut station, now, id + 1, &object);
                assert_eq!(taken, Ok(Intake::Open));
                if round % 3 == 0 {
                    drop(link.read(&mut station, now));
                }
                let fact = Fact::numbered(1 + round * 2).sign(&signer(7 + key as u64));
                let taken = far.event(&mut client, now, 1, round + 1, &fact);
                assert_eq!(taken, Ok(Intake::Open));
            }
            let request = tidings::Publish::new(realm(), TOPIC, &round).expect("a number");
            drop(client.publish(now, request));
            common::move_to(&mut client, now);
            common::move_to(&mut station, now);
            let (used, most) = (station.memory(), most);
            assert!(
                used.bytes() <= most,
                "{n}: {} of {most}: {}",
                used.bytes(),
                show(&used)
            );
            let used = client.memory();
            let most = client_most;
            assert!(
                used.bytes() <= most,
                "{n}: {} of {most}: {}",
                used.bytes(),
                show(&used)
            );
            for line in &used.lines {
                // Items weigh a little more in a stream, where they cannot be refused.
                let over = if line.name == "held_bytes" {
                    n * 1152 * 2
                } else {
                    0
                };
                assert!(line.used <= line.capacity + over, "{n}: {}", show(&used));
            }
        }
    }
    assert!(ClientLimits::default().worst_case_bytes() > 64 << 20);
    assert!(StationLimits::default().worst_case_bytes(0) > 256 << 20);
}
