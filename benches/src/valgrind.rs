//! Runs this program under valgrind, two workloads at a time, and reads the instruction counts.
//!
//! Counts are repeatable. Valgrind emulates neither SHA extensions nor AVX-512.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;

use crate::counts::{WORKLOADS, Workload};

/// The message for a missing valgrind.
pub const MISSING: &str = "no instruction counts: install valgrind, or run benches/instructions";

/// Whether valgrind can be run.
pub fn is_installed() -> bool {
    let asked = Command::new("valgrind")
        .arg("--version")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    asked.is_ok_and(|status| status.success())
}

/// Returns instructions per event, in the order of [`WORKLOADS`].
///
/// # Errors
/// Valgrind failed or printed no count.
pub fn counts() -> io::Result<[f64; WORKLOADS.len()]> {
    let program = std::env::current_exe()?;
    let mut counts = [0.0; WORKLOADS.len()];
    for (bodies, counts) in WORKLOADS.chunks(2).zip(counts.chunks_mut(2)) {
        let found: Vec<io::Result<f64>> = thread::scope(|scope| {
            let running = bodies.iter().map(|body| {
                let program = &program;
                scope.spawn(move || count(program, body))
            });
            let running: Vec<_> = running.collect();
            let results = running.into_iter().map(|one| one.join());
            results
                .map(|result| result.unwrap_or_else(|_| Err(io::Error::other("a count ended"))))
                .collect()
        });
        for (count, found) in counts.iter_mut().zip(found) {
            *count = found?;
        }
    }
    Ok(counts)
}

fn count(program: &Path, body: &Workload) -> io::Result<f64> {
    let run = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .args(["--collect-atstart=no", "--toggle-collect=*counts::counted*"])
        .arg(program)
        .args(["--count", body.name])
        .stdin(Stdio::null())
        .output()?;
    let said = String::from_utf8_lossy(&run.stderr);
    let collected = said.lines().find_map(|line| {
        line.split_once("Collected : ")?
            .1
            .trim()
            .parse::<f64>()
            .ok()
    });
    match collected.filter(|count| run.status.success() && *count > 0.0) {
        Some(count) => Ok(count / body.events as f64),
        None => Err(io::Error::other(format!("{}: {said}", body.name))),
    }
}
