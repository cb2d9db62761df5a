use alloc::vec::Vec;

use proptest::prelude::*;

use super::*;

fn at(seconds: u64) -> Instant {
    Instant::from_millis(seconds * 1000)
}

fn newer(restarted: Option<bool>) -> LatestDecision {
    LatestDecision::Newer { restarted }
}

#[test]
fn newer_only_and_superseded_ones_are_counted() {
    let mut latest = LatestFilter::default();
    assert_eq!(latest.judge(at(0), 7, 5, false), newer(None));
    assert_eq!(latest.judge(at(0), 7, 900_000, false), newer(None));
    assert_eq!(latest.judge(at(0), 7, 6, false), LatestDecision::Superseded);
    assert_eq!(latest.judge(at(0), 7, 900_000, false), LatestDecision::Same);
    assert_eq!(latest.judge(at(0), 8, 1, true), newer(Some(true)));
    assert_eq!((latest.superseded(), latest.current()), (1, Some((8, 1))));
}

/// A filter that last saw epoch 8 at time 0.
fn silent() -> LatestFilter {
    let mut latest = LatestFilter::default();
    assert_eq!(latest.judge(at(0), 8, 40, false), newer(None));
    latest
}

#[test]
fn a_lower_epoch_takes_over_after_three_of_its_facts_and_10_s_without_the_greater_one() {
    let mut latest = silent();
    assert_eq!(latest.judge(at(1), 7, 1, false), LatestDecision::Superseded);
    assert_eq!(latest.judge(at(2), 7, 2, false), LatestDecision::Superseded);
    assert_eq!(latest.judge(at(9), 7, 3, false), LatestDecision::Superseded);
    assert_eq!(latest.judge(at(10), 7, 4, false), newer(Some(false)));
    assert_eq!(latest.judge(at(10), 7, 5, false), newer(None));
    assert_eq!(latest.superseded(), 3);

    let mut latest = silent();
    assert_eq!(
        latest.judge(at(11), 7, 1, false),
        LatestDecision::Superseded
    );
    assert_eq!(
        latest.judge(at(12), 7, 2, false),
        LatestDecision::Superseded
    );
    assert_eq!(
        latest.judge(at(13), 7, 3, false),
        newer(Some(false)),
        "the third itself"
    );
}

#[test]
fn any_fact_keeps_the_greater_epoch_current() {
    let mut latest = silent();
    for second in 1..30 {
        assert_eq!(
            latest.judge(at(second), 7, second, false),
            LatestDecision::Superseded
        );
        if second % 9 == 0 {
            assert_eq!(
                latest.judge(at(second), 8, 39, false),
                LatestDecision::Superseded
            );
        }
    }
}

#[test]
fn replayed_facts_never_make_a_lower_epoch_take_over() {
    let mut latest = silent();
    for second in 11..20 {
        assert_eq!(
            latest.judge(at(second), 7, second, true),
            LatestDecision::Superseded
        );
    }
}

#[test]
fn the_fact_that_takes_over_is_the_newest_of_its_epoch() {
    let mut latest = silent();
    assert_eq!(
        latest.judge(at(11), 7, 5, false),
        LatestDecision::Superseded
    );
    assert_eq!(
        latest.judge(at(12), 7, 6, false),
        LatestDecision::Superseded
    );
    assert_eq!(
        latest.judge(at(13), 7, 4, false),
        LatestDecision::Superseded
    );
    assert_eq!(latest.judge(at(14), 7, 7, false), newer(Some(false)));
}

#[test]
fn neither_epoch_moves_back_when_they_take_turns() {
    let mut latest = silent();
    for (second, seq) in [(11, 1), (12, 2), (13, 3)] {
        assert_ne!(
            latest.judge(at(second), 7, seq, false),
            LatestDecision::Same
        );
    }
    assert_eq!(latest.current(), Some((7, 3)));
    assert_eq!(
        latest.judge(at(14), 8, 39, false),
        LatestDecision::Superseded
    );
    assert_eq!(latest.judge(at(14), 8, 40, false), LatestDecision::Same);
    assert_eq!(latest.judge(at(14), 8, 41, false), newer(Some(true)));
    assert_eq!(latest.judge(at(15), 7, 3, false), LatestDecision::Same);
    assert!(latest.is_covered(7, 3) && latest.is_covered(8, 41) && !latest.is_covered(7, 4));
}

#[test]
fn replaced_epoch_is_not_delivered_twice() {
    let mut latest = silent();
    assert_eq!(latest.judge(at(1), 9, 1, false), newer(Some(true)));
    assert_eq!(latest.judge(at(2), 10, 1, false), newer(Some(true)));
    // Covered numbers are not delivered again, even after a long silence.
    for seq in 30..=39 {
        assert_eq!(
            latest.judge(at(60), 8, seq, false),
            LatestDecision::Superseded
        );
    }
    assert_eq!(latest.judge(at(60), 8, 40, false), LatestDecision::Same);
    assert!(latest.is_covered(8, 40) && latest.is_covered(9, 1) && !latest.is_covered(8, 41));
    // A new number of that epoch takes over, and the other epochs move down.
    assert_eq!(latest.judge(at(61), 8, 41, false), newer(Some(false)));
    assert!(latest.is_covered(9, 1) && latest.is_covered(10, 1) && latest.is_covered(8, 41));
    assert_eq!(latest.judge(at(62), 9, 1, false), LatestDecision::Same);
}

#[test]
fn lower_epoch_does_not_displace_the_candidate() {
    let mut latest = silent();
    assert_eq!(
        latest.judge(at(11), 7, 1, false),
        LatestDecision::Superseded
    );
    assert_eq!(
        latest.judge(at(12), 7, 2, false),
        LatestDecision::Superseded
    );
    assert_eq!(
        latest.judge(at(12), 6, 1, false),
        LatestDecision::Superseded
    );
    assert_eq!(latest.judge(at(13), 7, 3, false), newer(Some(false)));
}

/// A naive model over the whole history of `(time, epoch, seq, replayed, delivered)`.
fn plainly(
    history: &[(u64, u64, u64, bool, bool)],
    now: u64,
    epoch: u64,
    seq: u64,
    replayed: bool,
) -> LatestDecision {
    let delivered: Vec<_> = history.iter().filter(|fact| fact.4).collect();
    let Some(last) = delivered.last() else {
        return newer(None);
    };
    // The last position of the previous epoch.
    let left = delivered.iter().rev().find(|fact| fact.1 != last.1);
    for known in [Some(last), left].into_iter().flatten() {
        if known.1 == epoch && seq <= known.2 {
            return if seq == known.2 {
                LatestDecision::Same
            } else {
                LatestDecision::Superseded
            };
        }
    }
    if epoch >= last.1 {
        return newer((epoch > last.1).then_some(true));
    }
    let before = history
        .iter()
        .rposition(|fact| fact.4 && fact.1 != last.1)
        .map_or(0, |at| at + 1);
    let since = before + history[before..].iter().position(|fact| fact.4).unwrap();
    let rivals = history[since..]
        .iter()
        .filter(|fact| fact.1 == epoch && !fact.3);
    let newest = rivals.clone().all(|rival| rival.2 <= seq);
    let last_seen = history
        .iter()
        .filter(|fact| fact.1 == last.1)
        .map(|fact| fact.0)
        .max()
        .unwrap();
    if !replayed && newest && rivals.count() >= 2 && now >= last_seen + 10 {
        return newer(Some(false));
    }
    LatestDecision::Superseded
}

#[test]
fn two_epochs_match_the_model() {
    use proptest::test_runner::{Config, TestRunner};
    let fact = (0..6_u64, 7..9_u64, 0..9_u64, any::<bool>());
    let script = proptest::collection::vec(fact, 1..40);
    let taken_over = core::cell::Cell::new(0);
    TestRunner::new(Config {
        cases: 5000,
        failure_persistence: None,
        ..Config::default()
    })
    .run(&script, |script| {
        let (mut latest, mut history, mut now) = (LatestFilter::default(), Vec::new(), 0);
        for (wait, epoch, seq, replayed) in script {
            now += wait;
            let judged = latest.judge(at(now), epoch, seq, replayed);
            assert_eq!(judged, plainly(&history, now, epoch, seq, replayed));
            let delivered = matches!(judged, LatestDecision::Newer { .. });
            taken_over.set(taken_over.get() + u32::from(judged == newer(Some(false))));
            history.push((now, epoch, seq, replayed, delivered));
        }
        Ok(())
    })
    .unwrap();
    assert!(taken_over.get() > 100);
}
