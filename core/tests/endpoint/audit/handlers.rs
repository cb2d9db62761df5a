//! What an audit changes for a node that the bed drives.

use tidings::endpoint::Step;
use tidings::testbed::{Host, Testbed};
use tidings::{Duration, Item, RealmId, Sources, Subscribe};

const MINUTE: Duration = Duration::from_secs(60);

/// Plays a handler until it has had `limit` facts, and returns those.
fn take_facts(bed: &mut Testbed, desk: Host, limit: usize) -> Vec<u32> {
    let mut facts = Vec::new();
    bed.run_until(MINUTE, |bed| {
        for step in bed.take_steps(desk) {
            if let Step::Item(_, Item::Fact(fact)) = step {
                facts.push(fact.decode().unwrap());
            }
        }
        facts.len() >= limit
    });
    facts
}

/// A handler stores `position` after the first of three facts. Returns what its next run gets.
fn facts_after_a_restart(is_audited: bool) -> Vec<u32> {
    let mut bed = Testbed::private("demo/acme");
    let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
    if is_audited {
        bed.audit(desk);
    }
    let request = Subscribe::new(RealmId::of_name("demo"), "demo/acme/**", Sources::Invited);
    let first = request.clone().committing();
    let reader = bed.with(desk, |it, now| it.read_with(now, first)).unwrap();
    for litres in 1..=3 {
        let sent = bed.with(pump, |it, now| it.submit(now, "demo/acme/litres", &litres));
        sent.unwrap();
    }
    assert_eq!(take_facts(&mut bed, desk, 1)[0], 1);
    // The node must not poll ahead during the handler's other calls either.
    bed.with(desk, |node, _| node.client().id());
    let position = bed.with(desk, |node, _| node.position(reader)).unwrap();

    bed.restart(desk);
    let resumed = request.resume_from(&position).unwrap();
    bed.with(desk, |it, now| it.read_with(now, resumed))
        .unwrap();
    let facts = take_facts(&mut bed, desk, usize::MAX);
    bed.check().unwrap();
    facts
}

#[test]
fn an_audited_node_gives_its_handler_one_item_at_a_time() {
    assert_eq!(facts_after_a_restart(true), [2, 3]);
}

#[test]
fn a_node_without_an_audit_is_polled_until_it_waits() {
    assert_eq!(facts_after_a_restart(false), [0; 0]);
}
