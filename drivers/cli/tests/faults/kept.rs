//! With a kept realm, no everyday fault loses a line.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::faults::checks::{
    assert_complete, assert_only_late, assert_only_repeated, assert_stored, faults, kept, play,
    start,
};
use crate::faults::party::Signal;
use crate::faults::pipeline::{Layout, Pipeline, Tally};
use crate::faults::scripts::*;

fn short(fault: &Fault, divisor: u32) -> Option<Tally> {
    Some(play(&kept(), fault, divisor).finish())
}

fn full(fault: &Fault, _: u32) -> Option<Tally> {
    short(fault, 1)
}

faults! {
    [#[ignore = "slow"] short, #[ignore = "takes up to three minutes"] full,]
    killing_the_station_loses_nothing: SERVER_KILLED / 20 => assert_complete;
    stopping_the_station_loses_nothing: SERVER_STOPPED / 20 => assert_complete;
    publishing_before_the_station_starts_loses_nothing: SERVER_LATE / 10 => assert_complete;
    resetting_the_publishers_link_loses_nothing: PUBLISHER_RESET / 10 => assert_complete;
    freezing_the_publishers_link_loses_nothing: PUBLISHER_FROZEN / 25 => assert_complete;
    resetting_the_subscribers_link_loses_nothing: SUBSCRIBER_RESET / 25 => assert_complete;
    killing_the_subscriber_only_repeats_lines: SUBSCRIBER_KILLED / 8 => assert_only_repeated;
    a_long_absence_loses_nothing: LONG_ABSENCE / 40 => assert_complete;
    an_absence_under_load_loses_nothing: BUSY_ABSENCE / 10 => assert_complete;
    a_slow_reader_loses_nothing: SLOW_READER / 10 => assert_complete;
    overlapping_faults_in_a_mesh_lose_nothing: MESH / 15 => assert_complete;
    failing_over_in_a_mesh_only_delays_lines: MESH_WITH_FAILOVER / 15 => assert_only_late;
}

/// Kills the station while lines flow. After every fourth kill, it also dies during its start.
fn kill_under_load(kills: u64) {
    let mut pipeline = start(&kept(), Layout::Lone);
    pipeline.start_publisher(Some(2000));
    for kill in 1..=kills {
        let scattered = |micros| Duration::from_micros(kill * 2_654_435_761 % micros);
        // This line lies beyond a publish window, so both commands must have reconnected.
        let (restarted, beyond) = (Instant::now(), top_up(&mut pipeline) + 1100);
        pipeline.output.wait_for(beyond);
        // A node backs off further unless its link lasts as long as its last delay.
        sleep(restarted.elapsed());
        let next = top_up(&mut pipeline);
        pipeline.output.wait_for(next);
        sleep(scattered(200_000));
        pipeline.servers[0].stop(Signal::KILL);
        if kill % 4 == 0 {
            pipeline.spawn_server(0);
            sleep(scattered(30_000));
            pipeline.servers[0].stop(Signal::KILL);
        }
        pipeline.start_server(0);
    }
    let log = pipeline.end_publisher().log;
    assert!(
        log.contains("no subscriber 0, refused 0, unknown 0"),
        "{log}"
    );
    let tally = pipeline.finish();
    assert_complete(&tally);
    assert_stored(&pipeline, tally.lines);
}

/// Gives the publisher work for two seconds. Returns how many lines have arrived.
fn top_up(pipeline: &mut Pipeline) -> u64 {
    let arrived = pipeline.output.received().distinct.len() as u64;
    pipeline.feed(pipeline.lines..arrived + 4000);
    arrived
}

#[test]
#[ignore = "slow"]
fn routed_lines_survive_a_few_kills_under_load() {
    kill_under_load(4);
}

#[test]
#[ignore = "kills the station 200 times"]
fn routed_lines_survive_200_kills_under_load() {
    kill_under_load(200);
}
