//! Tests of the runs with tallies.

use tidings::sim::{Options, Sabotage, run};

use crate::caught_with;

fn tallies() -> Options {
    let mut options = Options::default();
    options.tallies = true;
    options
}

#[test]
fn first_seeds_pass() {
    for seed in 0..60 {
        let broken = run(seed, &tallies()).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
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
