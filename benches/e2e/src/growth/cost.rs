//! What a job costs a process, and the table that compares two sizes.

use std::time::Duration;
use std::{fs, thread};

use crate::Result;
use crate::process::{Process, cpu, peak_memory};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    cpu_seconds: f64,
    peak_mib: f64,
    written_mb: f64,
}

impl Cost {
    /// Runs `job`, and adds what it has cost a running server. The peak counts from its start.
    pub(super) fn during<T>(
        server: &Process,
        job: impl FnOnce() -> Result<T>,
    ) -> Result<(T, Self)> {
        let before = Self::once_idle(server)?;
        let result = job()?;
        let mut cost = Self::once_idle(server)?;
        cost.cpu_seconds -= before.cpu_seconds;
        cost.written_mb -= before.written_mb;
        Ok((result, cost))
    }

    /// The cost of a server so far, including the work that it has put off.
    pub(super) fn once_idle(server: &Process) -> Result<Self> {
        let read = || Self::read(server.id(), peak_memory(&[server.id()])?);
        for _ in 0..1200 {
            let before = read()?;
            thread::sleep(Duration::from_millis(500));
            if read()?.cpu_seconds - before.cpu_seconds < 0.015 {
                return read();
            }
        }
        Err("the station does not become idle".into())
    }

    /// Runs `job` beside a command, and returns the command's whole cost once it has ended.
    pub(super) fn until_exit(
        command: Process,
        job: impl FnOnce(&Process) -> Result<()>,
    ) -> Result<Self> {
        let id = command.id();
        // The kernel forgets the peak at the exit, but keeps the other figures until the wait.
        let sampler = thread::spawn(move || {
            let mut peak_mib = 0.0;
            while let Ok(sample) = peak_memory(&[id]) {
                peak_mib = sample;
                thread::sleep(Duration::from_millis(5));
            }
            Self::read(id, peak_mib)
        });
        job(&command)?;
        sampler.join().expect("the sampler does not panic")
    }

    fn read(id: u32, peak_mib: f64) -> Result<Self> {
        let io = fs::read_to_string(format!("/proc/{id}/io"))?;
        let written = io
            .lines()
            .find_map(|line| line.strip_prefix("write_bytes: "));
        let written: f64 = written.ok_or("the kernel does not count writes")?.parse()?;
        Ok(Self {
            cpu_seconds: cpu(&[id])? / 1e6,
            peak_mib,
            written_mb: written / 1e6,
        })
    }
}

pub(super) struct Row {
    pub(super) job: &'static str,
    /// The cost of `invite` or `sub`.
    pub(super) command: Option<Cost>,
    pub(super) station: Cost,
}

impl Row {
    /// Each figure, for the command and for the station.
    fn figures(&self) -> [[f64; 2]; 3] {
        let both = [self.command.unwrap_or_default(), self.station];
        [
            both.map(|it| it.cpu_seconds),
            both.map(|it| it.peak_mib),
            both.map(|it| it.written_mb),
        ]
    }
}

/// Shows the costs of the large fleet, and their sum as a multiple of the small fleet's.
pub(super) fn table(small: &[Row], large: &[Row]) -> String {
    let mut table = String::from("| Job | CPU, s | × | Peak memory, MiB | × | Written, MB | × |\n");
    table += "|---|--:|--:|--:|--:|--:|--:|\n";
    for (small, large) in small.iter().zip(large) {
        table += &format!("| {} |", large.job);
        for (before, [command, station]) in small.figures().iter().zip(large.figures()) {
            if large.command.is_some() {
                table += &format!(" {command:.1} +");
            }
            let ratio = (command + station) / before.iter().sum::<f64>();
            table += &format!(" {station:.1} | {ratio:.1} |");
        }
        table += "\n";
    }
    table
}
