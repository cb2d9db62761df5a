//! A checked position is valid at every station of a backbone.

use tidings::SubscriptionId;
use tidings::code::CloseReason::Io;
use tidings::wire::{Checkpoint, Frame};

use super::{BACKBONE, NodeWithStations};
use crate::common::{NOTHING, open};

/// Sends a publication in a log entry of its own, whose number and hash are `entry`.
fn append(node: &mut NodeWithStations, station: usize, entry: u8, seq: u64) {
    let there = &mut node.stations[station];
    (there.run, there.offset) = (entry, 1024 * u64::from(entry));
    let (id, position) = (node.id(station), node.position(station));
    node.send(station, &Frame::Checkpoint(Checkpoint { id, position }));
    node.event(station, seq);
}

/// Checks that the node asks to continue after `entry`, and accepts.
fn resume_after(node: &mut NodeWithStations, station: usize, entry: u8) {
    let there = &mut node.stations[station];
    (there.run, there.offset) = (entry, 1024 * u64::from(entry) + 1);
    assert_eq!(node.resumes_from(station), Some(node.position(station)));
    node.resumed(station, 0);
}

/// A node that has read entry 5 at station 0 while station 1 was down.
fn reading() -> (NodeWithStations, SubscriptionId) {
    let mut node = NodeWithStations::of_meshes(&[BACKBONE; 2]);
    node.down(1, Io);
    let stream = node.client.subscribe(node.now(), open().committing());
    let stream = stream.expect("a subscription");
    node.accept(0);
    append(&mut node, 0, 5, 1);
    assert_eq!(node.words(stream), ["1"]);
    (node, stream)
}

#[test]
fn another_station_resumes_without_a_gap() {
    let (mut node, stream) = reading();
    node.down(0, Io);
    node.up(1);
    resume_after(&mut node, 1, 5);
    append(&mut node, 1, 6, 2);
    node.time_with_progress(200_000, &[1]);
    assert_eq!(node.words(stream), ["interrupted 0 io", "resumed 0", "2"]);
}

#[test]
fn the_predecessor_may_advance_and_end_before_the_answer() {
    let (mut node, stream) = reading();
    node.up(1);
    append(&mut node, 0, 6, 2);
    node.down(0, Io);
    resume_after(&mut node, 1, 5);
    append(&mut node, 1, 6, 2);
    node.time_with_progress(200_000, &[1]);
    assert_eq!(node.words(stream), ["2", "interrupted 0 io", "resumed 0"]);
}

#[test]
fn a_station_that_accepts_after_the_only_carrier_has_ended_is_asked_again() {
    let mut node = NodeWithStations::of_meshes(&[BACKBONE; 2]);
    let stream = node.subscribe();
    node.accept(0);
    append(&mut node, 0, 5, 1);
    node.down(0, Io);
    node.read(1);
    node.stations[1].offset = 9 * 1024;
    node.accept(1);
    assert_eq!(node.read(1), ["unsubscribe 1", "subscribe 2"]);
    resume_after(&mut node, 1, 5);
    append(&mut node, 1, 6, 2);
    node.time_with_progress(200_000, &[1]);
    let words = ["1", "interrupted 0 io", "resumed 0", "2"];
    assert_eq!(node.words(stream), words);
}

#[test]
fn a_commit_resumes_elsewhere_and_omits_a_covered_station() {
    let (mut node, stream) = reading();
    node.up(1);
    resume_after(&mut node, 1, 5);
    node.down(0, Io);
    append(&mut node, 1, 9, 2);
    assert_eq!(node.words(stream), ["2"]);
    let saved = node.client.checkpoint(stream).expect("all was read");

    let mut node = NodeWithStations::of_meshes(&[BACKBONE]);
    node.time(5000);
    let request = open().resume_from(&saved).expect("positions");
    let stream = node.client.subscribe(node.now(), request).expect("room");
    resume_after(&mut node, 0, 9);
    node.time_with_progress(200_000, &[0]);
    assert_eq!(node.words(stream), ["resumed 0"]);
}

#[test]
fn a_rollback_gives_one_gap_and_discards_the_greater_position() {
    let (mut node, stream) = reading();
    node.down(0, Io);
    for station in [0, 1] {
        node.up(station);
        node.stations[station].offset = 0;
    }
    node.expired(1);
    node.expired(0);
    let gap = format!("gap 0..{} expired", node.now);
    assert_eq!(node.words(stream), ["interrupted 0 io", &gap]);
    append(&mut node, 1, 2, 2);
    node.down(0, Io);
    node.up(0);
    resume_after(&mut node, 0, 2);
    node.time_with_progress(200_000, &[0, 1]);
    assert_eq!(node.words(stream), ["2"]);
}

#[test]
fn an_uncovered_position_wins_over_a_live_one_that_is_ahead() {
    let mut node = NodeWithStations::of_meshes(&[BACKBONE; 2]);
    let stream = node.subscribe();
    node.accept(0);
    append(&mut node, 0, 5, 1);
    assert_eq!(node.words(stream), ["1"]);
    node.time(2000);
    node.progress(0, 2000);
    node.stations[1].offset = 9 * 1024;
    node.accept(1);
    node.down(0, Io);
    node.up(0);
    resume_after(&mut node, 0, 5);
    node.time_with_progress(200_000, &[0, 1]);
    assert_eq!(node.words(stream), NOTHING);
}

#[test]
fn a_rollback_is_reported_when_the_stations_notice_it_in_turn() {
    let (mut node, stream) = reading();
    node.up(1);
    node.expired(1);
    node.down(0, Io);
    node.up(0);
    node.expired(0);
    assert_eq!(node.words(stream), [format!("gap 0..{} expired", node.now)]);
}
