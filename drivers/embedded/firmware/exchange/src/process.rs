//! Runs a child process, such as QEMU or a station, and collects its output line by line, so that
//! the firmware's test can wait for a certain line.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Instant;

use crate::{Result, TIMEOUT};

/// The process is killed on drop.
pub(crate) struct Process {
    name: String,
    child: Child,
    output: Receiver<String>,
    /// The lines read so far, from standard output and standard error.
    pub(crate) lines: Vec<String>,
}

impl Process {
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let name = command.get_program().display().to_string();
        let (reader, writer) = std::io::pipe()?;
        command
            .stdin(Stdio::piped())
            .stdout(writer.try_clone()?)
            .stderr(writer);
        let child = command
            .spawn()
            .map_err(|error| format!("cannot start {name}: {error}"))?;
        let (sender, output) = channel();
        let mut lines = BufReader::new(reader).lines().map_while(|line| line.ok());
        std::thread::spawn(move || lines.try_for_each(|line| sender.send(line)));
        Ok(Self {
            name,
            child,
            output,
            lines: Vec::new(),
        })
    }

    pub(crate) fn write_line(&mut self, line: &str) -> Result {
        let input = self.child.stdin.as_mut().ok_or("the input is closed")?;
        Ok(writeln!(input, "{line}")?)
    }

    /// The rest of each line that begins with `prefix`.
    pub(crate) fn after(&self, prefix: &str) -> impl Iterator<Item = &str> {
        self.lines
            .iter()
            .filter_map(move |line| line.strip_prefix(prefix))
    }

    /// Waits until `count` lines begin with `prefix`, and returns the rest of the last one.
    pub(crate) fn wait_for(&mut self, count: usize, prefix: &str) -> Result<String> {
        let start = Instant::now();
        loop {
            if let Some(rest) = self.after(prefix).nth(count - 1) {
                return Ok(rest.to_owned());
            }
            match self
                .output
                .recv_timeout(TIMEOUT.saturating_sub(start.elapsed()))
            {
                Ok(line) => self.lines.push(line),
                Err(_) => return self.fail(&format!("did not print {prefix:?} {count} times")),
            }
        }
    }

    /// Closes the input and waits for a successful exit.
    pub(crate) fn finish(&mut self) -> Result {
        self.child.stdin = None;
        loop {
            match self.output.recv_timeout(TIMEOUT) {
                Ok(line) => self.lines.push(line),
                Err(RecvTimeoutError::Disconnected) if self.child.wait()?.success() => {
                    return Ok(());
                }
                Err(_) => return self.fail("did not exit with 0"),
            }
        }
    }

    /// Kills the process and reads its remaining output.
    pub(crate) fn stop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
        self.lines.extend(&self.output);
    }

    pub(crate) fn fail<T>(&self, what: &str) -> Result<T> {
        eprintln!("{}", self.lines.join("\n"));
        Err(format!("{} {what}", self.name).into())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop();
    }
}
