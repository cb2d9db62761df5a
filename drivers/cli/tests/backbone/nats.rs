//! A NATS server on loopback.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use async_nats::jetstream::stream::Config;
use async_nats::jetstream::{self, Context};
use futures_util::TryStreamExt;
use tidings::RealmId;
use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use crate::common::skip::skip;
use crate::common::{Running, Station, folder, wait_until};

pub(crate) const LONG_RECORDS: &str = "tidings_default_records_long";

/// Finds a program, or reports that the test is skipped. Debian installs servers outside `PATH`.
pub(crate) fn program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    let found = folders
        .map(|folder| folder.join(name))
        .find(|file| file.is_file());
    if found.is_none() {
        skip(&format!("{name} is not installed"));
    }
    found
}

pub(crate) fn log_stream() -> String {
    format!("tidings_default_log_{}", RealmId::of_name("demo"))
}

/// A change for [`Nats::restart`].
pub(crate) fn shell(line: &str) -> impl FnOnce(&Path) {
    move |folder| {
        let status = Command::new("sh")
            .args(["-c", line])
            .current_dir(folder)
            .status();
        assert!(status.unwrap().success());
    }
}

fn edit_configuration(folder: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(folder.join("conf")).unwrap();
    fs::write(folder.join("conf"), text.replace(from, to)).unwrap();
}

pub(crate) struct Nats {
    process: Option<Running>,
    program: PathBuf,
    pub(crate) folder: PathBuf,
    /// Keeps the ports for clients and for routes from other tests, also while the server is down.
    port: TcpSocket,
    _cluster_port: Option<TcpSocket>,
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
            port: reserve_port(),
            _cluster_port: None,
        };
        fs::write(
            nats.folder.join("conf"),
            format!("host: 127.0.0.1\n{settings}\n"),
        )
        .unwrap();
        nats.restart(|_| ());
        Some(nats)
    }

    /// Starts three servers. Each has its index as its name.
    pub(crate) fn cluster() -> Option<Vec<Self>> {
        Self::cluster_with("")
    }

    /// Like `cluster`, with further lines of configuration.
    pub(crate) fn cluster_with(settings: &str) -> Option<Vec<Self>> {
        let ports = [(); 3].map(|()| reserve_port());
        let hosts = ports.each_ref().map(|port| port.local_addr().unwrap());
        let routes = hosts.map(|host| format!("nats://{host}"));
        let servers = ports.into_iter().enumerate().map(|(index, port)| {
            let cluster = format!("name: test, listen: '{}', routes: {routes:?}", hosts[index]);
            let own = format!("server_name: '{index}'\ncluster {{ {cluster} }}");
            let mut nats = Self::start(&format!("{own}\n{settings}"))?;
            nats._cluster_port = Some(port);
            Some(nats)
        });
        servers.collect()
    }

    /// Stops the server, lets `change` work in its folder, and starts it on the same port.
    pub(crate) fn restart(&mut self, change: impl FnOnce(&Path)) {
        self.stop();
        change(&self.folder);
        let log = self.folder.join("log");
        let mut command = Command::new(&self.program);
        command
            .args(["-c", "conf", "-p", &self.address().port().to_string()])
            .current_dir(&self.folder);
        command
            .stdout(Stdio::null())
            .stderr(fs::File::create(&log).unwrap());
        let process = self.process.insert(Running::start(&mut command));
        wait_until(|| {
            let text = fs::read_to_string(&log).unwrap();
            assert!(process.0.try_wait().unwrap().is_none(), "{text}");
            text.contains("Server is ready")
        });
    }

    /// Restarts the server with `from` replaced in its configuration.
    pub(crate) fn reconfigure(&mut self, from: &str, to: &str) {
        self.restart(|folder| edit_configuration(folder, from, to));
    }

    /// Like `reconfigure`, but the server keeps running.
    pub(crate) fn reload(&self, from: &str, to: &str) {
        edit_configuration(&self.folder, from, to);
        self.signal("-HUP");
        wait_until(|| self.log().contains("Reloaded server configuration"));
    }

    /// What the server has logged since its last start.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap()
    }

    /// The 9 of the version 2.9.10.
    pub(crate) fn minor_version(&self) -> u32 {
        let log = self.log();
        let (_, version) = log.split_once("Version:").unwrap();
        version.split('.').nth(1).unwrap().parse().unwrap()
    }

    pub(crate) fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.signal("-INT");
            process.0.wait().unwrap();
        }
    }

    pub(crate) fn signal(&self, signal: &str) {
        self.process.as_ref().unwrap().signal(signal);
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    pub(crate) fn url(&self) -> String {
        format!("nats://{}", self.address())
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.port.local_addr().unwrap()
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

    pub(crate) async fn config(&self, stream: &str) -> Config {
        let stream = self.jetstream().await.get_stream(stream).await;
        stream.unwrap().cached_info().config.clone()
    }

    pub(crate) async fn edit(&self, stream: &str, change: impl FnOnce(&mut Config)) {
        let mut config = self.config(stream).await;
        change(&mut config);
        self.jetstream().await.update_stream(config).await.unwrap();
    }

    /// Saves the wait until the consumers of killed stations expire.
    pub(crate) async fn delete_consumers(&self, stream: &str) {
        let stream = self.jetstream().await.get_stream(stream).await.unwrap();
        let names: Vec<_> = stream.consumer_names().try_collect().await.unwrap();
        for name in names {
            stream.delete_consumer(&name).await.ok();
        }
    }
}

impl Drop for Nats {
    fn drop(&mut self) {
        self.kill();
        fs::remove_dir_all(self.folder.join("store")).ok();
    }
}
