//! Runs one publisher, subscriber or server of a fault test as a child process, which the test can
//! signal, kill and start again.
//!
//! All runs of the process write to one log file, in which the test can wait for a text, for
//! example to learn that a server is ready.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

/// The timeout for an expected event. It exceeds the five minutes for which publishers resend.
const PATIENCE: Duration = Duration::from_secs(360);

/// Returns whether `condition` came true in time.
pub fn comes_true(mut condition: impl FnMut() -> bool) -> bool {
    let started = Instant::now();
    while !condition() {
        if started.elapsed() > PATIENCE {
            return false;
        }
        sleep(Duration::from_millis(5));
    }
    true
}

/// The end of one run of a process.
#[derive(Clone, Debug)]
pub struct Ended {
    /// `None` if a signal ended the process.
    pub code: Option<i32>,
    pub log: String,
}

/// The process of a publisher, a subscriber or a server. It is killed when this is dropped.
///
/// A run lasts until `wait` or `stop` returns, even if the process ends earlier. Between runs,
/// the methods that need a process panic.
pub struct Party {
    child: Option<Child>,
    /// Collects the logs of all runs.
    log: PathBuf,
    /// Where the log of the latest run starts.
    log_start: usize,
}

impl Party {
    pub fn new(log: PathBuf) -> Self {
        Self {
            child: None,
            log,
            log_start: 0,
        }
    }

    /// Starts a run whose standard output goes to the log.
    pub fn start(&mut self, mut command: Command) -> ChildStdin {
        command.stdout(self.open_log()).stdin(Stdio::piped());
        self.spawn(command).stdin.take().unwrap()
    }

    /// Starts a run whose standard output the caller reads.
    pub fn start_piped(&mut self, mut command: Command) -> ChildStdout {
        command.stdout(Stdio::piped()).stdin(Stdio::null());
        self.spawn(command).stdout.take().unwrap()
    }

    fn spawn(&mut self, mut command: Command) -> &mut Child {
        assert!(self.child.is_none(), "{command:?} is still running");
        let log = self.open_log();
        self.log_start = log.metadata().unwrap().len() as usize;
        let spawned = command.stderr(log).spawn();
        let child = spawned.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
        self.child.insert(child)
    }

    fn open_log(&self) -> File {
        let mut options = File::options();
        options.create(true).append(true).open(&self.log).unwrap()
    }

    /// The log of the latest run.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap()[self.log_start..]).into_owned()
    }

    pub fn id(&self) -> u32 {
        self.child.as_ref().unwrap().id()
    }

    pub fn has_ended(&mut self) -> bool {
        self.child.as_mut().unwrap().try_wait().unwrap().is_some()
    }

    /// Waits until the process logs `text`. Returns false if it ends or `PATIENCE` runs out first.
    pub fn logs(&mut self, text: &str) -> bool {
        comes_true(|| self.has_ended() || self.log().contains(text));
        self.log().contains(text)
    }

    #[track_caller]
    pub fn wait_for_log(&mut self, text: &str) {
        assert!(self.logs(text), "{text:?} is not in: {}", self.log());
    }

    /// Sends a signal, unless the process has ended.
    pub fn signal(&mut self, signal: Signal) {
        if !self.has_ended() {
            kill_process(Pid::from_raw(self.id() as i32).unwrap(), signal).unwrap();
        }
    }

    /// Sends a signal and waits for the end.
    pub fn stop(&mut self, signal: Signal) -> Ended {
        self.signal(signal);
        self.wait()
    }

    #[track_caller]
    pub fn wait(&mut self) -> Ended {
        assert!(comes_true(|| self.has_ended()), "no end: {}", self.log());
        Ended {
            code: self.child.take().unwrap().wait().unwrap().code(),
            log: self.log(),
        }
    }
}

impl Drop for Party {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            child.kill().ok();
            child.wait().ok();
        }
    }
}
