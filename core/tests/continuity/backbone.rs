//! A checked position is valid at every station of a backbone.

use tidings::SubscriptionId;
use tidings::code::CloseReason::Io;
use tidings::wire::{Checkpoint, Frame};

use super::common::open;
use super::{BACKBONE, NONE, World};

/// Sends a publication in a log entry of its own, whose number and hash are `entry`.
fn append(world: &mut World, station: usize, entry: u8, seq: u64) {
    let there = &mut world.stations[station];
    (there.run, there.offset) = (entry, 1024 * u64::from(entry));
    let (id, position) = (world.id(station), world.position(station));
    world.send(station, &Frame::Checkpoint(Checkpoint { id, position }));
    world.event(station, seq);
}

/// Checks that the node asks to continue after `entry`, and accepts.
fn resume_after(world: &mut World, station: usize, entry: u8) {
    let there = &mut world.stations[station];
    (there.run, there.offset) = (entry, 1024 * u64::from(entry) + 1);
    assert_eq!(world.resumes_from(station), Some(world.position(station)));
    world.resumed(station, 0);
}

/// A node that has read entry 5 at station 0 while station 1 was down.
fn reading() -> (World, SubscriptionId) {
    let mut world = World::of_meshes(&[BACKBONE; 2]);
    world.down(1, Io);
    let stream = world.client.subscribe(world.now(), open().committing());
    let stream = stream.expect("a subscription");
    world.accept(0);
    append(&mut world, 0, 5, 1);
    assert_eq!(world.words(stream), ["1"]);
    (world, stream)
}

#[test]
fn another_station_resumes_without_a_gap() {
    let (mut world, stream) = reading();
    world.down(0, Io);
    world.up(1);
    resume_after(&mut world, 1, 5);
    append(&mut world, 1, 6, 2);
    world.time_with_progress(200_000, &[1]);
    assert_eq!(world.words(stream), ["interrupted 0 io", "resumed 0", "2"]);
}

#[test]
fn the_predecessor_may_advance_and_end_before_the_answer() {
    let (mut world, stream) = reading();
    world.up(1);
    append(&mut world, 0, 6, 2);
    world.down(0, Io);
    resume_after(&mut world, 1, 5);
    append(&mut world, 1, 6, 2);
    world.time_with_progress(200_000, &[1]);
    assert_eq!(world.words(stream), ["2", "interrupted 0 io", "resumed 0"]);
}

#[test]
fn a_commit_resumes_elsewhere_and_omits_a_covered_station() {
    let (mut world, stream) = reading();
    world.up(1);
    resume_after(&mut world, 1, 5);
    world.down(0, Io);
    append(&mut world, 1, 9, 2);
    assert_eq!(world.words(stream), ["2"]);
    let saved = world.client.checkpoint(stream).expect("all was read");

    let mut world = World::of_meshes(&[BACKBONE]);
    world.time(5000);
    let request = open().resume_from(&saved).expect("positions");
    let stream = world.client.subscribe(world.now(), request).expect("room");
    resume_after(&mut world, 0, 9);
    world.time_with_progress(200_000, &[0]);
    assert_eq!(world.words(stream), ["resumed 0"]);
}

#[test]
fn a_rollback_gives_one_gap_and_discards_the_greater_position() {
    let (mut world, stream) = reading();
    world.down(0, Io);
    for station in [0, 1] {
        world.up(station);
        world.stations[station].offset = 0;
    }
    world.expired(1);
    world.expired(0);
    let gap = format!("gap 0..{} expired", world.now);
    assert_eq!(world.words(stream), ["interrupted 0 io", &gap]);
    append(&mut world, 1, 2, 2);
    world.down(0, Io);
    world.up(0);
    resume_after(&mut world, 0, 2);
    world.time_with_progress(200_000, &[0, 1]);
    assert_eq!(world.words(stream), ["2"]);
}

#[test]
fn an_uncovered_position_wins_over_a_live_one_that_is_ahead() {
    let mut world = World::of_meshes(&[BACKBONE; 2]);
    let stream = world.subscribe();
    world.accept(0);
    append(&mut world, 0, 5, 1);
    assert_eq!(world.words(stream), ["1"]);
    world.time(2000);
    world.progress(0, 2000);
    world.stations[1].offset = 9 * 1024;
    world.accept(1);
    world.down(0, Io);
    world.up(0);
    resume_after(&mut world, 0, 5);
    world.time_with_progress(200_000, &[0, 1]);
    assert_eq!(world.words(stream), NONE);
}

#[test]
fn a_rollback_is_reported_when_the_stations_notice_it_in_turn() {
    let (mut world, stream) = reading();
    world.up(1);
    world.expired(1);
    world.down(0, Io);
    world.up(0);
    world.expired(0);
    assert_eq!(
        world.words(stream),
        [format!("gap 0..{} expired", world.now)]
    );
}
