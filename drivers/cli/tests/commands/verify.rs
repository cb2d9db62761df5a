//! `sub --json --signed` and `verify`.

use std::fs;
use std::path::Path;

use crate::common::{
    Station, Subscriber, TIMEOUT, folder, numbers, publish_to, refused, run, stderr, stdout,
};

/// Publishes `input` on `demo/acme/a`, and returns the `count` lines that a subscriber saves.
fn export(count: u64, input: &str, both: &[&str], publisher: &[&str]) -> String {
    let (station, file) = (Station::start(&[]), folder("export").join("facts"));
    let (count, both) = (
        count.to_string(),
        [both, &["--station", &station.address]].concat(),
    );
    let sub = [
        "sub",
        "demo/acme/a",
        "--from",
        "open",
        "--json",
        "--signed",
        "--count",
        &count,
    ];
    let output = fs::File::create(&file).unwrap().into();
    let subscriber = Subscriber::start(&[&sub[..], &both].concat(), output, 1);
    let (code, log) = publish_to(
        "demo/acme/a",
        &[&both, publisher].concat(),
        input.as_bytes(),
    );
    assert_eq!(code, 0, "{log}");
    assert_eq!(subscriber.end(TIMEOUT).0, 0);
    fs::read_to_string(file).unwrap()
}

/// Returns the exit code, and standard output or else standard error. Any publisher is accepted
/// unless `flags` say otherwise.
fn verify(text: &str, flags: &[&str]) -> (i32, String) {
    let file = folder("verify").join("audit.jsonl");
    fs::write(&file, text).unwrap();
    let from: &[&str] = match flags.contains(&"--from") {
        true => &[],
        false => &["--from", "open"],
    };
    let output = run(&[&["verify", name(&file)], from, flags].concat());
    match output.status.code().unwrap() {
        0 => (0, stdout(&output)),
        code => (code, stderr(&output)),
    }
}

fn name(file: &Path) -> &str {
    file.to_str().unwrap()
}

#[track_caller]
fn fails(text: &str, flags: &[&str], part: &str) {
    let (code, log) = verify(text, flags);
    assert!(code == 1 && log.contains(part), "{code}: {log}");
}

#[test]
#[ignore = "slow"]
fn an_export_verifies_until_a_line_is_changed_or_removed() {
    let key = folder("key").join("node.key");
    let id = stdout(&run(&["keygen", name(&key)])).trim().to_owned();
    let text = export(300, &numbers(1, 301), &[], &["--key", name(&key)]);
    let (code, report) = verify(&text, &["--from", &format!("node:{id}")]);
    assert_eq!(code, 0, "{report}");
    assert!(
        report.starts_with(&format!("demo/acme/a from {id}, epoch ")),
        "{report}"
    );
    assert!(
        report.contains(": numbers 1 to 300\nverified 300, late 0, repeated 0"),
        "{report}"
    );
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    assert_eq!(verify(&windows, &[]), (0, report));

    let (line, other) = (
        text.split_inclusive('\n').nth(149).unwrap(),
        "ab".repeat(32),
    );
    for (from, to, field) in [
        (r#""payload":"150""#, r#""payload":"151""#, "payload"),
        ("demo/acme/a", "demo/acme/b", "topic"),
        (&id, &other, "publisher"),
    ] {
        let changed = text.replace(line, &line.replacen(from, to, 1));
        fails(&changed, &[], &format!("line 150: its {field:?} differs"));
    }
    fails(
        &text.replace(line, ""),
        &[],
        "line 150: number 150 is missing",
    );
    fails(
        &text,
        &["--from", &format!("node:{other}")],
        "line 1: its publisher",
    );
}

#[test]
#[ignore = "slow"]
fn a_sealed_export_needs_the_keys_of_its_group() {
    let files = ["own", "other"].map(|file| folder("groups").join(file));
    for file in &files {
        assert!(
            run(&["group", "keygen", "demo/acme", name(file)])
                .status
                .success()
        );
    }
    let [own, other] = [0, 1].map(|n| ["--keys", name(&files[n])]);
    let text = export(2, r#"{"a":[1.0,-0.0,1e300]} null"#, &own, &["--json"]);
    assert_eq!(verify(&text, &own).0, 0);
    fails(&text, &[], "line 1: it is sealed. give the keys");
    fails(&text, &other, "line 1: it is sealed with another key");
    fails(
        &text.replace("null", "true"),
        &own,
        r#"line 2: its "payload_type" differs"#,
    );
    fails(
        &text.replace("[1.0", "[2.0"),
        &own,
        r#"line 1: its "payload" differs"#,
    );
    fails(
        &export(1, "plain", &[], &[]),
        &own,
        "line 1: it is not sealed",
    );
}

#[test]
fn wrong_flags_and_missing_files_are_usage_errors() {
    refused(&["sub", "demo/a", "--from", "open", "--signed"], "--json");
    refused(
        &["verify", "/no/such/file", "--from", "open"],
        "check the path",
    );
    refused(&["verify", "-", "--from", "members"], "node:ID");
}
