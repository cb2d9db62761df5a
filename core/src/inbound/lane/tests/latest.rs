//! Which fact is newer in `latest_only`.

use proptest::test_runner::{Config, TestRunner};

use super::*;

/// A lane that has delivered number 40 of E2 at time 0.
fn silent() -> Growing {
    let mut lane = lane(Mode::LatestOnly);
    assert_eq!(taken(&mut lane, 0, E2, 40), "D(e2:40)");
    lane
}

/// Offers facts without dates, each as `(second, epoch, seq)`, and returns the output.
fn play(lane: &mut Growing, facts: &[(u64, u64, u64)]) -> String {
    let offer = |&(second, epoch, seq): &_| offered(lane, second * 1000, fact(epoch, seq)).1;
    facts.iter().map(offer).collect()
}

#[test]
fn without_dates_a_lower_epoch_takes_over_after_three_facts_and_10_s_of_silence() {
    let mut lane = silent();
    assert_eq!(play(&mut lane, &[(1, E1, 1), (2, E1, 2), (9, E1, 3)]), "");
    assert_eq!(play(&mut lane, &[(10, E1, 4)]), "RST(e1 lower) D(e1:4)");
    assert_eq!(lane.stats().superseded, 3);

    let facts = [(11, E1, 5), (12, E1, 6), (13, E1, 4), (14, E1, 7)];
    assert_eq!(play(&mut silent(), &facts), "RST(e1 lower) D(e1:7)");
}

#[test]
fn any_fact_keeps_the_greater_epoch_current() {
    let facts = [(1, E1, 1), (2, E1, 2), (9, E2, 39), (18, E1, 3)];
    assert_eq!(play(&mut silent(), &facts), "");
}

#[test]
fn replayed_facts_never_make_a_lower_epoch_take_over() {
    let mut lane = silent();
    for second in 11..20 {
        let replayed = Offer {
            replayed: true,
            ..fact(E1, second)
        };
        assert_eq!(offered(&mut lane, second * 1000, replayed).1, "");
    }
}

#[test]
fn a_still_lower_epoch_does_not_displace_the_rival() {
    let facts = [(11, E1, 1), (12, E1, 2), (12, E1 - 1, 1), (13, E1, 3)];
    assert_eq!(play(&mut silent(), &facts), "RST(e1 lower) D(e1:3)");
}

#[test]
fn dated_facts_of_any_number_of_epochs_match_the_rule() {
    let script = proptest::collection::vec((0..6_u64, 0..6_u64, 1..9_u64, 0..30_u64), 1..40);
    let taken_over = core::cell::Cell::new(0);
    let config = Config {
        cases: 2000,
        failure_persistence: None,
        ..Config::default()
    };
    let result = TestRunner::new(config).run(&script, |script| {
        let (mut lane, mut now) = (lane(Mode::LatestOnly), 0);
        let (mut seen, mut last) = (Vec::<(u64, u64)>::new(), None);
        for (wait, epoch, seq, date) in script {
            now += wait * 1000;
            let is_above = seen.iter().all(|it| it.0 != epoch || it.1 < seq);
            let is_newer = is_above && last.is_none_or(|(leader, at)| epoch >= leader || date > at);
            let knowledge = Knowledge {
                published_at: Some(at(date).wall),
                ..Knowledge::default()
            };
            let result = lane.offer_with(at(now), fact(E1 + epoch, seq), knowledge, 0);
            assert_eq!(result == OfferResult::Taken, is_newer);
            taken_over.set(taken_over.get() + drain(&mut lane).matches("lower").count());
            seen.push((epoch, seq));
            last = is_newer.then_some((epoch, date)).or(last);
        }
        Ok(())
    });
    result.unwrap();
    assert!(taken_over.get() > 100);
}
