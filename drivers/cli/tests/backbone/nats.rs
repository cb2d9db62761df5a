//! A NATS server on loopback.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use async_nats::jetstream::{self, Context};

use crate::common::{Running, Station, folder, wait_until};
use crate::nodes::realm;

/// Finds a program, or reports that the test is skipped. Debian installs servers outside `PATH`.
pub(crate) fn program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    let found = folders
        .map(|folder| folder.join(name))
        .find(|file| file.is_file());
    if found.is_none() {
        assert_ne!(
            std::env::var("TIDINGS_NATS").as_deref(),
            Ok("required"),
            "install {name}"
        );
        // The test harness would hide the output of `eprintln!`.
        let message = format!("skipped: {name} is not installed\n");
        std::io::stderr().write_all(message.as_bytes()).unwrap();
    }
    found
}

pub(crate) fn log_stream() -> String {
    format!("tidings_default_log_{}", realm())
}

pub(crate) struct Nats {
    process: Option<Running>,
    program: PathBuf,
    pub(crate) folder: PathBuf,
    port: String,
}

impl Nats {
    /// Starts a server with JetStream and further lines of configuration.
    pub(crate) fn start(settings: &str) -> Option<Self> {
        Self::start_plain(&format!("jetstream {{ store_dir: store }}\n{settings}"))
    }

    pub(crate) fn start_plain(settings: &str) -> Option<Self> {
        let mut nats = Self {
            process: None,
            program: program("nats-server")?,
            folder: folder("nats"),
            port: "-1".into(),
        };
        fs::write(
            nats.folder.join("conf"),
            format!("host: 127.0.0.1\n{settings}\n"),
        )
        .unwrap();
        nats.restart(|_| ());
        Some(nats)
    }

    /// Stops the server, lets `change` work in its folder, and starts it on the same port.
    pub(crate) fn restart(&mut self, change: impl FnOnce(&Path)) {
        if let Some(mut process) = self.process.take() {
            process.signal("-INT");
            process.0.wait().unwrap();
        }
        change(&self.folder);
        let log = self.folder.join("log");
        let mut command = Command::new(&self.program);
        command
            .args(["-c", "conf", "-p", &self.port])
            .current_dir(&self.folder);
        command
            .stdout(Stdio::null())
            .stderr(fs::File::create(&log).unwrap());
        let process = self.process.insert(Running::start(&mut command));
        let mut text = String::new();
        wait_until(|| {
            text = fs::read_to_string(&log).unwrap();
            assert!(process.0.try_wait().unwrap().is_none(), "{text}");
            text.contains("Server is ready")
        });
        let (_, rest) = text.split_once("client connections on 127.0.0.1:").unwrap();
        self.port = rest.lines().next().unwrap().into();
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    pub(crate) fn url(&self) -> String {
        format!("nats://127.0.0.1:{}", self.port)
    }

    pub(crate) fn station(&self, flags: &[&str]) -> Station {
        Station::start(
            &[
                &["--backbone", &self.url(), "--backbone-realm", "demo"],
                flags,
            ]
            .concat(),
        )
    }

    pub(crate) async fn jetstream(&self) -> Context {
        jetstream::new(async_nats::connect(self.url()).await.unwrap())
    }
}

impl Drop for Nats {
    fn drop(&mut self) {
        self.kill();
        fs::remove_dir_all(self.folder.join("store")).ok();
    }
}
