//! Tests of the runs that last for weeks.

use tidings_sim::{Options, Sabotage, run};

use crate::caught_with;

fn weeks() -> Options {
    let mut options = Options::default();
    options.weeks = true;
    options
}

#[test]
fn first_seeds_pass() {
    for seed in 0..100 {
        let broken = run(seed, &weeks()).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "ledger"),
        (Sabotage::DeliverTwice, "once"),
        (Sabotage::InventNotice, "cause"),
        (Sabotage::SwallowNotice, "hole"),
    ] {
        let mut options = weeks();
        options.sabotage = Some(sabotage);
        caught_with(&options, &[rule]);
    }
}
