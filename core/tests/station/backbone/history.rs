//! Subscriptions that start in the past of an external log.

use tidings::backbone::{Event, Request};
use tidings::internal::backbone::{Piece, StreamWriter};
use tidings::{Duration, Item, Notice, OnFull, RealmId, RunId, Sources, Start, Subscribe};

use super::cluster::{BackboneCluster, PUBLISHER};
use super::{MAX_ENTRY, config};
use crate::common::pubsub::{facts, publish_on};
use crate::common::{open, realm, words};

const MINUTE: u64 = 60_000;
const AGE: Duration = Duration::from_secs(3600);

fn kept(seed: u8) -> BackboneCluster {
    BackboneCluster::configured(seed, &[0], |config| config.keep_on_backbone(realm(), AGE))
}

fn read(cluster: &mut BackboneCluster, stations: &[usize], request: Subscribe) -> Vec<Item> {
    let reader = cluster.reader(stations, request);
    cluster.run(4000);
    cluster.items(reader)
}

fn then_caught_up(first: &[&str], numbers: impl IntoIterator<Item = u64>) -> Vec<String> {
    let numbers = numbers.into_iter().map(|number| number.to_string());
    let first = first.iter().map(|word| word.to_string());
    first.chain(numbers).chain(["caught_up".into()]).collect()
}

fn last_values() -> Subscribe {
    Subscribe::new(realm(), "t/*", Sources::Open).history(Start::Last)
}

/// Publishes the numbers in turn on this many topics.
fn publish_on_topics(cluster: &mut BackboneCluster, topics: u64, count: u64) {
    for number in 0..count {
        let topic = format!("t/{}", number % topics);
        publish_on(&mut cluster.net, PUBLISHER, &topic, number).unwrap();
        cluster.run(30);
    }
}

fn payloads(items: &[Item]) -> Vec<u64> {
    let payload = |item: &Item| match item {
        Item::Fact(fact) => fact.decode().ok(),
        _ => None,
    };
    items.iter().filter_map(payload).collect()
}

#[test]
fn only_a_realm_of_the_backbone_can_have_history() {
    let other = config(1).keep_on_backbone(RealmId::of_name("other"), AGE);
    assert_eq!(other.build().unwrap_err().setting, "keep");
}

#[test]
fn a_replay_starts_with_the_first_publication_from_its_time() {
    for seed in 0..4 {
        let mut cluster = kept(seed);
        cluster.run(2000);
        let mut times = Vec::new();
        for _ in 0..8 {
            times.push(cluster.net.now().wall);
            cluster.publish(10);
            cluster.run_in_steps(3 * MINUTE, 500);
        }
        for (first, time) in (1..).step_by(10).zip(times) {
            let items = read(&mut cluster, &[1], open().history(Start::Time(time)));
            assert_eq!(
                words(&items),
                then_caught_up(&[], first..=80),
                "seed {seed}"
            );
        }
        let items = read(&mut cluster, &[1, 2], open().history(Start::Oldest));
        assert_eq!(words(&items), then_caught_up(&[], 1..=80), "seed {seed}");
        assert!(matches!(&items[0], Item::Fact(fact) if fact.historic()));
        let items = read(&mut cluster, &[1], open().history(Start::Now));
        assert_eq!(words(&items), ["caught_up"]);
    }
}

#[test]
fn live_traffic_follows_a_replay_without_a_hole_or_a_repeat() {
    let mut cluster = kept(1);
    cluster.run(2000);
    cluster.publish(100);
    let reader = cluster.reader(
        &[2],
        open()
            .history(Start::Oldest)
            .on_full(OnFull::Pause)
            .queue_capacity(4),
    );
    let mut items = Vec::new();
    for _ in 0..100 {
        cluster.publish(1);
        cluster.run(100);
        items.extend(cluster.net.items(reader.0, reader.1));
    }
    items.extend(cluster.items(reader));
    assert!(facts(&items).into_iter().eq(1..=200), "{:?}", words(&items));
    assert_eq!(items.len(), 201);
}

#[test]
fn a_time_before_the_oldest_entry_gives_a_gap() {
    let mut cluster = kept(1);
    cluster.run(2000);
    let since = cluster.net.now().wall;
    cluster.publish(30);
    cluster.run(2000);
    let removed = cluster.log.last;
    cluster.publish(60);
    cluster.run(100);
    cluster.log.age_out(cluster.log.last - removed);
    // Enough pages to replace those that have the removed entries.
    cluster.run_in_steps(5 * MINUTE, 500);
    read(&mut cluster, &[1], open().history(Start::Oldest));
    let items = read(&mut cluster, &[1], open().history(Start::Time(since)));
    assert_eq!(words(&items), then_caught_up(&["gap"], 31..=90));
}

#[test]
fn a_saved_position_resumes_after_its_successors_have_expired() {
    let mut cluster = kept(1);
    let (_, resume) = cluster.read_and_commit();
    cluster.publish(40);
    cluster.run_in_steps(30 * MINUTE, 500);
    let items = read(&mut cluster, &[2], resume.history(Start::Now));
    assert_eq!(words(&items), then_caught_up(&["resumed"], 31..=70));
}

#[test]
fn a_station_that_starts_later_finds_the_last_values() {
    let mut cluster = kept(1);
    let late_driver = cluster.drivers[2].take();
    cluster.run(2000);
    publish_on_topics(&mut cluster, 3, 100);
    cluster.run_in_steps(20 * MINUTE, 500);
    cluster.drivers[2] = late_driver;
    // The station has had no log until now, and refuses subscriptions for a moment.
    cluster.run(100);
    for station in [2, 1] {
        let reader = cluster.reader(&[station], last_values());
        cluster.run(30_000);
        let items = cluster.items(reader);
        assert_eq!(payloads(&items), [99, 97, 98], "{:?}", words(&items));
        assert_eq!(words(&items[3..]), ["caught_up"]);
    }
}

#[test]
fn a_repeated_entry_does_not_take_the_last_value_back() {
    let mut cluster = kept(1);
    cluster.run(2000);
    publish_on_topics(&mut cluster, 1, 5);
    let mut entries = cluster.log.entries.values();
    let first = entries.find(|entry| entry.bytes.len() > 100).unwrap();
    cluster.log.append(cluster.net.now(), first.bytes.clone());
    assert_eq!(payloads(&read(&mut cluster, &[1], last_values())), [4]);
}

fn gaps(items: &[Item]) -> Vec<&'static str> {
    let reason = |item: &Item| match item {
        Item::Notice(notice) => match **notice {
            Notice::Gap { reason, .. } => Some(reason.text()),
            _ => None,
        },
        _ => None,
    };
    items.iter().filter_map(reason).collect()
}

fn roll_back(cluster: &mut BackboneCluster, last: u64) {
    cluster.log.roll_back(last);
    for driver in cluster.drivers.iter_mut().flatten() {
        driver.next = None;
    }
    cluster.run(10_000);
}

#[test]
fn a_value_from_before_a_rollback_gives_a_gap_until_it_is_written_again() {
    let mut cluster = kept(1);
    let late_driver = cluster.drivers[2].take();
    cluster.run(2000);
    publish_on_topics(&mut cluster, 2, 2);
    let spared = cluster.log.last;
    publish_on_topics(&mut cluster, 2, 6);
    roll_back(&mut cluster, spared);
    cluster.drivers[2] = late_driver;
    cluster.run(100);
    for (rewritten, expected) in [(0, &["restored"][..]), (1, &["restored"]), (2, &[])] {
        publish_on_topics(&mut cluster, 2, rewritten);
        for station in [1, 2] {
            let items = read(&mut cluster, &[station], last_values());
            assert_eq!((payloads(&items), &*gaps(&items)), (vec![0, 1], expected));
        }
    }
}

#[test]
fn a_late_marker_casts_doubt_only_on_the_values_up_to_its_time() {
    let mut cluster = kept(1);
    cluster.run(2000);
    publish_on_topics(&mut cluster, 2, 2);
    let until = cluster.log.entries.values().last().unwrap().stored_at;
    cluster.run(2000);
    publish_on_topics(&mut cluster, 1, 1);
    let mut writer = StreamWriter::new(RunId::new([1; 8]), MAX_ENTRY);
    for entry in writer.write(&[Piece::Hole(until)]) {
        cluster.log.append(cluster.net.now(), entry.bytes);
    }
    for (topic, expected) in [("t/0", &[][..]), ("t/1", &["restored"])] {
        let request = Subscribe::new(realm(), topic, Sources::Open).history(Start::Last);
        assert_eq!(gaps(&read(&mut cluster, &[1], request)), expected);
    }
}

#[test]
fn a_rollback_gives_a_replay_and_a_resume_at_any_station_the_reason_restored() {
    let mut cluster = kept(1);
    cluster.run(2000);
    let spared = cluster.log.last;
    let (_, resume) = cluster.read_and_commit();
    roll_back(&mut cluster, spared);
    for station in [0, 1] {
        for request in [open(), resume.clone()] {
            let items = read(&mut cluster, &[station], request.history(Start::Oldest));
            assert_eq!(gaps(&items), ["restored"]);
        }
    }
}

#[test]
fn more_topics_than_the_table_holds_give_a_gap() {
    let mut cluster = kept(1);
    cluster.run(2000);
    publish_on_topics(&mut cluster, 20, 20);
    let items = read(&mut cluster, &[1], last_values());
    let count = payloads(&items).len();
    assert!((1..20).contains(&count), "{count}");
    assert_eq!(words(&items[count..]), ["gap", "caught_up"]);
}

#[test]
fn a_failed_read_gives_a_gap_and_the_latest_entries() {
    for start in [Start::Oldest, Start::Last] {
        let mut cluster = kept(1);
        let mut driver = cluster.drivers[2].take().unwrap();
        cluster.run(2000);
        cluster.publish(50);
        let reader = cluster.reader(&[2], open().history(start));
        for _ in 0..500 {
            let now = cluster.net.now();
            let (station, realm) = (cluster.net.at_station(2), realm());
            driver.follow(&mut cluster.log, station, now);
            while let Some(request) = station.poll_backbone() {
                let event = match request {
                    Request::Append { bytes, .. } => {
                        cluster.log.append(now, bytes);
                        Event::Appended {
                            realm,
                            stored: true,
                        }
                    }
                    Request::Read { .. } => Event::Read {
                        realm,
                        entries: Vec::new(),
                    },
                    _ => continue,
                };
                station.handle_backbone(now, event);
            }
            cluster.run(10);
        }
        let words = words(&cluster.items(reader));
        assert!(words.contains(&"gap".into()), "{start:?}: {words:?}");
        assert_eq!(words.last().unwrap(), "caught_up");
    }
}
