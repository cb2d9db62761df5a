//! A log that refuses publications when it is full.

use tidings::code::PublishRefusal;
use tidings::internal::backbone::{LogState, handle_log_state};
use tidings::{ClientConfig, Outcome, Publish};

use super::cluster::{BackboneCluster, PUBLISHER};
use crate::common::{TOPIC, realm, secs, signer};

const NOT_STORED: Outcome = Outcome::Refused(PublishRefusal::NotStored);

/// The heavy publisher sends each publication to two stations. Returns the light one too.
fn cluster() -> (BackboneCluster, usize) {
    let mut cluster = BackboneCluster::configured(1, &[0, 1], |config| {
        config.keep_on_backbone(realm(), secs(86_400))
    });
    let light = cluster.net.client(ClientConfig::new(signer(3)), &[2]);
    cluster.run(2000);
    (cluster, light)
}

/// The size that NATS would count.
fn size(cluster: &BackboneCluster) -> u64 {
    let entries = cluster.log.entries.values();
    entries.map(|entry| entry.bytes.len() as u64 + 114).sum()
}

fn report(cluster: &mut BackboneCluster, limit: u64) {
    let (now, mut state) = (cluster.net.now(), LogState::default());
    state.retention.bytes = limit;
    (state.extent.last, state.extent.bytes) = (cluster.log.last, size(cluster));
    for station in 0..3 {
        handle_log_state(cluster.net.at_station(station), now, realm(), state);
    }
}

/// Sends publications at once, and returns how many were refused.
fn refused(cluster: &mut BackboneCluster, client: usize, count: usize, length: usize) -> usize {
    for _ in 0..count {
        let fact = Publish::new(realm(), TOPIC, &"x".repeat(length)).unwrap();
        let now = cluster.net.now();
        cluster.net.at(client).publish(now, fact).unwrap();
    }
    cluster.run(5000);
    let outcomes = cluster.net.settled(client);
    assert_eq!(outcomes.len(), count);
    outcomes.iter().filter(|it| it.1 == NOT_STORED).count()
}

fn full_stations(cluster: &mut BackboneCluster) -> usize {
    let statuses = (0..3).map(|station| cluster.net.at_station(station).status());
    statuses.filter(|status| status.kept[0].is_full).count()
}

#[test]
fn a_burst_between_two_reports_of_the_size_leaves_the_reserve_to_light_publishers() {
    const LIMIT: u64 = 128 << 10;
    let (mut cluster, light) = cluster();
    report(&mut cluster, LIMIT);
    assert!(refused(&mut cluster, PUBLISHER, 80, 2000) > 0);
    let size = size(&cluster);
    assert!((LIMIT / 8 * 7..LIMIT).contains(&size), "{size}");
    assert_eq!(full_stations(&mut cluster), 3);
    assert_eq!(refused(&mut cluster, light, 3, 10), 0);
    assert_eq!(refused(&mut cluster, PUBLISHER, 1, 10), 1);

    report(&mut cluster, 2 * LIMIT);
    assert_eq!(full_stations(&mut cluster), 0);
    assert_eq!(refused(&mut cluster, PUBLISHER, 1, 2000), 0);
}

#[test]
fn a_publication_that_cannot_fit_stops_no_other_and_shows_the_log_as_full() {
    let (mut cluster, light) = cluster();
    assert_eq!(refused(&mut cluster, light, 1, 1000), 0);
    let limit = size(&cluster) + 3000;
    report(&mut cluster, limit);
    assert_eq!(full_stations(&mut cluster), 0);
    assert_eq!(refused(&mut cluster, PUBLISHER, 1, 3000), 1);
    assert_eq!(full_stations(&mut cluster), 2);
    assert_eq!(refused(&mut cluster, light, 1, 10), 0);
    report(&mut cluster, 2 * limit);
    assert_eq!(full_stations(&mut cluster), 0);
}

#[test]
fn a_publication_above_seven_eighths_of_the_size_is_too_large_and_the_log_stays_healthy() {
    let (mut cluster, _) = cluster();
    report(&mut cluster, 4000);
    assert_eq!(refused(&mut cluster, PUBLISHER, 1, 3500), 0);
    assert!(cluster.log.entries.values().all(|it| it.bytes.len() < 3500));
    assert_eq!(full_stations(&mut cluster), 0);
}
