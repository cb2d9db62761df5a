//! Tests of the runs with an outbox.

use tidings_sim::{Options, Sabotage, run};

use crate::caught_with;

fn outbox() -> Options {
    let mut options = Options::default();
    options.outbox = true;
    options
}

#[test]
fn first_seeds_pass() {
    for seed in (0..1000).step_by(7) {
        let broken = run(seed, &outbox()).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "ledger"),
        (Sabotage::DeliverTwice, "once"),
        (Sabotage::InventNotice, "cause"),
    ] {
        let mut options = outbox();
        options.sabotage = Some(sabotage);
        caught_with(&options, &[rule]);
    }
}
