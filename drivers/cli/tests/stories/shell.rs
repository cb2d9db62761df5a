//! Runs the commands of a story in its folder, and keeps them for a replay.

use std::cell::{Cell, RefCell};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use super::Outcome;
use crate::backbone::nats::program;
use crate::common::raw_publisher::wall;
use crate::common::{TIMEOUT, example, shifted_clock};
use crate::daily_use::site::{Process, Site};

const DAY_MS: u64 = 86_400_000;

/// Repeats an attempt until it succeeds. After the tests' timeout, it returns the last failure.
pub(super) fn eventually<T>(mut attempt: impl FnMut() -> Outcome<T>) -> Outcome<T> {
    let (deadline, mut pause) = (Instant::now() + TIMEOUT, Duration::from_millis(20));
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => thread::sleep(pause),
            outcome => return outcome,
        }
        pause = (pause * 3 / 2).min(Duration::from_millis(500));
    }
}

#[derive(Debug)]
pub(super) struct Finished {
    pub(super) code: i32,
    pub(super) out: String,
    pub(super) err: String,
}

pub(super) struct Shell {
    pub(super) site: Site,
    lines: RefCell<Vec<String>>,
    /// Whether the word `tidings` stands for the release.
    uses_release: Cell<bool>,
    days: Cell<u64>,
}

impl Shell {
    /// Returns `None` if a tool is missing.
    pub(super) fn new(needs_nats: bool) -> Option<Self> {
        if needs_nats {
            program("nats-server")?;
        }
        let mut site = Site::new();
        let named = |name| env::var_os(name).map(PathBuf::from);
        let command = named("TIDINGS_STORY_COMMAND");
        let view = named("TIDINGS_STORY_VIEW");
        let bin = site.folder.join("bin");
        fs::create_dir(&bin).unwrap();
        for (name, path) in [
            (
                "tidings",
                command.or_else(|| Some(env!("CARGO_BIN_EXE_tidings").into())),
            ),
            ("settings", view.or_else(|| Some(example("settings")))),
            ("hosted_relay", Some(example("hosted_relay"))),
            ("relay", Some(example("relay"))),
            ("tidings-release", named("TIDINGS_STORY_RELEASE")),
        ] {
            path.iter()
                .for_each(|path| symlink(path, bin.join(name)).unwrap());
        }
        let path = format!("{}:{}:/usr/sbin", bin.display(), env::var("PATH").unwrap());
        site.environment.push(("PATH", path));
        let lines = vec!["# `settings` is the example of tidings-tokio.".to_owned()];
        Some(Self {
            site,
            lines: lines.into(),
            uses_release: false.into(),
            days: 0.into(),
        })
    }

    /// Gives later processes a clock that can be shifted. Returns `false` without libfaketime.
    pub(super) fn use_shifted_clock(&mut self) -> bool {
        let Some((environment, _)) = shifted_clock::environment(&self.site.folder) else {
            return false;
        };
        self.site.environment.extend(environment);
        (self.site.environment).push(("FAKETIME_NO_CACHE", "1".into()));
        self.note("# Preload libfaketime, with FAKETIME_TIMESTAMP_FILE=$PWD/clock.");
        self.note("echo +0 >clock");
        true
    }

    pub(super) fn transcript(&self) -> String {
        let mut lines = self.lines.borrow().clone();
        lines.dedup();
        lines.join("\n")
    }

    /// Adds a line to the transcript for something that the test does itself.
    pub(super) fn note(&self, line: impl Into<String>) {
        self.lines.borrow_mut().push(line.into());
    }

    /// Chooses the release, if there is one, or the current command. Returns whether that is a
    /// change.
    pub(super) fn use_release(&self, is_wanted: bool) -> bool {
        let uses = is_wanted && self.site.folder.join("bin/tidings-release").exists();
        self.uses_release.replace(uses) != uses
    }

    /// The time on the processes' clock, in Unix milliseconds.
    pub(super) fn now(&self) -> u64 {
        wall() + self.days.get() * DAY_MS
    }

    pub(super) fn pass_days(&self, days: u64) {
        self.days.set(self.days.get() + days);
        self.shift(&format!("+{}d", self.days.get()));
    }

    /// Sets how far the processes' clock is ahead, such as `+2h`.
    pub(super) fn shift(&self, offset: &str) {
        self.note(format!("echo {offset} >clock"));
        self.site.shift(offset);
    }

    fn resolve(&self, line: &str) -> String {
        match self.uses_release.get() {
            true => line.replace("tidings ", "tidings-release "),
            false => line.to_owned(),
        }
    }

    /// Starts a program, and waits until it has printed `ready`. The transcript calls its id
    /// `$name`.
    pub(super) fn start(&self, name: &str, line: &str, ready: &str) -> Outcome<Process> {
        let line = self.resolve(line);
        self.note(format!("{line} & {name}=$!; sleep 3"));
        let mut process = self.site.shell(&line);
        eventually(|| {
            let has_ended = process.running.0.try_wait().unwrap().is_some();
            let output = process.out() + &process.err();
            let failure = format!("step: `{line}` is not ready:\n{output}");
            match output.contains(ready) {
                true => Ok(Ok(())),
                false if has_ended => Ok(Err(failure)),
                false => Err(failure),
            }
        })??;
        Ok(process)
    }

    /// Starts a command, and returns at once. The transcript calls its id `$name`.
    pub(super) fn spawn(&self, name: &str, line: &str) -> Process {
        let line = self.resolve(line);
        self.note(format!("{line} & {name}=$!"));
        self.site.shell(&line)
    }

    /// Waits for such a command, which must succeed.
    pub(super) fn join(&self, name: &str, mut process: Process) -> Outcome {
        self.note(format!("wait ${name}"));
        match process.running.wait(2 * TIMEOUT) {
            0 => Ok(()),
            code => Err(format!(
                "step: {name} exits with {code}:\n{}",
                process.err()
            )),
        }
    }

    pub(super) fn stop(&self, name: &str, mut process: Process) {
        self.note(format!("kill ${name}; wait ${name}"));
        process.running.signal("-TERM");
        process.running.wait(TIMEOUT);
    }

    pub(super) fn run(&self, line: &str) -> Finished {
        let line = self.resolve(line);
        self.note(&line);
        let mut process = self.site.start_script(&line);
        process.running.0.stdin = None;
        let code = process.running.wait(2 * TIMEOUT);
        let (out, err) = (process.out(), process.err());
        Finished { code, out, err }
    }

    /// Runs a line that must exit with one of these codes, and returns its output.
    pub(super) fn expect(&self, line: &str, codes: &[i32]) -> Outcome<String> {
        let Finished { code, out, err } = self.run(line);
        match codes.contains(&code) {
            true => Ok(out),
            false => Err(format!(
                "step: `{line}` exits with {code}:\n{err}{out:.2000}"
            )),
        }
    }

    pub(super) fn must(&self, line: &str) -> Outcome<String> {
        self.expect(line, &[0])
    }

    pub(super) fn read(&self, file: &str) -> String {
        self.site.read(file)
    }

    /// Saves the id of a key in `NAME.id`, from which commands take it, because a replay has
    /// others.
    pub(super) fn id(&self, name: &str, key: &str) -> Outcome<String> {
        self.must(&format!("tidings id {key} >{name}.id"))?;
        Ok(self.read(&format!("{name}.id")).trim().to_owned())
    }
}
