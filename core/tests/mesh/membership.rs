//! Which stations become peers.

use tidings::{Action, Binding, LinkEvent, Misuse};

use crate::common::{at, ms, station};
use crate::world::{World, id, limits, member};

#[test]
fn each_pair_keeps_one_link() {
    let mut world = World::new(4);
    let links = |world: &World| -> Vec<_> {
        let all = world
            .stations
            .iter()
            .flat_map(|station| station.status().links);
        all.map(|link| link.link).collect()
    };
    let before = links(&world);
    assert_eq!(before.len(), 12);
    world.run(300_000);
    assert_eq!(links(&world), before);
    assert_eq!(world.reports, []);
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
        let world = World::of([member(0, 2), other]);
        assert!(world.reports.contains(&(1, reason)), "{:?}", world.reports);
        let peer = &world.stations[0].status().peers[0];
        assert_eq!((peer.connected, peer.last_error), (false, Some(seen)));
    }
}

#[test]
fn peers_join_and_leave_at_run_time() {
    let mut world = World::of([member(0, 0), member(1, 0)]);
    let (reader, publisher) = (world.reader(&[1]), world.node(&[0]));
    let now = world.now();
    assert_eq!(world.stations[0].add_peer(now, id(0)), Ok(false));
    assert_eq!(world.stations[0].add_peer(now, id(1)), Ok(true));
    assert_eq!(world.stations[1].add_peer(now, id(0)), Ok(true));
    world.run(0);
    world.publish(publisher, 1);
    assert_eq!(world.words(reader), ["gap", "1"]);
    assert!(world.stations[1].remove_peer(now, id(0)));
    world.publish(publisher, 1);
    world.run(300_000);
    assert_eq!(world.words(reader), ["gap"]);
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
