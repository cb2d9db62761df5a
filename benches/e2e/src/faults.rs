//! Plays the faults of the test suite against tidings, Mosquitto and JetStream.

mod brokers;
mod jetstream;
mod mqtt;

use std::io::stdin;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::sync::mpsc::{Receiver, channel};

use crate::load::System;
use crate::load::WINDOW;
use crate::{Result, report, server};
use brokers::Broker;
use tidings_faults::commands::{Commands, Tidings};
use tidings_faults::pipeline::{Layout, Pipeline, Tally};
use tidings_faults::scripts::{self, Fault};

const TITLE: &str = "Lost and repeated lines";
const SYSTEMS: [System; 3] = [System::Tidings, System::Mosquitto, System::JetstreamFile];
const FAULTS: [Fault; 12] = [
    scripts::SERVER_KILLED,
    scripts::SERVER_STOPPED,
    scripts::SERVER_LATE,
    scripts::PUBLISHER_RESET,
    scripts::PUBLISHER_FROZEN,
    scripts::SUBSCRIBER_RESET,
    scripts::SUBSCRIBER_KILLED,
    scripts::LONG_ABSENCE,
    scripts::BUSY_ABSENCE,
    scripts::SLOW_READER,
    scripts::MESH,
    scripts::MESH_WITH_FAILOVER,
];
/// How long a client waits after an error.
const RETRY: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Replace the table in this Markdown page
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

/// Runs all cases side by side, because they mostly wait.
pub(crate) fn run(args: &Args, tidings: PathBuf) -> Result<()> {
    SYSTEMS.into_iter().try_for_each(server::check_installed)?;
    eprintln!(
        "playing {} faults, which takes about four minutes",
        FAULTS.len()
    );
    let tidings = tidings.as_path();
    let rows = thread::scope(|scope| {
        let start = |fault| SYSTEMS.map(|system| scope.spawn(move || play(fault, system, tidings)));
        let rows = FAULTS.each_ref().map(start);
        rows.map(|row| row.map(|case| case.join()))
    });
    let mut table = String::from(
        "| Fault | Lines | tidings | Mosquitto | JetStream |\n|---|--:|--:|--:|--:|\n",
    );
    for (fault, row) in FAULTS.iter().zip(rows) {
        let mut tallies = Vec::new();
        for case in row {
            tallies.push(case.map_err(|_| format!("a case failed: {}", fault.title))??);
        }
        let lines = tallies[0].as_ref().map_or(0, |tally| tally.lines);
        let cell = |tally: &Option<Tally>| tally.as_ref().map(describe).unwrap_or_default();
        let cells = tallies.iter().map(cell).collect::<Vec<_>>().join(" | ");
        table += &format!(
            "| {} | {} | {cells} |\n",
            fault.title,
            report::grouped(lines)
        );
    }
    println!("\n## {TITLE}\n\n{table}");
    let mut page = args.write.iter();
    page.try_for_each(|page| report::write(page, TITLE, &table))
}

/// Returns `None` if the system has no mesh and the fault needs one.
fn play(fault: &Fault, system: System, tidings: &Path) -> Result<Option<Tally>> {
    let commands: Box<dyn Commands> = match server::broker(system)? {
        None => Box::new(Tidings::new(tidings, "--keep demo=1d")),
        Some(_) if fault.layout != Layout::Lone => return Ok(None),
        Some(server) => Box::new(Broker::new(system, server)?),
    };
    let folder = TempDir::new()?;
    let mut pipeline = Pipeline::start(commands, folder.path().to_owned(), fault.layout);
    fault.play(&mut pipeline, 1);
    let tally = pipeline.finish();
    eprintln!("{}; {}: {}", fault.title, system.title(), describe(&tally));
    Ok(Some(tally))
}

fn describe(tally: &Tally) -> String {
    let counts = [
        (tally.lost().len() as u64, "lost"),
        (tally.received.repeated() as u64, "repeated"),
        (tally.received.out_of_order, "late"),
    ];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let parts: Vec<_> = counts
        .map(|(count, what)| format!("{} {what}", report::grouped(count)))
        .collect();
    if parts.is_empty() {
        return "0".to_owned();
    }
    parts.join(", ")
}

/// The flags of a client of Mosquitto or JetStream.
#[derive(Debug, clap::Args)]
pub(crate) struct ClientArgs {
    system: System,
    server: SocketAddr,
    #[arg(long)]
    publish: bool,
    #[arg(long)]
    rate: Option<u32>,
}

pub(crate) fn run_client(args: &ClientArgs) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (at, rate) = (args.server, args.rate);
    runtime.block_on(async {
        match (args.system, args.publish) {
            (System::Mosquitto, true) => mqtt::publish(at, read_lines(rate)).await,
            (System::Mosquitto, false) => mqtt::subscribe(at).await,
            (_, true) => jetstream::publish(at, read_lines(rate)).await,
            (_, false) => jetstream::subscribe(at).await,
        }
    })
}

/// Reads standard input, at most `rate` lines a second.
fn read_lines(rate: Option<u32>) -> Receiver<String> {
    let (sender, lines) = channel(WINDOW);
    let interval = rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate);
    thread::spawn(move || {
        let mut next = Instant::now();
        stdin().lines().try_for_each(|line| {
            next += interval;
            thread::sleep(next.saturating_duration_since(Instant::now()));
            sender.blocking_send(line.ok()?).ok()
        })
    });
    lines
}

/// Prints a number as `tidings sub --json` does.
fn print(payload: &[u8]) {
    println!(r#"{{"payload":"{}"}}"#, String::from_utf8_lossy(payload));
}
