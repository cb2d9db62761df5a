//! Which stations become peers.

use tidings::{Action, Binding, LinkEvent, Misuse};

use crate::common::{at, ms, station};
use crate::mesh::net::{MeshNet, id, limits, member};

#[test]
fn each_pair_keeps_one_link() {
    let mut mesh = MeshNet::new(4);
    let links = |mesh: &MeshNet| -> Vec<_> {
        let all = mesh
            .stations
            .iter()
            .flat_map(|station| station.status().links);
        all.map(|link| link.link).collect()
    };
    let before = links(&mesh);
    assert_eq!(before.len(), 12);
    mesh.run(300_000);
    assert_eq!(links(&mesh), before);
    assert_eq!(mesh.reports, []);
}

#[test]
fn unlisted_and_foreign_stations_are_refused() {
    for (other, reason, seen) in [
        (member(1, 0), "not_a_peer", "not_accepted"),
        (
            member(1, 2).mesh_name("other"),
            "mesh_mismatch",
            "mesh_mismatch",
        ),
    ] {
        let mesh = MeshNet::of([member(0, 2), other]);
        assert!(mesh.reports.contains(&(1, reason)), "{:?}", mesh.reports);
        let peer = &mesh.stations[0].status().peers[0];
        assert_eq!((peer.connected, peer.last_error), (false, Some(seen)));
    }
}

#[test]
fn peers_join_and_leave_at_run_time() {
    let mut mesh = MeshNet::of([member(0, 0), member(1, 0)]);
    let (reader, publisher) = (mesh.reader(&[1]), mesh.node(&[0]));
    let now = mesh.now();
    assert_eq!(mesh.stations[0].add_peer(now, id(0)), Ok(false));
    assert_eq!(mesh.stations[0].add_peer(now, id(1)), Ok(true));
    assert_eq!(mesh.stations[1].add_peer(now, id(0)), Ok(true));
    mesh.run(0);
    mesh.publish(publisher, 1);
    assert_eq!(mesh.words(reader), ["gap", "1"]);
    assert!(mesh.stations[1].remove_peer(now, id(0)));
    mesh.publish(publisher, 1);
    mesh.run(300_000);
    assert_eq!(mesh.words(reader), ["gap"]);
}

#[test]
fn a_removed_peers_reference_is_reused_only_after_its_dial() {
    let mut station = station(member(0, 2));
    let Some(Action::Dial { station: first }) = station.poll_action() else {
        panic!("no dial");
    };
    assert!(station.remove_peer(at(0), id(1)));
    assert_eq!(station.add_peer(at(0), id(2)), Ok(true));
    assert_eq!(station.peer_id(first), None);
    let up = LinkEvent::Up {
        dialled: Some(first),
        binding: Binding::Local,
    };
    assert_eq!(station.handle_link(at(0), up), Err(Misuse::NotDialled));
    assert_eq!(station.add_peer(at(0), id(3)), Ok(true));
    assert_eq!(station.peer_id(first), Some(id(3)));
}

#[test]
fn invalid_settings_are_named() {
    for (config, setting) in [
        (member(0, 3).limits(limits(|l| l.peers = 1)), "limits.peers"),
        (
            member(0, 2).limits(limits(|l| l.peer_ring_bytes = 1)),
            "limits.peer_ring_bytes",
        ),
        (member(0, 2).mesh_name(""), "mesh_name"),
        (member(0, 2).interest_interval(ms(501)), "interest_interval"),
    ] {
        assert_eq!(config.build().expect_err("invalid").setting, setting);
    }
}
