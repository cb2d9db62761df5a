//! Long streams through a small deduplication table.

use crate::common::Fact;
use crate::scripted_nodes::ScriptedNodes;

fn stream(nodes: &mut ScriptedNodes, node: u64, numbers: impl Iterator<Item = u64>) {
    for seq in numbers {
        assert_eq!(
            nodes.publish(node, Fact::numbered(seq)),
            "no_subscriber 0",
            "{node}: {seq}"
        );
    }
}

#[test]
fn a_stream_with_gaps_stays_near_a_quarter_of_the_table() {
    let mut nodes = ScriptedNodes::new(|limits| limits.dedup_entries = 12_000);
    stream(&mut nodes, 1, (1..=7000).map(|n| n * 100));
    assert!(nodes.station.memory().line("dedup").expect("a line").used <= 3000 + 2048);
    assert_eq!(
        nodes.publish(1, Fact::numbered(100)),
        "dedup_full Some(12000)"
    );
    assert_eq!(nodes.publish(1, Fact::numbered(699_999)), "no_subscriber 0");
}

#[test]
fn a_publisher_at_its_quota_finds_its_entries_behind_those_of_another() {
    let mut nodes = ScriptedNodes::new(|limits| limits.dedup_entries = 8400);
    stream(&mut nodes, 1, 1..=4200);
    stream(&mut nodes, 2, 1..=4300);
}
