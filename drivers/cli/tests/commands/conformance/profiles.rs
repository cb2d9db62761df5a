//! `--profile` selects what the first page of WIRE.md lists.

use serde_json::Value;

use super::vectors;
use crate::common::{Station, folder, refused, run, stderr};

const BINARY: &str = env!("CARGO_BIN_EXE_tidings");

/// Expects a run to pass. Returns the `field` of each row in its list `rows`.
fn passed(arguments: &[&str], rows: &str, field: &str) -> Vec<String> {
    let output = run(&[&["conformance", "--json"], arguments].concat());
    let report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)));
    assert_eq!(output.status.code(), Some(0), "{report:#}");
    let rows = report[rows].as_array().unwrap().iter();
    rows.inspect(|row| assert!(row["not_applicable"].is_null(), "{row}"))
        .map(|row| row[field].as_str().unwrap().to_owned())
        .collect()
}

/// The families in one row of the table of profiles.
fn listed(profile: &str) -> Vec<String> {
    let text = std::fs::read_to_string(vectors().join("WIRE.md")).unwrap();
    let start = format!("| {profile} |");
    let row = text.lines().find(|line| line.starts_with(&start)).unwrap();
    let names = row.split('|').nth(3).unwrap().split('`').skip(1).step_by(2);
    names.map(str::to_owned).collect()
}

#[test]
#[ignore = "slow"]
fn a_profile_runs_the_vectors_that_the_specification_lists() {
    // Only the selection matters here, so each family keeps one entry.
    let dir = folder("profiles");
    std::fs::create_dir(dir.join("rfc")).unwrap();
    let profiles = ["publisher", "subscriber", "history", "station"];
    let base = listed("all");
    let own = profiles.map(|profile| listed(&format!("`{profile}`")));
    for name in base.iter().chain(own.iter().flatten()) {
        let file = format!("{name}.json");
        let mut family = super::read(&file);
        let mut entries = family["entries"].as_array().unwrap().iter();
        let entry = entries.find(|entry| entry.get("expect").is_some());
        family["entries"] = Value::from_iter(entry.cloned());
        (family["accepted"], family["refused"]) = (1.into(), 0.into());
        std::fs::write(dir.join(file), family.to_string()).unwrap();
    }
    let path = dir.to_str().unwrap();
    for (profile, own) in profiles.into_iter().zip(own) {
        let families = passed(&["--profile", profile, path], "families", "family");
        assert_eq!(families, [base.clone(), own].concat());
    }
    std::fs::remove_file(dir.join("resume.json")).unwrap();
    refused(&["conformance", "--profile=station", path], "resume.json");
}

#[test]
#[ignore = "slow"]
fn the_publisher_profile_needs_no_subscription() {
    let program = [
        BINARY,
        "pub",
        "conformance/out",
        "--station",
        "{tls_address}",
    ];
    let arguments = [
        &[
            "--profile=publisher",
            "--parallel",
            "--quick",
            "--seed=1",
            "--",
        ],
        &program[..],
    ]
    .concat();
    let cases = ["publish", "resend", "new_epoch", "wrong_proof"];
    let passed = passed(&arguments, "cases", "case");
    assert_eq!(passed.len(), 17);
    assert!(
        cases
            .iter()
            .all(|case| passed.iter().any(|name| name == case))
    );
}

#[test]
#[ignore = "slow"]
fn our_subscriber_passes_the_history_profile() {
    let flags = [
        "--profile=history",
        "--parallel",
        "--quick",
        "--seed=1",
        "--",
        BINARY,
        "sub",
    ];
    let sub = [
        "conformance/facts",
        "--from=open",
        "--json",
        "--since=start",
    ];
    let arguments = [
        &flags[..],
        &sub,
        &["--station={tls_address}", "--keys={keys}"],
    ]
    .concat();
    assert_eq!(passed(&arguments, "cases", "case").len(), 33);
}

#[test]
fn the_station_profile_leaves_out_the_capabilities() {
    let station = Station::start(&[]);
    let arguments = [
        "--profile=station",
        "--seed=1",
        "--station",
        &station.address,
    ];
    let cases = passed(&arguments, "cases", "case");
    assert_eq!((cases.len(), &*cases[9]), (10, "invalid_frame"));
    refused(
        &[
            "conformance",
            "--profile=history",
            "--station",
            &station.address,
        ],
        "--profile station",
    );
}
