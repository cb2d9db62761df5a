//! When a reader that joins a running sequence gets its first fact.

use tidings::Duration;
use tidings::testbed::{Setup, Testbed};

const TOPIC: &str = "demo/acme/orders";

/// Whether the first fact arrives within 700 ms.
fn is_prompt(setup: Setup) -> bool {
    let mut bed = Testbed::new(setup);
    let [office, desk] = [bed.add_node(), bed.add_node()];
    let publish = |bed: &mut Testbed| {
        let sent = bed.with(office, |node, now| node.submit(now, TOPIC, &1));
        sent.unwrap();
    };
    publish(&mut bed);
    bed.run_for(Duration::from_secs(10));
    let read = bed.with(desk, |node, now| {
        node.read(now, TOPIC, tidings::Sources::Open)
    });
    read.unwrap();
    bed.run_for(Duration::from_secs(10));
    publish(&mut bed);
    bed.run_for(Duration::from_millis(700));
    let is_prompt = bed.facts(desk).len() == 1;
    bed.run_for(Duration::from_secs(10));
    assert_eq!(bed.facts(desk).len(), 1);
    bed.check().unwrap();
    is_prompt
}

fn kept() -> Setup {
    Setup::open().keep("demo", Duration::from_secs(3600))
}

#[test]
fn a_first_fact_of_a_kept_realm_is_not_held_at_a_lone_station() {
    assert!(is_prompt(kept()));
}

#[test]
fn a_first_fact_is_held_wherever_an_earlier_one_can_follow() {
    assert!(!is_prompt(kept().stations(2)), "in a mesh");
    assert!(!is_prompt(Setup::open()), "without a log");
}
