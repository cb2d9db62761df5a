//! A station without a stored key returns from a restart as another station in another mesh.

use tidings::SubscriptionId;
use tidings::code::CloseReason;
use tidings::wire::Positions;

use super::{MESH, NodeWithStations};
use crate::common::{NOTHING, open};

const OTHER: [u8; 32] = [79; 32];
const NEW: [u8; 32] = [80; 32];

impl NodeWithStations {
    /// Restarts a station with a new key. Returns the time at which it accepts the subscription.
    fn replace(&mut self, n: usize) -> u64 {
        self.down(n, CloseReason::Io);
        (self.stations[n].key, self.stations[n].mesh) = (200, NEW);
        self.up(n);
        self.accept(n);
        self.now
    }
}

/// The position of a run with one station in each of these meshes.
fn position_at(meshes: &[[u8; 32]]) -> Vec<u8> {
    let mut first = NodeWithStations::of_meshes(meshes);
    let request = open().committing();
    let stream = first.client.subscribe(first.now(), request).unwrap();
    for station in 0..meshes.len() {
        first.accept(station);
    }
    first.client.checkpoint(stream).unwrap()
}

/// The next run, which has a second station in a new mesh. Neither station has accepted yet.
fn with_an_added_station() -> (NodeWithStations, SubscriptionId) {
    let mut node = NodeWithStations::of_meshes(&[MESH, NEW]);
    let request = open().resume_from(&position_at(&[MESH])).unwrap();
    let stream = node.client.subscribe(node.now(), request).unwrap();
    (node, stream)
}

#[test]
fn a_station_that_returns_with_a_new_key_causes_one_gap() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    let back = node.replace(0);
    let gap = format!("gap 0..{back} lost");
    assert_eq!(node.words(stream), ["interrupted 0 io", &gap]);
    node.time_with_progress(300_000, &[0]);
    assert_eq!(node.words(stream), NOTHING);
}

#[test]
fn the_gap_of_a_replaced_station_is_reported_at_once_while_another_carries() {
    let mut node = NodeWithStations::of_meshes(&[MESH, OTHER]);
    let stream = node.subscribed();
    let back = node.replace(1);
    assert_eq!(node.words(stream), [format!("gap 0..{back} lost")]);
    node.time_with_progress(300_000, &[0, 1]);
    assert_eq!(node.words(stream), NOTHING);
}

#[test]
fn a_mesh_that_can_return_at_another_address_is_still_awaited() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    node.replace(1);
    assert_eq!(node.words(stream).len(), 2);
    node.time_with_progress(300_000, &[1]);
    assert_eq!(node.words(stream), ["gap 0..120000 lost"]);
}

#[test]
fn the_saved_position_of_a_replaced_station_causes_one_gap_and_is_not_saved_again() {
    let saved = position_at(&[OTHER]);
    let mut node = NodeWithStations::new(1);
    node.down(0, CloseReason::Io);
    node.stations[0].key = 200;
    node.up(0);
    let request = open().resume_from(&saved).unwrap();
    let stream = node.client.subscribe(node.now(), request).unwrap();
    node.accept(0);
    let gap = format!("gap 0..{} lost", node.now);
    node.time_with_progress(300_000, &[0]);
    assert_eq!(node.words(stream), [gap]);
    let saved = Positions::decode(&node.client.checkpoint(stream).unwrap()).unwrap();
    let meshes: Vec<_> = saved.stations().iter().map(|saved| saved.mesh).collect();
    assert_eq!(meshes, [MESH]);
}

#[test]
fn an_added_station_causes_no_gap_whether_it_accepts_first_or_last() {
    for order in [[0, 1], [1, 0]] {
        let (mut node, stream) = with_an_added_station();
        for station in order {
            match station {
                0 => node.resumed(0, 0),
                _ => node.accept(1),
            }
        }
        node.time_with_progress(300_000, &[0, 1]);
        assert_eq!(node.words(stream), ["resumed 0"], "{order:?}");
    }
}

#[test]
fn an_added_station_does_not_hide_that_the_earlier_one_stays_away() {
    let (mut node, stream) = with_an_added_station();
    node.down(0, CloseReason::Io);
    node.accept(1);
    node.time_with_progress(300_000, &[1]);
    assert_eq!(node.words(stream), ["gap 0..120000 lost"]);
}

#[test]
fn a_run_that_ends_while_the_earlier_station_is_awaited_leaves_the_gap_to_the_next_run() {
    let (mut node, stream) = with_an_added_station();
    node.down(0, CloseReason::Io);
    node.accept(1);
    node.time_with_progress(60_000, &[1]);
    assert_eq!(node.words(stream), NOTHING);
    let saved = node.client.checkpoint(stream).unwrap();

    let mut node = NodeWithStations::of_meshes(&[MESH, NEW]);
    node.down(0, CloseReason::Io);
    node.time_with_progress(60_000, &[]);
    let request = open().resume_from(&saved).unwrap();
    let stream = node.client.subscribe(node.now(), request).unwrap();
    node.resumed(1, 0);
    node.time_with_progress(300_000, &[1]);
    assert_eq!(node.words(stream), ["gap 0..180000 lost"]);
}

#[test]
fn an_added_station_does_not_hide_that_the_earlier_one_cannot_replay() {
    let (mut node, stream) = with_an_added_station();
    node.accept(1);
    node.expired(0);
    node.time_with_progress(300_000, &[0, 1]);
    assert_eq!(node.words(stream), ["gap 0..0 expired"]);
}

#[test]
fn a_station_that_was_replaced_between_runs_causes_its_gap_once_all_have_accepted() {
    for order in [[0, 1], [1, 0]] {
        let mut node = NodeWithStations::of_meshes(&[MESH, NEW]);
        node.down(1, CloseReason::Io);
        node.stations[1].key = 200;
        node.up(1);
        let saved = position_at(&[MESH, OTHER]);
        let request = open().resume_from(&saved).unwrap();
        let stream = node.client.subscribe(node.now(), request).unwrap();
        for station in order {
            match station {
                0 => node.resumed(0, 0),
                _ => node.accept(1),
            }
        }
        let gap = format!("gap 0..{} lost", node.now);
        assert_eq!(node.words(stream), [gap], "{order:?}");
        node.time_with_progress(300_000, &[0, 1]);
        assert_eq!(node.words(stream), NOTHING, "{order:?}");
    }
}
