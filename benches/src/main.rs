//! Prints the benchmark table: `cargo run -p tidings-benches --profile dist`.
//!
//! `benches/README.md` explains the goals. Most are diagnostics, and `budget.rs` defines those that
//! `--gate` enforces.

use std::process::ExitCode;

use tidings_benches::counts::{self, WORKLOADS};
use tidings_benches::goals::{COUNTED, TIMED};
use tidings_benches::harness::{ROUNDS, measure};
use tidings_benches::line::{self, Line};
use tidings_benches::{budget, peers, valgrind};

const USAGE: &str = "\
usage: tidings-benches [--no-peers] [--no-instructions] [--quick] [--gate] [GOAL...]

  GOAL               only these goals, by number
  --no-peers         skip benches/peers (goal 13, parts of 7 and 11), which takes minutes to build
  --no-instructions  skip the instruction counts, which take a minute and need valgrind
  --quick            run 3 rounds instead of 25; times become unreliable, counts stay the same
  --gate             fail on too many allocations (goal 18), too high an attack cost (goal 19),
                     or an instruction count more than a quarter above budget.txt
  --baseline         only count instructions, and write the counts to benches/budget.txt
  --count NAME       only run one workload of the instruction counts";

/// Goals that have instruction counts, and goals of the peers.
const INSTRUCTIONS: &[u8] = &[1, 2, 3, 5, 6, 7, 19];
const PEERS: &[u8] = &[7, 11, 13];

#[derive(Default)]
struct Options {
    goals: Vec<u8>,
    no_peers: bool,
    no_instructions: bool,
    quick: bool,
    gate: bool,
    baseline: bool,
    count: Option<String>,
}

impl Options {
    fn parse(mut words: impl Iterator<Item = String>) -> Option<Self> {
        let mut options = Self::default();
        while let Some(word) = words.next() {
            match word.as_str() {
                "--no-peers" => options.no_peers = true,
                "--no-instructions" => options.no_instructions = true,
                "--quick" => options.quick = true,
                "--gate" => options.gate = true,
                "--baseline" => options.baseline = true,
                "--count" => options.count = Some(words.next()?),
                goal => options.goals.push(goal.parse().ok()?),
            }
        }
        Some(options)
    }

    fn rounds(&self) -> usize {
        if self.quick { 3 } else { ROUNDS }
    }

    fn wants(&self, goals: &[u8]) -> bool {
        self.goals.is_empty() || goals.iter().any(|goal| self.goals.contains(goal))
    }
}

fn main() -> ExitCode {
    let Some(options) = Options::parse(std::env::args().skip(1)) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if let Some(name) = &options.count {
        let Some(body) = WORKLOADS.iter().find(|body| body.name == name) else {
            eprintln!("unknown workload; choose one of {WORKLOADS:?}");
            return ExitCode::from(2);
        };
        body.run();
        return ExitCode::SUCCESS;
    }
    if options.baseline {
        return record_baseline(&options);
    }
    let mut missing = Vec::new();
    let mut lines = table(&options, &mut missing);
    line::print(&mut lines);
    for missing in &missing {
        println!("{missing}");
    }
    let mut wrong = budget::exceeded(&lines);
    let counted = lines.iter().any(|line| line.instructions.is_some());
    if options.wants(INSTRUCTIONS) && !options.no_instructions && !counted {
        wrong.push("no instruction counts; check valgrind or pass --no-instructions".to_owned());
    }
    if !options.gate || wrong.is_empty() {
        return ExitCode::SUCCESS;
    }
    for wrong in wrong {
        println!("gate failed: {wrong}");
    }
    ExitCode::FAILURE
}

fn record_baseline(options: &Options) -> ExitCode {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/budget.txt");
    let written = instructions(options).and_then(|mut lines| {
        line::print(&mut lines);
        std::fs::write(path, budget::baseline(&lines)).map_err(|error| error.to_string())
    });
    if let Err(error) = written {
        eprintln!("cannot update {path}: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Measures the selected goals. Adds a note to `missing` for each part that did not run.
fn table(options: &Options, missing: &mut Vec<String>) -> Vec<Line> {
    let timed = TIMED.iter().filter(|timed| options.wants(timed.goals));
    let mut groups: Vec<_> = timed.map(|timed| (timed.group)()).collect();
    let mut lines = measure(&mut groups, options.rounds());
    drop(groups);
    let counted = COUNTED
        .iter()
        .filter(|counted| options.wants(counted.goals));
    lines.extend(counted.flat_map(|counted| (counted.lines)()));
    if options.wants(INSTRUCTIONS) {
        match instructions(options) {
            Ok(counted) => lines.extend(counted),
            Err(why) => missing.push(why),
        }
    }
    if options.wants(PEERS) {
        match options.no_peers {
            true => missing
                .push("skipped: goal 13, and goals 7 and 11 in part (benches/peers)".to_owned()),
            false => match peers::lines() {
                Ok(found) => lines.extend(found),
                Err(error) => missing.push(format!("no peers: {error}")),
            },
        }
    }
    lines.retain(|line| options.wants(&[line.goal]));
    lines
}

fn instructions(options: &Options) -> Result<Vec<Line>, String> {
    if options.no_instructions {
        return Err("skipped: instruction counts (I) of goals 1, 2, 3, 5, 6, 7 and 19".to_owned());
    }
    if !valgrind::is_installed() {
        return Err(valgrind::MISSING.to_owned());
    }
    eprintln!("counting instructions");
    let counted = valgrind::counts().map_err(|error| format!("no instruction counts: {error}"))?;
    Ok(counts::lines(counted))
}
