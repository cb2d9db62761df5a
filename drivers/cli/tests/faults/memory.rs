//! Slow and absent subscribers of a station that keeps nothing on disk.

use crate::faults::checks::{assert_complete, assert_one_gap, in_memory, play};
use crate::faults::commands::Tidings;
use crate::faults::scripts::{BUSY_ABSENCE, SLOW_READER};

fn with_ring_of_1000() -> Tidings {
    let mut commands = in_memory();
    commands.station = "--ring 1000".to_owned();
    commands
}

/// The subscriber misses three times as many lines as the ring holds.
fn outlast_the_ring(commands: &Tidings, ring: u32) {
    let mut pipeline = play(commands, &BUSY_ABSENCE, 10_000 / ring);
    let retained = 2 * u64::from(ring)..3 * u64::from(ring);
    pipeline.output.wait_for(retained.end - 1);
    let tally = pipeline.stop();
    assert_one_gap(&tally, 0);
    assert_eq!(tally.received.numbers, Vec::from_iter(retained));
}

#[test]
#[ignore = "slow"]
fn a_subscriber_that_outlasts_a_small_ring_gets_a_gap_and_then_the_ring() {
    outlast_the_ring(&with_ring_of_1000(), 1000);
}

#[test]
#[ignore = "publishes for 15 s"]
fn a_subscriber_that_outlasts_the_default_ring_gets_a_gap_and_then_the_ring() {
    outlast_the_ring(&in_memory(), 10_000);
}

#[test]
#[ignore = "slow"]
fn a_slow_reader_behind_a_small_ring_gets_every_line() {
    assert_complete(&play(&with_ring_of_1000(), &SLOW_READER, 5).finish());
}

#[test]
#[ignore = "publishes 200,000 lines"]
fn a_slow_reader_behind_the_default_ring_gets_every_line() {
    assert_complete(&play(&in_memory(), &SLOW_READER, 1).finish());
}
