//! Running the real binary.
#![allow(dead_code, reason = "the test `namespaces` uses only a part")]

pub(crate) mod failing_disk;
mod folders;
pub(crate) mod raw_publisher;
pub(crate) mod shifted_clock;
#[path = "../../../../core/tests/common/skip.rs"]
pub(crate) mod skip;
pub(crate) mod usage;

use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant, UNIX_EPOCH};

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

pub(crate) use self::folders::folder;

/// The timeout for an expected event, generous enough for a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);

#[track_caller]
pub(crate) fn wait_until(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The command, ready for arguments.
pub(crate) fn tidings(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    command.args(args).stdin(Stdio::null());
    command
}

/// Sleeps past midnight UTC if a test that begins now could last until then. Quotas end there.
pub(crate) fn avoid_midnight() {
    const DAY: u64 = 24 * 3600;
    let left = DAY - UNIX_EPOCH.elapsed().unwrap().as_secs() % DAY;
    if left <= 180 {
        std::thread::sleep(Duration::from_secs(left + 1));
    }
}

/// The path of an example of any crate. `cargo test --workspace` builds them all.
pub(crate) fn example(name: &str) -> PathBuf {
    let command = PathBuf::from(env!("CARGO_BIN_EXE_tidings"));
    let example = command.with_file_name("examples").join(name);
    assert!(
        example.exists(),
        "run cargo build --profile test --workspace --examples"
    );
    example
}

/// Runs to the end.
pub(crate) fn run(args: &[&str]) -> Output {
    tidings(args).output().unwrap()
}

pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// Asserts exit code 2, no standard output, and one line on standard error that contains `part`.
pub(crate) fn refused(args: &[&str], part: &str) {
    let output = run(args);
    let log = stderr(&output);
    assert_eq!(output.status.code(), Some(2), "{args:?}: {log}");
    assert_eq!(stdout(&output), "", "{args:?}");
    assert_eq!(log.lines().count(), 1, "{args:?}: {log}");
    assert!(log.contains(part), "{args:?}: {log}");
}

/// The number in the environment variable `name`, or `default`.
pub(crate) fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

/// A child process that is killed when dropped.
pub(crate) struct Running(pub(crate) Child);

impl Running {
    pub(crate) fn start(command: &mut Command) -> Self {
        Self(command.spawn().unwrap())
    }

    /// Sends it a signal, such as `-STOP`.
    #[cfg(unix)]
    pub(crate) fn signal(&self, signal: &str) {
        let id = self.0.id().to_string();
        let sent = Command::new("kill").args([signal, &id]).status();
        assert!(sent.unwrap().success(), "{signal}");
        // Threads keep running for a moment after `kill` returns.
        if signal == "-STOP"
            && let Ok(threads) = std::fs::read_dir(format!("/proc/{id}/task"))
        {
            for thread in threads.flatten() {
                let stat = || std::fs::read_to_string(thread.path().join("stat"));
                wait_until(|| stat().map_or(true, |stat| stat.contains(") T ")));
            }
        }
    }

    /// Waits for the exit and returns its code.
    pub(crate) fn wait(&mut self, within: Duration) -> i32 {
        let deadline = Instant::now() + within;
        loop {
            if let Some(status) = self.0.try_wait().unwrap() {
                return status.code().unwrap();
            }
            assert!(Instant::now() < deadline, "still running after {within:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// A station on a free port.
pub(crate) struct Station {
    pub(crate) process: Running,
    pub(crate) address: String,
    _port: Option<TcpSocket>,
}

impl Station {
    pub(crate) fn of(process: Running, address: String) -> Self {
        Self {
            process,
            address,
            _port: None,
        }
    }

    /// Its port stays reserved after the process has ended, so a successor can listen on it.
    pub(crate) fn start(args: &[&str]) -> Self {
        let port = reserve_port();
        let listen = format!("tcp://{}", port.local_addr().unwrap());
        Self {
            _port: Some(port),
            ..Self::start_at(&listen, args)
        }
    }

    pub(crate) fn start_at(listen: &str, args: &[&str]) -> Self {
        Self::start_with(&[&["--listen", listen], args].concat())
    }

    /// Starts a station with exactly these arguments.
    pub(crate) fn start_with(args: &[&str]) -> Self {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut command = tidings(&["station"]);
        command
            .args(args)
            .stdout(Stdio::piped())
            .stderr(log.reopen().unwrap());
        let mut process = Running::start(&mut command);
        let mut lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
        let address = lines.find_map(|line| {
            line.unwrap()
                .split_once("sub ")
                .and_then(|(_, line)| Some(line.split_once("--station ")?.1.to_owned()))
        });
        let Some(address) = address else {
            panic!("the station has ended: {:?}", std::fs::read_to_string(log));
        };
        Self::of(process, address)
    }
}

/// A subscriber whose standard output goes to `out` and whose standard error is gathered here.
pub(crate) struct Subscriber {
    pub(crate) process: Running,
    stderr: BufReader<std::process::ChildStderr>,
}

impl Subscriber {
    /// Starts it and waits until `carriers` stations carry it.
    pub(crate) fn start(args: &[&str], out: Stdio, carriers: usize) -> Self {
        let mut command = tidings(args);
        command.stdout(out).stderr(Stdio::piped());
        let mut process = Running::start(&mut command);
        let mut stderr = BufReader::new(process.0.stderr.take().unwrap());
        let wanted = format!("carried by {carriers} of");
        let (mut line, mut log) = (String::new(), String::new());
        while !line.starts_with(&wanted) {
            line.clear();
            assert!(
                stderr.read_line(&mut line).unwrap() > 0,
                "it ended before {wanted}"
            );
            log.push_str(&line);
        }
        // The filter and sources are logged before any status line.
        let hears = log.lines().any(|line| {
            line.strip_prefix("hears ")
                .is_some_and(|line| line.contains(" from "))
        });
        assert!(hears, "{log}");
        Self { process, stderr }
    }

    /// Returns the exit code and the rest of standard error.
    pub(crate) fn end(mut self, within: Duration) -> (i32, String) {
        let code = self.process.wait(within);
        let mut log = String::new();
        self.stderr.read_to_string(&mut log).unwrap();
        (code, log)
    }
}

/// A subscriber whose standard output goes to a file.
pub(crate) struct Reader {
    pub(crate) subscriber: Subscriber,
    out: PathBuf,
}

impl Reader {
    /// Starts it and waits until `carriers` stations carry it.
    pub(crate) fn start(args: &[&str], carriers: usize) -> Self {
        let out = folder("reader").join("out");
        let file = std::fs::File::create(&out).unwrap();
        let subscriber = Subscriber::start(args, file.into(), carriers);
        Self { subscriber, out }
    }

    pub(crate) fn out(&self) -> String {
        std::fs::read_to_string(&self.out).unwrap()
    }

    /// Asserts the exit code, and returns the output and the rest of standard error.
    #[track_caller]
    pub(crate) fn exits(self, expected: i32) -> (String, String) {
        let (code, log) = self.subscriber.end(TIMEOUT);
        assert_eq!(code, expected, "{log}");
        (std::fs::read_to_string(self.out).unwrap(), log)
    }
}

/// Publishes lines to `demo/lines`. Returns the exit code and standard error.
pub(crate) fn publish(station: &Station, more: &[&str], lines: &str) -> (i32, String) {
    publish_with(&[&["--station", &station.address], more].concat(), lines)
}

/// Like [`publish`], with exactly these flags.
pub(crate) fn publish_with(args: &[&str], lines: &str) -> (i32, String) {
    publish_to("demo/lines", args, lines.as_bytes())
}

/// Publishes `input` to `topic`. Returns the exit code and standard error.
pub(crate) fn publish_to(topic: &str, args: &[&str], input: &[u8]) -> (i32, String) {
    let mut command = tidings(&[&["pub", topic], args].concat());
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut process = Running::start(&mut command);
    let mut stdin = process.0.stdin.take().unwrap();
    let input = input.to_owned();
    let writer = std::thread::spawn(move || {
        // A publisher that fails stops reading.
        std::io::Write::write_all(&mut stdin, &input).ok();
    });
    let mut log = String::new();
    let mut stderr = process.0.stderr.take().unwrap();
    stderr.read_to_string(&mut log).unwrap();
    writer.join().unwrap();
    (process.wait(Duration::from_secs(60)), log)
}

/// The numbers `from` to `to`, a line each.
pub(crate) fn numbers(from: u64, to: u64) -> String {
    (from..to).fold(String::new(), |text, n| text + &format!("{n}\n"))
}
