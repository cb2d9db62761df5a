//! The guide's reader and publisher lose no line in the everyday faults, on tokio, on mio and in
//! Python.
//!
//! These tests run examples of other crates. Unless all of `cargo test --workspace` runs, build
//! them first with `cargo build --profile test --workspace --examples`.
//!
//! By default only `sealed_tokio_short` runs. Scripts select the ignored runs by name:
//! `.ci/run full` plays the other short ones, `.ci/run soak` those at full length, and
//! `drivers/python/run` those in Python.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use crate::common::{example, folder};
use crate::faults::checks::{assert_nothing_lost, assert_only_repeated, faults, kept};
use crate::faults::commands::{Commands, Targets};
use crate::faults::party::comes_true;
use crate::faults::pipeline::{Layout, Pipeline, Tally};
use crate::faults::scripts::*;

#[derive(Clone, Copy)]
struct Programs {
    /// The end of the examples' names.
    driver: &'static str,
    /// Whether the server is `tidings up`, and not a station with a kept realm.
    is_private: bool,
}

impl Programs {
    /// Starts an example as the member `name`, whose file names these servers.
    fn client(&self, name: &str, folder: &Path, servers: &Targets) -> Command {
        let (home, mut table) = (folder.join(name), "[node]\n".to_owned());
        if self.is_private {
            // The publisher may start while the server is stopped, so both are invited at once.
            for name in ["read", "send"]
                .into_iter()
                .filter(|_| !folder.join("send").exists())
            {
                let invited = kept()
                    .command(folder, &format!("invite team {name}"))
                    .output();
                assert!(invited.unwrap().status.success());
            }
            table = fs::read_to_string(home.join("node.toml")).unwrap();
        }
        let addresses = servers.iter().map(|(_, at)| format!("tcp://{at}"));
        let lines = table.lines().filter(|line| !line.starts_with("stations"));
        let (table, addresses) = (Vec::from_iter(lines).join("\n"), Vec::from_iter(addresses));
        fs::create_dir_all(&home).unwrap();
        fs::write(
            home.join("node.toml"),
            format!("{table}\nstations = {addresses:?}\n"),
        )
        .unwrap();
        let mut command = program(&format!("{name}{}", self.driver));
        command.current_dir(home).arg("node.toml");
        command
    }
}

fn program(name: &str) -> Command {
    if !name.ends_with(".py") {
        return Command::new(example(name));
    }
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../python/examples");
    let mut python = Command::new("python3");
    python.arg(examples.join(name));
    python
}

impl Commands for Programs {
    fn ready(&self) -> [&'static str; 2] {
        match self.is_private {
            true => ["invite team", "reading as"],
            false => ["listening on", "reading as"],
        }
    }

    fn server(&self, folder: &Path, own: (usize, SocketAddr), peers: &Targets) -> Command {
        let up = format!(
            "up team --group demo/acme --keep 7d --listen tcp://{}",
            own.1
        );
        match self.is_private {
            true => kept().command(folder, &up),
            false => kept().server(folder, own, peers),
        }
    }

    fn publisher(&self, folder: &Path, servers: &Targets, _: Option<u32>) -> Command {
        self.client("send", folder, servers)
    }

    fn has_rate(&self) -> bool {
        false
    }

    fn subscriber(&self, folder: &Path, servers: &Targets) -> Command {
        self.client("read", folder, servers)
    }
}

fn play(driver: &'static str, is_private: bool, fault: &Fault, divisor: u32) -> Option<Tally> {
    let (programs, folder) = (Programs { driver, is_private }, folder("library"));
    println!("{}. the logs are in {}", fault.title, folder.display());
    let mut pipeline = Pipeline::start(Box::new(programs), folder, fault.layout);
    fault.play(&mut pipeline, divisor);
    if fault.layout == Layout::Failover {
        supervise(&mut pipeline);
    }
    Some(pipeline.finish())
}

/// Starts the reader again whenever a possible loss has ended it, until it has every line.
fn supervise(pipeline: &mut Pipeline) {
    comes_true(|| {
        if pipeline.subscriber.has_ended() {
            pipeline.stop_subscriber(crate::faults::party::Signal::TERM);
            pipeline.start_subscriber();
        }
        pipeline.output.received().distinct.len() as u64 >= pipeline.lines
    });
}

macro_rules! runs {
    ($($short:ident, $full:ident: $driver:literal, $is_private:literal;)*) => {$(
        fn $short(fault: &Fault, divisor: u32) -> Option<Tally> {
            play($driver, $is_private, fault, divisor)
        }

        fn $full(fault: &Fault, _: u32) -> Option<Tally> {
            $short(fault, 1)
        }
    )*};
}

runs! {
    tokio_short, tokio_full: "", false;
    mio_short, mio_full: "_blocking", false;
    sealed_tokio_short, sealed_tokio_full: "", true;
    sealed_mio_short, sealed_mio_full: "_blocking", true;
    python, python_full: ".py", false;
    sealed_python, sealed_python_full: ".py", true;
}

/// Checks that every line arrived once and in order.
fn assert_once(tally: &Tally) {
    assert_only_repeated(tally);
    assert_eq!(tally.received.repeated(), 0, "repeated");
}

/// A line that another station overtakes ends the reader, and arrives in a later run. The reader
/// does not print which lines are late.
fn assert_at_most_late(tally: &Tally) {
    for ended in tally.ends.iter().filter(|ended| ended.code > Some(0)) {
        assert!(ended.log.contains("may be lost: skipped"), "{}", ended.log);
    }
    let mut received = tally.received.clone();
    received.unmarked = 0;
    assert_nothing_lost(&Tally {
        lines: tally.lines,
        received,
        ends: tally.ends.clone(),
    });
}

// The reader has no signal handler, so a stop repeats the lines since its last save.
faults! {
    [
        #[ignore = "slow"] sealed_tokio_short,
        #[ignore = "left to `.ci/run full` to save time"] tokio_short,
        #[ignore = "left to `.ci/run full` to save time"] mio_short,
        #[ignore = "left to `.ci/run full` to save time"] sealed_mio_short,
        #[ignore = "takes up to three minutes"] tokio_full,
        #[ignore = "takes up to three minutes"] mio_full,
        #[ignore = "takes up to three minutes"] sealed_tokio_full,
        #[ignore = "takes up to three minutes"] sealed_mio_full,
        #[ignore = "needs the Python package"] sealed_python,
        #[ignore = "needs the Python package"] python_full,
        #[ignore = "needs the Python package"] sealed_python_full,
    ]
    killing_the_station_loses_nothing: SERVER_KILLED / 20 => assert_once;
    stopping_the_station_loses_nothing: SERVER_STOPPED / 20 => assert_once;
    publishing_before_the_station_starts_loses_nothing: SERVER_LATE / 10 => assert_once;
    resetting_the_publishers_link_loses_nothing: PUBLISHER_RESET / 10 => assert_once;
    freezing_the_publishers_link_loses_nothing: PUBLISHER_FROZEN / 25 => assert_once;
    resetting_the_readers_link_loses_nothing: SUBSCRIBER_RESET / 25 => assert_once;
    killing_the_reader_only_repeats_lines: SUBSCRIBER_KILLED / 8 => assert_only_repeated;
    a_long_absence_only_repeats_lines: LONG_ABSENCE / 40 => assert_only_repeated;
    an_absence_under_load_loses_nothing: BUSY_ABSENCE / 10 => assert_once;
    a_slow_reader_loses_nothing: SLOW_READER / 10 => assert_once;
}

// `up` runs one station, so these faults have no sealed runs.
faults! {
    [
        #[ignore = "left to `.ci/run full` to save time"] tokio_short,
        #[ignore = "left to `.ci/run full` to save time"] mio_short,
        #[ignore = "takes up to three minutes"] tokio_full,
        #[ignore = "takes up to three minutes"] mio_full,
        #[ignore = "needs the Python package"] python,
        #[ignore = "needs the Python package"] python_full,
    ]
    overlapping_faults_in_a_mesh_only_repeat_lines: MESH / 15 => assert_only_repeated;
    failing_over_in_a_mesh_loses_nothing: MESH_WITH_FAILOVER / 15 => assert_at_most_late;
}
