//! The output and exit codes of `tidings conformance`.

mod common;

use std::path::{Path, PathBuf};

use common::{folder, run, stderr, stdout};
use serde_json::Value;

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
    let output = run(&["conformance", "--json", vectors().to_str().unwrap()]);
    let table: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(table["failed"], 0);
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
