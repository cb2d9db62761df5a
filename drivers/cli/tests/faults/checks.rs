//! Starts pipelines of the `tidings` command, and judges their results.

use std::ops::Range;

use crate::common::folder;
use crate::faults::commands::Tidings;
use crate::faults::output::{Output, Received};
use crate::faults::party::{Ended, Party};
use crate::faults::pipeline::{Layout, Pipeline, Tally};
use crate::faults::scripts::Fault;

/// Defines a module for each fault, with one test for each of the runs in the brackets.
///
/// A run gets the fault and its divisor. It returns `None` if a program that it needs is missing.
macro_rules! faults {
    ($runs:tt $($name:ident: $fault:ident / $divisor:literal => $check:ident;)*) => {$(
        mod $name {
            use super::*;

            faults!(@tests $runs $fault $divisor $check);
        }
    )*};
    (@tests [$($(#[$note:meta])* $run:ident,)*] $fault:ident $divisor:literal $check:ident) => {$(
        #[test]
        $(#[$note])*
        fn $run() {
            super::$run(&$fault, $divisor).iter().for_each($check);
        }
    )*};
}
pub(crate) use faults;

pub(crate) fn in_memory() -> Tidings {
    Tidings::new(env!("CARGO_BIN_EXE_tidings"), "")
}

pub(crate) fn kept() -> Tidings {
    Tidings::new(env!("CARGO_BIN_EXE_tidings"), "--keep demo=7d")
}

pub(crate) fn start(commands: &Tidings, layout: Layout) -> Pipeline {
    let folder = folder("faults");
    println!("the logs are in {}", folder.display());
    Pipeline::start(Box::new(commands.clone()), folder, layout)
}

/// Plays a fault with its figures divided by `divisor`.
pub(crate) fn play(commands: &Tidings, fault: &Fault, divisor: u32) -> Pipeline {
    println!("{}", fault.title);
    let mut pipeline = start(commands, fault.layout);
    fault.play(&mut pipeline, divisor);
    pipeline
}

/// Publishes these lines with a run of `pub` of their own.
#[track_caller]
pub(crate) fn publish(pipeline: &mut Pipeline, lines: Range<u64>) {
    pipeline.start_publisher(None);
    pipeline.feed(lines);
    let Ended { code, log } = pipeline.end_publisher();
    assert_eq!(code, Some(0), "{log}");
}

/// Reads all history with a new subscriber that knows these stations.
pub(crate) fn replay(pipeline: &Pipeline, stations: &[usize]) -> (Received, Ended) {
    replay_at(pipeline, &station_flags(pipeline, stations))
}

/// The flags with which a node reaches these stations, past the relays.
pub(crate) fn station_flags(pipeline: &Pipeline, stations: &[usize]) -> String {
    let address = |&index: &usize| (index, pipeline.addresses[index]);
    let stations: Vec<_> = stations.iter().map(address).collect();
    kept().each(&pipeline.folder, "--station", &stations)
}

/// Like [`replay`], with the flags that name the stations.
pub(crate) fn replay_at(pipeline: &Pipeline, at: &str) -> (Received, Ended) {
    let (commands, folder) = (kept(), &pipeline.folder);
    let line = format!("sub demo/lines --from open --json --since start --until-now {at}");
    let (mut subscriber, mut output) = (Party::new(folder.join("replay.log")), Output::default());
    output.follow(subscriber.start_piped(commands.command(folder, &line)));
    let ended = subscriber.wait();
    output.drain();
    (output.received().clone(), ended)
}

/// Checks that a replay gives exactly the first `lines` lines, once and in order.
#[track_caller]
pub(crate) fn assert_stored(pipeline: &Pipeline, lines: u64) {
    let (received, ended) = replay(pipeline, &[0]);
    assert_complete(&Tally {
        lines,
        received,
        ends: vec![ended],
    });
}

/// Checks that every line arrived once and in order, and that no command reports a loss.
#[track_caller]
pub(crate) fn assert_complete(tally: &Tally) {
    assert_nothing_lost(tally);
    assert_no_loss_reported(tally);
    assert_eq!(tally.received.repeated(), 0, "repeated");
    assert_eq!(tally.received.out_of_order, 0, "out of order");
    assert!(tally.ends.iter().all(|ended| ended.code.is_some()));
}

/// Like [`assert_complete`], but lines may repeat.
#[track_caller]
pub(crate) fn assert_only_repeated(tally: &Tally) {
    assert_nothing_lost(tally);
    assert_no_loss_reported(tally);
    assert_eq!(tally.received.out_of_order, 0, "out of order");
}

/// Like [`assert_complete`], but a line that another station overtakes may be reported as skipped,
/// and then arrive late.
#[track_caller]
pub(crate) fn assert_only_late(tally: &Tally) {
    let received = &tally.received;
    println!(
        "{} of {} lines were late",
        received.out_of_order, tally.lines
    );
    assert_nothing_lost(tally);
    assert_eq!(received.repeated(), 0, "repeated");
    let mut notices = received.losses.iter().map(|loss| &loss.notice);
    assert!(
        notices.all(|notice| notice == "skipped"),
        "{}",
        losses(received)
    );
    if received.out_of_order == 0 {
        assert_no_loss_reported(tally);
    }
}

/// Checks that exactly the published lines arrived, each in order or marked as late.
#[track_caller]
pub(crate) fn assert_nothing_lost(tally: &Tally) {
    let (lost, received) = (tally.lost(), &tally.received);
    assert!(
        lost.is_empty(),
        "lost {} lines from {} on\n{}\n{:#?}",
        lost.len(),
        lost[0],
        losses(received),
        tally.ends,
    );
    assert_eq!(received.distinct.len() as u64, tally.lines, "invented");
    assert_eq!(received.unmarked, 0, "out of order, and not marked as late");
}

/// Checks the notices, and the exit code of each run that was not killed.
#[track_caller]
pub(crate) fn assert_no_loss_reported(tally: &Tally) {
    assert_eq!(losses(&tally.received), "");
    for Ended { code, log } in &tally.ends {
        assert!(matches!(code, None | Some(0)), "exit code {code:?}: {log}");
    }
}

/// Checks that the only loss notice is a gap after `facts` facts, and that `sub` exits with 1.
#[track_caller]
pub(crate) fn assert_one_gap(tally: &Tally, facts: usize) {
    let notices = tally.received.losses.iter();
    let notices: Vec<_> = notices.map(|loss| (&*loss.notice, loss.after)).collect();
    assert_eq!(notices, [("gap", facts)], "{}", losses(&tally.received));
    let Ended { code, log } = tally.ends.last().unwrap();
    assert_eq!(*code, Some(1), "{log}");
}

/// The first notices that report a loss, a line each.
pub(crate) fn losses(received: &Received) -> String {
    let lines = received.losses.iter().take(20).map(|loss| &*loss.line);
    lines.collect::<Vec<_>>().join("\n")
}
