//! Tests of the runs with failing disks and jumping clocks.

use tidings::sim::{Options, Sabotage};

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
