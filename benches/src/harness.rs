//! Interleaved sampling of thread CPU time.
//!
//! Each round takes one sample of a few milliseconds from every series, so load affects all series
//! alike. The result is the minimum sample, because noise only adds time.

use std::io::{self, IsTerminal};
use std::time::Duration;

#[cfg(target_os = "linux")]
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use rustix::time::{ClockId, clock_gettime};

use crate::line::Line;

/// The default number of samples per series.
pub const ROUNDS: usize = 25;

/// The CPU time of this thread.
pub(crate) fn cpu() -> Duration {
    let spent = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(spent.tv_sec.unsigned_abs(), spent.tv_nsec as u32)
}

/// Runs `work` and its threads on one core, which makes wake-ups repeatable. Warns and continues if
/// pinning fails.
pub(crate) fn on_one_core<R>(work: impl FnOnce() -> R) -> R {
    let all = pin();
    if all.is_none() {
        eprintln!("no core of its own to be had: times between threads swing");
    }
    let result = work();
    #[cfg(target_os = "linux")]
    if let Some(all) = all {
        sched_setaffinity(None, &all).ok();
    }
    result
}

/// Pins this thread to its last core and returns the previous affinity.
#[cfg(target_os = "linux")]
fn pin() -> Option<CpuSet> {
    let all = sched_getaffinity(None).ok()?;
    let last = (0..CpuSet::MAX_CPU).rfind(|core| all.is_set(*core))?;
    let mut one = CpuSet::new();
    one.set(last);
    sched_setaffinity(None, &one).ok().map(|()| all)
}

#[cfg(not(target_os = "linux"))]
fn pin() -> Option<()> {
    None
}

/// Nanoseconds of CPU time for one of `count` events handled by `work`.
pub fn each(count: usize, work: impl FnOnce()) -> f64 {
    let before = cpu();
    work();
    (cpu() - before).as_nanos() as f64 / count as f64
}

/// Series that share their set-up.
pub trait Group {
    /// Names of its series, for reports.
    fn series(&self) -> &'static [&'static str];

    /// One sample of each series, in their order: nanoseconds per event.
    fn round(&mut self) -> Vec<f64>;

    /// Checks the results and builds table lines from each series' minimum.
    fn lines(&mut self, least: &[f64]) -> Vec<Line>;
}

/// Samples all groups, showing progress, and returns their lines.
pub fn measure(groups: &mut [Box<dyn Group>], rounds: usize) -> Vec<Line> {
    let mut least: Vec<Vec<f64>> = groups.iter().map(|_| Vec::new()).collect();
    for round in 0..rounds {
        match io::stderr().is_terminal() {
            true => eprint!("\rround {} of {rounds} ", round + 1),
            false if round % 5 == 0 => eprintln!("round {} of {rounds}", round + 1),
            false => (),
        }
        for (group, least) in groups.iter_mut().zip(&mut least) {
            let samples = group.round();
            least.resize(samples.len(), f64::INFINITY);
            for (least, sample) in least.iter_mut().zip(samples) {
                *least = least.min(sample);
            }
        }
    }
    if io::stderr().is_terminal() {
        eprintln!();
    }
    let judged = groups.iter_mut().zip(&least);
    judged
        .flat_map(|(group, least)| group.lines(least))
        .collect()
}
