//! One test for each rule about chains, unlisted facts and former members.

use tidings_json::internal::Remark;

use crate::life::*;

#[test]
fn the_tally_of_a_fact_is_overdue_two_intervals_and_five_minutes_from_the_end_of_the_chain() {
    for (pause, expected) in [(35 * MINUTE, "passes"), (35 * MINUTE + 1, "overdue")] {
        let mut life = Life::new();
        life.deploy(1, 1);
        life.wait(pause - 2000);
        life.bypass(1, "demo/b");
        assert_eq!(verdict(complete(), &life.export()), expected);
        for narrower in [
            complete().complete("demo/a"),
            complete().complete_from(life.now),
        ] {
            assert_eq!(
                narrower.verify(life.export().as_bytes()).unwrap().unlisted,
                1
            );
        }
    }
}

#[test]
fn a_fact_that_later_tallies_pass_over_is_overdue() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 1);
    life.bypass(1, "demo/a");
    life.wait(DAY);
    life.run(&mut outbox, 1);
    assert_eq!(verdict(complete(), &life.export()), "overdue");
}

#[test]
fn a_new_outbox_passes_by_name_or_before_the_demanded_time_and_excuses_no_loss() {
    let mut life = Life::new();
    life.deploy(1, 2);
    let between = life.wait(DAY);
    life.deploy(1, 1);
    let (whole, began) = (life.export(), life.lines[4].date);
    for verifier in [
        complete(),
        complete().complete_from(between),
        complete().new_outbox(id(2)),
    ] {
        assert_eq!(verdict(verifier, &whole), "new_outbox");
    }
    let accepting = || complete().new_outbox(id(1));
    for verifier in [accepting(), complete().complete_from(began)] {
        let report = verifier.verify(whole.as_bytes()).unwrap();
        let spans = Vec::from_iter(report.proofs.iter().map(|it| (it.from, it.until)));
        assert_eq!(spans, [(None, life.lines[3].date), (Some(began), life.now)]);
        assert_eq!(report.remarks, [Remark::EarlierOutbox(report.proofs[0])]);
    }
    let early = accepting().complete_until(life.now.saturating_add(1));
    let message = early.verify(whole.as_bytes()).unwrap_err().to_string();
    assert!(
        message.contains(&format!("complete from {began}")),
        "{message}"
    );
    let swapped = text([4, 5, 6, 0, 1, 3].map(|at| &life.lines[at]));
    assert_eq!(verdict(accepting(), &swapped), "skipped starts_late");
    assert_eq!(
        verdict(accepting(), &life.without(&[4])),
        "broken_chain starts_late"
    );
    assert_eq!(verdict(accepting(), &life.without(&[0, 2, 3])), "overdue");
}

#[test]
fn a_fork_is_a_loss_and_no_new_outbox() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 1);
    let mut restored = outbox.clone();
    life.run(&mut outbox, 1);
    life.run(&mut restored, 1);
    let (whole, forked) = (life.export(), life.lines[6].date);
    assert_eq!(
        verdict(complete().new_outbox(id(1)), &whole),
        "broken_chain starts_late"
    );
    assert_eq!(verdict(complete().complete_from(forked), &whole), "passes");
}

#[test]
fn two_different_tallies_with_one_id_are_a_fork() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 1);
    life.tally(&mut outbox.clone());
    life.tally(&mut outbox);
    assert_eq!(
        verdict(complete().new_outbox(id(1)), &life.export()),
        "broken_chain starts_late"
    );
}

#[test]
fn both_replicas_are_judged_in_an_export_that_starts_midway() {
    let mut life = Life::new();
    let [mut older, mut newer] = [(); 2].map(|()| life.deploy(1, 0));
    life.lines.clear();
    life.tally(&mut newer);
    life.tally(&mut older);
    let from = life.now;
    for outbox in [&mut older, &mut newer] {
        life.send(outbox, 2);
        life.close(outbox);
    }
    let since = || complete().complete_from(from);
    assert_eq!(verdict(since(), &life.export()), "new_outbox");
    assert_eq!(verdict(since().new_outbox(id(1)), &life.export()), "passes");
    assert_eq!(
        verdict(since().new_outbox(id(1)), &life.without(&[3])),
        "skipped starts_late"
    );
}

#[test]
fn a_loss_fails_nothing_from_the_date_of_the_tally_that_reveals_it() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 3);
    life.run(&mut outbox, 1);
    // The first, the middle and the last fact, and their tally.
    for (removed, revealing) in [(1, 4), (2, 4), (3, 4), (4, 5)] {
        let from = |at: usize| complete().complete_from(life.lines[at].date);
        let short = life.without(&[removed]);
        assert_ne!(verdict(from(revealing - 1), &short), "passes");
        let report = from(revealing).verify(short.as_bytes()).unwrap();
        assert_eq!(report.remarks[0], Remark::EarlierLoss(id(1)));
        let in_ranges = report.ranges.iter().map(|it| it.last - it.first + 1);
        assert_eq!(in_ranges.sum::<u64>(), report.facts);
    }
}

#[test]
fn a_demand_ends_only_with_a_revocation_that_was_fetched_or_signed_after_it() {
    let mut life = Life::new();
    life.deploy(1, 1);
    let (left, returned, until) = (life.wait(MINUTE), life.wait(DAY), life.wait(DAY));
    let [stale, renewed] = [left, until].map(|at| term(1, &[START, left], at));
    let readmitted = term(1, &[START, left, returned], until);
    for (in_file, fetched, expected) in [
        (&stale, None, "ends_early"),
        (&stale, Some(&stale), "passes"),
        (&renewed, None, "passes"),
        (&renewed, Some(&readmitted), "ends_early"),
        (&readmitted, Some(&stale), "ends_early"),
    ] {
        let (verifier, text) = (
            complete().invited().require(id(1)).complete_until(until),
            term_line(in_file) + &life.export(),
        );
        assert_eq!(
            verdict_online(verifier, &text, fetched.cloned().as_slice()),
            expected
        );
    }
}

#[test]
fn a_term_proves_that_its_member_has_stayed_away_only_as_far_as_it_was_confirmed() {
    let mut life = Life::new();
    life.deploy(1, 1);
    let left = life.wait(MINUTE);
    life.wait(DAY);
    life.deploy(2, 1);
    let (terms, text) = ([term(1, &[START, left], left)], life.export());
    let passes = |confirmed_until| {
        let verifier = complete().complete_until(life.now).require(id(1));
        let stations = &mut Stations(&terms, confirmed_until);
        verifier.verify_with(text.as_bytes(), stations).is_ok()
    };
    let confirmations = [Some(life.now), Some(left), None];
    assert_eq!(confirmations.map(passes), [true, false, false]);
}

#[test]
fn a_member_that_left_before_the_demanded_time_needs_no_lookup_unless_it_is_required() {
    let mut life = Life::new();
    life.deploy(1, 1);
    let left = life.wait(MINUTE);
    let mut new = life.deploy(2, 1);
    let (from, until) = (life.wait(DAY), life.wait(DAY));
    life.run(&mut new, 1);
    let text = term_line(&term(1, &[START, left], left)) + &life.export();
    let month = || complete_for(2).complete_from(from).complete_until(until);
    assert_eq!(verdict(month(), &text), "passes");
    assert_eq!(verdict(month().require(id(1)), &text), "ends_early");
}

#[test]
fn a_stale_term_does_not_excuse_a_member_whose_tallies_show_that_it_has_returned() {
    let mut life = Life::new();
    let mut returning = life.deploy(1, 1);
    let left = life.wait(MINUTE);
    let mut other = life.deploy(2, 1);
    let from = life.wait(DAY);
    life.wait(DAY);
    life.run(&mut returning, 1);
    let until = life.wait(DAY);
    life.run(&mut other, 1);
    let text = term_line(&term(1, &[START, left], left)) + &life.export();
    let month = complete_for(2).complete_from(from).complete_until(until);
    assert_eq!(verdict(month, &text), "ends_early");
}

#[test]
fn a_former_member_must_have_closed_shortly_before_it_left() {
    let mut life = Life::new();
    let mut old = life.deploy(1, 1);
    life.wait(DAY);
    life.run(&mut old, 1);
    let left = life.wait(MINUTE);
    life.deploy(2, 1);
    let terms = [term(1, &[START, left], left)];
    let strong = || complete().complete_until(life.now).require(id(1));
    let check = |verifier, removed| verdict_online(verifier, &life.without(removed), &terms);
    assert_eq!(check(strong(), &[]), "passes");
    for removed in [&[4, 5][..], &[3, 4, 5]] {
        assert_eq!(check(strong(), removed), "left_unproved");
        assert_eq!(check(strong().new_outbox(id(1)), removed), "passes");
    }
    assert_eq!(check(strong().require(id(2)), &[]), "passes");
    assert_eq!(check(strong().require(id(2)), &[6, 7, 8]), "no_tally");
    let all = &[0, 1, 2, 3, 4, 5];
    assert_eq!(check(strong().new_outbox(id(1)), all), "no_tally");
    assert_eq!(check(strong().complete_from(left), all), "passes");
}

#[test]
fn a_publisher_without_tallies_matters_only_within_the_topics() {
    let mut life = Life::new();
    life.deploy(1, 1);
    life.bypass(2, "demo/chat");
    let on = |filter| complete().complete(filter);
    assert_eq!(verdict(on("demo/*"), &life.export()), "no_tally");
    assert_eq!(verdict(on("demo/a"), &life.export()), "passes");
    let untallied = life.without(&[0, 1, 2]);
    assert_eq!(verdict(on("demo/a"), &untallied), "no_tally no_tally");
    let report = on("demo").verify(life.export().as_bytes()).unwrap();
    assert_eq!(report.remarks[0], Remark::NoTopic);
}
