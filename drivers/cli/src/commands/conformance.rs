//! `tidings conformance`: runs the vectors, or tests another implementation over a socket.

mod connection;
mod facts;
mod program;
mod station_cases;
mod subscriber_cases;
mod vectors;
mod wait;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use serde_json::json;

use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::values::parse;
use wait::Case;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("subject").conflicts_with("dir")))]
pub(crate) struct ConformanceArgs {
    /// The folder that holds the vectors [default: ./vectors if it exists, else the built-in ones]
    #[arg(value_parser = parse::path_flag())]
    dir: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Test the station at this address, in the realm "conformance"
    #[arg(long, value_name = "ADDRESS", group = "subject")]
    station: Option<String>,
    /// Run only this case; repeatable
    #[arg(long = "case", value_name = "NAME", requires = "subject")]
    cases: Vec<String>,
    /// How long to wait for each expected line or frame
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse::duration)]
    timeout: Duration,
    /// Test a program that subscribes to conformance/facts at {address}, or {host} and {port}, and
    /// prints JSON lines like tidings sub --json
    #[arg(last = true, group = "subject")]
    program: Vec<OsString>,
}

/// The cases block the main thread. The runtime only watches for signals.
pub(crate) async fn run(args: ConformanceArgs) -> Result<Exit, Failure> {
    match (&args.station, args.program.split_first()) {
        (Some(address), _) => run_cases(&args, station_cases::ALL, || {
            station_cases::Rig::new(address, args.timeout)
        }),
        // A program needs an argument for the address, so a single word is a folder.
        (None, Some((dir, []))) => vectors::run(Some(dir.as_ref()), args.json),
        (None, Some((program, words))) => run_cases(&args, subscriber_cases::ALL, || {
            subscriber_cases::Rig::new(program, words, args.timeout)
        }),
        (None, None) => vectors::run(args.dir.as_deref(), args.json),
    }
}

/// Runs each selected case on a fresh rig.
fn run_cases<R>(
    args: &ConformanceArgs,
    all: &[Case<R>],
    rig: impl Fn() -> Result<R, Failure>,
) -> Result<Exit, Failure> {
    let names: Vec<&str> = all.iter().map(|(name, _)| *name).collect();
    if let Some(unknown) = args
        .cases
        .iter()
        .find(|name| !names.contains(&name.as_str()))
    {
        let names = names.join(", ");
        return Err(Failure::usage(format!(
            "there is no case {unknown}. choose from {names}"
        )));
    }
    let (mut results, mut failed) = (Vec::new(), 0);
    for (name, case) in all {
        if !args.cases.is_empty() && !args.cases.iter().any(|wanted| wanted == name) {
            continue;
        }
        let result = case(&mut rig()?);
        if Shutdown::is_requested() {
            return Err(Failure::new(
                Exit::Lost,
                format!("interrupted in the case {name}"),
            ));
        }
        let failure = result.err().map(|why| format::printable(&why.to_string()));
        failed += usize::from(failure.is_some());
        match failure {
            _ if args.json => results.push(json!({ "case": name, "failure": failure })),
            Some(why) => _ = print(&format!("{name:<16} FAILED: {why}\n"))?,
            None => _ = print(&format!("{name:<16} ok\n"))?,
        }
    }
    if args.json {
        print(&format!(
            "{:#}\n",
            json!({ "cases": results, "failed": failed })
        ))?;
    }
    Ok(if failed == 0 { Exit::Done } else { Exit::Lost })
}
