//! `sub --until-now` ends even if no station serves its history.

use std::io::{pipe, read_to_string};

use rustix::io::ioctl_fionread;

use crate::common::wait_until;
use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::Site;

const EXPORT: &str = "sub demo/** --from open --since start --until-now AT";

#[test]
fn a_refused_export_fails_after_its_wait_and_a_live_reader_keeps_asking() {
    let flags = "--data data --keep demo=1d --admit demo=none";
    let (site, _station, _) = monitored_at(Site::new(), flags);
    let mut live = site.start("sub demo/** --from open --wait 1s AT");
    let exports = [("--wait 1s", "1.0 s"), ("", "5.0 s")]
        .map(|(flags, waited)| (site.start(&format!("{EXPORT} {flags}")), waited));
    for (export, waited) in exports {
        export
            .exits(4)
            .logged(&format!("refused for {waited} (not_allowed)"))
            .logged("delivered 0");
    }
    assert_eq!(live.running.0.try_wait().unwrap(), None);
}

#[test]
#[ignore = "slow"]
fn an_export_that_loses_its_station_prints_what_it_has_and_fails_after_its_wait() {
    let (site, station, _) = monitored_at(Site::new(), "--data data --keep demo=1d");
    let line = "x".repeat(99) + "\n";
    site.publish("", line.repeat(6000)).exits(0);
    let (reader, writer) = pipe().unwrap();
    let export = site.start_with(&format!("{EXPORT} --wait 1s"), |command| {
        command.stdout(writer)
    });
    wait_until(|| ioctl_fionread(&reader).unwrap() > 32_000);
    drop(station);
    let printed = read_to_string(reader).unwrap();
    assert_eq!(printed, line.repeat(printed.len() / line.len()));
    export.exits(3).logged("no station was connected for 1.0 s");
}

#[test]
#[ignore = "slow"]
fn an_export_that_a_signal_cuts_short_says_so_and_proves_nothing() {
    let (site, _station, _) = monitored_at(Site::new(), "--data data --keep demo=1d");
    site.keygen("a.key");
    let lines = ("x".repeat(99) + "\n").repeat(12_000);
    site.publish("--key a.key --outbox box --tally 1m", lines)
        .exits(0);
    for (flags, code) in [("--complete", 1), ("", 0)] {
        let (reader, writer) = pipe().unwrap();
        let line = format!("{EXPORT} --resume positions{code} {flags}");
        let export = site.start_with(&line, |command| command.stdout(writer));
        wait_until(|| ioctl_fionread(&reader).unwrap() > 32_000);
        export.stops("-TERM", code).logged("cut short");
    }
    let whole = site.start(&format!("{EXPORT} --complete")).exits(0);
    assert!(!whole.err().contains("cut short"));
}
