//! The limits that `docs/guarantees.md` states for exports and tallies, and what lifts each.
//!
//! The unit tests of `tidings-json` cover signatures, and facts without a sequence. The command's
//! tests in `daily_use/audits.rs` cover terms, and those in `daily_use/proof.rs` cover `overdue`.

use tidings::tally::Demand;
use tidings_json::Verifier;

use crate::life::*;
use crate::properties::Part;

#[test]
fn only_a_demand_reveals_a_missing_start_or_sequence_in_the_first_minutes() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 3);
    life.run(&mut outbox, 1);
    for removed in [1, 6] {
        let short = life.without(&[removed]);
        assert_eq!(verdict(Verifier::new().any_publisher(), &short), "passes");
        assert_eq!(verdict(complete(), &short), "skipped starts_late");
    }
    assert!(
        verdict(Verifier::new().any_publisher(), &life.without(&[2]))
            .contains("number 2 is missing")
    );
}

#[test]
fn only_a_recent_time_reveals_that_the_newest_facts_and_tallies_are_withheld() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 1);
    life.run(&mut outbox, 1);
    let short = life.without(&[3, 4, 5]);
    assert_eq!(verdict(complete(), &short), "passes");
    assert_eq!(
        verdict(complete().complete_until(life.now), &short),
        "ends_early"
    );
}

#[test]
fn a_publisher_can_be_hidden_unless_it_is_required() {
    let mut life = Life::new();
    life.deploy(1, 1);
    life.deploy(2, 1);
    life.bypass(2, "demo/b");
    let on_topic = || complete().complete("demo/a");
    for short in [life.without(&[3, 4, 5]), life.without(&[3, 4, 5, 6])] {
        assert_eq!(verdict(on_topic(), &short), "passes");
        assert_eq!(verdict(on_topic().require(id(2)), &short), "no_tally");
        assert_eq!(
            verdict(on_topic().publishers([id(1), id(2)]), &short),
            "no_tally"
        );
    }
}

#[test]
fn the_holder_of_a_key_can_sign_another_past_with_any_dates() {
    let mut life = Life::new();
    life.deploy(1, 2);
    let former = term_line(&term(1, &[START, life.now], life.now));
    let mut forged = Life::new();
    let mut outbox = forged.deploy(1, 1);
    forged.close(&mut outbox);
    let strong = complete().invited().require(id(1)).complete_until(life.now);
    assert_eq!(verdict(strong, &(former + &forged.export())), "passes");
}

#[test]
fn a_fact_that_no_tally_lists_can_be_hidden() {
    let mut life = Life::new();
    life.bypass(1, "demo/a");
    let mut outbox = life.deploy(1, 0);
    life.bypass(1, "demo/a");
    life.wait(DAY);
    life.run(&mut outbox, 1);
    for (removed, expected) in [
        (&[0][..], "overdue"),
        (&[3], "overdue"),
        (&[0, 3], "passes"),
    ] {
        assert_eq!(verdict(complete(), &life.without(removed)), expected);
    }
}

#[test]
fn a_station_can_show_either_of_two_chains_alone_or_cut_one_back() {
    for is_restored in [false, true] {
        let mut life = Life::new();
        let mut one = life.deploy(1, 0);
        let mut other = if is_restored {
            one.clone()
        } else {
            life.outbox(1)
        };
        life.run(&mut other, 0);
        let from = life.now;
        life.run(&mut one, 1);
        life.run(&mut other, 1);
        let since = || complete().complete_from(from);
        assert_ne!(verdict(since(), &life.export()), "passes");
        for removed in [&[2, 3, 7, 8, 9][..], &[0, 1, 4, 5, 6], &[4, 5, 6]] {
            assert_eq!(verdict(since(), &life.without(removed)), "passes");
        }
    }
}

#[test]
fn a_live_reader_ignores_the_older_replica_once_it_has_a_tally_of_the_newer_one() {
    let mut life = Life::new();
    let mut older = life.deploy(1, 0);
    life.deploy(1, 0);
    life.send(&mut older, 1);
    life.close(&mut older);
    for (arrivals, is_silent) in [([2, 3, 0, 1, 5], true), ([0, 1, 2, 3, 5], false)] {
        let part = Part(arrivals.map(|at| &life.lines[at]).into());
        assert_eq!(part.passes_live("**", Demand::default()), is_silent);
        assert_eq!(
            verdict(complete(), &text(part.0)),
            "skipped starts_late new_outbox"
        );
    }
}

#[test]
fn a_run_just_before_a_revocation_can_be_hidden() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 1);
    let left = life.now.saturating_add(35 * MINUTE);
    life.run(&mut outbox, 1);
    let until = life.wait(DAY);
    for (left, expected) in [(left, "passes"), (left.saturating_add(1), "left_unproved")] {
        let short = term_line(&term(1, &[START, left], until)) + &life.without(&[3, 4, 5]);
        assert_eq!(
            verdict(complete().require(id(1)).complete_until(until), &short),
            expected
        );
    }
}

#[test]
fn the_ends_of_a_proof_follow_the_clock_of_its_publisher() {
    let [right, ahead] = [0, DAY].map(|error| {
        let mut life = Life::new();
        life.wait(error);
        let mut outbox = life.deploy(1, 0);
        life.run(&mut outbox, 1);
        let report = complete()
            .complete_from(life.now)
            .verify(life.without(&[0]).as_bytes());
        let proof = report.unwrap().proofs[0];
        [proof.from.unwrap(), proof.until]
    });
    assert_eq!(ahead, right.map(|end| end.saturating_add(DAY)));
}
