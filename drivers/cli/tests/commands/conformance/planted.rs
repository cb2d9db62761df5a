//! A node that shares no code with tidings makes one mistake at a time.

use std::process::Command;
use std::thread;

use super::before_program;
use crate::common::skip::skip;
use crate::common::{run, stderr, stdout};

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../js/test/from-spec/node.mjs");

/// A mistake, the case that finds it, and a part of that case's failure.
type Mistake = (&'static str, &'static str, &'static str);

const SUBSCRIBER: &[Mistake] = &[
    ("ignores_skipped", "station_skipped", "gap"),
    ("ignores_refused", "withdrawn", "subscription_refused"),
    ("resumes_after_the_replay", "cut_replay", "offset: 20"),
    ("ignores_epoch", "epochs", "rule epochs"),
    ("has_one_sequence", "publishers", "rule lanes"),
    ("trusts_the_publisher_field", "forgeries", "WrongKey"),
    ("ignores_the_topic", "forgeries", "OtherTopic"),
    ("trusts_any_proof", "wrong_proof", "received Subscribe"),
    ("drops_sealed_facts", "sealed", "unopened"),
    ("drops_older_epochs", "workers", "fact 2 of sequence 1"),
    ("reads_only_4_kib", "large_fact", "rule max_frame"),
    ("hides_conflicts", "conflicts", "rule conflict"),
    ("orders_anycast", "anycast", "rule anycast"),
    ("hides_holes", "workers", "rule skipped"),
    ("hides_old_holes", "workers", "rule epochs"),
    ("drops_anycast", "positions", "rule anycast"),
    ("drops_anycast", "replay_count", "rule anycast"),
    ("counts_anycast", "replay_count", "rule replay"),
    ("accepts_the_future", "out_of_date", "NotYetValid"),
];

const PUBLISHER: &[Mistake] = &[
    ("keeps_one_epoch", "new_epoch", "`epoch` 1790000000000000"),
    ("trusts_any_proof", "wrong_proof", "received Publish"),
    ("signs_a_wrong_proof", "publish", "`proof` in `connect`"),
    ("counts_from_0", "publish", "`seq` in `tbs`"),
    ("names_the_realm", "publish", "`realm` in `tbs`"),
    ("adds_a_key", "publish", "`sender` in `tbs`"),
];

/// Each shows only after seconds, in a publisher that needs 20 ms for each line.
const SLOW_PUBLISHER: &[Mistake] = &[
    ("counts_in_one_byte", "many_lines", "rule number_once"),
    ("reads_its_clock_once", "dates", "advanced by 0 ms"),
    ("sends_long_lines", "small_frames", "rule peer_max_frame"),
    ("slowly_reuses_numbers", "answers", "rule number_once"),
];

fn has_node() -> bool {
    let found = Command::new("node").arg("--version").output();
    found.inspect_err(|_| skip("node is not installed")).is_ok()
}

/// Returns the exit code and the report.
fn test(profile: &str, cases: &[&str], mistake: &str, pace: Option<&str>) -> (Option<i32>, String) {
    let mut arguments = vec![
        "conformance",
        "--parallel",
        "--seed=1",
        "--profile",
        profile,
    ];
    arguments.extend(cases.iter().flat_map(|case| ["--case", case]));
    let output = run(&[
        &arguments[..],
        before_program(),
        &["node", NODE, profile, "{port}", mistake],
        pace.as_slice(),
    ]
    .concat());
    (output.status.code(), stdout(&output) + &stderr(&output))
}

/// Each case passes without a mistake, so only the mistake can make it fail.
fn finds(profile: &str, mistakes: &[Mistake], pace: Option<&str>) {
    if !has_node() {
        return;
    }
    let cases = Vec::from_iter(mistakes.iter().map(|(_, case, _)| *case));
    let (code, report) = test(profile, &cases, "none", pace);
    assert_eq!(code, Some(0), "{report}");
    assert!(report.lines().all(|line| line.ends_with(" ok")), "{report}");
    thread::scope(|scope| {
        for (mistake, case, part) in mistakes {
            scope.spawn(move || {
                let (code, report) = test(profile, &[case], mistake, pace);
                assert_eq!(code, Some(1), "{mistake}: {report}");
                assert!(report.contains(part), "{mistake}: {report}");
                assert!(report.contains("section"), "{mistake}: {report}");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn each_mistake_of_a_subscriber_fails_its_case() {
    finds("subscriber", SUBSCRIBER, None);
}

#[test]
#[ignore = "slow"]
fn each_mistake_of_a_publisher_fails_its_case() {
    finds("publisher", PUBLISHER, None);
}

#[test]
#[ignore = "slow"]
fn a_slow_publisher_is_judged_on_all_its_input() {
    finds("publisher", SLOW_PUBLISHER, Some("20"));
}

#[test]
#[ignore = "slow"]
fn a_publisher_that_ignores_its_input_does_not_pass_the_cases_about_lines() {
    if has_node() {
        let (code, report) = test("publisher", &["many_lines", "small_frames"], "none", None);
        assert_eq!(code, Some(0), "{report}");
        assert_eq!(report.matches("does not apply").count(), 2, "{report}");
    }
}

/// No step of `duplicates` sends an unknown frame, so only the noise can reveal this mistake.
#[test]
#[ignore = "slow"]
fn a_failure_by_noise_is_replayed_from_its_seed() {
    if !has_node() {
        return;
    }
    let program = [
        "node",
        NODE,
        "subscriber",
        "{port}",
        "dies_at_unknown_frames",
    ];
    let with = |flags: &[&str]| {
        stdout(&run(
            &[&["conformance"], flags, before_program(), &program].concat()
        ))
    };
    assert!(with(&["--case=duplicates", "--seed=0"]).ends_with(" ok\n"));
    let mut reports = (1..20).map(|seed| with(&["--case=duplicates", &format!("--seed={seed}")]));
    let report = reports.find(|report| report.contains("FAILED")).unwrap();
    let (_, flags) = report.trim().split_once("replay it with ").unwrap();
    assert!(with(&Vec::from_iter(flags.split(' '))).contains("FAILED"));
}

#[test]
fn resending_does_not_apply_to_a_publisher_that_does_not_announce_it() {
    if has_node() {
        let (code, report) = test("publisher", &["resend"], "none", None);
        assert_eq!(code, Some(0), "{report}");
        assert!(report.contains("does not apply"), "{report}");
    }
}
