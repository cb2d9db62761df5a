//! The output and exit codes of `tidings conformance`.

mod faulty;
mod planted;
mod profiles;

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::common::{Station, folder, refused, run, stderr, stdout, tidings};

/// Whether each line and frame takes 50 ms, as `scripts/conformance --delayed` asks.
fn is_delayed() -> bool {
    std::env::var_os("TIDINGS_TEST_DELAYED").is_some()
}

/// The words between the command's flags and the program.
fn before_program() -> &'static [&'static str] {
    const DELAY: &str = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../js/test/from-spec/delay.mjs"
    );
    match is_delayed() {
        true => &["--", "node", DELAY, "{port}"],
        false => &["--"],
    }
}

fn vectors() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../vectors")
}

fn read(file: &str) -> Value {
    serde_json::from_str(&std::fs::read_to_string(vectors().join(file)).unwrap()).unwrap()
}

/// Runs a folder with one family. Returns the exit code and standard error.
fn run_one(file: &str, family: &Value) -> (i32, String) {
    let dir = folder("vectors");
    std::fs::write(dir.join(file), family.to_string()).unwrap();
    let output = run(&["conformance", dir.to_str().unwrap()]);
    (output.status.code().unwrap(), stderr(&output))
}

#[test]
#[ignore = "slow"]
fn every_vector_of_the_repository_passes() {
    let output = run(&["conformance", vectors().to_str().unwrap()]);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}\n{}",
        stdout(&output),
        stderr(&output)
    );
    for family in [
        "cbor",
        "frames",
        "handshake",
        "publications",
        "order",
        "resume",
        "ring",
    ] {
        assert!(
            stdout(&output).lines().any(|line| line.starts_with(family)),
            "{family}"
        );
    }
    let rows = stdout(&output).lines().count();
    // This folder has no vectors, so the command runs its own copy.
    let mut builtin = tidings(&["conformance", "--json"]);
    let output = builtin.current_dir(folder("empty")).output().unwrap();
    let table: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(table["failed"], 0);
    assert_eq!(table["families"].as_array().unwrap().len(), rows - 2);
}

#[test]
fn a_changed_expectation_fails() {
    let mut topics = read("topics.json");
    topics["entries"][0]["expect"]["segments"] = 99.into();
    let (code, message) = run_one("topics.json", &topics);
    assert_eq!(code, 1);
    assert!(message.contains("wanted accepted"), "{message}");
}

#[test]
fn fewer_entries_than_declared_fail() {
    for kind in ["expect", "refuse"] {
        let mut topics = read("topics.json");
        let entries = topics["entries"].as_array_mut().unwrap();
        let at = entries
            .iter()
            .position(|entry| entry.get(kind).is_some())
            .unwrap();
        entries.remove(at);
        let (code, message) = run_one("topics.json", &topics);
        assert_eq!(code, 1, "{kind}");
        assert!(message.contains("holds"), "{message}");
    }
}

#[test]
fn an_unknown_family_or_kind_fails() {
    let unknown =
        serde_json::json!({ "family": "dreams", "accepted": 0, "refused": 0, "entries": [] });
    let (code, message) = run_one("dreams.json", &unknown);
    assert_eq!(code, 1);
    assert!(message.contains("cannot run"), "{message}");
    let mut ids = read("ids.json");
    ids["entries"][0]["kind"] = "colour".into();
    assert_eq!(run_one("ids.json", &ids).0, 1);
}

#[test]
fn a_folder_without_vectors_is_a_usage_error() {
    for dir in [folder("none"), folder("none").join("gone")] {
        let output = run(&["conformance", dir.to_str().unwrap()]);
        assert_eq!(output.status.code(), Some(2));
        assert_eq!(stderr(&output).lines().count(), 1);
    }
}

/// Tests `tidings sub` with `suffix` appended to its shell command.
#[cfg(unix)]
fn test_sub(flags: &[&str], suffix: &str) -> (Option<i32>, String) {
    let line = format!("\"$0\" sub conformance/facts --from open --json --station \"$1\" {suffix}");
    let program = [
        "sh",
        "-c",
        &line,
        env!("CARGO_BIN_EXE_tidings"),
        "{address}",
    ];
    let output = run(&[
        &["conformance", "--seed=1"],
        flags,
        before_program(),
        &program,
    ]
    .concat());
    (output.status.code(), stdout(&output) + &stderr(&output))
}

/// `scripts/conformance` also runs the cases that take long.
#[test]
#[cfg(unix)]
#[ignore = "slow"]
fn our_subscriber_passes() {
    let flags = ["--parallel", "--quick"];
    let (code, report) = test_sub(&flags, "--keys {keys}");
    assert_eq!(
        (code, report.matches(" ok\n").count()),
        (Some(0), 57),
        "{report}"
    );
}

#[test]
#[cfg(unix)]
fn the_cases_for_jobs_apply_only_to_a_worker() {
    let flags = [
        "--case=jobs",
        "--case=refused_jobs",
        "--case=crossed_jobs",
        "--case=pushed_jobs",
    ];
    for (role, verdict) in [("--worker", " ok\n"), ("", "the program is no worker")] {
        let (code, report) = test_sub(&flags, role);
        assert_eq!(
            (code, report.matches(verdict).count()),
            (Some(0), 4),
            "{report}"
        );
    }
}

#[test]
fn our_publisher_passes() {
    let flags = [
        "conformance",
        "--publishes",
        "--seed=1",
        "--case=publish",
        "--case=resend",
    ];
    let program = [
        "--",
        env!("CARGO_BIN_EXE_tidings"),
        "pub",
        "conformance/out",
    ];
    let output = run(&[&flags[..], &program, &["--station", "{address}"]].concat());
    let report = stdout(&output) + &stderr(&output);
    assert_eq!(
        (output.status.code(), report.matches(" ok\n").count()),
        (Some(0), 2),
        "{report}"
    );
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn faulty_subscribers_fail() {
    for (case, fault, message) in [
        ("reordered", "--mode as_arrives", "\"seq\":3"),
        ("duplicates", "| sed -u p", "\"seq\":1"),
        ("missing", "| sed -u /skipped/d", "\"seq\":3"),
        ("in_order", "| sed -u s/^/x/", "not JSON"),
        ("in_order", "--no-such-flag", "the program ended"),
    ] {
        let (code, report) = test_sub(&["--case", case], fault);
        assert_eq!(code, Some(1), "{report}");
        assert!(report.contains(message), "{report}");
    }
}

#[test]
#[ignore = "slow"]
fn our_station_passes_over_tcp_and_tls() {
    for listen in ["tcp://127.0.0.1:0", "tls://127.0.0.1:0"] {
        let station = Station::start_at(listen, &[]);
        expect_verdicts(&station, 28, (5, "does not announce history"));
    }
}

/// The second run finds the entries of the first.
#[test]
#[ignore = "slow"]
fn our_station_passes_with_a_kept_realm() {
    let station = keeping("conformance");
    for _ in 0..2 {
        expect_verdicts(&station, 33, (0, ""));
    }
}

#[test]
#[ignore = "slow"]
fn history_does_not_apply_if_another_realm_is_kept() {
    let station = keeping("demo");
    expect_verdicts(&station, 29, (4, "does not keep the realm"));
    let flags = [
        "--json",
        "--case=last_values",
        "--station",
        &station.address,
    ];
    let output = run(&[&["conformance"], &flags[..]].concat());
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let case = &report["cases"][0];
    assert_eq!(report["failed"], 0);
    assert!(case["failure"].is_null() && case["not_applicable"].is_string());
}

fn keeping(realm: &str) -> Station {
    let keep = format!("--keep={realm}=1d");
    Station::start(&["--data", folder("kept").to_str().unwrap(), &keep])
}

/// Runs all cases. Expects `passed` to pass, and `left_out` not to apply for this `reason`.
fn expect_verdicts(station: &Station, passed: usize, (left_out, reason): (usize, &str)) {
    let output = run(&["conformance", "--seed=1", "--station", &station.address]);
    let report = stdout(&output) + &stderr(&output);
    let count = |text: &str| report.matches(text).count();
    let not_applicable = format!("does not apply: the station {reason}");
    assert_eq!(
        (output.status.code(), count(" ok\n"), count(&not_applicable)),
        (Some(0), passed, left_out),
        "{report}"
    );
}

#[test]
fn our_station_holds_a_sequence_at_its_topic_limit() {
    let limits = folder("topics").join("station.toml");
    std::fs::write(&limits, "[station.limits]\ntopics = 4\n").unwrap();
    let station = Station::start(&["--config", limits.to_str().unwrap()]);
    let output = run(&[
        "conformance",
        "--seed=1",
        "--case",
        "resend",
        "--station",
        &station.address,
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", stdout(&output));
}

#[test]
fn a_station_that_cannot_replay_fails() {
    let station = Station::start(&["--ring", "1"]);
    let output = run(&[
        "conformance",
        "--json",
        "--case",
        "resume",
        "--station",
        &station.address,
    ]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(report["cases"][0]["failure"].is_string(), "{report}");
}

#[test]
fn mistakes_in_the_command_line_are_named() {
    refused(&["conformance", "--", "-folder"], "vectors in -folder");
    refused(&["conformance", "--", "program", "x"], "{address}");
    refused(
        &["conformance", "--", "./missing", "{port}"],
        "cannot start",
    );
    refused(
        &["conformance", "--case", "x", "--", "program", "x"],
        "in_order",
    );
    for (flags, message) in [
        (&["--skip=x"][..], "no case x"),
        (&["--case=publish"], "add --publishes"),
        (&["--case=history_gap"], "add --profile history"),
        (&["--profile=station"], "with --station ADDRESS"),
        (&["--profile=subscriber", "--case=credit"], "no case credit"),
        (&["--case=outage", "--skip=outage"], "no case is left"),
    ] {
        refused(
            &[&["conformance"], flags, &["--", "program", "x"]].concat(),
            message,
        );
    }
}
