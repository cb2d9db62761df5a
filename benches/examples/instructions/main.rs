//! Counts instructions per publication with valgrind, and fails if a count exceeds its limit.
//!
//! The limits hold for `--profile dist` on x86-64. Arguments select workloads by name.

mod turns;
mod workloads;

use std::collections::BTreeMap;
use std::env;
use std::hint::black_box;
use std::process::{Command, ExitCode};

use workloads::{WORKLOADS, Workload};

/// The closure to count.
type Work = Box<dyn FnOnce()>;

/// How far a count may exceed its recorded value.
const MAX_GROWTH: f64 = 1.25;

/// A workload, the workloads to subtract from it, and the recorded count of the rest.
const RECORDED: [(&str, &[&str], f64); 15] = [
    ("new", &[], 368_096.0),
    ("verified-elsewhere", &["decode-and-hash"], 8_808.0),
    ("committed", &["verified-elsewhere"], 1_349.0),
    ("copy", &["hash"], 1_672.0),
    ("run", &[], 20_238.0),
    ("copy-of-run", &[], 2_101.0),
    ("sealed-run", &["run"], 8_678.0),
    ("decode", &[], 1_509.0),
    ("sign", &[], 253_417.0),
    ("sign-in-driver", &[], 137_470.0),
    ("seal", &[], 13_112.0),
    ("unseal", &[], 7_918.0),
    ("forged", &[], 363_297.0),
    ("unlisted", &[], 18_153.0),
    ("no-lookups", &[], 20_502.0),
];

/// A workload, the workloads to compare it with, and the greatest ratio to their sum.
const RATIOS: [(&str, &[&str], f64); 5] = [
    ("forged", &["hash", "verify"], 1.05),
    ("unlisted", &["verify"], 0.1),
    ("no-lookups", &["verify"], 0.1),
    ("own-after-300", &["own"], 1.1),
    ("turn-among-5000", &["turn-among-50"], 1.1),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let result = match &arguments[..] {
        [flag, name] if flag == "--run" => find(name).map(|(_, _, set_up)| counted(set_up())),
        names => check(names),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Prints the counts of the named workloads, or of all, beside their limits.
fn check(names: &[String]) -> Result<(), String> {
    names.iter().try_for_each(|name| find(name).map(drop))?;
    let wanted = |name: &str| names.is_empty() || names.iter().any(|wanted| wanted == name);
    let mut counts = Counts::default();
    let mut exceeded = Vec::new();
    for (name, parts, recorded) in RECORDED.into_iter().filter(|row| wanted(row.0)) {
        let (count, limit) = (counts.of(name)? - counts.sum(parts)?, recorded * MAX_GROWTH);
        let what = [&[name], parts].concat().join(" - ");
        println!("{what:40} {count:9.0}, at most {limit:.0}");
        exceeded.extend((count > limit).then_some(what));
    }
    for (name, parts, limit) in RATIOS.into_iter().filter(|row| wanted(row.0)) {
        let ratio = counts.of(name)? / counts.sum(parts)?;
        let what = format!("{name} / ({})", parts.join(" + "));
        println!("{what:40} {ratio:9.3}, at most {limit}");
        exceeded.extend((ratio > limit).then_some(what));
    }
    match exceeded.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "over the limit: {}. the limits assume --profile dist",
            exceeded.join(", ")
        )),
    }
}

/// Instructions per event of the workloads that have run.
#[derive(Default)]
struct Counts(BTreeMap<&'static str, f64>);

impl Counts {
    fn sum(&mut self, names: &[&str]) -> Result<f64, String> {
        names.iter().map(|name| self.of(name)).sum()
    }

    fn of(&mut self, name: &str) -> Result<f64, String> {
        let (name, events, _) = find(name)?;
        if !self.0.contains_key(name) {
            self.0.insert(name, callgrind(name)? / events as f64);
        }
        Ok(self.0[name])
    }
}

/// Runs one workload of this program under valgrind. Returns the instructions in [`counted`].
fn callgrind(name: &str) -> Result<f64, String> {
    let run = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg("--collect-atstart=no")
        .arg("--toggle-collect=*instructions::counted*")
        .arg(env::current_exe().map_err(|error| error.to_string())?)
        .args(["--run", name])
        .output()
        .map_err(|error| format!("cannot run valgrind: {error}. install it"))?;
    let log = String::from_utf8_lossy(&run.stderr);
    log.lines()
        .find_map(|line| line.split_once("Collected : ")?.1.trim().parse().ok())
        .filter(|count| run.status.success() && *count > 0.0)
        .ok_or_else(|| format!("no count for {name}:\n{log}"))
}

#[inline(never)]
fn counted(work: Work) {
    work();
    // Prevents a tail call, which would leave this function before the work.
    black_box(());
}

fn find(name: &str) -> Result<Workload, String> {
    let found = WORKLOADS.into_iter().find(|workload| workload.0 == name);
    let names = WORKLOADS.map(|workload| workload.0).join(", ");
    found.ok_or_else(|| format!("unknown workload {name}. choose from {names}"))
}
