//! Measures the bytes that a kept realm and JetStream's file storage need for each message.

use std::path::PathBuf;

use crate::load::{Load, LoadName, System};
use crate::server::{Programs, Servers};
use crate::{Result, measure, report};

const TITLE: &str = "Bytes on disk";
const SYSTEMS: [System; 2] = [System::Kept, System::JetstreamFile];
/// Each load, its number of messages, and the most bytes that a kept realm may need for one.
const LOADS: [(LoadName, u64, Option<f64>); 4] = [
    (LoadName::Small, 500_000, Some(400.0)),
    (LoadName::Topics, 500_000, Some(480.0)),
    (LoadName::Awaited, 5000, None),
    (LoadName::Large, 40_000, None),
];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Replace the table in this Markdown page
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

pub(crate) fn run(args: &Args, programs: &Programs) -> Result<()> {
    let [own, peer] = SYSTEMS.map(System::title);
    let mut table = format!("| Load | {own} | {peer} |\n|---|--:|--:|\n");
    let mut missed = None;
    for (name, count, target) in LOADS {
        eprintln!("{}", name.title());
        let load = Load {
            count,
            ..name.load()
        };
        let [own, peer] = SYSTEMS.map(|system| bytes_per_message(system, load, programs));
        let (own, peer) = (own?, peer?);
        table += &format!("| {} | {own:.0} | {peer:.0} |\n", name.title());
        missed = missed.or_else(|| target.filter(|target| own > *target));
    }
    println!("\n## {TITLE}\n\n{table}");
    if let Some(page) = &args.write {
        report::write(page, TITLE, &table)?;
    }
    missed.map_or(Ok(()), |target| {
        Err(format!("a figure exceeds its target of {target} bytes").into())
    })
}

fn bytes_per_message(system: System, load: Load, programs: &Programs) -> Result<f64> {
    let mut servers = Servers::new()?;
    servers.start(system, programs)?;
    let before = servers.disk_bytes()?;
    measure::carry(system, load, programs, &servers)?;
    // A server that stops writes out what it has buffered, and a station empties its `-wal` file.
    servers.stop()?;
    Ok(servers.disk_bytes()?.saturating_sub(before) as f64 / load.count as f64)
}
