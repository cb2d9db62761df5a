//! Starts fresh servers on loopback for each run.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, thread};

use tempfile::TempDir;

use crate::Result;
use crate::client::{GROUP, REALM};
use crate::job::CERTIFICATE;
use crate::load::System;
use crate::process::{Process, STARTUP, folder_bytes, run_in};
use crate::realm;

/// One build of the `tidings` command, and of this program for the clients.
pub(crate) struct Programs {
    pub(crate) tidings: PathBuf,
    pub(crate) clients: PathBuf,
}

impl Programs {
    pub(crate) fn new(tidings: &Path, clients: &Path) -> Self {
        // Some runs change the working directory. A bare name is looked up in the path.
        let [tidings, clients] =
            [tidings, clients].map(|file| fs::canonicalize(file).unwrap_or_else(|_| file.into()));
        Self { tidings, clients }
    }
}

/// Fails if the system needs a server that is missing.
pub(crate) fn check_installed(system: System) -> Result<()> {
    broker(system).map(drop)
}

/// Finds the third-party server of a system, if it has one.
pub(crate) fn broker(system: System) -> Result<Option<PathBuf>> {
    let name = match system {
        System::Mosquitto => "mosquitto",
        _ if system.has_nats() => "nats-server",
        _ => return Ok(None),
    };
    let path = env::var_os("PATH").unwrap_or_default();
    // Debian installs both servers outside the path of ordinary users.
    let folders = env::split_paths(&path).chain(["/usr/sbin".into()]);
    let found = folders
        .map(|folder| folder.join(name))
        .find(|file| file.is_file());
    let missing = || {
        format!(
            "{name} is missing. run apt-get install {name}, or select other systems with --only"
        )
    };
    Ok(Some(found.ok_or_else(missing)?))
}

/// The servers of one run.
pub(crate) struct Servers {
    /// Where clients connect. A space separates the addresses of several stations.
    pub(crate) address: String,
    processes: Vec<Process>,
    folder: TempDir,
}

impl Servers {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self {
            address: String::new(),
            processes: Vec::new(),
            folder: TempDir::new()?,
        })
    }

    /// Returns once the servers accept connections.
    pub(crate) fn start(&mut self, system: System, programs: &Programs) -> Result<()> {
        if let Some(program) = broker(system)? {
            self.address = self.start_broker(system, program)?;
        }
        if system == System::Private {
            self.start_realm(programs)?;
        } else if system.has_station() {
            self.address = self.start_station(system, programs)?;
        }
        Ok(())
    }

    /// Starts one more station, which is no peer of the others.
    pub(crate) fn add_station(&mut self, system: System, programs: &Programs) -> Result<()> {
        let address = self.start_station(system, programs)?;
        self.address = format!("{} {address}", self.address);
        Ok(())
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn ids(&self) -> Vec<u32> {
        self.processes.iter().map(Process::id).collect()
    }

    /// Lets the servers end in order.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.processes.drain(..).try_for_each(Process::stop)
    }

    /// The size of the servers' files.
    pub(crate) fn disk_bytes(&self) -> Result<u64> {
        folder_bytes(self.folder.path())
    }

    /// What the servers have written to standard error.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    fn start_broker(&mut self, system: System, program: PathBuf) -> Result<String> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        if system.has_certificate() {
            let request = format!(
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench \
                 -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE \
                 -keyout server.key -out {CERTIFICATE}"
            );
            run_in(
                self.folder(),
                Command::new("openssl").args(request.split(' ')),
            )?;
        }
        let file = self.folder.path().join("config");
        fs::write(&file, self.broker_config(system, address))?;
        self.spawn(Command::new(program).arg("-c").arg(file))?;
        wait_for_listener(address)?;
        Ok(address.to_string())
    }

    /// The queue limits are lifted, because both servers would drop messages at full speed.
    fn broker_config(&self, system: System, address: SocketAddr) -> String {
        let (ip, port, store) = (address.ip(), address.port(), self.folder.path());
        match system {
            System::Mosquitto => format!(
                "listener {port} {ip}\nallow_anonymous true\nset_tcp_nodelay true\n\
                 max_queued_messages 0\nmax_inflight_messages 1000\nconnection_messages false\n"
            ),
            System::Nats => format!("listen: {address}\nmax_pending: 1GB\n"),
            System::JetstreamTls | System::JetstreamSynced => {
                let (certificate, key) = (store.join(CERTIFICATE), store.join("server.key"));
                let sync = match system {
                    System::JetstreamSynced => ", sync_interval: always",
                    _ => "",
                };
                format!(
                    "listen: {address}\njetstream {{ store_dir: {store:?}{sync} }}\n\
                     tls {{ cert_file: {certificate:?}, key_file: {key:?} }}\n"
                )
            }
            _ => format!("listen: {address}\njetstream {{ store_dir: {store:?} }}\n"),
        }
    }

    fn start_station(&mut self, system: System, programs: &Programs) -> Result<String> {
        let scheme = if system == System::Tls { "tls" } else { "tcp" };
        let mut command = Command::new(&programs.tidings);
        command.args(["station", "--listen", &format!("{scheme}://127.0.0.1:0")]);
        if system == System::Kept {
            command.args(["--keep", &format!("{REALM}=1d"), "--data"]);
            command.arg(self.folder.path().join("data"));
        }
        if system == System::Backbone {
            command.args(["--backbone", &format!("nats://{}", self.address)]);
            command.args(["--backbone-realm", REALM, "--backbone-batch-signatures"]);
        }
        let station = self.spawn(&mut command)?;
        while let Some(line) = station.line(STARTUP)? {
            if let Some((_, address)) = line.split_once("--station ") {
                return Ok(address.to_owned());
            }
        }
        Err("the station printed no address".into())
    }

    fn start_realm(&mut self, programs: &Programs) -> Result<()> {
        let mut command = Command::new(&programs.tidings);
        command.args([
            "up",
            realm::FOLDER,
            "--group",
            GROUP,
            "--keep=7d",
            "--listen",
            "tls://127.0.0.1:0",
        ]);
        let up = self.spawn(command.current_dir(self.folder.path()))?;
        wait_for_realm(up)
    }

    fn spawn(&mut self, command: &mut Command) -> Result<&Process> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.folder.path().join("log"))?;
        Ok(self
            .processes
            .push_mut(Process::start(command.stderr(log))?))
    }
}

pub(crate) fn wait_for_listener(address: SocketAddr) -> Result<()> {
    let started = Instant::now();
    while let Err(error) = TcpStream::connect(address) {
        if started.elapsed() > STARTUP {
            return Err(format!("the server does not listen: {error}").into());
        }
        thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

pub(crate) fn wait_for_realm(up: &Process) -> Result<()> {
    while let Some(line) = up.line(STARTUP)? {
        if line.ends_with("is ready") {
            return Ok(());
        }
    }
    Err("the realm did not become ready".into())
}
