//! Only `sub --worker` gets anycasts. It prints or reports those that it holds at its end, because
//! nobody else gets them.

use std::io::{pipe, read_to_string};

use rustix::io::ioctl_fionread;

use crate::common::{numbers, wait_until};
use crate::daily_use::site::Site;

#[test]
fn a_counted_run_reports_the_anycasts_beyond_its_count() {
    let site = Site::new();
    for flags in [
        "--worker --count 1",
        "--worker --count 1 --resume positions",
    ] {
        let sub = site.sub(flags);
        // It then reads all of them at once.
        sub.running.signal("-STOP");
        site.publish("--one", numbers(0, 3)).exits(0);
        let sub = sub.stops("-CONT", 0);
        assert_eq!(sub.logged("discarded at least 2 anycasts").out(), "0\n");
    }
}

#[test]
#[ignore = "slow"]
fn a_stopped_run_prints_the_anycasts_that_are_on_their_way() {
    let site = Site::new();
    let sub = site.sub("--worker");
    site.publish("--one", "0\n").exits(0);
    wait_until(|| sub.out() == "0\n");
    sub.running.signal("-STOP");
    site.publish("--one", numbers(1, 400)).exits(0);
    sub.running.signal("-TERM");
    let sub = sub.stops("-CONT", 0).logged("delivered 400,");
    assert!(!sub.err().contains("discarded"), "{}", sub.err());
}

#[test]
#[ignore = "slow"]
fn a_stopped_run_counts_the_anycasts_that_a_full_pipe_has_not_taken() {
    let site = Site::new();
    let (reader, writer) = pipe().unwrap();
    let sub = site.sub_with("--worker", |command| command.stdout(writer));
    let lines = ("x".repeat(999) + "\n").repeat(100);
    site.publish("--one", lines).exits(0);
    wait_until(|| ioctl_fionread(&reader).unwrap() > 32_000);
    let sub = sub.stops("-TERM", 1);
    let taken = read_to_string(reader).unwrap().lines().count();
    sub.logged(&format!("discarded at least {} anycasts", 100 - taken));
}
