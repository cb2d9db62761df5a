//! A run of `sub >> FILE` that ends in mid-write leaves no partial line for the next to continue.
//!
//! A limit on the file's size cuts the write at a chosen byte. The next write then kills the
//! process, or fails like one to a full disk if the process ignores SIGXFSZ.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;

use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Process, Site};

/// The output of earlier runs. It is longer than any other file that the limit applies to.
fn earlier() -> String {
    "earlier\n".repeat(5000)
}

/// Starts `sub >> facts` with room for `room` more bytes.
fn limited(site: &Site, on_limit: &str, room: usize, flags: &str) -> Process {
    site.write("facts", earlier());
    let limit = earlier().len() + room;
    site.shell(&format!(
        "env --{on_limit}-signal=XFSZ prlimit --core=0 --fsize={limit} \
         \"$T\" sub 'demo/**' --from open $AT {flags} >> facts"
    ))
    .awaits("carried by")
}

/// Publishes `input`, and lets the limit kill a run after `room` bytes of output.
fn kill_in_mid_write(site: &Site, room: usize, flags: &str, input: &str) {
    let mut sub = limited(site, "default", room, &format!("--resume p {flags}"));
    wait_until(|| site.folder.join("p").exists());
    site.publish("", input).exits(0);
    assert_eq!(sub.running.0.wait().unwrap().code(), None, "{}", sub.err());
    assert_eq!(site.read("facts").len(), earlier().len() + room);
}

/// Runs `sub --resume p >> facts` until it has written a new fact. Returns the file's new part.
fn resume(site: &Site, flags: &str) -> (String, Process) {
    let line = format!("\"$T\" sub 'demo/**' --from open $AT --resume p {flags} >> facts");
    let sub = site.shell(&line).awaits("carried by");
    site.publish("", "final").exits(0);
    wait_until(|| site.read("facts").contains("final"));
    let sub = sub.stops("-TERM", 0);
    assert!(!site.folder.join("p.writing").exists());
    let facts = site.read("facts");
    (facts.strip_prefix(&earlier()).unwrap().to_owned(), sub)
}

#[track_caller]
fn assert_same_lines(written: &str, published: &str) {
    let lines = |text: &str| text.lines().map(str::to_owned).collect::<BTreeSet<_>>();
    assert_eq!(lines(written), lines(published));
}

#[test]
fn a_failed_write_leaves_whole_lines_with_and_without_positions() {
    for flags in ["", "--resume p"] {
        let site = Site::new();
        let sub = limited(&site, "ignore", 52, flags);
        site.publish("", numbers(1000, 1100)).exits(0);
        sub.exits(2).logged("cannot write to standard output");
        assert!(site.read("facts") == earlier() + &numbers(1000, 1010));
        if !flags.is_empty() {
            assert_same_lines(&resume(&site, "").0, &(numbers(1000, 1100) + "final"));
        }
    }
}

#[test]
fn the_next_run_completes_the_line_of_a_killed_run() {
    let site = Site::new();
    kill_in_mid_write(&site, 52, "", &numbers(1000, 1100));
    let journal = site.folder.join("p.writing").metadata().unwrap();
    assert_eq!(journal.permissions().mode() & 0o077, 0);
    assert_same_lines(&resume(&site, "").0, &(numbers(1000, 1100) + "final"));
}

#[test]
fn the_next_run_completes_a_raw_fact_and_adds_no_separator() {
    let site = Site::new();
    kill_in_mid_write(&site, 4, "--raw", "<whole>");
    assert_eq!(resume(&site, "--raw").0, "<whole><whole>final");
}

#[test]
fn a_signed_export_passes_verify_after_a_killed_run() {
    let site = Site::new();
    kill_in_mid_write(&site, 1500, "--json --signed", &numbers(0, 20));
    site.write("export", resume(&site, "--json --signed").0);
    site.start("verify export --from open").exits(0);
}

#[test]
fn bytes_of_another_writer_are_neither_removed_nor_continued() {
    let site = Site::new();
    kill_in_mid_write(&site, 4, "", "a long line");
    let facts = File::options().append(true).open(site.folder.join("facts"));
    facts.unwrap().write_all(b"??").unwrap();
    let (written, sub) = resume(&site, "");
    assert_eq!(written, "a lo??\na long line\nfinal\n");
    sub.logged("may end in a partial line");
}

#[test]
fn a_script_may_begin_a_line_after_a_run_that_ended_normally() {
    let site = Site::new();
    site.sub("--resume p").stops("-TERM", 0);
    site.write("facts", earlier() + "value: ");
    assert_eq!(resume(&site, "").0, "value: final\n");
}
