//! What real clients receive from three stations.

use tidings::{ClientConfig, Notice, OnFull, Outcome, Subscribe};
use tidings_sim::ExternalLog;

use super::cluster::{BackboneCluster, PUBLISHER};
use crate::common::pubsub::{facts, notices, publish};
use crate::common::{open, signer, words};

#[test]
fn faults_of_links_stations_and_appends_lose_and_reorder_nothing() {
    let seeds = std::env::var("TIDINGS_BACKBONE_SEEDS").map_or(8, |text| text.parse().unwrap());
    for seed in 0..seeds {
        let mut cluster = BackboneCluster::new(seed, &[0, 1]);
        let readers = [&[2][..], &[1, 2], &[0, 1, 2]].map(|at| cluster.reader(at, open()));
        cluster.log.faults = 10;
        for round in 0..10 {
            cluster.publish(20);
            let (client, _) = readers[cluster.log.rng.below(3) as usize];
            for station in cluster.log.rng.below(3)..3 {
                cluster.net.cut(client, station as usize);
            }
            if round == seed % 10 {
                cluster.net.kill(1);
                cluster.drivers[1] = None;
            }
        }
        cluster.log.faults = 0;
        cluster.run(30_000);
        for reader in readers {
            let items = cluster.items(reader);
            let context = format!("seed {seed}, client {}: {:?}", reader.0, words(&items));
            assert!(facts(&items).into_iter().eq(1..=200), "{context}");
            let is_harmless = |notice: &Notice| {
                matches!(notice, Notice::Interrupted { .. } | Notice::Resumed { .. })
            };
            assert!(notices(&items).iter().all(is_harmless), "{context}");
        }
        let outcomes = cluster.net.settled(PUBLISHER);
        let routed = outcomes
            .iter()
            .filter(|(_, outcome)| matches!(outcome, Outcome::Routed { .. }));
        assert_eq!(
            (routed.count(), cluster.net.faults()),
            (200, 0),
            "seed {seed}"
        );
    }
}

#[test]
fn a_committed_position_resumes_at_another_station() {
    let mut cluster = BackboneCluster::new(1, &[0]);
    let (_, resume) = cluster.read_and_commit();
    cluster.publish(70);
    let reader = cluster.reader(&[2], resume);
    let items = cluster.items(reader);
    assert!(
        matches!(notices(&items)[..], [Notice::Resumed { recovered: 70, .. }]),
        "{:?}",
        notices(&items)
    );
    assert!(facts(&items).into_iter().eq(31..=100));
    assert!(cluster.log.reads > 0);
}

#[test]
fn a_purged_recreated_or_regrown_log_is_a_gap() {
    let changes: [fn(&mut ExternalLog); 3] = [
        |log| log.entries.clear(),
        |log| log.roll_back(0),
        |log| log.roll_back(log.last - 10),
    ];
    for change in changes {
        let mut cluster = BackboneCluster::new(1, &[0]);
        // Station 2 never sees the original log, so only the position's hash can warn it.
        let late_driver = cluster.drivers[2].take();
        let (connected, resume) = cluster.read_and_commit();
        change(&mut cluster.log);
        cluster
            .drivers
            .iter_mut()
            .flatten()
            .for_each(|driver| driver.next = None);
        cluster.publish(100);
        cluster.drivers[2] = late_driver;
        for reader in [cluster.reader(&[2], resume), connected] {
            let words = words(&cluster.items(reader));
            assert_eq!(
                words.iter().filter(|word| *word == "gap").count(),
                1,
                "{words:?}"
            );
            assert!(!words.contains(&"resumed".into()), "{words:?}");
            cluster.publish(1);
            assert_eq!(facts(&cluster.items(reader)), [cluster.published]);
        }
    }
}

#[test]
fn a_rollback_is_a_gap_when_two_stations_notice_it_one_after_the_other() {
    let mut cluster = BackboneCluster::new(1, &[2]);
    let reader = cluster.reader(&[0, 1], open());
    cluster.publish(30);
    assert_eq!(cluster.items(reader).len(), 30);
    cluster.log.roll_back(0);
    for station in 0..2 {
        cluster.drivers[station].as_mut().unwrap().next = None;
        cluster.run(1500);
    }
    let words = words(&cluster.items(reader));
    assert!(words.contains(&"gap".into()), "{words:?}");
}

#[test]
fn no_station_overtakes_the_delayed_appends_of_the_others() {
    for fast in 0..3 {
        let mut cluster = BackboneCluster::new(1, &[0, 1, 2]);
        let reader = cluster.reader(&[fast], open());
        let mut delayed = std::mem::take(&mut cluster.drivers);
        cluster.drivers[fast] = delayed[fast].take();
        cluster.publish(30);
        cluster.run(3000);
        delayed[fast] = cluster.drivers[fast].take();
        cluster.drivers = delayed;
        let items = cluster.items(reader);
        assert!(facts(&items).into_iter().eq(1..=30), "{:?}", words(&items));
    }
}

#[test]
fn a_station_that_missed_a_rollback_learns_of_it_from_the_log() {
    let mut cluster = BackboneCluster::new(1, &[0]);
    let late_driver = cluster.drivers[2].take();
    let (_, resume) = cluster.read_and_commit();
    let committed = cluster.log.last;
    cluster.publish(30);
    cluster.run(2000);
    cluster.log.roll_back(committed);
    for driver in cluster.drivers.iter_mut().flatten() {
        driver.next = None;
    }
    cluster.run(10_000);
    cluster.drivers[2] = late_driver;
    cluster.run(100);
    let (resumed, new) = (cluster.reader(&[2], resume), cluster.reader(&[2], open()));
    assert_eq!(words(&cluster.items(resumed)), ["resumed", "gap"]);
    assert_eq!(words(&cluster.items(new)), [""; 0]);
}

/// Two publishers take turns with these numbers. That fills a station's cache many times.
fn publish_in_turns(cluster: &mut BackboneCluster, numbers: std::ops::Range<u64>) {
    let key = signer(1000 + numbers.start);
    let publishers = [PUBLISHER, cluster.net.client(ClientConfig::new(key), &[1])];
    cluster.run(2000);
    for (number, publisher) in numbers.zip(publishers.into_iter().cycle()) {
        publish(&mut cluster.net, publisher, number).unwrap();
        cluster.run(50);
    }
}

/// Checks that a resume gives one gap, and then each of these numbers once.
fn assert_gap_and_then(
    cluster: &mut BackboneCluster,
    station: usize,
    resume: &Subscribe,
    expected: impl Iterator<Item = u64>,
) {
    let reader = cluster.reader(&[station], resume.clone().on_full(OnFull::Pause));
    let items = cluster.items(reader);
    let context = format!("station {station}: {:?}", words(&items));
    assert_eq!(words(&items)[0], "gap", "{context}");
    // A publisher's numbers also show what the gap has taken.
    let is_skip = |notice: &Notice| matches!(notice, Notice::CaughtUp | Notice::Skipped { .. });
    assert!(notices(&items)[1..].iter().all(is_skip), "{context}");
    let mut numbers = facts(&items);
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(expected), "{context}");
}

#[test]
fn all_that_is_stored_follows_the_gap_of_a_position_that_has_left_the_log() {
    // A log that was created again is shorter than the position, or has grown past it.
    for (is_new, end) in [(false, 200), (true, 120), (true, 200)] {
        let mut cluster = BackboneCluster::new(1, &[0]);
        let late_driver = cluster.drivers[2].take();
        let (_, resume) = cluster.read_and_commit();
        publish_in_turns(&mut cluster, 50..60);
        match is_new {
            true => cluster.log.roll_back(0),
            false => cluster.log.age_out(0),
        }
        for driver in cluster.drivers.iter_mut().flatten() {
            driver.next = None;
        }
        publish_in_turns(&mut cluster, 100..end);
        cluster.drivers[2] = late_driver;
        cluster.run(100);
        for station in [2, 1] {
            assert_gap_and_then(&mut cluster, station, &resume, 100..end);
        }
    }
}

#[test]
fn what_a_rollback_has_spared_follows_its_gap() {
    let mut cluster = BackboneCluster::new(1, &[0]);
    let (_, resume) = cluster.read_and_commit();
    publish_in_turns(&mut cluster, 100..150);
    let spared = cluster.log.last;
    publish_in_turns(&mut cluster, 150..200);
    cluster.log.roll_back(spared);
    for driver in cluster.drivers.iter_mut().flatten() {
        driver.next = None;
    }
    cluster.run(10_000);
    assert_gap_and_then(&mut cluster, 2, &resume, 100..150);
}
