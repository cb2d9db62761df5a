//! Runs the simulator on a range of seeds. A failing seed is shrunk and printed with its trace.
//!
//! ```text
//! cargo run --release -p tidings-sim --example sim -- --seed 7 --trace     one seed, as a table
//! cargo run --release -p tidings-sim --example sim -- --count 2000         a range, on all cores
//! ```
//!
//! | Option | Effect |
//! |---|---|
//! | `--seed N`, `--seeds A..B`, `--count N` | Run one seed, a range, or the first N. |
//! | `--accidents` | Simulate failing disks, damaged entries and clocks that jump. |
//! | `--backbone` | Simulate stations on an external log that stalls, fails and rolls back. |
//! | `--batches` | Mix hosts with and without batch signatures. |
//! | `--capacity` | Simulate slow and distant links, and crowds at a slow distributor. |
//! | `--issuers` | Simulate a year of three hosts that issue with one key. |
//! | `--kept` | Simulate kept realms, power cuts and readers of history. |
//! | `--latest` | Simulate views of sealed values, with shared keys, lapses, meshes and restores. |
//! | `--mesh` | Simulate meshes of stations. |
//! | `--membership` | Simulate revocations, lying stations and distributor restarts. |
//! | `--resending` | Simulate short link faults that must lose nothing. |
//! | `--weeks` | Simulate quiet publishers, shared keys and readers that return after days. |
//! | `--tallies` | Simulate an outbox with tallies, and stations that withhold and reorder. |
//! | `--outbox` | Simulate an outbox with power cuts at every step, outages and wrong clocks. |
//! | `--step N` | Run every Nth seed of the range. |
//! | `--trace` | Print the trace of a single seed. Add `--lazily` for small, delayed reads. |
//! | `--check-habits` | Require the same trace from a repeat and, without credit, lazy reads. |
//! | `--real-keys` | Require the same trace with Ed25519. |
//! | `--json` | Print one JSON object per line. |
//! | `--threads N` | Use N threads. |
//! | `--no-shrink` | Do not shrink failing seeds. |
//! | `--allow-absent` | Pass even if some kind of fault or notice never occurred. |
//!
//! The options from `--accidents` to `--outbox`, except `--batches`, each select a kind of run. If
//! you pass several, only one applies, as [`Options`] says.

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tidings_sim::{Broken, Habit, Options, Outcomes, Settings, Tally, drawn, run, shrink};

#[derive(Clone, Debug)]
struct Args {
    seeds: std::ops::Range<u64>,
    step: u64,
    single: bool,
    accidents: bool,
    capacity: bool,
    issuers: bool,
    latest: bool,
    weeks: bool,
    outbox: bool,
    tallies: bool,
    mesh: bool,
    backbone: bool,
    kept: bool,
    resending: bool,
    membership: bool,
    batches: bool,
    trace: bool,
    json: bool,
    habits: bool,
    lazily: bool,
    real_keys: bool,
    shrink: bool,
    allow_absent: bool,
    threads: usize,
}

impl Args {
    fn options(&self) -> Options {
        let mut options = Options::default();
        options.accidents = self.accidents;
        options.capacity = self.capacity;
        options.issuers = self.issuers;
        options.latest = self.latest;
        options.weeks = self.weeks;
        options.outbox = self.outbox;
        options.tallies = self.tallies;
        options.mesh = self.mesh;
        options.backbone = self.backbone;
        options.kept = self.kept;
        options.resending = self.resending;
        options.membership = self.membership;
        options.batches = self.batches;
        options
    }
}

fn parse() -> Result<Args, String> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let mut args = Args {
        seeds: 0..2000,
        step: 1,
        single: false,
        accidents: false,
        capacity: false,
        issuers: false,
        latest: false,
        weeks: false,
        outbox: false,
        tallies: false,
        mesh: false,
        backbone: false,
        kept: false,
        resending: false,
        membership: false,
        batches: false,
        trace: false,
        json: false,
        habits: false,
        lazily: false,
        real_keys: false,
        shrink: true,
        allow_absent: false,
        threads,
    };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        let number = |text: &str| {
            text.parse::<u64>()
                .map_err(|_| format!("not a number: {text}"))
        };
        match word.as_str() {
            "--seed" => {
                let seed = number(&value()?)?;
                args.seeds = seed..seed + 1;
                args.single = true;
                args.allow_absent = true;
            }
            "--seeds" => {
                let text = value()?;
                let (from, to) = text.split_once("..").ok_or("--seeds needs A..B")?;
                args.seeds = number(from)?..number(to)?;
            }
            "--step" => args.step = number(&value()?)?.max(1),
            "--count" => args.seeds = 0..number(&value()?)?,
            "--threads" => args.threads = number(&value()?)?.max(1) as usize,
            "--accidents" => args.accidents = true,
            "--backbone" => args.backbone = true,
            "--batches" => args.batches = true,
            "--capacity" => (args.capacity, args.allow_absent) = (true, true),
            "--issuers" => (args.issuers, args.allow_absent) = (true, true),
            "--latest" => (args.latest, args.allow_absent) = (true, true),
            "--kept" => args.kept = true,
            "--resending" => args.resending = true,
            "--weeks" => args.weeks = true,
            "--tallies" => args.tallies = true,
            "--outbox" => args.outbox = true,
            "--mesh" => args.mesh = true,
            "--membership" => (args.membership, args.allow_absent) = (true, true),
            "--trace" => args.trace = true,
            "--json" => args.json = true,
            "--check-habits" => args.habits = true,
            "--lazily" => args.lazily = true,
            "--real-keys" => args.real_keys = true,
            "--no-shrink" => args.shrink = false,
            "--allow-absent" => args.allow_absent = true,
            other => return Err(format!("unknown option: {other}")),
        }
    }
    Ok(args)
}

fn main() -> ExitCode {
    let args = match parse() {
        Ok(args) => args,
        Err(error) => {
            eprintln!("sim: {error}");
            return ExitCode::from(2);
        }
    };
    let began = Instant::now();
    let (tally, failed) = if args.single {
        one(&args)
    } else {
        band(&args, began)
    };
    let absent = if args.allow_absent {
        Vec::new()
    } else {
        tally.absent()
    };
    summary(&args, &tally, failed, began.elapsed());
    for (set, name) in &absent {
        println!("never occurred: {set} {name}");
    }
    ExitCode::from(u8::from(failed > 0 || !absent.is_empty()))
}

/// Returns a habit of small, delayed reads.
fn lazily(seed: u64) -> Habit {
    Habit::Small {
        cut: 7 + seed as usize % 300,
        every: 1 + (seed % 5) as u32,
    }
}

/// Runs a seed, and compares the requested variants with the first run.
fn check_seed(seed: u64, args: &Args) -> Outcomes {
    let options = args.options();
    let mut outcome = run(seed, &options);
    if args.habits {
        let again = run(seed, &options);
        let mut other = options.clone();
        // With the defaults, the size of a read can add a `received`.
        other.settings = Some(Settings::SendOnce);
        other.without_credit = true;
        let promptly = run(seed, &other);
        other.habit = lazily(seed);
        let lazily = run(seed, &other);
        if again.trace != outcome.trace {
            outcome
                .broken
                .push(Broken::new("same seed", "the trace differs on a repeat"));
        }
        if lazily.trace != promptly.trace {
            outcome
                .broken
                .push(Broken::new("habits", "the trace differs with lazy reads"));
        }
    }
    if args.real_keys {
        let mut other = options;
        other.real_keys = true;
        if run(seed, &other).trace != outcome.trace {
            outcome
                .broken
                .push(Broken::new("profiles", "the trace differs with Ed25519"));
        }
    }
    outcome
}

fn one(args: &Args) -> (Tally, u64) {
    let seed = args.seeds.start;
    let is_other = args.mesh || args.backbone || args.membership || args.kept || args.resending;
    let is_other = is_other || args.accidents || args.weeks || args.outbox || args.tallies;
    if !args.json && !is_other && !args.capacity && !args.issuers && !args.latest {
        println!("seed {seed}, drawn {:#018x}", drawn(seed));
    }
    let outcome = check_seed(seed, args);
    if args.trace {
        let mut options = args.options();
        options.trace = true;
        if args.lazily {
            options.habit = lazily(seed);
        }
        show(&run(seed, &options));
    }
    let failed = u64::from(!outcome.broken.is_empty());
    if failed > 0 {
        print_failure(&outcome, args);
    }
    (outcome.tally, failed)
}

fn show(outcome: &Outcomes) {
    for line in &outcome.lines {
        println!("{line}");
    }
}

fn band(args: &Args, began: Instant) -> (Tally, u64) {
    let next = AtomicU64::new(args.seeds.start);
    let failed = AtomicU64::new(0);
    let all = Mutex::new(Tally::default());
    let step = args.step;
    let total = (args.seeds.end - args.seeds.start) / step;
    std::thread::scope(|scope| {
        for _ in 0..args.threads {
            scope.spawn(|| {
                let mut mine = Tally::default();
                loop {
                    let seed = next.fetch_add(step, Ordering::Relaxed);
                    if seed >= args.seeds.end {
                        break;
                    }
                    let outcome = check_seed(seed, args);
                    mine.add(&outcome.tally);
                    if !outcome.broken.is_empty() {
                        let before = failed.fetch_add(1, Ordering::Relaxed);
                        if before < 10 || args.json {
                            let _one_at_a_time = all.lock();
                            print_failure(&outcome, args);
                        }
                    }
                    let done = (seed - args.seeds.start) / step + 1;
                    if total >= 10_000 && done.is_multiple_of(total / 100) {
                        let failed = failed.load(Ordering::Relaxed);
                        eprintln!(
                            "{done} of {total} seeds, {failed} failed, {:.0} s",
                            began.elapsed().as_secs_f64()
                        );
                    }
                }
                if let Ok(mut all) = all.lock() {
                    all.add(&mine);
                }
            });
        }
    });
    let tally = all
        .lock()
        .map_or_else(|_| Tally::default(), |all| all.clone());
    (tally, failed.into_inner())
}

/// Prints the violations of a failing seed, and its shrunk trace.
fn print_failure(outcome: &Outcomes, args: &Args) {
    let seed = outcome.seed;
    if args.json {
        for broken in &outcome.broken {
            println!(
                "{{\"seed\":{seed},\"rule\":{:?},\"how\":{:?}}}",
                broken.rule, broken.how
            );
        }
        return;
    }
    println!("seed {seed} failed");
    for broken in &outcome.broken {
        println!("  {}: {}", broken.rule, broken.how);
    }
    if !args.shrink {
        return;
    }
    if let Some(short) = shrink(seed, &args.options(), 400) {
        let left = outcome.acts - short.without.len();
        println!(
            "  shrunk to {left} acts of {} in {} runs; without {:?}",
            outcome.acts, short.runs, short.without
        );
        for broken in &short.outcome.broken {
            println!("  {}: {}", broken.rule, broken.how);
        }
        show(&short.outcome);
    }
}

fn summary(args: &Args, tally: &Tally, failed: u64, took: Duration) {
    let seconds = took.as_secs_f64();
    if args.json {
        println!(
            "{{\"seeds\":{},\"failed\":{failed},\"seconds\":{seconds:.3},\"published\":{},\"owed\":{},\"delivered\":{}}}",
            tally.runs, tally.published, tally.owed, tally.delivered
        );
        for (set, name, count) in tally.lines() {
            println!("{{\"{set}\":{name:?},\"count\":{count}}}");
        }
        return;
    }
    for (set, name, count) in tally.lines() {
        println!("{set:<8} {name:<40} {count:>10}");
    }
    println!(
        "{} seeds in {seconds:.1} s, {failed} failed; {} published, {} refused at once, {} owed, {} delivered; before their subscription: {}",
        tally.runs, tally.published, tally.refused, tally.owed, tally.delivered, tally.excused_copy
    );
}
