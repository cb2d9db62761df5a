//! Faults on the publisher's link, with a station in memory.

use std::thread::sleep;
use std::time::Duration;

use crate::faults::checks::{assert_complete, in_memory, start};
use crate::faults::party::{Ended, Signal};
use crate::faults::pipeline::{Layout, Pipeline};
use crate::faults::relay::Frozen;

/// Starts all processes and waits for their links. `pub` sends 200 lines a second.
fn connected(wait: &str) -> Pipeline {
    let mut commands = in_memory();
    commands.publisher = format!("--wait {wait}");
    let mut pipeline = start(&commands, Layout::Lone);
    pipeline.start_publisher(Some(200));
    pipeline.publisher.wait_for_log("key: ");
    pipeline
}

/// Publishes `before` lines, and `during` more while the link is frozen. `end` ends the freeze.
fn freeze(directions: Frozen, seconds: u64, [before, during]: [u64; 2], end: fn(&Pipeline)) {
    let mut pipeline = connected("5m");
    pipeline.feed(0..before);
    if let Some(last) = before.checked_sub(1) {
        pipeline.output.wait_for(last);
    }
    pipeline.publisher_link.freeze(directions);
    pipeline.feed(before..before + during);
    sleep(Duration::from_secs(seconds));
    end(&pipeline);
    assert_complete(&pipeline.finish());
}

#[test]
#[ignore = "slow"]
fn a_link_that_is_frozen_and_then_reset_loses_not_even_the_first_lines() {
    freeze(Frozen::Both, 12, [0, 1100], |pipeline| {
        pipeline.publisher_link.reset()
    });
}

#[test]
#[ignore = "freezes a link for 45 s"]
fn a_link_that_is_frozen_beyond_its_deadline_loses_nothing() {
    freeze(Frozen::Both, 45, [100, 2000], |pipeline| {
        pipeline.publisher_link.freeze(Frozen::Neither)
    });
}

#[test]
#[ignore = "slow"]
fn lost_answers_and_a_reset_of_both_links_repeat_nothing() {
    freeze(Frozen::Answers, 1, [100, 300], |pipeline| {
        pipeline.subscriber_link.reset();
        pipeline.publisher_link.reset();
    });
}

#[test]
#[ignore = "slow"]
fn a_publisher_that_gives_up_names_the_lines_whose_fate_is_unknown() {
    let mut pipeline = connected("3s");
    pipeline.feed(0..10);
    pipeline.output.wait_for(9);
    // The answers to the first lines pass before the freeze.
    sleep(Duration::from_secs(1));
    pipeline.publisher_link.freeze(Frozen::Answers);
    pipeline.feed(10..15);
    pipeline.output.wait_for(14);
    pipeline.servers[0].stop(Signal::KILL);
    pipeline.publisher_link.reset();
    let Ended { code, log } = pipeline.end_publisher();
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("lines 11 to 15 may or may not"), "{log}");
    assert!(
        log.contains("routed 10, no subscriber 0, refused 0, unknown 5"),
        "{log}"
    );
}

#[test]
#[ignore = "slow"]
fn a_publisher_stops_reading_when_nothing_is_accepted_for_the_whole_wait() {
    let mut pipeline = connected("3s");
    pipeline.publisher_link.freeze(Frozen::Both);
    pipeline.feed(0..5000);
    let Ended { code, log } = pipeline.end_publisher();
    assert_eq!(code, Some(1), "{log}");
    for part in ["lines 1 to ", "stopped at line ", "gave up: "] {
        assert!(log.contains(part), "{log}");
    }
}
