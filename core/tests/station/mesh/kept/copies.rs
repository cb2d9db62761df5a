//! A second station with the key of a running one.

use tidings::StationConfig;

use super::*;
use crate::common::signer;
use crate::mesh::net::member;

/// The host that starts a station with the key of one of the two others.
const SPARE: usize = 2;

fn pair_with_a_spare_host() -> MeshNet {
    let mut mesh = MeshNet::of([member(0, 2), member(1, 2), StationConfig::new(signer(50))]);
    mesh.batches = Batches::Sign;
    for host in 0..2 {
        mesh.stores.insert(host, Store::default());
        mesh.restart_as(host, member(host, 2));
    }
    mesh.run(6000);
    mesh.reports.clear();
    mesh
}

fn start_copy(mesh: &mut MeshNet, original: usize, backup: Store) {
    mesh.stores.insert(SPARE, backup);
    mesh.restart_as(SPARE, member(original, 2));
}

fn is_connected(mesh: &MeshNet, host: usize) -> bool {
    mesh.stations[host].status().peers[0].connected
}

#[test]
fn a_backup_beside_its_original_is_refused_and_causes_no_gap() {
    // Either id may be the lower one, and the link may be young enough for a race of dials.
    for (original, age) in [(0, 0), (1, 0), (0, MINUTE), (1, MINUTE)] {
        let (mut mesh, peer) = (pair_with_a_spare_host(), 1 - original);
        let (live, publisher) = (mesh.reader(&[peer]), mesh.node(&[original]));
        mesh.publish(publisher, 2);
        let backup = store(&mut mesh, original).clone();
        mesh.publish(publisher, 2);
        mesh.run(age);
        start_copy(&mut mesh, original, backup);
        for _ in 0..30 {
            mesh.publish(publisher, 1);
            mesh.run(1000);
            assert!(is_connected(&mesh, original) && !is_connected(&mesh, SPARE));
        }
        assert_eq!(read_all(&mut mesh, live), numbers(1..=34));
        for host in 0..2 {
            let all = with(&[], 1..=34, &["caught_up"]);
            assert_eq!(replay(&mut mesh, &[host], Start::Oldest), all);
        }
        let copy = &mesh.stations[SPARE].status().peers[0];
        assert_eq!(copy.last_error, Some("key_in_use"));
        assert!(mesh.reports.contains(&(peer, "key_in_use")));
    }
}

#[test]
fn a_station_replaces_its_frozen_predecessor_without_an_alarm() {
    for frozen in 0..2 {
        let mut mesh = pair_with_a_spare_host();
        mesh.run(MINUTE);
        mesh.stalled.insert((frozen, 1 - frozen));
        let disk = store(&mut mesh, frozen).clone();
        start_copy(&mut mesh, frozen, disk);
        mesh.run(12_000);
        assert!(is_connected(&mesh, SPARE));
        assert!(mesh.reports.iter().all(|report| report.1 != "key_in_use"));
    }
}
