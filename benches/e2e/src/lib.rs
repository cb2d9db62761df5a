//! Measures tidings end to end beside NATS and Mosquitto. Linux only.
//!
//! The program starts the servers, and runs itself again as each publisher and subscriber.
//! `benches/README.md` describes the method.

mod backbone;
mod client;
mod disk;
mod faults;
#[cfg(feature = "growth")]
mod growth;
mod history;
mod job;
#[cfg(feature = "links")]
mod links;
mod load;
mod measure;
mod message;
#[cfg(feature = "outbox")]
mod outbox;
mod plot;
mod process;
mod realm;
mod report;
mod server;
mod worker;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use load::{LoadName, System};
use report::Table;
use server::Programs;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Measures tidings end to end beside NATS and Mosquitto
#[derive(Debug, Parser)]
#[command(name = "tidings-e2e", args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    other: Option<Other>,
    /// The loads to run
    #[arg(value_enum, default_values_t = LoadName::STANDARD)]
    loads: Vec<LoadName>,
    /// Run only these systems
    #[arg(long, value_delimiter = ',', value_name = "SYSTEM")]
    only: Vec<System>,
    /// The number of rounds [default: 3, and 1 for soak]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: Option<u32>,
    /// Messages per run, in place of each load's own number
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Messages per second, for the loads that have a fixed rate
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// The tidings command
    #[arg(long, value_name = "FILE", global = true, default_value = "tidings")]
    tidings: PathBuf,
    /// Repeat each load's first system with the programs `tidings` and `clients` in this folder
    #[arg(long, value_name = "DIR")]
    baseline: Option<PathBuf>,
    /// Replace the table of private realms in this Markdown page, and write the plot beside it
    #[arg(long, value_name = "FILE", conflicts_with_all = ["only", "loads"])]
    write: Option<PathBuf>,
    /// Replace the table of the other loads in this Markdown page
    #[arg(long, value_name = "FILE", conflicts_with_all = ["only", "loads"])]
    write_open: Option<PathBuf>,
    /// Run as a publisher or subscriber
    #[arg(long, hide = true)]
    job: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Other {
    /// Fill a kept realm, and measure restarts and replays
    History(history::Args),
    /// Compare the bytes on disk of a kept realm and of JetStream
    Disk(disk::Args),
    /// Play everyday faults against each system, and count the lost and repeated lines
    Faults(faults::Args),
    /// Compare a backbone's station without subscribers with the publisher's station
    Backbone(backbone::Args),
    /// Compare the cost of a fleet's jobs with that at ten times its size
    #[cfg(feature = "growth")]
    Growth(growth::Args),
    /// Compare the time and the data on slow links with those of Mosquitto
    #[cfg(feature = "links")]
    Links(links::Args),
    /// Measure how fast an outbox stores and drains, and what a backlog costs
    #[cfg(feature = "outbox")]
    Outbox(outbox::Args),
    /// Run as the publisher of that measurement
    #[command(hide = true)]
    #[cfg(feature = "outbox")]
    OutboxJob(outbox::JobArgs),
    /// Run as a publisher or subscriber under faults
    #[command(hide = true)]
    Lines(faults::ClientArgs),
}

/// Runs the benchmark with the arguments of this process.
pub fn main() -> ExitCode {
    match run(Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("tidings-e2e: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: Args) -> Result<()> {
    if let Some(job) = &args.job {
        return worker::run(serde_json::from_str(job)?);
    }
    let programs = Programs::new(&args.tidings, &std::env::current_exe()?);
    match &args.other {
        Some(Other::History(history)) => return history::run(history, programs.tidings),
        Some(Other::Disk(disk)) => return disk::run(disk, &programs),
        Some(Other::Faults(faults)) => return faults::run(faults, programs.tidings),
        Some(Other::Backbone(backbone)) => return backbone::run(backbone, &programs),
        #[cfg(feature = "growth")]
        Some(Other::Growth(growth)) => return growth::run(growth, &programs.tidings),
        #[cfg(feature = "links")]
        Some(Other::Links(links)) => return links::run(links, &programs.tidings),
        #[cfg(feature = "outbox")]
        Some(Other::Outbox(outbox)) => return outbox::run(outbox, &programs.tidings),
        #[cfg(feature = "outbox")]
        Some(Other::OutboxJob(job)) => return outbox::run_job(job),
        Some(Other::Lines(client)) => return faults::run_client(client),
        None => {}
    }
    let mut tables: Vec<Table> = args.loads.iter().map(|name| plan(&args, *name)).collect();
    tables.retain(|table| !table.rows.is_empty());
    if tables.is_empty() {
        return Err("these loads run none of these systems. remove --only".into());
    }
    for row in tables.iter().flat_map(|table| &table.rows) {
        server::check_installed(row.system)?;
    }
    process::raise_file_limit()?;
    let earlier =
        |folder: &PathBuf| Programs::new(&folder.join("tidings"), &folder.join("clients"));
    let baseline = args.baseline.as_ref().map(earlier);
    for table in &mut tables {
        let rounds = args.rounds.unwrap_or_else(|| table.name.rounds());
        fill(table, rounds, &programs, baseline.as_ref())?;
        println!("\n## {}\n\n{table}", table.name.title());
    }
    for table in &mut tables {
        table.rows.retain(|row| row.system != System::Baseline);
    }
    let (private, open): (Vec<_>, Vec<_>) = tables.iter().partition(|it| it.name.is_private());
    if let Some(page) = args.write {
        report::write(&page, "Figures", &report::summary(&private))?;
        plot::draw(&page.with_extension("svg"), &tables)?;
    }
    if let Some(page) = args.write_open {
        report::write(&page, "Open realms", &report::summary(&open))?;
    }
    Ok(())
}

/// Returns the empty table for a load.
fn plan(args: &Args, name: LoadName) -> Table {
    let mut load = name.load();
    load.count = args.count.unwrap_or(load.count);
    load.rate = load.rate.map(|own| args.rate.unwrap_or(own));
    let baseline = args.baseline.is_some().then_some(System::Baseline);
    let systems = name.systems().iter().copied().chain(baseline);
    let systems = systems.filter(|system| args.only.is_empty() || args.only.contains(system));
    Table::new(name, load, systems)
}

/// Runs the systems in turn, so that a change in the machine's speed affects them all.
///
/// The baseline runs next to the system that it is compared with. Every other round runs in
/// reverse, so that no system always follows the same one.
fn fill(
    table: &mut Table,
    rounds: u32,
    programs: &Programs,
    baseline: Option<&Programs>,
) -> Result<()> {
    let mut order = Vec::from_iter(&mut table.rows);
    let compared = table.name.systems()[0];
    order.sort_by_key(|row| (row.system != compared, row.system != System::Baseline));
    for round in 1..=rounds {
        for row in &mut order {
            let (load, system) = (table.name.title(), row.system.title());
            eprintln!("{load}, round {round} of {rounds}: {system}");
            let (system, programs) = match (row.system, baseline) {
                (System::Baseline, Some(baseline)) => (compared, baseline),
                (system, _) => (system, programs),
            };
            let load = table.load.sized_for(system);
            row.samples.push(measure::run(system, load, programs)?);
        }
        order.reverse();
    }
    Ok(())
}
