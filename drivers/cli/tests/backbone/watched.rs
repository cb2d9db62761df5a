//! A station whose log and HTTP endpoint a test can read.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::ops::Deref;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::common::{Running, Station, TIMEOUT, folder, tidings};

pub(crate) struct Watched {
    station: Station,
    log: PathBuf,
}

impl Watched {
    pub(crate) fn start(url: &str, flags: &[&str]) -> Self {
        Self::spawn(url, flags).ready()
    }

    pub(crate) fn spawn(url: &str, flags: &[&str]) -> Self {
        let log = folder("station").join("log");
        let file = File::create(&log).unwrap();
        let mut command = tidings(&["station", "--backbone", url, "--backbone-realm=demo"]);
        command.args(["--listen=tcp://127.0.0.1:0", "--metrics=127.0.0.1:0"]);
        command.args(flags).stdout(file.try_clone().unwrap());
        let station = Station::of(Running::start(command.stderr(file)), String::new());
        Self { station, log }
    }

    pub(crate) fn ready(mut self) -> Self {
        self.logs("date | ");
        self.station.address = self.logged_between("--station ", "\n");
        self
    }

    /// Sends SIGTERM, and returns the exit code.
    pub(crate) fn stop(mut self) -> i32 {
        self.station.process.signal("-TERM");
        self.station.process.wait(TIMEOUT)
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    fn logged_between(&self, start: &str, end: &str) -> String {
        let log = self.log();
        let (_, rest) = log.split_once(start).unwrap();
        rest.split_once(end).unwrap().0.into()
    }

    #[track_caller]
    pub(crate) fn logs(&self, part: &str) {
        self.wait_for(part, || self.log());
    }

    /// Waits until the response to `/healthz` contains `part`.
    #[track_caller]
    pub(crate) fn reports(&self, part: &str) {
        self.wait_for(part, || self.get("/healthz"));
    }

    /// Waits until the log and `/healthz` both name a problem.
    #[track_caller]
    pub(crate) fn complains(&self, part: &str) {
        self.reports(part);
        self.logs(part);
        assert!(!self.is_healthy());
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.get("/healthz").starts_with("HTTP/1.1 200")
    }

    pub(crate) fn counter(&self, name: &str) -> u64 {
        self.status()["counters"][name].as_u64().unwrap()
    }

    pub(crate) fn status(&self) -> serde_json::Value {
        let response = self.get("/status");
        let (_, body) = response.split_once("\r\n\r\n").unwrap();
        serde_json::from_str(body).unwrap()
    }

    pub(crate) fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(self.logged_between("http://", "/metrics")).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    #[track_caller]
    fn wait_for(&self, part: &str, text: impl Fn() -> String) {
        let deadline = Instant::now() + TIMEOUT;
        while !text().contains(part) {
            assert!(Instant::now() < deadline, "no {part:?} in {}", text());
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Deref for Watched {
    type Target = Station;

    fn deref(&self) -> &Station {
        &self.station
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("the log of a station:\n{}", self.log());
        }
    }
}
