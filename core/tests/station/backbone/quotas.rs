//! Publishers at their daily quotas.

use tidings::{Outcome, Publish, StationConfig};
use tidings_sim::LogDriver;

use super::cluster::{BackboneCluster, PUBLISHER};
use super::config;
use crate::common::{TOPIC, realm, secs};

/// Ten publications reach the quota.
fn rationed(config: StationConfig) -> StationConfig {
    config
        .keep_on_backbone(realm(), secs(7 * 86_400))
        .keep_quota(30_000)
}

/// Sends publications, and returns how many were stored.
fn send(cluster: &mut BackboneCluster, count: usize) -> usize {
    for _ in 0..count {
        let large = Publish::new(realm(), TOPIC, &"x".repeat(2900)).unwrap();
        let now = cluster.net.now();
        cluster.net.at(PUBLISHER).publish(now, large).unwrap();
        cluster.run(300);
    }
    let outcomes = cluster.net.settled(PUBLISHER).into_iter();
    outcomes
        .filter(|(_, outcome)| matches!(outcome, Outcome::Routed { .. }))
        .count()
}

fn restart_all(cluster: &mut BackboneCluster, run: u8) {
    for (index, key) in (100..103).enumerate() {
        cluster.net.kill(index);
        cluster.net.start_station(index, rationed(config(key)), run);
        cluster.drivers[index] = Some(LogDriver::default());
    }
    cluster.run(20_000);
}

#[test]
fn a_publication_counts_once_on_its_day_despite_copies_and_restarts() {
    for seed in 0..4 {
        let mut cluster = BackboneCluster::configured(seed, &[0, 1], rationed);
        cluster.run(2000);
        assert_eq!(send(&mut cluster, 12), 10, "seed {seed}");
        cluster.net.step_wall(86_400_000);
        for (run, stored) in (1..).zip([4, 4, 2, 0]) {
            restart_all(&mut cluster, run);
            assert_eq!(send(&mut cluster, 4), stored, "seed {seed}, run {run}");
        }
    }
}
