//! A station without a stored key returns from a restart as another station in another mesh.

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
    let mut first = NodeWithStations::of_meshes(&[OTHER]);
    let request = open().committing();
    let stream = first.client.subscribe(first.now(), request).unwrap();
    first.accept(0);
    let saved = first.client.checkpoint(stream).unwrap();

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
