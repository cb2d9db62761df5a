//! A shutdown that a slow disk or a stalled subscriber delays still ends in order.

use crate::common::{numbers, wait_until};
use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::{Process, Site, is_available};

/// Delays the process's next call of `fdatasync` by `delay`, while the result is alive.
fn slow_disk(site: &Site, process: &Process, delay: &str) -> Process {
    let id = process.running.0.id();
    site.shell(&format!(
        "strace -p {id} -e trace=fdatasync -e inject=fdatasync:delay_enter={delay}:when=1"
    ))
    .awaits("attached")
}

#[test]
#[ignore = "slow"]
fn the_deadline_waits_for_a_slow_disk_to_save_the_position() {
    if !is_available("sleep 1 & strace -o /dev/null -p $!") {
        return;
    }
    let site = Site::new();
    let sub = site.sub("--resume positions");
    wait_until(|| site.folder.join("positions").exists());
    let disk = slow_disk(&site, &sub, "10s");
    site.publish("", numbers(0, 300)).exits(0);
    let sub = sub.awaits("299\n");
    sub.stops("-TERM", 0).logged("delivered 300,");
    drop(disk);
    let next = site.sub("--resume positions --count 1");
    site.publish("", "new").exits(0);
    assert_eq!(next.exits(0).out(), "new\n");
}

#[test]
fn a_station_with_a_stalled_subscriber_logs_its_totals_after_two_signals() {
    let (site, station, _) = monitored_at(Site::new(), "--data data --keep demo=1d");
    let (_reader, writer) = std::io::pipe().unwrap();
    let _stalled = site.sub_with("", |command| command.stdout(writer));
    let line = "x".repeat(199) + "\n";
    site.publish("", line.repeat(4000)).exits(0);
    station.running.signal("-INT");
    station.stops("-TERM", 0).logged("admitted 4,000");
}
