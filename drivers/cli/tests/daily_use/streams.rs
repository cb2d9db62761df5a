//! Standard streams that are stalled or non-blocking, and outages during a stream.

use std::io::{PipeReader, PipeWriter, Write, pipe, read_to_string};
use std::time::Duration;

use rustix::io::{ioctl_fionbio, ioctl_fionread};

use crate::common::{Station, numbers, wait_until};
use crate::daily_use::site::Site;

/// A pipe with no room for another byte.
fn full_pipe(non_blocking: bool) -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = pipe().unwrap();
    ioctl_fionbio(&writer, true).unwrap();
    while writer.write(&[b' '; 4096]).is_ok() {}
    ioctl_fionbio(&writer, non_blocking).unwrap();
    (reader, writer)
}

#[test]
fn a_stalled_standard_error_stops_neither_the_work_nor_the_end() {
    let site = Site::new();
    let (_reader, writer) = full_pipe(false);
    let start = |line| site.start_with(line, |command| command.stderr(writer.try_clone().unwrap()));
    let station = start("station --listen 127.0.0.1:0").awaits("listening on");
    let sub = start("sub demo/a --from open AT");
    wait_until(|| {
        site.publish("", "ready")
            .exits(0)
            .err()
            .contains("routed 1")
    });
    let publisher = start("pub demo/a AT").feed(numbers(0, 5));
    sub.awaits(&numbers(0, 5)).stops("-INT", 0);
    publisher.stops("-TERM", 0);
    station.stops("-TERM", 0);
}

#[test]
#[ignore = "slow"]
fn a_signal_at_a_full_pipe_is_a_loss_unless_the_next_run_repeats_the_facts() {
    let site = Site::new();
    let line = "x".repeat(999) + "\n";
    for (flags, code) in [
        ("--count 70", 1),
        ("--count 200", 1),
        ("--resume positions", 0),
    ] {
        let (reader, writer) = pipe().unwrap();
        let sub = site.sub_with(flags, |command| command.stdout(writer));
        site.publish("", line.repeat(200)).exits(0);
        wait_until(|| ioctl_fionread(&reader).unwrap() > 32_000);
        // A shutdown that had to be forced would exit with 1 and print no ledger.
        sub.stops("-TERM", code)
            .logged("did not take")
            .logged("silently lost: 0");
        assert_eq!(
            read_to_string(reader).unwrap().len() % line.len(),
            0,
            "a partial line"
        );
    }
}

#[test]
fn non_blocking_streams_are_waited_for() {
    let site = Site::new();
    let [(facts, facts_end), (log, log_end), (help, help_end)] = [true; 3].map(full_pipe);
    let (input_end, mut input) = pipe().unwrap();
    ioctl_fionbio(&input_end, true).unwrap();
    let helper = site.start_with("--help", |command| command.stdout(help_end));
    let sub = site.sub_with("--count 3", |command| command.stdout(facts_end));
    let witness = site.sub("--count 3");
    let publisher = site.start_with("pub demo/a AT", |command| {
        command.stdin(input_end).stderr(log_end)
    });
    input.write_all(b"0\n").unwrap();
    let witness = witness.awaits("0\n");
    input.write_all(b"1\n2\n").unwrap();
    witness.exits(0);
    drop(input);
    assert!(
        read_to_string(log)
            .unwrap()
            .trim_start()
            .starts_with("key: ")
    );
    assert_eq!(read_to_string(facts).unwrap().trim_start(), numbers(0, 3));
    assert!(read_to_string(help).unwrap().contains("Exit codes"));
    for process in [helper, sub, publisher] {
        process.exits(0);
    }
}

#[test]
#[ignore = "slow"]
fn a_publisher_waits_through_an_outage_unless_wait_runs_out() {
    let mut site = Site::new();
    site.keygen("station.key");
    let key = site.folder.join("station.key");
    let key = ["--key", key.to_str().unwrap()];
    site.station = Station::start(&key);
    let witness = site.sub("");
    let publishers = ["", "--wait 4s"].map(|flags| site.publish(flags, "").awaits("key: "));
    site.station.process.signal("-TERM");
    witness.awaits("carried by 0");
    site.station.process.wait(Duration::from_secs(60));
    let [patient, limited] =
        publishers.map(|publisher| publisher.feed("a\nb\n").awaits("waiting up to"));
    // The outage outlasts the 5 s that a first connection may take.
    std::thread::sleep(Duration::from_millis(5200));
    limited
        .exits(3)
        .logged("not sent 2")
        .logged("stopped at line 1");
    let (_, endpoint) = site.station.address.rsplit_once('@').unwrap();
    let _restarted = Station::start_at(&format!("tcp://{endpoint}"), &key);
    patient
        .exits(0)
        .logged("waiting up to 5 min")
        .logged("reconnected after")
        .logged("published 2:");
}
