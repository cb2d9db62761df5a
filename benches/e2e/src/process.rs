//! Child processes, and what they cost.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use rustix::process::{Pid, Resource, Signal, getrlimit, kill_process, setrlimit};

use crate::Result;

/// How long a process may take to become ready.
pub(crate) const STARTUP: Duration = Duration::from_secs(30);
/// The unit of the times in `/proc/PID/stat`.
const MICROS_PER_TICK: f64 = 10_000.0;

/// A child that is killed when it is dropped.
pub(crate) struct Process {
    child: Child,
    lines: Receiver<String>,
}

impl Process {
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let program = command.get_program().display();
        let mut child = spawned.map_err(|error| format!("cannot start {program}: {error}"))?;
        let output = BufReader::new(child.stdout.take().expect("the output is piped"));
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            output
                .lines()
                .try_for_each(|line| sender.send(line.ok()?).ok())
        });
        Ok(Self { child, lines })
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the next line of output, or `None` if the timeout expires.
    pub(crate) fn line(&self, within: Duration) -> Result<Option<String>> {
        match self.lines.recv_timeout(within) {
            Err(RecvTimeoutError::Disconnected) => Err("a process ended early".into()),
            line => Ok(line.ok()),
        }
    }

    /// Sends an empty line.
    pub(crate) fn signal(&mut self) -> Result<()> {
        self.send("")
    }

    pub(crate) fn send(&mut self, line: &str) -> Result<()> {
        let input = self.child.stdin.as_mut().expect("the input is piped");
        Ok(input.write_all(format!("{line}\n").as_bytes())?)
    }

    /// Sends SIGTERM, and waits for the end.
    pub(crate) fn stop(mut self) -> Result<()> {
        kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

/// Runs a program to its end in `folder`.
pub(crate) fn run_in(folder: &Path, command: &mut Command) -> Result<()> {
    let output = command.current_dir(folder).output();
    let program = command.get_program().display();
    match output.map_err(|error| format!("cannot run {program}: {error}"))? {
        output if output.status.success() => Ok(()),
        output => Err(String::from_utf8_lossy(&output.stderr).into_owned().into()),
    }
}

/// The user and system time of these processes, in microseconds.
///
/// The kernel offers two counts, and each can be too low. The larger is exact until a thread has
/// ended, and within two ticks after that.
pub(crate) fn cpu(processes: &[u32]) -> Result<f64> {
    let of = |&id| Ok(cpu_of_live_threads(id)?.max(cpu_in_whole_ticks(id)?));
    processes.iter().map(of).sum()
}

fn cpu_of_live_threads(id: u32) -> Result<f64> {
    let mut nanos = 0.0;
    for thread in fs::read_dir(format!("/proc/{id}/task"))? {
        // The thread may have ended since it was listed.
        if let Ok(times) = fs::read_to_string(thread?.path().join("schedstat")) {
            nanos += first_number(&times)?;
        }
    }
    Ok(nanos / 1000.0)
}

fn cpu_in_whole_ticks(id: u32) -> Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat"))?;
    let (_, after_name) = stat.rsplit_once(") ").ok_or("a process has no name")?;
    let user_and_system = after_name.split(' ').skip(11).take(2);
    Ok(user_and_system.map(first_number).sum::<Result<f64>>()? * MICROS_PER_TICK)
}

/// The sum of these processes' peak resident memory, in MiB.
pub(crate) fn peak_memory(processes: &[u32]) -> Result<f64> {
    let mut kib = 0.0;
    for id in processes {
        let status = fs::read_to_string(format!("/proc/{id}/status"))?;
        kib += first_number(
            status
                .split_once("VmHWM:")
                .ok_or("a process ended early")?
                .1,
        )?;
    }
    Ok(kib / 1024.0)
}

/// The bytes that the open TCP connections of these processes have delivered and received.
pub(crate) fn tcp_bytes(processes: &[u32]) -> Result<[f64; 2]> {
    let listing = Command::new("ss").arg("-HtinpO").output();
    let listing = listing.map_err(|error| format!("cannot run ss: {error}. install iproute2"))?;
    let owners: Vec<_> = processes.iter().map(|id| format!("pid={id},")).collect();
    let mut bytes = [0.0; 2];
    for socket in String::from_utf8_lossy(&listing.stdout).lines() {
        if owners.iter().any(|owner| socket.contains(owner)) {
            for (sum, key) in bytes.iter_mut().zip(["bytes_acked:", "bytes_received:"]) {
                *sum += socket
                    .split_once(key)
                    .map_or(Ok(0.0), |(_, rest)| first_number(rest))?;
            }
        }
    }
    Ok(bytes)
}

/// The size of the files in a folder and below it.
pub(crate) fn folder_bytes(folder: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        bytes += match entry.metadata()? {
            found if found.is_dir() => folder_bytes(&entry.path())?,
            found => found.len(),
        };
    }
    Ok(bytes)
}

fn first_number(text: &str) -> Result<f64> {
    Ok(text.split_whitespace().next().unwrap_or_default().parse()?)
}

/// Lets the children open a thousand connections.
pub(crate) fn raise_file_limit() -> Result<()> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    Ok(setrlimit(Resource::Nofile, limit)?)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_includes_the_threads_that_have_ended() {
        let own = || cpu(&[std::process::id()]).unwrap();
        let goal = own() + 20.0 * MICROS_PER_TICK;
        let work = std::thread::spawn(move || while own() < goal {});
        work.join().unwrap();
        // The kernel lists a thread for a moment after it has been joined.
        std::thread::sleep(Duration::from_millis(50));
        assert!(own() >= goal - 2.0 * MICROS_PER_TICK);
    }
}
