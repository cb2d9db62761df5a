//! A station and a working folder, and processes that run in them.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use crate::common::skip::skip;
use crate::common::{Running, Station, TIMEOUT, folder, shifted_clock, tidings, wait_until};

/// `text` as UTF-16 with a byte order mark.
pub(crate) fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(order)
        .collect()
}

/// `text` with a byte order mark and CRLF.
pub(crate) fn windows(text: &str) -> String {
    format!("\u{feff}{}", text.replace('\n', "\r\n"))
}

/// Whether `command` works here. Namespaces and tracing are not available everywhere.
pub(crate) fn is_available(command: &str) -> bool {
    let works = Command::new("sh")
        .args(["-c", command])
        .output()
        .unwrap()
        .status
        .success();
    if !works {
        skip(&format!("`{command}` fails here"));
    }
    works
}

pub(crate) struct Site {
    pub(crate) station: Station,
    pub(crate) folder: PathBuf,
    /// Applies to every process.
    pub(crate) environment: Vec<(&'static str, String)>,
    port: TcpSocket,
}

impl Site {
    pub(crate) fn new() -> Self {
        Self {
            station: Station::start(&[]),
            folder: folder("site"),
            environment: Vec::new(),
            port: reserve_port(),
        }
    }

    /// A site whose processes share a clock that the test can shift. `None` without libfaketime.
    pub(crate) fn shifted() -> Option<Self> {
        let mut site = Self::new();
        site.environment = shifted_clock::environment(&site.folder)?.0;
        site.environment.push(("FAKETIME_NO_CACHE", "1".into()));
        Some(site)
    }

    pub(crate) fn shift(&self, offset: &str) {
        shifted_clock::set(&self.folder.join("clock"), offset);
    }

    /// Writes a file that only its owner can read.
    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.folder.join(name), content).unwrap();
        self.chmod(name, 0o600);
    }

    pub(crate) fn chmod(&self, name: &str, mode: u32) {
        fs::set_permissions(self.folder.join(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.join(name)).unwrap()
    }

    /// A port that no other test can take, even while nothing listens on it.
    pub(crate) fn port(&self) -> u16 {
        self.port.local_addr().unwrap().port()
    }

    /// Starts `tidings` with the words of `line`. The word `AT` names this site's station, and
    /// `:PORT` its [port](Self::port). A server that restarts needs that in place of port 0.
    pub(crate) fn start(&self, line: &str) -> Process {
        self.start_with(line, |command| command)
    }

    pub(crate) fn start_with(
        &self,
        line: &str,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Process {
        let at = self.at();
        let line = line.replace(":PORT", &format!(":{}", self.port()));
        let words = line
            .split_whitespace()
            .map(|word| if word == "AT" { &at } else { word });
        self.spawn(tidings(&words.collect::<Vec<_>>()), adjust)
    }

    /// Starts a shell command in which `$T` is the binary and `$AT` names the station.
    pub(crate) fn shell(&self, line: &str) -> Process {
        self.start_script(&format!("exec {line}"))
    }

    /// Like [`shell`](Self::shell) for several commands. Signals reach only the shell.
    pub(crate) fn start_script(&self, script: &str) -> Process {
        let mut command = Command::new("sh");
        command
            .args(["-c", script])
            .env("T", env!("CARGO_BIN_EXE_tidings"))
            .env("AT", self.at());
        self.spawn(command, |command| command)
    }

    fn at(&self) -> String {
        format!("--station={}", self.station.address)
    }

    fn spawn(
        &self,
        mut command: Command,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Process {
        let logs = folder("process");
        let log = |name| File::create(logs.join(name)).unwrap();
        command.current_dir(&self.folder).env("HOME", &self.folder);
        command.envs(self.environment.iter().cloned());
        command
            .stdin(Stdio::piped())
            .stdout(log("out"))
            .stderr(log("err"));
        Process {
            running: Running::start(adjust(&mut command)),
            logs,
        }
    }

    /// Subscribes to `demo/**` and waits until the station has accepted.
    pub(crate) fn sub(&self, flags: &str) -> Process {
        self.sub_with(flags, |command| command)
    }

    pub(crate) fn sub_with(
        &self,
        flags: &str,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Process {
        self.start_with(&format!("sub demo/** --from open AT {flags}"), adjust)
            .awaits("carried by")
    }

    /// Starts publishing `input` to `demo/a`.
    pub(crate) fn publish(&self, flags: &str, input: impl AsRef<[u8]>) -> Process {
        self.start(&format!("pub demo/a AT {flags}")).feed(input)
    }

    /// Adds the age that a new folder `team` needs to the `flags` of `up`, unless they have one.
    pub(crate) fn with_age(&self, flags: &str) -> String {
        let operator = fs::read_to_string(self.folder.join("team/operator.toml"));
        match operator.is_ok_and(|text| text.contains("://")) || flags.contains("--keep ") {
            true => flags.to_owned(),
            false => format!("--keep 7d {flags}"),
        }
    }

    /// Creates a key and returns its node id.
    pub(crate) fn keygen(&self, name: &str) -> String {
        self.start(&format!("keygen {name}"))
            .exits(0)
            .out()
            .trim()
            .to_owned()
    }
}

/// A process whose standard output and error go to files, unless the test redirects them.
pub(crate) struct Process {
    pub(crate) running: Running,
    logs: PathBuf,
}

impl Process {
    pub(crate) fn bytes(&self) -> Vec<u8> {
        fs::read(self.logs.join("out")).unwrap()
    }

    pub(crate) fn out(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    pub(crate) fn err(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.logs.join("err")).unwrap()).into_owned()
    }

    /// Writes to standard input and leaves it open.
    pub(crate) fn feed(mut self, input: impl AsRef<[u8]>) -> Self {
        // A process that refuses its input stops reading.
        self.running
            .0
            .stdin
            .as_mut()
            .unwrap()
            .write_all(input.as_ref())
            .ok();
        self
    }

    /// Waits until `part` appears on standard output or standard error.
    #[track_caller]
    pub(crate) fn awaits(mut self, part: &str) -> Self {
        wait_until(|| {
            let exited = self.running.0.try_wait().unwrap().is_some();
            let found = self.err().contains(part) || self.out().contains(part);
            assert!(found || !exited, "no {part:?} in {}", self.err());
            found
        });
        self
    }

    /// Asserts that standard error contains `part`.
    #[track_caller]
    pub(crate) fn logged(self, part: &str) -> Self {
        assert!(self.err().contains(part), "no {part:?} in {}", self.err());
        self
    }

    /// Closes standard input and asserts the exit code.
    #[track_caller]
    pub(crate) fn exits(mut self, code: i32) -> Self {
        self.running.0.stdin = None;
        assert_eq!(
            self.running.wait(TIMEOUT),
            code,
            "{}{:.3000}",
            self.err(),
            self.out()
        );
        self
    }

    /// Sends a signal while standard input is still open, and asserts the exit code.
    #[track_caller]
    pub(crate) fn stops(mut self, signal: &str, code: i32) -> Self {
        self.running.signal(signal);
        self.running.wait(TIMEOUT);
        self.exits(code)
    }
}
