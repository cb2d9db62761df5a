//! The demonstration checks itself.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::common::{Running, folder, run, stderr, stdout, tidings};

/// The demo's outages follow the clock, and six demos at once starve each other on two slow cores.
fn take_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

#[test]
#[ignore = "slow"]
fn it_balances_on_one_screen_within_20_seconds() {
    let _turn = take_turn();
    let began = Instant::now();
    let output = run(&["demo"]);
    let text = stdout(&output);
    assert_eq!(output.status.code(), Some(0), "{text}\n{}", stderr(&output));
    assert!(
        began.elapsed() <= Duration::from_secs(20),
        "{:?}",
        began.elapsed()
    );
    assert!(text.contains("silently lost: 0"), "{text}");
    for happened in [
        "latest_only is cut from station A",
        "ordered sleeps for 4.5 s",
        "station C is killed",
        "ordered: interrupted",
        "ordered: resumed, ",
        "as_arrives: interrupted",
        "as_arrives: gap (expired)",
        "kept: resumed, ",
        "the sealed group changes its key",
        "40 sealed, 40 opened under 2 keys; without keys 40 unopened",
        "40 published, 40 refused: not a member, and unsealed",
        "the secret 0 times",
        "a station hid the last 3 of 12; the tally says skipped 10 to 12",
    ] {
        assert!(text.contains(happened), "no {happened}: {text}");
    }
    assert!(text.lines().count() <= 30, "{text}");
    assert!(
        text.lines().all(|line| line.chars().count() <= 80),
        "{text}"
    );
    assert!(
        text.contains("sub 'demo/**' --from open --station tcp://127.0.0.1:"),
        "{text}"
    );
}

#[test]
fn its_ledger_is_json_that_adds_up() {
    let _turn = take_turn();
    let temporary = folder("demo");
    let mut demo = tidings(&["demo", "--json", "--seconds", "6"]);
    let output = demo.env("TMPDIR", &temporary).output().unwrap();
    let ledger: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0), "{ledger:#}");
    assert_eq!(
        (
            &ledger["published"],
            &ledger["silently_lost"],
            &ledger["balances"]
        ),
        (&1461.into(), &0.into(), &true.into())
    );
    let rows = ledger["subscribers"].as_array().unwrap();
    assert_eq!(rows.len(), 3);
    for row in rows {
        let number = |key: &str| row[key].as_u64().unwrap();
        assert_eq!(
            number("delivered") + number("superseded") + number("in_gaps") + number("in_notices"),
            1461,
            "{row}"
        );
    }
    assert!(ledger["second_copies_dropped"].as_u64().unwrap() > 0);
    assert!(ledger["forwarded"].as_u64().unwrap() >= 1461, "{ledger:#}");
    // The suspended subscriber recovers everything. The one whose station restarts has a gap.
    assert_eq!(rows[0]["delivered"], 1461, "{ledger:#}");
    assert!(rows[0]["recovered"].as_u64().unwrap() > 0, "{ledger:#}");
    assert!(rows[2]["in_gaps"].as_u64().unwrap() > 0, "{ledger:#}");
    // The same restart costs the subscriber of the kept realm nothing.
    let kept = &ledger["kept"];
    assert_eq!(kept["delivered"], 1461, "{ledger:#}");
    assert!(kept["recovered"].as_u64().unwrap() > 0, "{ledger:#}");
    assert_eq!(std::fs::read_dir(temporary).unwrap().count(), 0);
}

#[test]
#[cfg(unix)]
fn an_unusable_temporary_folder_is_named() {
    let missing = folder("demo").join("missing");
    let output = tidings(&["demo"]).env("TMPDIR", missing).output().unwrap();
    assert!(!output.status.success());
    assert!(stderr(&output).contains("set TMPDIR"), "{output:?}");
}

#[test]
#[ignore = "slow"]
fn each_sabotage_is_found() {
    let _turn = take_turn();
    let runs = [
        ("drop", "is missing"),
        ("dup", "arrived twice"),
        ("swap", "out of order"),
    ]
    .map(|(how, finding)| {
        let demo = std::thread::spawn(move || run(&["demo", "--seconds", "1", "--sabotage", how]));
        (how, finding, demo)
    });
    for (how, finding, demo) in runs {
        let output = demo.join().unwrap();
        let text = stdout(&output);
        assert_eq!(output.status.code(), Some(1), "{how}: {text}");
        assert!(
            text.contains(finding) && text.contains("does not balance"),
            "{how}: {text}"
        );
        assert!(text.lines().count() <= 28, "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn a_newcomer_can_attach_with_the_line_it_prints() {
    let _turn = take_turn();
    let mut command = tidings(&["demo", "--seconds", "6"]);
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    let mut demo = Running::start(&mut command);
    let mut lines = BufReader::new(demo.0.stdout.take().unwrap()).lines();
    let line = lines.find_map(|line| {
        let line = line.unwrap();
        line.contains("sub 'demo/**'").then_some(line)
    });
    let line = line.unwrap();
    let (_, arguments) = line.split_once("sub ").unwrap();
    let arguments: Vec<&str> = arguments
        .split(' ')
        .map(|word| word.trim_matches('\''))
        .collect();
    let output = run(&[&["sub"], &arguments[..], &["--count", "5", "--json"]].concat());
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    for line in stdout(&output).lines() {
        let day: serde_json::Value = serde_json::from_str(line).unwrap();
        assert!(
            day["payload"]["date"].as_str().unwrap().starts_with("201"),
            "{day}"
        );
    }
    // A closed standard output is not a failure.
    drop(lines);
    assert_eq!(demo.wait(Duration::from_secs(20)), 0);
}
