//! Tests of the runs with failing disks and jumping clocks.

use tidings_sim::{Options, Sabotage};

use crate::case::{ALL, passes_through, sending_once};
use crate::caught_with;

fn accidents() -> Options {
    let mut options = Options::default();
    options.accidents = true;
    options
}

#[test]
fn each_rule_detects_its_bug() {
    for (sabotage, rule) in [
        (Sabotage::DropFact, "ledger"),
        (Sabotage::DeliverTwice, "once"),
        (Sabotage::InventNotice, "cause"),
        (Sabotage::SwallowNotice, "ledger"),
        (Sabotage::SettleTwice, "tickets"),
    ] {
        let mut options = accidents();
        options.sabotage = Some(sabotage);
        caught_with(&options, &[rule]);
    }
}

#[test]
fn a_resumed_reader_is_told_of_facts_from_a_start_under_a_clock_that_was_behind() {
    for seed in [258, 1098] {
        let steps = [
            "- Restart",
            "- Jump(-",
            "s0 stored",
            "q0 resumed",
            "q0 gap expired",
        ];
        passes_through(sending_once(accidents()), seed, ALL, &steps);
    }
}
