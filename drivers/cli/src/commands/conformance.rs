//! `tidings conformance`: checks that an implementation follows the wire protocol. It runs the test
//! vectors against this build, or tests another station or client program over a socket.

mod profile;
#[cfg_attr(not(feature = "vectors"), path = "conformance/no_vectors.rs")]
mod vectors;

use std::ffi::OsString;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use clap::{ArgGroup, Args};
use serde_json::json;
use tidings_live_cases::profiles::{Kind, is_slow, why_left_out};
use tidings_live_cases::{Case, Seed, SetupError, Timeout, Verdict};
use tidings_live_cases::{publisher_cases, rig, station_rig};

use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::parse;
use profile::Profile;

/// The most cases that run side by side, apart from those that mostly wait. More programs at once
/// could miss their deadlines on a small host.
const BUSY_CASES: usize = 12;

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
    /// Run only the vectors or cases that this kind of implementation must pass
    #[arg(long, value_enum, value_name = "NAME", conflicts_with = "publishes")]
    profile: Option<Profile>,
    /// Run only this case; repeatable
    #[arg(long = "case", value_name = "NAME", requires = "subject")]
    cases: Vec<String>,
    /// Leave out this case; repeatable
    #[arg(long, value_name = "NAME", requires = "subject")]
    skip: Vec<String>,
    /// Also test the program's publications
    #[arg(long, requires = "program")]
    publishes: bool,
    /// Run the cases side by side, each with its own instance of the program; this adds the cases
    /// with a / in their names, which wait for timers
    #[arg(long, requires = "program")]
    parallel: bool,
    /// Leave out the cases that wait for the protocol's deadlines
    #[arg(long, requires = "program")]
    quick: bool,
    /// Decides the probes, unknown frames, large frames and split writes that are mixed into the
    /// cases; 0 mixes in none [default: a random seed, which is printed]
    #[arg(long, value_name = "N", requires = "subject")]
    seed: Option<u64>,
    /// How long to wait for each expected line or frame
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse::duration)]
    timeout: Duration,
    /// Test a program that subscribes to conformance/facts at {address}, {tls_address}, or {host}
    /// and {port}, and prints JSON lines like tidings sub --json
    #[arg(last = true, group = "subject")]
    program: Vec<OsString>,
}

/// The cases block their threads. The runtime only watches for signals.
pub(crate) async fn run(args: ConformanceArgs) -> Result<Exit, Failure> {
    let families = args.profile.map(Profile::families);
    match (&args.station, args.program.split_first()) {
        (Some(address), _) => {
            let all = profile::station_cases(args.profile)?;
            run_cases(&args, &all, |seed, timeout| {
                station_rig::Rig::with_seed(address, seed, timeout)
            })
        }
        // A program needs an argument for the address, so a single word is a folder.
        (None, Some((dir, []))) => vectors::run(Some(dir.as_ref()), families, args.json),
        (None, Some((program, words))) => {
            let (kind, all) = profile::program_cases(args.profile, args.publishes)?;
            run_cases(&args, &all, |seed, timeout| {
                rig::Rig::start(program, words, kind, seed, timeout)
            })
        }
        (None, None) => vectors::run(args.dir.as_deref(), families, args.json),
    }
}

/// Runs each selected case on a fresh rig.
fn run_cases<R>(
    args: &ConformanceArgs,
    all: &[Case<R>],
    rig: impl Fn(Seed, Timeout) -> Result<R, SetupError> + Sync,
) -> Result<Exit, Failure> {
    let cases = select(args, all)?;
    let timeout = Timeout {
        limit: args.timeout,
        is_interrupted: Shutdown::is_requested,
    };
    let seed = args.seed.unwrap_or_else(Seed::for_new_run);
    let run = |(name, case): Case<R>| {
        if args.cases.is_empty()
            && let Some(why) = why_left_out(name, args.parallel)
        {
            return Ok((name, Verdict::NotApplicable(why)));
        }
        let rig = |timeout| rig(Seed::new(seed, name), timeout);
        let verdict =
            tidings_live_cases::run_named((name, case), args.station.is_some(), timeout, rig);
        Ok((name, verdict.map_err(setup_failure)?))
    };
    if !args.parallel {
        return report(args, seed, cases.into_iter().map(run));
    }
    let turns = [const { Mutex::new(()) }; BUSY_CASES];
    std::thread::scope(|scope| {
        let turns = &turns;
        let start = |(index, case): (usize, Case<R>)| {
            scope.spawn(move || {
                let _turn = (!is_slow(case.0)).then(|| turns[index % BUSY_CASES].lock());
                run(case)
            })
        };
        let threads: Vec<_> = cases.into_iter().enumerate().map(start).collect();
        let results = threads.into_iter().map(|thread| thread.join());
        report(
            args,
            seed,
            results.map(|result| result.unwrap_or_else(|panic| resume_unwind(panic))),
        )
    })
}

fn setup_failure(error: SetupError) -> Failure {
    match error {
        SetupError::Usage(text) => Failure::usage(text),
        SetupError::Unreachable(text) => Failure::new(Exit::NoStation, text),
    }
}

/// The cases that `--case`, `--skip` and `--quick` leave.
fn select<R>(args: &ConformanceArgs, all: &[Case<R>]) -> Result<Vec<Case<R>>, Failure> {
    let names: Vec<&str> = all.iter().map(|(name, _)| *name).collect();
    // Skipping a case also skips its further scenes, whose names continue with a `/`.
    let skips =
        |listed: &String, name: &str| listed == name || name.split('/').next() == Some(listed);
    let unknown = args
        .cases
        .iter()
        .find(|listed| !names.contains(&listed.as_str()));
    let skips_nothing = |listed: &&String| !names.iter().any(|name| skips(listed, name));
    if let Some(unknown) = unknown.or_else(|| args.skip.iter().find(skips_nothing)) {
        let is_plain = args.station.is_none() && args.profile.is_none();
        let is_among = |cases: &[Case<_>]| is_plain && cases.iter().any(|case| case.0 == unknown);
        return Err(Failure::usage(if is_among(publisher_cases::ALL) {
            format!("the case {unknown} tests a publisher. add --publishes")
        } else if is_among(&Kind::History.cases()) {
            format!("the case {unknown} tests a reader of history. add --profile history")
        } else {
            format!(
                "there is no case {unknown}. choose from {}",
                names.join(", ")
            )
        }));
    }
    let mut cases = all.to_vec();
    cases.retain(|(name, _)| {
        args.cases.is_empty() || args.cases.iter().any(|listed| listed == name)
    });
    cases.retain(|(name, _)| !args.skip.iter().any(|listed| skips(listed, name)));
    cases.retain(|(name, _)| !(args.quick && is_slow(name)));
    match cases.is_empty() {
        true => Err(Failure::usage("no case is left to run. skip fewer cases")),
        false => Ok(cases),
    }
}

/// Prints each case's name and verdict as they become known.
fn report(
    args: &ConformanceArgs,
    seed: u64,
    cases: impl Iterator<Item = Result<(&'static str, Verdict), Failure>>,
) -> Result<Exit, Failure> {
    let (mut results, mut failed) = (Vec::new(), 0);
    for case in cases {
        let (name, verdict) = case?;
        // The seed waits for the first verdict, so that a usage error stays the only line.
        if results.is_empty() && args.seed.is_none() && !args.json {
            log(format_args!("the seed of this run is {seed}"));
        }
        if Shutdown::is_requested() {
            return Err(Failure::new(
                Exit::Lost,
                format!("interrupted in the case {name}"),
            ));
        }
        let (text, failure, not_applicable) = match verdict {
            Verdict::Passed => ("ok".to_owned(), None, None),
            Verdict::Failed(why) => {
                let why = format::printable(&why);
                let why = format!("{why}. replay it with --case {name} --seed {seed}");
                (format!("FAILED: {why}"), Some(why), None)
            }
            Verdict::NotApplicable(why) => (format!("does not apply: {why}"), None, Some(why)),
        };
        failed += usize::from(failure.is_some());
        results.push(json!({ "case": name, "failure": failure, "not_applicable": not_applicable }));
        if !args.json {
            print(&format!("{name:<16} {text}\n"))?;
        }
    }
    if args.json {
        print(&format!(
            "{:#}\n",
            json!({ "cases": results, "failed": failed, "seed": seed })
        ))?;
    }
    Ok(if failed == 0 { Exit::Done } else { Exit::Lost })
}
