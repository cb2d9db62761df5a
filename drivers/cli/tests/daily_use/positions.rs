//! `sub --resume` saves a position only after the output before it is safe.

use std::io::{Read, pipe, read_to_string};
use std::os::unix::fs::symlink;

use rustix::io::ioctl_fionread;

use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Site, is_available};

#[test]
#[ignore = "slow"]
fn facts_left_in_a_pipe_are_repeated_by_the_next_run() {
    for (taken, flags, signalled) in [
        (600, "", false),
        (600, "--count 1000", false),
        (600, "", true),
        (3, "", false),
        (0, "", false),
    ] {
        let site = Site::new();
        let (mut reader, writer) = pipe().unwrap();
        let first = site.sub_with(&format!("--resume positions {flags}"), |command| {
            command.stdout(writer)
        });
        // Each line has five bytes.
        site.publish("", numbers(1000, 2000)).exits(0);
        wait_until(|| ioctl_fionread(&reader).unwrap() == 5000);
        reader.read_exact(&mut vec![0; 5 * taken as usize]).unwrap();
        let first = if signalled {
            first.stops("-TERM", 0)
        } else {
            drop(reader);
            first.exits(0)
        };
        first.logged("the next run repeats them");
        let second = site.sub("--resume positions");
        site.publish("", "2000").exits(0);
        let out = second.awaits("2000\n").stops("-TERM", 0).out();
        let start: u64 = out[..4].parse().unwrap();
        assert!(
            (790 + taken..=1000 + taken).contains(&start),
            "{start} after {taken} lines"
        );
        assert_eq!(out, numbers(start, 2001));
    }
}

#[test]
fn a_pipe_that_is_read_to_its_end_repeats_nothing() {
    let site = Site::new();
    let (reader, writer) = pipe().unwrap();
    let first = site.sub_with("--resume positions --count 4", |command| {
        command.stdout(writer)
    });
    site.publish("", numbers(0, 6)).exits(0);
    assert_eq!(read_to_string(reader).unwrap(), numbers(0, 4));
    first.exits(0);
    assert_eq!(
        site.sub("--resume positions --count 2").exits(0).out(),
        numbers(4, 6)
    );
}

#[test]
fn a_run_without_facts_saves_its_position() {
    let site = Site::new();
    site.sub("--resume positions").stops("-TERM", 0);
    site.publish("", "meanwhile").exits(0);
    let second = site.sub("--resume positions --count 1");
    site.publish("", "later").exits(0);
    assert_eq!(second.exits(0).out(), "meanwhile\n");
}

#[test]
fn an_output_file_is_synced_before_the_positions_are_replaced() {
    if !is_available("strace -o /dev/null true") {
        return;
    }
    let site = Site::new();
    let sub = site.shell("strace -f -o calls -e trace=write,fdatasync,/^rename -y \"$T\" sub demo/a --from open --count 1 --resume positions $AT");
    let sub = sub.awaits("carried by");
    site.publish("", "durable").exits(0);
    sub.exits(0);
    let calls = site.read("calls");
    let between = &calls[calls.find("\"durable").unwrap()..calls.rfind("rename").unwrap()];
    assert!(
        between
            .lines()
            .any(|call| call.contains("fdatasync(") && call.contains("/out>")),
        "{calls}"
    );
}

#[test]
fn a_linked_file_is_followed_and_used_by_one_run_at_a_time() {
    let site = Site::new();
    std::fs::create_dir(site.folder.join("disk")).unwrap();
    symlink("disk/positions", site.folder.join("link")).unwrap();
    let first = site.sub("--resume link --count 1");
    site.start("sub demo/** --from open AT --resume disk/positions")
        .exits(2)
        .logged("another run is using it");
    site.publish("", "one\ntwo\n").exits(0);
    first.exits(0);
    assert!(site.folder.join("link").is_symlink());
    assert_eq!(
        site.sub("--resume disk/positions --count 1").exits(0).out(),
        "two\n"
    );
}
