//! History in a stream.

use std::time::Duration;

use crate::common::{Station, publish_to, run, stderr, stdout};
use crate::nats::{Nats, log_stream};

fn publish(station: &Station, topic: &str, lines: &str) {
    let (code, log) = publish_to(topic, &["--station", &station.address], lines.as_bytes());
    assert_eq!(code, 0, "{log}");
}

/// Returns the lines and the log of a subscriber that stops when it has caught up.
fn read(station: &Station, start: &[&str]) -> (String, String) {
    let flags = ["sub", "demo/*", "--from", "open", "--until-now"];
    let output = run(&[&flags, start, &["--station", &station.address]].concat());
    (stdout(&output), stderr(&output))
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_serves_the_history_of_an_existing_stream() {
    let Some(nats) = Nats::start("") else { return };
    let plain = nats.station(&[]);
    publish(&plain, "demo/a", "1\n2\n");
    publish(&plain, "demo/b", "3\n4\n");
    let (lines, log) = read(&plain, &["--last"]);
    assert!(lines.is_empty() && log.contains("--keep"), "{log}");

    let keeping = nats.station(&["--keep", "demo=7d"]);
    let age = nats.config(&log_stream()).await.max_age;
    assert_eq!(age, Duration::from_hours(7 * 24));
    publish(&plain, "demo/a", "5\n");
    for (start, expected) in [
        (&["--since", "start"][..], "1\n2\n3\n4\n5\n"),
        (&["--since", "1h"], "1\n2\n3\n4\n5\n"),
        (&["--last"], "5\n4\n"),
    ] {
        let (lines, log) = read(&keeping, start);
        assert_eq!(lines, expected, "{start:?}: {log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_station_without_keep_leaves_the_age_of_the_stream() {
    let Some(nats) = Nats::start("") else { return };
    for flags in [&["--keep", "demo=2d"][..], &["--keep", "demo=1m"], &[]] {
        nats.station(flags);
    }
    let age = nats.config(&log_stream()).await.max_age;
    assert_eq!(age, Duration::from_mins(1));
}
