//! Subscriptions that pace their stations, and the publishers that wait for them.

use tidings::code::DiagnosticCode;
use tidings::wire::{self, CreditLimits, Frame, Pace};
use tidings::{
    Intake, OnFull, Outcome, SlowSubscribers, Sources, Station, StationConfig, Subscribe, WallMs,
};

use super::net::{MeshNet, Reader, id, limits, member};
use crate::common::{
    Fact, Far, NOTHING, TOPIC, at, counter, move_to, open, realm, secs, signer, station,
};

pub(super) fn numbers(range: impl IntoIterator<Item = u64>) -> Vec<String> {
    range.into_iter().map(|seq| seq.to_string()).collect()
}

fn pausing(capacity: usize) -> Subscribe {
    open().on_full(OnFull::Pause).queue_capacity(capacity)
}

fn small_rings() -> MeshNet {
    MeshNet::limited(1, |limits| limits.ring_items = 20)
}

fn resending(mesh: &mut MeshNet) -> usize {
    mesh.configured_node(&[0], |config| config.resend_for(secs(300)))
}

fn subscribed(mesh: &mut MeshNet, node: usize, request: Subscribe) -> Reader {
    let reader = mesh.request(node, request);
    mesh.run(1000);
    let first = mesh.words(reader);
    assert!(first.is_empty() || first == ["caught_up"], "{first:?}");
    mesh.run(100);
    reader
}

/// Takes `count` items, one every `every_ms`.
fn read_slowly(mesh: &mut MeshNet, (node, id): Reader, count: usize, every_ms: u64) -> Vec<String> {
    let mut items = Vec::new();
    for _ in 0..count {
        items.extend(mesh.client(node).poll_item(id));
        mesh.run(every_ms);
    }
    crate::common::words(&items)
}

/// Reads until nothing more comes.
pub(super) fn read_all(mesh: &mut MeshNet, reader: Reader) -> Vec<String> {
    let mut words = Vec::new();
    loop {
        mesh.run(500);
        match mesh.words(reader) {
            more if more.is_empty() => return words,
            more => words.extend(more),
        }
    }
}

#[test]
fn a_paused_subscription_holds_back_nothing_else_on_its_node() {
    let mut mesh = MeshNet::new(1);
    let node = resending(&mut mesh);
    let paused = subscribed(&mut mesh, node, pausing(4));
    let overlapping = subscribed(
        &mut mesh,
        node,
        Subscribe::new(realm(), "weather/**", Sources::Open),
    );
    for second in 1..=60 {
        mesh.publish(node, 1);
        mesh.run(1000);
        assert_eq!(mesh.words(overlapping), numbers([second]));
        assert_eq!(
            mesh.outcomes.pop(),
            Some(Outcome::Routed { subscribers: 2 })
        );
    }
    assert_eq!(mesh.client(node).subscription(paused.1).unwrap().queued, 4);
    assert_eq!(read_all(&mut mesh, paused), numbers(1..=60));
    assert_eq!(mesh.words(overlapping), NOTHING);
}

#[test]
fn a_slow_node_that_reads_its_own_topic_gets_everything() {
    let mut mesh = small_rings();
    let node = resending(&mut mesh);
    let reader = subscribed(&mut mesh, node, pausing(2));
    mesh.publish(node, 60);
    assert_eq!(read_slowly(&mut mesh, reader, 60, 4000), numbers(1..=60));
    assert_eq!(mesh.outcomes, [Outcome::Routed { subscribers: 1 }; 60]);
}

#[test]
fn other_topics_overtake_parked_publications() {
    let mut mesh = small_rings();
    let node = resending(&mut mesh);
    subscribed(&mut mesh, node, pausing(1));
    let other = subscribed(
        &mut mesh,
        node,
        Subscribe::new(realm(), "other", Sources::Open),
    );
    mesh.publish(node, 50);
    mesh.send(node, 3, "other", false);
    mesh.run(300);
    assert_eq!(mesh.words(other), numbers(1..=3));
    assert_eq!(mesh.count(0, "admitted"), 1 + 20 + 3);
}

#[test]
fn a_station_stops_waiting_after_ten_seconds_without_credit() {
    let mut mesh = small_rings();
    let [node, publisher] = [(); 2].map(|()| resending(&mut mesh));
    let reader = subscribed(&mut mesh, node, pausing(1));
    mesh.publish(publisher, 50);
    mesh.run(9800);
    assert_eq!(mesh.count(0, "admitted"), 21);
    mesh.run(400);
    assert_eq!(mesh.count(0, "admitted"), 50);
    let words = read_all(&mut mesh, reader);
    assert_eq!(words[..3], ["1", "gap", "skipped 2..30"]);
    assert_eq!(words[3..], numbers(31..=50));
}

#[test]
fn a_publisher_that_does_not_resend_is_answered_within_its_timeout() {
    let mut mesh = small_rings();
    let [node, publisher] = [(); 2].map(|()| mesh.node(&[0]));
    subscribed(&mut mesh, node, pausing(1));
    mesh.publish(publisher, 50);
    mesh.run(4500);
    assert_eq!(mesh.outcomes, [Outcome::Routed { subscribers: 1 }; 50]);
}

#[test]
fn a_station_that_skips_never_slows_a_publisher() {
    let config = member(0, 1).slow_subscribers(SlowSubscribers::Skip);
    let mut mesh = MeshNet::of([config.limits(limits(|limits| limits.ring_items = 20))]);
    let [node, publisher] = [(); 2].map(|()| resending(&mut mesh));
    let reader = subscribed(&mut mesh, node, pausing(1));
    mesh.publish(publisher, 50);
    assert_eq!(mesh.outcomes.len(), 50);
    assert!(read_all(&mut mesh, reader).contains(&"gap".into()));
}

#[test]
fn waiting_publishers_take_turns() {
    let mut mesh = small_rings();
    let [node, first, second] = [(); 3].map(|()| resending(&mut mesh));
    let reader = subscribed(&mut mesh, node, pausing(1));
    mesh.publish(first, 60);
    mesh.publish(second, 60);
    read_slowly(&mut mesh, reader, 20, 500);
    let links = mesh.stations[0].status().links;
    let waiting: Vec<_> = links.iter().map(|link| link.unanswered).collect();
    assert!(waiting[1] < 39 - 5 && waiting[2] < 60 - 5, "{waiting:?}");
}

#[test]
fn a_replay_is_paced_under_every_policy_and_live_traffic_is_not() {
    for on_full in [OnFull::Lag, OnFull::Disconnect] {
        let mut mesh = MeshNet::new(1);
        let [node, publisher] = [(); 2].map(|()| mesh.node(&[0]));
        let reader = subscribed(&mut mesh, node, open().on_full(on_full).queue_capacity(8));
        mesh.cut(node, 0);
        assert_eq!(mesh.words(reader), ["interrupted"]);
        mesh.publish(publisher, 100);
        mesh.heal();
        mesh.run(60_000);
        let words = read_all(&mut mesh, reader);
        assert_eq!((&*words[0], &words[1..]), ("resumed", &*numbers(1..=100)));
        mesh.publish(publisher, 100);
        assert!(
            mesh.words(reader)
                .iter()
                .any(|word| word.starts_with("lagged 92"))
        );
    }
}

#[test]
fn a_stalled_reader_does_not_stop_the_replay_that_it_shares() {
    let mut mesh = MeshNet::new(1);
    let [node, publisher] = [(); 2].map(|()| mesh.node(&[0]));
    let [reader, _stalled] =
        [(); 2].map(|()| subscribed(&mut mesh, node, open().queue_capacity(8)));
    mesh.cut(node, 0);
    mesh.publish(publisher, 100);
    mesh.heal();
    assert_eq!(read_all(&mut mesh, reader)[2..], numbers(1..=100));
}

#[test]
fn a_resumed_subscription_gets_what_its_node_has_seen_before() {
    let mut mesh = MeshNet::new(1);
    let [node, publisher] = [(); 2].map(|()| mesh.node(&[0]));
    let bystander = subscribed(&mut mesh, node, open());
    let first = subscribed(&mut mesh, node, open().committing());
    let saved = mesh.client(node).checkpoint(first.1).unwrap();
    mesh.publish(publisher, 3);
    assert_eq!(mesh.words(bystander), numbers(1..=3));
    let second = mesh.request(node, open().resume_from(&saved).unwrap());
    mesh.run(1000);
    assert_eq!(mesh.words(second), ["resumed", "1", "2", "3"]);
    assert_eq!(mesh.words(bystander), NOTHING);
}

#[test]
fn a_pushed_anycast_passes_over_a_worker_without_credit() {
    let mut mesh = MeshNet::pushing(1);
    let [busy, idle, publisher] = [(); 3].map(|()| mesh.node(&[0]));
    let busy = subscribed(&mut mesh, busy, pausing(1).worker());
    let idle = subscribed(&mut mesh, idle, pausing(100).worker());
    for _ in 0..10 {
        mesh.send(publisher, 1, TOPIC, true);
    }
    assert_eq!((mesh.words(busy).len(), mesh.words(idle).len()), (1, 9));
}

#[test]
fn gap_timers_stop_while_credit_is_used_up() {
    let mut mesh = MeshNet::of([0, 1].map(|host| StationConfig::new(signer(host))));
    let node = mesh.node(&[0, 1]);
    let reader = subscribed(
        &mut mesh,
        node,
        Subscribe::new(realm(), "*", Sources::Open)
            .on_full(OnFull::Pause)
            .queue_capacity(3),
    );
    let [mut first, mut second] =
        [0, 1].map(|host| Far::dial(&mut mesh.stations[host], at(mesh.ms), signer(50)));
    let mut publish = |far: &mut Far, host: usize, id, topic, seq| {
        let object = Fact {
            topic,
            ..Fact::numbered(seq)
        }
        .sign(&signer(50));
        let now = mesh.now();
        assert_eq!(
            far.publish(&mut mesh.stations[host], now, id, &object),
            Ok(Intake::Open)
        );
        mesh.run(0);
    };
    publish(&mut first, 0, 1, "a", 1);
    publish(&mut second, 1, 1, "a", 3);
    for seq in 1..=2 {
        publish(&mut first, 0, 1 + seq, "b", seq);
    }
    // The first station has no credit left for the missing number.
    publish(&mut first, 0, 9, "a", 2);
    mesh.run(25_000);
    assert_eq!(read_all(&mut mesh, reader), ["1", "1", "2", "2", "3"]);
}

/// A subscriber that states these limits and then reads nothing.
fn silent_subscriber(station: &mut Station, limits: CreditLimits) -> Far {
    let mut far = Far::dial_with(station, at(0), signer(8), wire::capability::CREDIT);
    let request = wire::SubscribePaced {
        subscribe: wire::Subscribe {
            id: 1,
            realm: realm(),
            filter: TOPIC,
            resume: None,
            worker: false,
        },
        limits,
        paced: Pace::Always,
        since: WallMs::new(0),
        history: None,
    };
    assert_eq!(
        far.frame(station, at(0), &Frame::SubscribePaced(request)),
        Ok(Intake::Open)
    );
    far
}

#[test]
fn no_credit_and_absurd_credit_leave_a_station_within_its_limits() {
    use wire::capability::{CREDIT, FLOW_CONTROL, RESEND};
    for most in [0, wire::NUMBER_LIMIT - 1] {
        let limits = limits(|limits| {
            (limits.ring_items, limits.publication_bytes) = (50, 1024);
            limits.read_bytes = 16 * 1024;
        });
        let config = StationConfig::new(signer(100)).max_frame(2048);
        let station = &mut station(config.limits(limits));
        let _subscriber = silent_subscriber(
            station,
            CreditLimits {
                items: most,
                bytes: most,
            },
        );
        let mut publisher =
            Far::dial_with(station, at(0), signer(7), CREDIT | FLOW_CONTROL | RESEND);
        let taken = (1..=1000).take_while(|seq| {
            let object = Fact::numbered(*seq).sign(&signer(7));
            publisher.publish(station, at(0), *seq, &object) == Ok(Intake::Open)
        });
        let taken = taken.count();
        assert!((60..100).contains(&taken), "{taken}");
        for line in station.memory().lines {
            assert!(line.used <= line.capacity, "{line:?}");
        }
    }
}

#[test]
fn credit_that_admits_nothing_holds_no_publisher() {
    use wire::capability::{CREDIT, FLOW_CONTROL, RESEND};
    for raises_bytes in [true, false] {
        let credit = |raised| CreditLimits {
            items: if raises_bytes { 0 } else { raised },
            bytes: if raises_bytes { raised } else { 0 },
        };
        let config = StationConfig::new(signer(100));
        let station = &mut station(config.limits(limits(|limits| limits.ring_items = 20)));
        let mut subscriber = silent_subscriber(station, credit(1));
        let mut publisher =
            Far::dial_with(station, at(0), signer(7), CREDIT | FLOW_CONTROL | RESEND);
        for seq in 1..=30 {
            let object = Fact::numbered(seq).sign(&signer(7));
            let taken = publisher.publish(station, at(0), seq, &object);
            assert_eq!(taken, Ok(Intake::Open));
        }
        for (ms, admitted) in [(5000, 20), (9900, 20), (14_000, 30)] {
            move_to(station, at(ms));
            assert_eq!(counter(&station.status().counters, "admitted"), admitted);
            let (id, limits) = (1, credit(ms));
            let frame = Frame::Credit(wire::Credit { id, limits });
            assert_eq!(subscriber.frame(station, at(ms), &frame), Ok(Intake::Open));
        }
    }
}

#[test]
fn a_station_names_the_subscriber_for_which_publishers_wait() {
    let mut mesh = small_rings();
    let [node, publisher] = [(); 2].map(|()| resending(&mut mesh));
    subscribed(&mut mesh, node, pausing(1));
    mesh.publish(publisher, 50);
    let named = |mesh: &MeshNet| {
        let request = mesh.stations[0].reported_refusal(DiagnosticCode::NearLimit)?;
        Some((request.node, request.topic.clone()?))
    };
    mesh.run(1500);
    assert_eq!(named(&mesh), None);
    mesh.run(1000);
    assert_eq!(named(&mesh), Some((id(node), TOPIC.into())));
}

#[test]
fn publishers_that_are_held_back_keep_their_links() {
    let mut mesh = small_rings();
    let node = resending(&mut mesh);
    let reader = subscribed(&mut mesh, node, pausing(1));
    let publishers = [(); 8].map(|()| resending(&mut mesh));
    mesh.publish(publishers[0], 21);
    for publisher in publishers {
        mesh.publish(publisher, 2);
    }
    // The publishers take turns, so each gets an answer every 64 s.
    read_slowly(&mut mesh, reader, 17, 8000);
    assert_eq!(mesh.outcomes, [Outcome::Routed { subscribers: 1 }; 37]);
    for publisher in publishers {
        assert_eq!(mesh.client(publisher).status().links[0].links, 1);
    }
}

#[test]
fn a_station_that_ignores_credit_pauses_its_link() {
    let mut client = crate::common::client(tidings::ClientConfig::new(signer(1)).station(None));
    let mut far = Far::answer_as(
        &mut client,
        at(0),
        signer(100),
        tidings::StationRef(0),
        |settings| {
            settings.capabilities = wire::capability::CREDIT;
        },
    );
    let reader = client.subscribe(at(0), pausing(4)).unwrap();
    far.read(&mut client, at(0));
    far.accept(&mut client, at(0), 1);
    let taken = (1..=100).take_while(|seq| {
        let object = Fact::numbered(*seq).sign(&signer(7));
        far.event(&mut client, at(0), 1, *seq, &object) == Ok(Intake::Open)
    });
    assert_eq!(taken.count(), 4);
    assert_eq!(
        crate::common::words(&crate::common::items(&mut client, reader)),
        ["caught_up", "1", "2", "3", "4", "5"]
    );
}
