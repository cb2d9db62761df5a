//! Seeds of kept realms that cover rare cases.

use tidings::sim::{Options, run};

fn passes(seed: u64) {
    let mut options = Options::default();
    options.kept = true;
    let broken = run(seed, &options).broken;
    assert!(broken.is_empty(), "seed {seed}: {broken:?}");
}

#[test]
fn an_idle_lane_keeps_its_holes_while_copies_can_arrive() {
    passes(165);
}

#[test]
fn a_skipped_fact_arrives_after_a_restart_of_the_reader() {
    passes(1075);
}

#[test]
fn a_station_that_replays_from_the_level_covers_for_a_lost_one() {
    passes(193);
}

#[test]
fn a_second_stations_start_is_not_added_to_earlier_checkpoints() {
    passes(7873);
}

#[test]
fn a_replay_continues_after_another_station_has_finished() {
    passes(7027);
}

#[test]
fn a_reader_of_last_values_has_a_position_once_it_has_caught_up() {
    passes(7859);
}

#[test]
fn what_a_peer_removed_before_the_first_request_is_a_hole() {
    passes(11003);
}

#[test]
fn stations_that_all_skip_before_the_clocks_origin_give_a_gap() {
    passes(11075);
}

#[test]
fn a_peers_expired_backlog_replaces_a_last_value() {
    passes(11974);
    passes(14674);
}

#[test]
fn a_peers_expired_backlog_passes_a_live_reader_by() {
    passes(512);
}
