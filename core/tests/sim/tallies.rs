//! Tests of the runs with tallies.

use tidings_sim::{Options, Sabotage, run};

use crate::case::sending_once;
use crate::caught_with;

fn tallies() -> Options {
    let mut options = Options::default();
    options.tallies = true;
    options
}

#[test]
fn first_seeds_pass() {
    passes(&tallies(), &Vec::from_iter(0..40));
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "proof"),
        (Sabotage::InventNotice, "cause"),
    ] {
        let mut options = tallies();
        options.sabotage = Some(sabotage);
        caught_with(&options, &[rule]);
    }
}

fn passes(options: &Options, seeds: &[u64]) {
    for seed in seeds {
        let broken = run(*seed, options).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}

#[test]
fn a_position_from_the_middle_of_a_replay_ignores_where_a_second_station_of_a_backbone_joined() {
    passes(&sending_once(tallies()), &[1752, 2082]);
}

#[test]
fn a_tally_from_before_a_live_reader_starts_no_proof() {
    passes(&sending_once(tallies()), &[1062, 2506]);
}

#[test]
fn a_tally_from_before_the_start_of_a_replay_starts_no_proof() {
    passes(&sending_once(tallies()), &[17_220]);
}

#[test]
fn a_proof_that_starts_while_its_publisher_has_a_wrong_clock_is_not_overdue() {
    passes(&sending_once(tallies()), &[6402, 7576, 8296]);
}
