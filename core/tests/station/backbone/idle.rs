//! The heartbeats of idle stations.

use tidings::Duration;
use tidings::internal::backbone::{LogState, handle_log_state};

use super::cluster::BackboneCluster;
use crate::common::{open, realm, words};

/// Runs for ten minutes, in which the drivers report the log's state. Returns the new entries.
fn heartbeats(cluster: &mut BackboneCluster, change: fn(&mut LogState)) -> u64 {
    let before = cluster.log.last;
    for _ in 0..240 {
        let (now, mut state) = (cluster.net.now(), LogState::default());
        state.extent.last = cluster.log.last;
        change(&mut state);
        for station in 0..3 {
            handle_log_state(cluster.net.at_station(station), now, realm(), state);
        }
        cluster.run_in_steps(2500, 20);
    }
    cluster.log.last - before
}

#[test]
fn a_confirmed_log_gets_a_heartbeat_a_minute_and_an_outage_shows_as_soon() {
    let mut cluster = BackboneCluster::new(1, &[0]);
    let reader = cluster.reader(&[0, 1], open());
    let unconfirmed = heartbeats(&mut cluster, |state| state.extent.last = 0);
    let count = heartbeats(&mut cluster, |_| {});
    assert!(
        (9..=unconfirmed / 10).contains(&count),
        "{count} of {unconfirmed}"
    );
    cluster.drivers[0] = None;
    cluster.run_in_steps(20_000, 100);
    assert!(!cluster.net.at_station(0).status().accepting);
    assert!(!words(&cluster.items(reader)).contains(&"gap".into()));
}

#[test]
fn a_log_that_differs_is_empty_or_forgets_soon_keeps_its_frequent_heartbeats() {
    let changes: [fn(&mut LogState); 3] = [
        |state| state.extent.last += 1,
        |state| state.extent.removed = state.extent.last,
        |state| state.retention.age = Duration::from_secs(60),
    ];
    for change in changes {
        assert!(heartbeats(&mut BackboneCluster::new(1, &[0]), change) >= 110);
    }
}
