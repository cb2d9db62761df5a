//! Every long-running subcommand ends with its ledger on SIGINT, SIGTERM and SIGHUP.

use std::io::Read;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::common::{numbers, stdout};
use crate::daily_use::site::{Process, Site, is_available};

/// Starts `tidings` with the default action for SIGHUP, even if the tests run under `nohup`.
fn start(site: &Site, line: &str) -> Process {
    site.shell(&format!("env --default-signal=HUP \"$T\" {line}"))
}

#[test]
fn a_hangup_reloads_a_station_that_asks_for_it_even_under_nohup() {
    let site = Site::new();
    site.write("t.toml", "[station]");
    for action in ["default", "ignore"] {
        let line = "station --listen 127.0.0.1:0 --config t.toml --reload";
        let station = site.shell(&format!("env --{action}-signal=HUP \"$T\" {line}"));
        let station = station.awaits("listening on");
        for count in [1, 2] {
            station.running.signal("-HUP");
            crate::common::wait_until(|| station.err().matches("reloaded").count() == count);
        }
        assert!(!station.err().contains("closing"));
        station.stops("-TERM", 0);
    }
}

#[test]
#[ignore = "slow"]
fn each_signal_ends_pub_sub_and_station_with_a_ledger() {
    let site = Site::new();
    for signal in ["-INT", "-HUP", "-TERM"] {
        let sub =
            start(&site, "sub demo/a --from open --resume positions $AT").awaits("carried by");
        let publisher = start(&site, "pub demo/a $AT").feed(format!("{signal}\n"));
        let sub = sub.awaits(signal).stops(signal, 0).logged("delivered 1,");
        assert_eq!(
            sub.out().trim(),
            signal,
            "the previous run saved its position"
        );
        publisher.stops(signal, 0).logged("published 1: routed 1");
        start(&site, "station --listen 127.0.0.1:0")
            .awaits("listening on")
            .stops(signal, 0)
            .logged("admitted 0");
    }
}

#[test]
fn an_interrupted_publisher_accounts_for_every_line_of_its_file() {
    let site = Site::new();
    site.write("lines", numbers(0, 900));
    let sub = site.sub("--count 2");
    let publisher = site.start("pub demo/a lines --rate 20 AT");
    sub.exits(0);
    let publisher = publisher.stops("-TERM", 0);
    let log = publisher.err();
    let published: u32 = log
        .rsplit_once("published ")
        .unwrap()
        .1
        .split_once(':')
        .unwrap()
        .0
        .parse()
        .unwrap();
    publisher
        .logged(&format!("not sent {};", 900 - published))
        .logged(&format!("stopped at line {}:", published + 1));
}

#[test]
fn pub_logs_its_ledger_after_two_signals_while_the_station_hangs() {
    let site = Site::new();
    let publisher = site.publish("--json --on-invalid skip", "").awaits("key: ");
    site.station.process.signal("-STOP");
    // The message about line 2 shows that line 1 has been sent.
    let publisher = publisher.feed("1\nx\n").awaits("line 2 skipped");
    publisher.running.signal("-INT");
    publisher.stops("-TERM", 1).logged("published 1: routed 0");
}

#[test]
fn sub_logs_its_ledger_after_two_signals_while_its_reader_is_slow() {
    let site = Site::new();
    let mut sub = site.sub_with("--resume positions", |command| {
        command.stdout(Stdio::piped())
    });
    let mut pipe = sub.running.0.stdout.take().unwrap();
    site.publish("", "x".repeat(2000)).exits(0);
    pipe.read_exact(&mut [0]).unwrap();
    std::thread::scope(|scope| {
        let stopping = scope.spawn(|| {
            sub.running.signal("-INT");
            sub.stops("-TERM", 0)
                .logged("the next run repeats them")
                .logged("delivered 1,");
        });
        while !stopping.is_finished() && pipe.read_exact(&mut [0]).is_ok() {
            std::thread::sleep(Duration::from_millis(20));
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_demo_balances_when_it_is_stopped_during_a_fault() {
    let site = Site::new();
    for (fault, signal) in [("ordered sleeps", "-TERM"), ("station C is killed", "-HUP")] {
        start(&site, "demo --seconds 2")
            .awaits(fault)
            .stops(signal, 0)
            .awaits("silently lost: 0");
    }
}

#[test]
#[ignore = "slow"]
fn a_stopped_bench_reports_its_figures() {
    let site = Site::new();
    let sub = site.start("bench sub AT").awaits("waiting for");
    sub.stops("-TERM", 0).awaits("missing");
    let witness = site
        .start("sub bench/facts --from open --count 1 AT")
        .awaits("carried by");
    let publisher = site.start("bench pub --count 100,000,000 AT");
    witness.exits(0);
    publisher
        .stops("-TERM", 0)
        .logged("unknown 0;")
        .awaits("facts/s");
}

#[test]
fn nohup_still_protects_from_sighup() {
    let site = Site::new();
    let sub = site
        .shell("nohup \"$T\" sub demo/a --from open --count 1 $AT")
        .awaits("carried by");
    sub.running.signal("-HUP");
    site.publish("", "still here").exits(0);
    assert_eq!(sub.exits(0).out(), "still here\n");
}

#[test]
fn process_1_ends_on_sigterm() {
    if !is_available("unshare -rpf true") {
        return;
    }
    let site = Site::new();
    let mut publisher = site
        .shell("unshare -rpf --kill-child \"$T\" pub demo/a $AT")
        .awaits("key: ");
    let parent = publisher.running.0.id().to_string();
    let child = Command::new("pgrep")
        .args(["-P", &parent])
        .output()
        .unwrap();
    assert!(
        Command::new("kill")
            .arg(stdout(&child).trim())
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(publisher.running.wait(Duration::from_secs(60)), 0);
    publisher.logged("published 0");
}
