//! Runs an `up` that serves a crowd with a fraction of a core.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Signal, getrlimit, kill_process, setrlimit};

use crate::common::usage::ticks;
use crate::daily_use::site::{Process, Site};
use crate::daily_use::up::UP;

const TICK: Duration = Duration::from_millis(10);
/// An idle process saves up its share of at most this time.
const PERIOD: Duration = Duration::from_millis(100);

pub(super) fn allow_many_files() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit).unwrap();
}

/// Starts the command at the absolute path `TIDINGS_UP_BINARY`, or else that of this build.
pub(super) fn measured(site: &Site, line: &str) -> Process {
    site.shell(&format!("\"${{TIDINGS_UP_BINARY:-$T}}\" {line}"))
}

pub(super) fn measured_up(site: &Site) -> Process {
    let line = UP.replace("PORT", &site.port().to_string());
    measured(site, &format!("{line} --metrics 127.0.0.1:0")).awaits("invite team")
}

/// Stops a child process whenever it has used more than its share of CPU time. Drop this first.
pub(super) struct Throttle {
    end: mpsc::Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Throttle {
    pub(super) fn start(process: &Process, percent: u64) -> Self {
        let (id, pid) = (process.running.0.id(), Pid::from_child(&process.running.0));
        let (end, ended) = mpsc::channel();
        let thread = thread::spawn(move || {
            let (mut counted, mut paid_at) = (ticks(id), Instant::now());
            while ended.recv_timeout(TICK / 2) == Err(RecvTimeoutError::Timeout) {
                let used = ticks(id) - counted;
                counted += used;
                let cost = TICK * (used * 100) as u32 / percent as u32;
                paid_at = paid_at.max(Instant::now() - PERIOD) + cost;
                if let Some(debt) = paid_at.checked_duration_since(Instant::now()) {
                    kill_process(pid, Signal::STOP).unwrap();
                    thread::sleep(debt);
                    kill_process(pid, Signal::CONT).unwrap();
                }
            }
        });
        Self {
            end,
            thread: Some(thread),
        }
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.end.send(()).ok();
        let has_worked = self.thread.take().is_some_and(|own| own.join().is_ok());
        assert!(has_worked || thread::panicking(), "the throttle failed");
    }
}
