//! Runs the client program that a conformance case tests, as a child process.
//!
//! The program reports what it receives as JSON lines on its standard output, which the case reads
//! here. A publisher may take the lines to publish from its standard input.

use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel, sync_channel};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::wait::{Checked, PAUSE};

/// A longer line is split, which makes it invalid.
const MAX_LINE: u64 = 64 * 1024;
/// The program blocks when this many of its lines are unread.
const MAX_UNREAD: usize = 256;

/// Dropping it kills the process.
pub(crate) struct Program {
    child: Child,
    input: Sender<String>,
    lines: Receiver<String>,
    killed: bool,
    has_printed_garbage: bool,
}

impl Program {
    pub(crate) fn start(program: &OsStr, words: &[OsString]) -> io::Result<Self> {
        let ((output, stdout), (log, stderr)) = (io::pipe()?, io::pipe()?);
        let mut command = Command::new(program);
        command.args(words);
        // Standard input stays open, because some programs stop at its end.
        command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr);
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let mut child = command.spawn()?;
        // A thread writes the lines, because the program need not read them.
        let (input, offered) = channel::<String>();
        if let Some(mut stdin) = child.stdin.take() {
            std::thread::spawn(move || {
                offered
                    .iter()
                    .try_for_each(|line| stdin.write_all(line.as_bytes()))
            });
        }
        let (sender, lines) = sync_channel(MAX_UNREAD);
        std::thread::spawn(move || read_lines(output).try_for_each(|line| sender.send(line)));
        std::thread::spawn(move || {
            read_lines(log).for_each(|line| tracing::info!(target: "tidings", "program: {line}"));
        });
        Ok(Self {
            child,
            input,
            lines,
            killed: false,
            has_printed_garbage: false,
        })
    }

    /// Returns the next line of standard output, if one is ready.
    pub(crate) fn poll_line(&mut self) -> Checked<Option<Value>> {
        match self.lines.try_recv() {
            Ok(line) => match serde_json::from_str(&line) {
                Ok(value) => Ok(Some(value)),
                Err(_) => {
                    self.has_printed_garbage = true;
                    Err(format!("the program printed a line that is not JSON: {line:.200}").into())
                }
            },
            Err(TryRecvError::Empty) => Ok(None),
            Err(TryRecvError::Disconnected) => self.check_running().map(|()| None),
        }
    }

    /// Writes a line to standard input. A program may have closed that.
    pub(crate) fn offer_line(&mut self, line: &str) {
        self.input.send(format!("{line}\n")).ok();
    }

    /// Whether the program has ended, or has printed a line that is not JSON.
    pub(crate) fn has_failed(&mut self) -> bool {
        self.has_printed_garbage || self.check_running().is_err()
    }

    pub(crate) fn has_exited_with_an_error(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(status)) if !status.success())
    }

    /// Whether the program exits with 0 in this time.
    pub(crate) fn succeeds_within(&mut self, time: Duration) -> bool {
        let start = Instant::now();
        while self.check_running().is_ok() && start.elapsed() < time {
            std::thread::sleep(PAUSE);
        }
        matches!(self.child.try_wait(), Ok(Some(status)) if status.success())
    }

    pub(crate) fn check_running(&mut self) -> Checked {
        match self.child.try_wait()? {
            Some(status) => Err(format!("the program ended ({status}). -v shows its log").into()),
            None => Ok(()),
        }
    }

    pub(crate) fn kill(&mut self) {
        // After the first call, another process may have the same id.
        if std::mem::replace(&mut self.killed, true) {
            return;
        }
        // A wrapper script must not leave its children behind.
        #[cfg(unix)]
        {
            use rustix::process::{Pid, Signal, kill_process_group};
            kill_process_group(Pid::from_child(&self.child), Signal::KILL).ok();
        }
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The lines that are not blank, without a byte order mark or line ending.
fn read_lines(stream: impl Read) -> impl Iterator<Item = String> {
    let mut reader = BufReader::new(tidings_text::Reader::new(stream));
    let lines = std::iter::from_fn(move || {
        let mut line = Vec::new();
        let length = reader
            .by_ref()
            .take(MAX_LINE)
            .read_until(b'\n', &mut line)
            .ok()?;
        let text = String::from_utf8_lossy(&line);
        (length > 0).then(|| text.trim().to_owned())
    });
    lines.filter(|line| !line.is_empty())
}
