//! What fails without a demand for completeness, and which demands are too weak.

use tidings_json::{Verifier, VerifyError};

use crate::life::*;

#[track_caller]
fn fails(verifier: Verifier, text: &str, part: &str) {
    let verdict = verdict(verifier, text);
    assert!(verdict.contains(part), "{verdict}");
}

#[test]
fn completeness_needs_a_time_and_a_publisher() {
    let mut life = Life::new();
    life.deploy(1, 1);
    let (export, all) = (life.export(), || trusting().complete("**"));
    for weak in [
        all(),
        all().complete_until(life.now),
        all().complete_until(life.now).publishers([]),
        all().require(id(1)),
        all().publishers([id(1)]),
    ] {
        let error = weak.verify(export.as_bytes()).unwrap_err();
        assert!(matches!(error, VerifyError::WeakDemand), "{error}");
    }
    for named in [all().require(id(1)), all().publishers([id(1)])] {
        assert_eq!(verdict(named.complete_until(life.now), &export), "passes");
    }
}

#[test]
fn a_tally_demands_the_end_of_a_sequence_wherever_it_stands() {
    let mut life = Life::new();
    life.deploy(1, 3);
    let short = life.without(&[2, 3]);
    fails(trusting(), &short, "line 3: numbers 2 to 3 are missing");
    let swapped = text([4, 1, 2].map(|at| &life.lines[at]));
    fails(trusting(), &swapped, "line 1: number 3 is missing");
    fails(trusting().last(), &swapped, "number 3 is missing");
    fails(complete().complete("demo/b"), &short, "numbers 2 to 3");
    let later = complete().complete_from(life.now);
    assert_eq!(verdict(later, &short), "passes");
}

#[test]
fn an_export_passes_from_any_line_on_and_for_any_topic_or_publisher() {
    let mut life = Life::new();
    let mut outboxes = [1, 2].map(|seed| life.outbox(seed));
    for topic in ["demo/a", "demo/b", "demo/a"] {
        for outbox in &mut outboxes {
            life.open(outbox, topic);
            for _ in 0..2 {
                life.wait(EVERY);
                life.send(outbox, 2);
                life.tally(outbox);
            }
        }
    }
    for start in 0..life.lines.len() - 1 {
        assert_eq!(verdict(trusting(), &text(&life.lines[start..])), "passes");
    }
    let only = |is_wanted: &dyn Fn(&Line, &str) -> bool| {
        text(life.lines.iter().filter(|line| match &line.content {
            Content::Fact(range) => is_wanted(line, &range.topic),
            Content::Tally(_) => true,
        }))
    };
    let narrow = only(&|_, topic| topic == "demo/b");
    assert_eq!(verdict(trusting(), &narrow), "passes");
    let own = only(&|line, _| line.publisher == id(1));
    assert_eq!(verdict(trusting().publishers([id(1)]), &own), "passes");
}

#[test]
fn a_lost_start_fails_in_either_order_of_two_exports() {
    let mut life = Life::new();
    let mut outbox = life.deploy(1, 1);
    life.wait(DAY);
    life.run(&mut outbox, 2);
    let swapped = text([5, 6, 0, 1, 2, 3].map(|at| &life.lines[at]));
    for short in [life.without(&[4]), swapped] {
        fails(trusting(), &short, "number 1 is missing before it");
        assert_eq!(verdict(trusting().last(), &short), "passes");
        assert_eq!(verdict(complete(), &short), "skipped starts_late");
        let later = complete().complete_from(life.now);
        assert_eq!(verdict(later, &short), "passes");
    }
}
