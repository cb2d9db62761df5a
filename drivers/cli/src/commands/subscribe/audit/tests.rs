use super::*;

fn receive(audit: &mut Audit, topic: &str, seqs: &[u64]) {
    for seq in seqs {
        audit.number(NodeId::new([1; 32]), 7, topic, *seq, false);
    }
}

fn refused(audit: &mut Audit, topic: &str, first: u64, last: u64) {
    audit.refused(NodeId::new([1; 32]), 7, topic, (first, last));
}

fn sequence(topic: &str) -> tidings::SequenceId {
    tidings::SequenceId {
        publisher: NodeId::new([1; 32]),
        topic: topic.into(),
        epoch: 7,
    }
}

fn skip(audit: &mut Audit, topic: &str, seq: u64) {
    let (of, first, last) = (sequence(topic), seq, seq);
    audit.notice(&Notice::Skipped { of, first, last });
}

fn late(audit: &mut Audit, topic: &str, seq: u64) {
    audit.number(NodeId::new([1; 32]), 7, topic, seq, true);
}

#[test]
fn a_resynced_sequence_is_a_possible_loss_and_keeps_its_missing_numbers() {
    let mut audit = Audit::default();
    audit.notice(&Notice::Resynced { of: sequence("a") });
    assert!(audit.close(Mode::Ordered, None, 0).1);
    skip(&mut audit, "a", 5);
    audit.notice(&Notice::Resynced { of: sequence("a") });
    receive(&mut audit, "a", &[90]);
    let ledger = audit.close(Mode::Ordered, None, 0).0;
    assert!(ledger.contains("missing 1, gaps 0, lagged 0, resynced 2, silently lost: 0"));
}

#[test]
fn a_hundred_thousand_runs_raise_no_alarm_and_later_ones_are_still_watched() {
    let mut audit = Audit::default();
    receive(&mut audit, "quiet", &[1]);
    skip(&mut audit, "behind", 1);
    for run in 0..100_000 {
        receive(&mut audit, &run.to_string(), &[1]);
        assert!(audit.lanes.len() <= MAX_LANES);
    }
    receive(&mut audit, "quiet", &[2]);
    late(&mut audit, "behind", 1);
    skip(&mut audit, "new", 1);
    late(&mut audit, "new", 1);
    let clean = "delivered 0, late 0, missing 0, gaps 0, lagged 0, silently lost: 0";
    assert_eq!(audit.close(Mode::Ordered, None, 0), (clean.into(), false));
    receive(&mut audit, "newer", &[1, 3]);
    assert_eq!(audit.silently_lost(), 1);
}

#[test]
fn the_losses_of_closed_lanes_still_count() {
    let mut audit = Audit::default();
    for run in 0..70_000 {
        receive(&mut audit, &run.to_string(), &[1, 3]);
        skip(&mut audit, &run.to_string(), 4);
    }
    let ledger = audit.close(Mode::Ordered, None, 0).0;
    assert!(ledger.ends_with("missing 70,000, gaps 0, lagged 0, silently lost: 70,000"));
}

#[test]
fn a_late_fact_that_was_never_skipped_makes_up_for_no_other() {
    let mut audit = Audit::default();
    skip(&mut audit, "a", 1);
    late(&mut audit, "a", 3);
    late(&mut audit, "a", 2);
    let ledger = audit.close(Mode::AsArrives, None, 0).0;
    assert!(ledger.ends_with("missing 1, gaps 0, lagged 0, still awaited: 0"));
}

#[test]
fn late_facts_for_the_holes_of_an_earlier_run_are_no_loss_and_hide_none() {
    let mut audit = Audit::default();
    late(&mut audit, "a", 2);
    late(&mut audit, "a", 9);
    receive(&mut audit, "a", &[21, 22]);
    assert_eq!(audit.silently_lost(), 0);
    skip(&mut audit, "a", 23);
    late(&mut audit, "a", 12);
    assert!(audit.close(Mode::Ordered, None, 0).1, "23 is missing");
    late(&mut audit, "a", 23);
    assert!(!audit.close(Mode::Ordered, None, 0).1);
}

#[test]
fn unsealed_refusals_are_not_losses_and_hide_none() {
    let mut audit = Audit::default();
    receive(&mut audit, "a", &[3, 6, 8]);
    assert_eq!(audit.silently_lost(), 3);
    refused(&mut audit, "a", 4, 5);
    assert_eq!(audit.silently_lost(), 1, "7 is nowhere");
    // Refusals before the first fact, after the last or on another topic fill no hole.
    refused(&mut audit, "a", 1, 2);
    refused(&mut audit, "a", 9, 20);
    refused(&mut audit, "b", 7, 7);
    receive(&mut audit, "b", &[1, 2]);
    assert_eq!(audit.silently_lost(), 1);
    // The status repeats the whole range on every query.
    receive(&mut audit, "a", &[10]);
    refused(&mut audit, "a", 9, 9);
    refused(&mut audit, "a", 9, 9);
    assert_eq!(audit.silently_lost(), 1);
}
