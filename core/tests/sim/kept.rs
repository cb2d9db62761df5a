//! Tests of the runs with kept realms, and seeds that reach rare cases.

use tidings_sim::{Options, Sabotage};

use crate::case::{ALL, passes_through, sending_once};
use crate::caught_with;

fn kept() -> Options {
    let mut options = Options::default();
    options.kept = true;
    options
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "ledger"),
        (Sabotage::DropEvent, "caught_up"),
        (Sabotage::DeliverTwice, "once"),
        (Sabotage::SwapTwo, "order"),
        (Sabotage::InventNotice, "cause"),
        (Sabotage::SettleNever, "tickets"),
        (Sabotage::SettleTwice, "tickets"),
        (Sabotage::Overdraw, "credit"),
        (Sabotage::StandingDeadline, "deadlines"),
    ] {
        let mut options = kept();
        options.sabotage = Some(sabotage);
        caught_with(&options, &[rule]);
    }
}

#[test]
fn a_skipped_fact_arrives_after_a_restart_of_the_reader() {
    let steps = [
        "q0 skipped 10..30",
        "- Checkpoint(0)",
        "- KillReader(0)",
        "- StartReader(0)",
        "q0 #40 (seq 10) late",
    ];
    passes_through(sending_once(kept()), 1686, ALL, &steps);
}

#[test]
fn a_station_that_replays_from_the_level_covers_for_a_lost_one() {
    let steps = [
        "n2 < s1 subscribed * None",
        "n2 < s0 subscribed * None",
        "- Crash(0",
        "- Pass(18000s",
        "!q0 gap",
    ];
    passes_through(sending_once(kept()), 193, &[0, 19, 20], &steps);
}

#[test]
fn a_second_stations_start_is_not_added_to_earlier_checkpoints() {
    let steps = [
        "n1 < s1 subscribed 1 at 0, None",
        "n1 < s0 subscribed 1 at 24, None",
        "q0 #4 ",
        "- Checkpoint(0)",
        "- KillReader(0)",
        "- Crash(1",
        "n1 < s0 subscribed 1 at 0, None",
        "q0 #5 ",
    ];
    passes_through(sending_once(kept()), 7873, &[4, 6, 7, 12, 13, 15], &steps);
}

#[test]
fn a_replay_continues_after_another_station_has_finished() {
    let steps = [
        "- KillReader(0)",
        "n1 < s0 subscribed * None",
        "!n1 < s0 caught_up",
        "n1 < s1 caught_up",
        "!n1 < s0 caught_up",
        "n1 < s0 event",
        "n1 < s0 caught_up",
        "q0 caught_up",
    ];
    passes_through(sending_once(kept()), 7027, ALL, &steps);
}

#[test]
fn a_reader_of_last_values_has_a_position_once_it_has_caught_up() {
    let steps = [
        "q1 #11 ",
        "q1 caught_up",
        "- Checkpoint(1)",
        "- KillReader(1)",
        "n3 < s0 subscribed * Resumed",
    ];
    passes_through(sending_once(kept()), 7859, &[1, 5, 9, 10, 11, 12], &steps);
}

#[test]
fn what_a_peer_removed_before_the_first_request_is_a_hole() {
    let steps = [
        "- Set([1, 0], Unreachable)",
        "s0 removed the entries up to 30",
        "s1 < s0 subscribed 2 at 30, None",
        "s1 < s0 skipped * expired",
        "q0 gap peer_interrupted",
    ];
    passes_through(sending_once(kept()), 11003, &[0, 1, 3, 5], &steps);
}

#[test]
fn stations_that_all_skip_before_the_clocks_origin_give_a_gap() {
    // The reader's monotonic clock stops, so it has run for less time than the ages say.
    let steps = [
        "- Suspend(6, true)",
        "- Pass(259200s",
        "n3 < s0 skipped * expired",
        "n3 < s1 skipped * expired",
        "n3 < s2 skipped * expired",
        "q1 gap expired from -",
    ];
    passes_through(sending_once(kept()), 11075, &[1, 11, 13, 14, 17], &steps);
}

#[test]
fn a_peers_expired_backlog_replaces_a_last_value() {
    let steps = [
        "s0 stored #17 ",
        "- Pass(1200s",
        "s1 < n3 subscribe",
        "s1 stored #17 ",
        "q2 #17 ",
        "q2 caught_up",
    ];
    passes_through(sending_once(kept()), 11974, &[2, 4, 9, 12], &steps);
    let steps = [
        "s0 stored #4 ",
        "- Pass(259200s",
        "s1 < n2 subscribe",
        "s1 stored #4 ",
        "q1 #4 ",
        "q1 caught_up",
    ];
    passes_through(sending_once(kept()), 14674, &[1, 3, 4, 5, 9], &steps);
}

#[test]
fn lanes_outlast_caught_up_while_a_second_station_has_not_answered() {
    let steps = [
        "q0 outstanding",
        "s1 < n2 subscribe",
        "q0 caught_up",
        "n2 < s1 event 1: #0 ",
        "!q0 resynced",
    ];
    passes_through(
        sending_once(kept()),
        6443,
        &[2, 3, 4, 7, 15, 17, 23],
        &steps,
    );
}

#[test]
fn an_expired_fact_of_a_third_epoch_is_late_after_a_greater_one() {
    let acts = [0, 1, 2, 3, 7, 8, 12, 13, 18, 21, 23, 24, 28];
    let steps = ["- Pass(259200s", "q0 #13 ", "q0 #12 *late", "!q0 #13 "];
    passes_through(sending_once(kept()), 5850, &acts, &steps);
}

#[test]
fn caught_up_waits_for_the_station_that_covers_a_skip() {
    let steps = [
        "n2 < s0 skipped * expired",
        "n2 < s0 replayed",
        "!q0 caught_up",
        "q0 #1 ",
        "q0 caught_up",
    ];
    passes_through(sending_once(kept()), 19380, &[0, 1, 3], &steps);
}

#[test]
fn a_lane_outlasts_a_copy_that_waits_for_a_lookup() {
    let steps = [
        "q0 #0 ",
        "- Pass(259200s",
        "n2 < s0 event 1: #0 ",
        "n2 < s0 progress",
        "!q0 resynced",
        "!q0 #0 ",
    ];
    passes_through(sending_once(kept()), 19628, &[0, 4, 6, 8], &steps);
}

#[test]
fn a_publication_that_one_of_two_stations_has_routed_is_not_resent() {
    let steps = [
        "s0 < n1 publish 23: #40 ",
        "n1 < s0 published 23: routed",
        "n1 link to s0 is down",
        "!s2 < n1 publish *#40 ",
        "s2 < n1 publish 1: #66 ",
        "s1 stored #40 ",
    ];
    passes_through(
        sending_once(kept()),
        6246,
        &[4, 5, 9, 14, 15, 16, 19, 21],
        &steps,
    );
}
