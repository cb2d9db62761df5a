//! A station warns while there is time to prevent the overflow of a peer's ring.

use tidings::code::DiagnosticCode;
use tidings::{Action, Publish};

use crate::common::{TOPIC, realm};
use crate::mesh::net::{MeshNet, id};

fn warnings(mesh: &MeshNet) -> usize {
    let reports = mesh.reports.iter();
    reports
        .filter(|report| **report == (0, "peer_ring_items"))
        .count()
}

fn behind(mesh: &MeshNet) -> Option<(u8, &'static str)> {
    mesh.stations[0].status().peers[0].behind
}

#[test]
fn a_backlog_is_reported_once_at_40_percent_and_again_after_it_was_sent() {
    let mut mesh = MeshNet::limited(2, |l| l.peer_ring_items = 10);
    let (_reader, publisher) = (mesh.reader(&[1]), mesh.node(&[0]));
    for earlier in 0..2 {
        mesh.cut(0, 1);
        mesh.publish(publisher, 3);
        assert_eq!((warnings(&mesh), behind(&mesh)), (earlier, None));
        mesh.publish(publisher, 1);
        assert_eq!(warnings(&mesh), earlier + 1);
        mesh.publish(publisher, 3);
        assert_eq!(behind(&mesh), Some((70, "peer_ring_items")));
        mesh.heal();
        assert_eq!((warnings(&mesh), behind(&mesh)), (earlier + 1, None));
    }
}

#[test]
fn a_stations_own_large_publication_is_reported_with_its_peer_and_its_limit() {
    let mut mesh = MeshNet::limited(2, |l| {
        (l.publication_bytes, l.peer_ring_bytes) = (8192, 10_000);
    });
    mesh.reader(&[1]);
    mesh.cut(0, 1);
    mesh.run(0);
    // A byte string of 4,096 zeros.
    let payload = [&[0x59, 0x10, 0][..], &[0; 4096]].concat();
    let (now, station) = (mesh.now(), &mut mesh.stations[0]);
    let request = Publish::raw(realm(), TOPIC, payload);
    station.publish(now, request).expect("valid");
    let Some(Action::Report(report)) = station.poll_action() else {
        panic!("no report");
    };
    assert_eq!(
        (report.code, report.reason),
        (DiagnosticCode::PeerBehind, "peer_ring_bytes")
    );
    let peer = report.station.and_then(|peer| station.peer_id(peer));
    assert_eq!(peer, Some(id(1)));
}
