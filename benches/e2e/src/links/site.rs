//! A server with two clients: a device behind the relay, and a desk beside the server.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tidings_faults::pipeline::reserve_port;
use tidings_faults::relay::{Line, Relay, Traffic};
use tokio::net::TcpSocket;

use super::clock::Clock;
use crate::Result;
use crate::process::{Process, run_in};
use crate::server::{wait_for_listener, wait_for_realm};

const GROUP: &str = "demo/acme";
/// How long a message may take.
const PATIENCE: Duration = Duration::from_secs(180);

/// A system, with the program of its server.
#[derive(Clone, Copy)]
pub(super) enum Product<'a> {
    /// A sealed realm of `up`, over TLS.
    Tidings(&'a Path),
    /// MQTT 3.1.1 at QoS 1, over TLS with client certificates.
    Mosquitto(&'a Path),
}

#[derive(Clone, Copy)]
pub(super) enum Party {
    Device,
    Desk,
}

pub(super) struct Site<'a> {
    product: Product<'a>,
    clock: Clock,
    server: Option<Process>,
    address: SocketAddr,
    relay: Relay,
    device_flags: String,
    folder: TempDir,
    _port: TcpSocket,
}

impl<'a> Site<'a> {
    pub(super) fn start(product: Product<'a>, line: Line, clock: Clock) -> Result<Self> {
        let port = reserve_port();
        let address = port.local_addr()?;
        let mut site = Self {
            product,
            clock,
            server: None,
            address,
            relay: Relay::over(line, &[address]),
            device_flags: String::new(),
            folder: TempDir::new()?,
            _port: port,
        };
        match product {
            Product::Tidings(tidings) => {
                site.start_server()?;
                site.invite(tidings)?;
            }
            Product::Mosquitto(_) => {
                site.configure_mosquitto()?;
                site.start_server()?;
            }
        }
        Ok(site)
    }

    fn invite(&self, tidings: &Path) -> Result<()> {
        self.run(self.command(tidings, "invite team desk"))?;
        self.run(self.command(tidings, "invite team device"))?;
        let file = self.folder.path().join("device/node.toml");
        let [direct, relayed] = [self.address, self.relay.addresses[0]].map(|at| at.to_string());
        Ok(fs::write(
            &file,
            fs::read_to_string(&file)?.replace(&direct, &relayed),
        )?)
    }

    /// Each side trusts the other's own certificate, so the handshake carries no chain.
    fn configure_mosquitto(&self) -> Result<()> {
        for name in ["server", "client"] {
            let request = format!(
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 \
                 -subj /CN={name} -addext subjectAltName=IP:127.0.0.1 \
                 -keyout {name}.key -out {name}.pem"
            );
            self.run(self.command("openssl", &request))?;
        }
        // Under root, Mosquitto would change to a user who cannot read the folder.
        let config = format!(
            "user root\npersistence true\nset_tcp_nodelay true\nlistener {} 127.0.0.1\n\
             certfile server.pem\nkeyfile server.key\ncafile client.pem\n\
             require_certificate true\nuse_identity_as_username true\n",
            self.address.port()
        );
        Ok(fs::write(self.folder.path().join("config"), config)?)
    }

    /// Restarts the server with this clock, which later clients get too.
    pub(super) fn restart(&mut self, clock: Clock) -> Result<()> {
        self.server.take().map_or(Ok(()), Process::stop)?;
        self.clock = clock;
        self.start_server()
    }

    fn start_server(&mut self) -> Result<()> {
        match self.product {
            Product::Tidings(tidings) => {
                let at = self.address;
                let line = format!("up team --group {GROUP} --keep demo=60d --listen tls://{at}");
                let up = self.spawn(self.command(tidings, &line))?;
                wait_for_realm(self.server.insert(up))
            }
            Product::Mosquitto(mosquitto) => {
                self.server = Some(self.spawn(self.command(mosquitto, "-c config"))?);
                wait_for_listener(self.address)
            }
        }
    }

    /// Sets the keepalive interval on the device alone.
    pub(super) fn set_probe(&mut self, interval: Duration) {
        let flag = match self.product {
            Product::Tidings(_) => "--probe",
            Product::Mosquitto(_) => "-k",
        };
        self.device_flags = format!("{flag} {}", interval.as_secs());
    }

    /// Publishes `message`, or else each line of its input. The server keeps the last value.
    pub(super) fn publisher(&self, party: Party, topic: &str, message: Option<&str>) -> Command {
        let flags = self.client_flags(party);
        let mut command = match self.product {
            Product::Tidings(tidings) => {
                self.command(tidings, &format!("pub {GROUP}/{topic} {flags}"))
            }
            Product::Mosquitto(_) => {
                let input = if message.is_some() { "" } else { "-l" };
                self.command(
                    "mosquitto_pub",
                    &format!("-t {GROUP}/{topic} -r {input} {flags}"),
                )
            }
        };
        command.args(message.into_iter().flat_map(|text| ["-m", text]));
        command
    }

    /// Prints the last value of each topic, and then every new message.
    pub(super) fn subscriber(&self, party: Party) -> Command {
        let flags = self.client_flags(party);
        match self.product {
            Product::Tidings(tidings) => self.command(
                tidings,
                &format!("sub {GROUP}/** --from invited --last {flags}"),
            ),
            Product::Mosquitto(_) => {
                self.command("mosquitto_sub", &format!("-t {GROUP}/# {flags}"))
            }
        }
    }

    fn client_flags(&self, party: Party) -> String {
        let (name, address, own) = match party {
            Party::Device => ("device", self.relay.addresses[0], &*self.device_flags),
            Party::Desk => ("desk", self.address, ""),
        };
        match self.product {
            Product::Tidings(_) => format!("--config {name}/node.toml --wait 5m {own}"),
            Product::Mosquitto(_) => format!(
                "-h 127.0.0.1 -p {} -q 1 --nodelay --cafile server.pem --cert client.pem \
                 --key client.key {own}",
                address.port()
            ),
        }
    }

    fn command(&self, program: impl AsRef<Path>, line: &str) -> Command {
        let mut command = Command::new(program.as_ref());
        command
            .current_dir(&self.folder)
            .args(line.split_whitespace());
        command
    }

    pub(super) fn run(&self, mut command: Command) -> Result<()> {
        self.clock.apply(&mut command)?;
        run_in(self.folder.path(), &mut command)
    }

    pub(super) fn spawn(&self, mut command: Command) -> Result<Process> {
        let log = self.folder.path().join("log");
        command.stderr(File::options().create(true).append(true).open(log)?);
        self.clock.apply(&mut command)?;
        Process::start(&mut command)
    }

    /// Fails unless the subscriber's next lines are these, in any order.
    pub(super) fn expect(&self, subscriber: &Process, mut lines: Vec<String>) -> Result<()> {
        while !lines.is_empty() {
            let Ok(Some(line)) = subscriber.line(PATIENCE) else {
                return self.fail("a message has not arrived");
            };
            match lines.iter().position(|expected| *expected == line) {
                Some(index) => lines.swap_remove(index),
                None => return self.fail("an unexpected message has arrived"),
            };
        }
        Ok(())
    }

    /// Returns an error that quotes the end of the log that all processes share.
    pub(super) fn fail<T>(&self, what: &str) -> Result<T> {
        let log = fs::read_to_string(self.folder.path().join("log"))?;
        let lines = Vec::from_iter(log.lines());
        let log = lines[lines.len().saturating_sub(40)..].join("\n");
        Err(format!("{what}. the processes logged:\n{log}").into())
    }

    /// What the device's link has carried.
    pub(super) fn traffic(&self) -> Traffic {
        self.relay.gates[0].traffic()
    }
}
