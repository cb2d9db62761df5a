//! `sub --resume FILE` across runs: no fact is repeated, and missed facts are replayed.
#![cfg(unix)]

use std::path::Path;
use std::time::Duration;

use crate::common::{Reader, Station, folder, numbers, publish, run, stderr};

/// Starts a run of `sub` that resumes from `positions`.
fn resume(station: &Station, folder: &Path, more: &[&str]) -> Reader {
    let positions = format!("--resume={}", folder.join("positions").display());
    let args = ["sub", "demo/**", "--from", "open", &positions];
    Reader::start(&[&args, more, &["--station", &station.address]].concat(), 1)
}

#[test]
#[ignore = "slow"]
fn a_run_resumes_after_the_last_fact_of_the_previous_run() {
    let (station, folder) = (Station::start(&[]), folder("behind"));
    let first = resume(&station, &folder, &["--count", "3"]);
    assert_eq!(publish(&station, &[], &numbers(0, 5)).0, 0);
    assert_eq!(first.exits(0).0, numbers(0, 3));
    // No subscriber is running.
    publish(&station, &[], &numbers(5, 8));
    let second = resume(&station, &folder, &["--count", "5"]);
    let (wrote, log) = second.exits(0);
    assert_eq!(wrote, numbers(3, 8), "{log}");
    assert!(log.contains("resumed: "), "{log}");
}

#[test]
#[ignore = "slow"]
fn runs_stopped_by_signals_write_every_fact_once() {
    let (station, folder) = (Station::start(&[]), folder("once"));
    let all = 4000;
    let mut wrote = String::new();
    std::thread::scope(|scope| {
        let publisher = scope.spawn(|| publish(&station, &["--rate", "800"], &numbers(0, all)));
        for (n, signal) in ["-TERM", "-INT", "-TERM"].into_iter().enumerate() {
            let run = resume(&station, &folder, &[]);
            // On a busy machine, an earlier run may already have had all these facts.
            while run.out().len() < 500 && (n == 0 || !publisher.is_finished()) {
                std::thread::sleep(Duration::from_millis(10));
            }
            run.subscriber.process.signal(signal);
            wrote += &run.exits(0).0;
        }
        publisher.join().unwrap();
    });
    // One more fact is left for the last run in any case.
    publish(&station, &[], &numbers(all, all + 1));
    let all = all + 1;
    // The first lines were published before anybody subscribed.
    let first: u64 = wrote.lines().next().unwrap().parse().unwrap();
    let had = wrote.lines().count() as u64;
    let left = (all - first - had).to_string();
    let last = resume(&station, &folder, &["--count", &left]);
    wrote += &last.exits(0).0;
    assert!(wrote == numbers(first, all), "{first}, {had}");
}

#[test]
#[ignore = "slow"]
fn a_run_that_was_killed_loses_nothing_and_kept_what_it_wrote() {
    let (station, folder) = (Station::start(&[]), folder("killed"));
    let all = 4000;
    let mut first = resume(&station, &folder, &[]);
    std::thread::scope(|scope| {
        let publisher = scope.spawn(|| publish(&station, &["--rate", "1000"], &numbers(0, all)));
        while first.out().lines().count() < 2500 {
            std::thread::sleep(Duration::from_millis(10));
        }
        first.subscriber.process.0.kill().unwrap();
        publisher.join().unwrap();
    });
    let wrote = first.out();
    drop(first);
    let last = wrote.rsplit_once('\n').unwrap().0.lines().count() as u64;
    let second = resume(&station, &folder, &[]);
    while !second.out().ends_with(&format!("{}\n", all - 1)) {
        std::thread::sleep(Duration::from_millis(10));
    }
    second.subscriber.process.signal("-TERM");
    let (again, log) = second.exits(0);
    // Positions are saved once a second, so the second run may repeat facts but skips none.
    let begins: u64 = again.lines().next().unwrap().parse().unwrap();
    assert!(begins <= last && begins > 0, "{begins} of {last}: {log}");
    assert!(again == numbers(begins, all), "{log}");
}

#[test]
fn a_file_that_cannot_be_used_is_one_line_that_says_what_to_do() {
    let folder = folder("unusable");
    let file = folder.join("positions");
    std::fs::write(&file, "{\"form\":1}").unwrap();
    for (file, part) in [
        (file.to_str().unwrap(), "remove it to start over"),
        (
            "/no/such/folder/positions",
            "its folder exists, is writable",
        ),
        (folder.to_str().unwrap(), "not a regular file"),
    ] {
        let output = run(&["sub", "demo/**", "--from", "open", "--resume", file]);
        let log = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{log}");
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(log.contains(part), "{log}");
    }
}
