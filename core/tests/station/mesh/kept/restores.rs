//! Restores onto a full disk, and values that a station copies after the hole of a restore.

use tidings::store::{MemoryStore, Request};
use tidings::{Item, Notice, Sources};

use super::latest::{send, value};
use super::*;
use crate::common::realm;

fn back_up(mesh: &mut MeshNet, host: usize) -> Store {
    let mut copy = store(mesh, host).clone();
    let mark = copy.log.contents().mark_copy().unwrap();
    copy.log.serve(Request::Commit(mark));
    copy
}

fn restore(mesh: &mut MeshNet, backup: Store) {
    mesh.stores.insert(0, backup);
    mesh.restart(0);
    mesh.run(6000);
}

fn write(mesh: &mut MeshNet, host: usize, text: &str) {
    let writer = mesh.node(&[host]);
    send(mesh, writer, value("s/valve", text));
    mesh.run(2000);
}

/// The values and the reasons of the gaps that a reader has got since the last call.
fn heard(mesh: &mut MeshNet, reader: Reader) -> Vec<String> {
    let word = |item| match item {
        Item::Fact(fact) => fact.decode().ok(),
        Item::Notice(notice) => match *notice {
            Notice::Gap { reason, .. } => Some(reason.text().to_owned()),
            _ => None,
        },
        _ => None,
    };
    mesh.items(reader).into_iter().filter_map(word).collect()
}

fn reader_from(mesh: &mut MeshNet, host: usize, start: Start) -> Reader {
    let request = Subscribe::new(realm(), "s/*", Sources::Open);
    reader(mesh, &[host], request.history(start))
}

fn last(mesh: &mut MeshNet, host: usize) -> Vec<String> {
    let reader = reader_from(mesh, host, Start::Last);
    heard(mesh, reader)
}

/// What a station on this log sends to a reader of last values.
pub(crate) fn last_values_of(log: MemoryStore) -> Vec<String> {
    let store = Store {
        log,
        ..Store::default()
    };
    replay(&mut keeping(1, &store), &[0], Start::Last)
}

#[test]
fn a_full_disk_neither_hides_nor_repeats_the_gap_of_a_restore() {
    let mesh = &mut kept();
    write(mesh, 0, "open");
    let behind = reader_from(mesh, 0, Start::Oldest);
    let beyond = reader_from(mesh, 0, Start::Oldest);
    let mut backup = back_up(mesh, 0);
    mesh.cut(behind.0, 0);
    write(mesh, 0, "closed");
    backup.log.is_full = true;
    restore(mesh, backup);
    mesh.heal();
    let after = Start::Time(mesh.now().wall);
    let starts = [Start::Oldest, Start::Last, after, Start::Now];
    let [whole, last, later, live] = starts.map(|start| reader_from(mesh, 0, start));
    assert_eq!(heard(mesh, behind), ["open", "restored"]);
    assert_eq!(heard(mesh, beyond), ["open", "closed", "restored"]);
    assert_eq!(heard(mesh, whole), ["open", "restored"]);
    assert_eq!(heard(mesh, last), ["restored", "open"]);

    store(mesh, 0).log.is_full = false;
    mesh.run(5000);
    write(mesh, 0, "again");
    for reader in [behind, beyond, whole, last, later, live] {
        assert_eq!(heard(mesh, reader), ["again"]);
    }
}

#[test]
fn a_replay_that_outlasts_a_full_disk_has_the_gap_of_a_restore_before_its_end() {
    let mesh = &mut kept();
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, 30);
    let mut backup = back_up(mesh, 0);
    backup.log.is_full = true;
    restore(mesh, backup);
    let slow = reader(mesh, &[0], open().history(Start::Oldest).queue_capacity(8));
    store(mesh, 0).log.is_full = false;
    mesh.run(5000);
    let expected = with(&[], 1..=30, &["gap", "caught_up"]);
    assert_eq!(read_all(mesh, slow), expected);
}

#[test]
fn a_peer_learns_of_a_restore_onto_a_full_disk() {
    let mesh = &mut keeping(2, &Store::default());
    write(mesh, 0, "open");
    let mut backup = back_up(mesh, 0);
    mesh.cut(0, 1);
    write(mesh, 0, "closed");
    backup.log.is_full = true;
    restore(mesh, backup);
    mesh.heal();
    assert_eq!(last(mesh, 1), ["peer_interrupted", "open"]);
}

#[test]
fn backlog_from_before_a_restore_is_in_doubt_until_it_is_written_again() {
    let mesh = &mut keeping(2, &Store::default());
    let backup = back_up(mesh, 0);
    write(mesh, 1, "open");
    write(mesh, 0, "closed");
    restore(mesh, backup);
    assert_eq!(last(mesh, 0), ["restored", "open"]);
    mesh.restart(0);
    assert_eq!(last(mesh, 0), ["restored", "open"]);

    // Later backlog is newer than the hole.
    mesh.run(MINUTE);
    mesh.cut(0, 1);
    write(mesh, 1, "again");
    mesh.heal();
    assert_eq!(last(mesh, 0), ["again"]);
}

#[test]
fn backlog_from_before_the_restore_of_a_third_station_is_in_doubt() {
    let mesh = &mut keeping(3, &Store::default());
    let backup = back_up(mesh, 0);
    mesh.cut(2, 0);
    mesh.cut(2, 1);
    write(mesh, 1, "open");
    write(mesh, 0, "closed");
    restore(mesh, backup);
    mesh.stalled.retain(|&(from, to)| from == 1 || to == 1);
    mesh.run(MINUTE);
    mesh.heal();
    assert_eq!(last(mesh, 2), ["peer_interrupted", "open"]);
}

#[test]
fn what_a_restored_station_has_accepted_since_is_not_in_doubt_at_its_peers() {
    // Among the backlog of several peers, only a date beyond the skew shows that a value is newer.
    for (stations, pause) in [(2, 0), (3, 6 * MINUTE)] {
        let mesh = &mut keeping(stations, &Store::default());
        let backup = back_up(mesh, 0);
        mesh.cut(0, 1);
        write(mesh, 0, "closed");
        restore(mesh, backup);
        mesh.run(pause);
        write(mesh, 0, "again");
        mesh.run(MINUTE);
        mesh.heal();
        assert_eq!(last(mesh, 1), ["again"], "{stations} stations");
    }
}
