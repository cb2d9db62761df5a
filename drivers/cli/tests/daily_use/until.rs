//! `sub --until` prints a span of the history.

use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::{Process, Site};

const KEEP: &str = "--data data --keep demo=30d";

fn read(site: &Site, flags: &str) -> Process {
    site.start(&format!("sub demo/** --from open AT {flags}"))
}

#[test]
#[ignore = "slow"]
fn since_and_until_select_one_hour_of_last_week() {
    let Some(site) = Site::shifted() else { return };
    let (site, _station, _) = monitored_at(site, KEEP);
    for hour in [0, 1, 2, 168] {
        site.shift(&format!("+{hour}h"));
        site.publish("", format!("{hour}a\n{hour}b\n")).exits(0);
    }
    for (flags, facts) in [
        ("--since 167h30m --until 166h30m", "1a\n1b\n"),
        ("--until 166h30m", "0a\n0b\n1a\n1b\n"),
        ("--since 1h --until 0s", "168a\n168b\n"),
        ("--until 10d", ""),
    ] {
        assert_eq!(read(&site, flags).exits(0).out(), facts, "{flags}");
    }
}

#[test]
#[ignore = "slow"]
fn a_fact_that_is_dated_after_the_end_is_no_loss_in_its_sequence() {
    let Some(site) = Site::shifted() else { return };
    let (site, _station, _) = monitored_at(site, KEEP);
    let (mut live, mut publisher) = (site.sub(""), site.publish("", ""));
    for (offset, line) in [("+0", "first\n"), ("+8m", "ahead\n"), ("+0", "back\n")] {
        site.shift(offset);
        publisher = publisher.feed(line);
        live = live.awaits(line);
    }
    publisher.exits(0);
    site.shift("+8m");
    let reader = read(&site, "--until 4m").exits(0);
    assert_eq!(reader.logged("left out: 1").out(), "first\nback\n");
}

#[test]
fn a_span_that_cannot_be_read_is_refused_with_its_reason() {
    let site = Site::new();
    for (flags, code, message) in [
        ("--until 1h --last", 2, "cannot be used with"),
        ("--until 1h --resume position", 2, "cannot be used with"),
        ("--until 1h --complete", 2, "cannot be used with"),
        ("--until start", 2, "write an age"),
        ("--until 2999-01-01", 2, "in the future"),
        ("--since 1h --until 2h", 2, "--since is later than --until"),
        ("--until 1h", 4, "no station keeps realm"),
    ] {
        read(&site, flags).exits(code).logged(message);
    }
    assert!(!site.folder.join("position").exists());
}
