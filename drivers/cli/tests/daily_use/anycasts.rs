//! `sub --worker` takes a job only when its output has taken the last one, so that the end of a run
//! discards none.

use std::io::{BufRead, BufReader, pipe, read_to_string};

use rustix::io::ioctl_fionread;

use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Process, Site};

/// Asserts that `lines` and those that `other` prints are the jobs below `count`, each once.
fn assert_shared(lines: &str, other: Process, count: u64) {
    let all = lines.to_owned() + &other.stops("-TERM", 0).out();
    let mut jobs = Vec::from_iter(all.lines().map(|line| line.parse::<u64>().unwrap()));
    jobs.sort_unstable();
    assert_eq!(jobs, Vec::from_iter(0..count));
}

#[test]
fn a_counted_run_leaves_the_further_jobs_to_another_worker() {
    let site = Site::new();
    for flags in [
        "--worker --count 1",
        "--worker --count 1 --resume positions",
    ] {
        let (counted, other) = (site.sub(flags), site.sub("--worker"));
        site.publish("--one", numbers(0, 200)).exits(0);
        let out = counted.exits(0).out();
        assert_eq!(out.lines().count(), 1);
        assert_shared(&out, other, 200);
    }
}

#[test]
fn a_run_that_is_stopped_in_a_burst_loses_no_job() {
    let site = Site::new();
    let (stopped, other) = (site.sub("--worker"), site.sub("--worker"));
    let publisher = site.publish("--one", numbers(0, 200));
    wait_until(|| !stopped.out().is_empty());
    let out = stopped.stops("-TERM", 0).out();
    publisher.exits(0);
    assert_shared(&out, other, 200);
}

#[test]
fn a_pipe_that_nobody_reads_gets_one_job_and_keeps_it() {
    let site = Site::new();
    for flags in ["--worker", "--worker --resume positions"] {
        let (reader, writer) = pipe().unwrap();
        let stalled = site.sub_with(flags, |command| command.stdout(writer));
        let publisher = site.publish("--one", numbers(0, 20));
        wait_until(|| ioctl_fionread(&reader).unwrap() > 0);
        let other = site.sub("--worker");
        publisher.exits(0);
        stalled.stops("-TERM", 0);
        let out = read_to_string(reader).unwrap();
        assert_eq!(out.lines().count(), 1);
        assert_shared(&out, other, 20);
    }
}

#[test]
fn a_pipe_gets_the_next_job_once_it_is_read_and_loses_the_one_that_it_holds_at_its_end() {
    let site = Site::new();
    let (reader, writer) = pipe().unwrap();
    let sub = site.sub_with("--worker", |command| command.stdout(writer));
    let publisher = site.publish("--one", numbers(0, 4));
    let lines = BufReader::new(&reader).lines().take(3);
    assert_eq!(lines.map(Result::unwrap).count(), 3);
    publisher.exits(0);
    wait_until(|| ioctl_fionread(&reader).unwrap() > 0);
    drop(reader);
    sub.exits(1).logged("discarded at least 1 anycast,");
}
