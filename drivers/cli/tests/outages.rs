//! Outages over real sockets, as `sub --json` reports them.
//!
//! `TIDINGS_OUTAGE_SECONDS` (8) and `TIDINGS_OUTAGE_RATE` (500 a second) set their length and load.
#![cfg(unix)]

use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::common::raw_publisher::wall;
use crate::common::{Reader, Running, Station, folder, numbers, publish, run, setting, tidings};
use serde_json::Value;

const PROBE: [&str; 2] = ["--probe", "2s"];
/// Progress is sent every 10 s, so a gap's window can start that long before the outage.
const PROGRESS_MS: u64 = 12_000;

fn outage() -> Duration {
    Duration::from_secs(setting("TIDINGS_OUTAGE_SECONDS", 8))
}

fn rate() -> u64 {
    setting("TIDINGS_OUTAGE_RATE", 500)
}

fn subscribe(station: &Station) -> Reader {
    let args = ["sub", "demo/**", "--from", "open", "--json"];
    Reader::start(
        &[&args[..], &["--station", &station.address], &PROBE].concat(),
        1,
    )
}

impl Reader {
    fn wait_for(&self, part: &str) {
        let deadline = Instant::now() + outage() + Duration::from_secs(60);
        while !self.out().contains(part) {
            assert!(Instant::now() < deadline, "no {part}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits for the fact with this number, and ends the run, which must exit with `code`.
    fn end(self, last: u64, code: i32) -> Received {
        self.wait_for(&format!("\"payload\":\"{last}\""));
        self.subscriber.process.signal("-TERM");
        let (text, log) = self.exits(code);
        let mut received = Received {
            log,
            ..Received::default()
        };
        for line in text.lines() {
            let item: Value = serde_json::from_str(line).unwrap();
            match item["notice"].as_str() {
                Some(notice) => received.notices.push((notice.to_owned(), item)),
                None => {
                    let number: u64 = item["payload"].as_str().unwrap().parse().unwrap();
                    received
                        .facts
                        .push((number, item["published_at"].as_u64().unwrap()));
                }
            }
        }
        received
    }
}

#[derive(Debug, Default)]
struct Received {
    log: String,
    /// The number and publication time of each fact.
    facts: Vec<(u64, u64)>,
    notices: Vec<(String, Value)>,
}

impl Received {
    fn of(&self, kind: &str) -> Vec<&Value> {
        let found = self.notices.iter().filter(|(notice, _)| notice == kind);
        found.map(|(_, item)| item).collect()
    }

    /// Whether all facts arrived once and in order.
    fn is_whole(&self, all: u64) -> bool {
        self.facts.iter().map(|(number, _)| *number).eq(0..all)
    }

    /// Exactly one gap, `expired`, no resume, and every number that is missing inside its window.
    fn has_one_right_gap(&self, began: u64, ended: u64) -> usize {
        let gaps = self.of("gap");
        assert_eq!(gaps.len(), 1, "{:?}", self.notices);
        assert_eq!(self.of("interrupted").len(), 1, "{:?}", self.notices);
        assert_eq!(self.of("resumed").len(), 0, "{:?}", self.notices);
        assert_eq!(gaps[0]["reason"], "expired");
        let edge = |name: &str| gaps[0][name].as_u64().unwrap();
        let (from, to) = (edge("from"), edge("to"));
        assert!(
            from >= began.saturating_sub(PROGRESS_MS) && to <= ended,
            "{from} {to}: {began} {ended}"
        );
        let mut holes = 0;
        for pair in self.facts.windows(2) {
            let ((before, left), (after, came)) = (pair[0], pair[1]);
            assert!(after > before, "{after} after {before}");
            if after > before + 1 {
                holes += 1;
                // Numbers follow each other within milliseconds.
                assert!(
                    from <= left + 100 && to + 100 >= came,
                    "{from} {to}: {left} {came}"
                );
            }
        }
        holes
    }
}

/// Suspends a subscriber during publishing. Returns its output, the number published, and the start
/// and end of the suspension.
fn a_stopped_subscriber(ring: &str, code: i32) -> (Received, u64, u64, u64) {
    let station = Station::start(&[&PROBE[..], &["--ring", ring]].concat());
    let reader = subscribe(&station);
    let all = rate() * (outage().as_secs() + 4);
    let (began, ended) = std::thread::scope(|scope| {
        let every = rate().to_string();
        let station = &station;
        let publisher = scope.spawn(move || {
            publish(
                station,
                &["--rate", &every, "--probe", "2s"],
                &numbers(0, all),
            )
        });
        reader.wait_for("\"payload\":\"500\"");
        reader.subscriber.process.signal("-STOP");
        let began = wall();
        std::thread::sleep(outage());
        reader.subscriber.process.signal("-CONT");
        let ended = wall();
        let (code, log) = publisher.join().unwrap();
        assert!(log.contains(", refused 0, unknown 0"), "{code}: {log}");
        (began, ended)
    });
    (reader.end(all - 1, code), all, began, ended)
}

#[test]
#[ignore = "slow"]
fn a_subscriber_that_was_stopped_recovers_everything() {
    let (received, all, ..) = a_stopped_subscriber("1000000", 0);
    assert!(
        received.is_whole(all),
        "{}: {:?}",
        received.log,
        received.notices
    );
    assert_eq!(
        received.of("interrupted").len(),
        1,
        "{:?}",
        received.notices
    );
    let resumed = received.of("resumed");
    assert_eq!(resumed.len(), 1, "{:?}", received.notices);
    assert!(resumed[0]["recovered"].as_u64().unwrap() > 0, "{resumed:?}");
    assert_eq!(
        received.of("gap").len() + received.of("skipped").len(),
        0,
        "{:?}",
        received.notices
    );
}

#[test]
#[ignore = "slow"]
fn a_subscriber_that_was_stopped_until_the_ring_expired_has_one_gap() {
    // A second of facts.
    let (received, _, began, ended) = a_stopped_subscriber(&rate().to_string(), 1);
    let holes = received.has_one_right_gap(began, ended + 15_000);
    assert!(holes > 0, "nothing was missing");
}

#[test]
#[ignore = "slow"]
fn a_station_that_was_stopped_is_resumed_and_nothing_it_had_taken_is_missing() {
    let station = Station::start(&PROBE);
    let reader = subscribe(&station);
    let all = rate() * 2;
    assert_eq!(publish(&station, &[], &numbers(0, all)).0, 0);
    reader.wait_for(&format!("\"payload\":\"{}\"", all - 1));
    station.process.signal("-STOP");
    std::thread::sleep(outage());
    station.process.signal("-CONT");
    let (code, log) = publish(&station, &["--wait", "1m"], &numbers(all, 2 * all));
    assert_eq!(code, 0, "{log}");
    let received = reader.end(2 * all - 1, 0);
    assert!(
        received.is_whole(2 * all),
        "{}: {:?}",
        received.log,
        received.notices
    );
    assert_eq!(
        received.of("interrupted").len(),
        1,
        "{:?}",
        received.notices
    );
    assert_eq!(received.of("resumed").len(), 1, "{:?}", received.notices);
    assert_eq!(received.of("gap").len(), 0, "{:?}", received.notices);
}

#[test]
#[ignore = "slow"]
fn a_station_that_was_killed_and_started_again_is_one_gap() {
    let folder = folder("killed");
    let key = folder.join("key");
    let key = key.to_str().unwrap();
    assert!(run(&["keygen", key]).status.success());
    let mut station = Station::start(&["--key", key]);
    let reader = subscribe(&station);
    let at = station.address.rsplit_once('@').unwrap().1.to_owned();
    let all = rate() * 6;
    // Publications in flight during the crash may settle as `unknown`.
    let every = rate().to_string();
    let mut command = tidings(&["pub", "demo/lines", "--rate", &every, "--wait", "1m"]);
    command
        .args(["--station", &station.address])
        .stdin(Stdio::piped());
    let mut publisher = Running::start(command.stderr(Stdio::null()));
    let mut stdin = publisher.0.stdin.take().unwrap();
    std::io::Write::write_all(&mut stdin, numbers(0, all).as_bytes()).unwrap();
    drop(stdin);
    reader.wait_for(&format!("\"payload\":\"{}\"", rate()));
    let began = wall();
    station.process.0.kill().unwrap();
    station.process.0.wait().unwrap();
    std::thread::sleep(Duration::from_secs(1));
    let again = Station::start_at(&format!("tcp://{at}"), &["--key", key]);
    assert_eq!(again.address, station.address);
    publisher.wait(Duration::from_secs(120));
    let received = reader.end(all - 1, 1);
    // The publisher resends unanswered publications, so the gap may be empty.
    received.has_one_right_gap(began, wall());
}
