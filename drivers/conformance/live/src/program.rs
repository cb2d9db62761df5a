//! The program under test: its process and the JSON lines that it prints.

use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

use serde_json::Value;

use crate::wait::Checked;

/// A longer line is split, which makes it invalid.
const MAX_LINE: u64 = 64 * 1024;
/// The program blocks when this many of its lines are unread.
const MAX_UNREAD: usize = 256;

/// Dropping it kills the process.
pub(crate) struct Program {
    child: Child,
    lines: Receiver<String>,
    killed: bool,
}

impl Program {
    pub(crate) fn start(
        program: &OsStr,
        words: &[OsString],
        station: SocketAddr,
    ) -> io::Result<Self> {
        let ((output, stdout), (log, stderr)) = (io::pipe()?, io::pipe()?);
        let mut command = Command::new(program);
        command.args(words.iter().map(|word| fill_in(word, station)));
        // Standard input stays open, because some programs stop at its end.
        command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr);
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let child = command.spawn()?;
        let (sender, lines) = sync_channel(MAX_UNREAD);
        std::thread::spawn(move || read_lines(output).try_for_each(|line| sender.send(line)));
        std::thread::spawn(move || {
            read_lines(log).for_each(|line| tracing::info!(target: "tidings", "program: {line}"));
        });
        Ok(Self {
            child,
            lines,
            killed: false,
        })
    }

    /// Returns the next line of standard output, if one is ready.
    pub(crate) fn poll_line(&mut self) -> Checked<Option<Value>> {
        match self.lines.try_recv() {
            Ok(line) => match serde_json::from_str(&line) {
                Ok(value) => Ok(Some(value)),
                Err(_) => {
                    Err(format!("the program printed a line that is not JSON: {line:.200}").into())
                }
            },
            Err(TryRecvError::Empty) => Ok(None),
            Err(TryRecvError::Disconnected) => self.check_running().map(|()| None),
        }
    }

    /// Writes a short line to standard input. A program may have closed that.
    pub(crate) fn offer_line(&mut self, line: &str) {
        if let Some(input) = &mut self.child.stdin {
            input.write_all(format!("{line}\n").as_bytes()).ok();
        }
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

fn fill_in(word: &OsStr, station: SocketAddr) -> OsString {
    let Some(text) = word.to_str() else {
        return word.to_owned();
    };
    text.replace("{address}", "tcp://{host}:{port}")
        .replace("{host}", &station.ip().to_string())
        .replace("{port}", &station.port().to_string())
        .into()
}

/// The lines that are not blank, without a byte order mark or line ending.
fn read_lines(stream: impl Read) -> impl Iterator<Item = String> {
    let mut reader = BufReader::new(stream);
    let lines = std::iter::from_fn(move || {
        let mut line = Vec::new();
        let length = reader
            .by_ref()
            .take(MAX_LINE)
            .read_until(b'\n', &mut line)
            .ok()?;
        let text = String::from_utf8_lossy(&line);
        (length > 0).then(|| text.trim_start_matches('\u{feff}').trim().to_owned())
    });
    lines.filter(|line| !line.is_empty())
}
