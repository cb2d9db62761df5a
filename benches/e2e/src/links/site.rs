//! A server with two clients: a device behind a relay or a router, and a desk beside the server.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tidings_faults::party::comes_true;
use tidings_faults::pipeline::reserve_port;
use tidings_faults::relay::{Line, Relay, Traffic};
use tokio::net::TcpSocket;

use super::clock::Clock;
use super::network::{DEAD_HOST, Network, Place, SERVER};
use crate::Result;
use crate::process::{Process, run_in};
use crate::server::{wait_for_listener, wait_for_realm};

const GROUP: &str = "demo/acme";
/// The server's name in a network with name servers.
const NAME: &str = "server.test";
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

/// What lies between the device and the server.
enum Route<'a> {
    Relay { relay: Relay, _port: TcpSocket },
    Network(&'a Network),
}

pub(super) struct Site<'a> {
    product: Product<'a>,
    clock: Clock,
    server: Option<Process>,
    address: SocketAddr,
    route: Route<'a>,
    /// The host and the port that the device dials.
    dialled: (String, u16),
    device_flags: String,
    folder: TempDir,
}

impl<'a> Site<'a> {
    pub(super) fn start(product: Product<'a>, line: Line, clock: Clock) -> Result<Self> {
        let port = reserve_port();
        let address = port.local_addr()?;
        let relay = Relay::over(line, &[address]);
        let dialled = relay.addresses[0];
        Self::start_with(
            product,
            clock,
            [address, dialled],
            Route::Relay { relay, _port: port },
        )
    }

    pub(super) fn start_in(product: Product<'a>, network: &'a Network) -> Result<Self> {
        let address = SocketAddr::from((SERVER, 4433));
        Self::start_with(product, Clock::Real, [address; 2], Route::Network(network))
    }

    fn start_with(
        product: Product<'a>,
        clock: Clock,
        [address, dialled]: [SocketAddr; 2],
        route: Route<'a>,
    ) -> Result<Self> {
        let mut site = Self {
            product,
            clock,
            server: None,
            address,
            route,
            dialled: (address.ip().to_string(), address.port()),
            device_flags: String::new(),
            folder: TempDir::new()?,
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
        site.set_dialled(&dialled.ip().to_string(), dialled.port())?;
        Ok(site)
    }

    fn invite(&self, tidings: &Path) -> Result<()> {
        self.run(self.command(tidings, "invite team desk"))?;
        self.run(self.command(tidings, "invite team device"))
    }

    /// Edits the device's `node.toml`, if it has one.
    fn edit_device(&self, edit: impl FnOnce(String) -> String) -> Result<()> {
        let file = self.folder.path().join("device/node.toml");
        match self.product {
            Product::Tidings(_) => Ok(fs::write(&file, edit(fs::read_to_string(&file)?))?),
            Product::Mosquitto(_) => Ok(()),
        }
    }

    fn set_dialled(&mut self, host: &str, port: u16) -> Result<()> {
        let (old_host, old_port) = std::mem::replace(&mut self.dialled, (host.to_owned(), port));
        self.edit_device(|it| {
            it.replace(&format!("{old_host}:{old_port}"), &format!("{host}:{port}"))
        })
    }

    pub(super) fn use_outbox(&self) -> Result<()> {
        self.edit_device(|it| it + "outbox = \"outbox\"\n")
    }

    /// Lets the device dial the server by name. Of its two name servers, only the second runs.
    pub(super) fn use_name_servers(&mut self) -> Result<Process> {
        let servers = format!("nameserver {DEAD_HOST}\nnameserver {SERVER}\n");
        fs::write(self.folder.path().join("resolv.conf"), servers)?;
        self.set_dialled(NAME, self.address.port())?;
        let flags = "--no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/test/";
        self.spawn(self.command("dnsmasq", &format!("{flags} --host-record={NAME},{SERVER}")))
    }

    /// Puts a message into the device's outbox, and returns the command that sends it. Mosquitto's
    /// command has no outbox, so it gets the message itself.
    pub(super) fn store(&self, topic: &str, message: &str) -> Result<Command> {
        let mut publisher = self.publisher(Party::Device, topic, Some(message));
        let Product::Tidings(tidings) = self.product else {
            return Ok(publisher);
        };
        self.use_outbox()?;
        publisher.args(["--wait", "0s"]);
        self.run(publisher)?;
        Ok(self.command_of(
            Party::Device,
            tidings,
            "outbox send --config device/node.toml",
        ))
    }

    /// Starts another publisher that shares the device's outbox. Mosquitto has no such thing.
    pub(super) fn spawn_beside(&self, topic: &str) -> Result<Option<Process>> {
        let publisher = self.publisher(Party::Device, topic, None);
        let is_shared = matches!(self.product, Product::Tidings(_));
        is_shared.then(|| self.spawn(publisher)).transpose()
    }

    /// Each side trusts the other's own certificate, so the handshake carries no chain.
    fn configure_mosquitto(&self) -> Result<()> {
        for name in ["server", "client"] {
            let request = format!(
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 \
                 -subj /CN={name} -addext subjectAltName=IP:{},DNS:{NAME} \
                 -keyout {name}.key -out {name}.pem",
                self.address.ip()
            );
            self.run(self.command("openssl", &request))?;
        }
        // Under root, Mosquitto would change to a user who cannot read the folder.
        let config = format!(
            "user root\npersistence true\nset_tcp_nodelay true\nlistener {} {}\n\
             certfile server.pem\nkeyfile server.key\ncafile client.pem\n\
             require_certificate true\nuse_identity_as_username true\n",
            self.address.port(),
            self.address.ip()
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
                match self.route {
                    Route::Relay { .. } => wait_for_listener(self.address),
                    // This process cannot reach the namespace.
                    Route::Network(_) => match comes_true(|| self.log().contains(" running")) {
                        true => Ok(()),
                        false => self.fail("the server does not listen"),
                    },
                }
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
                self.command_of(party, tidings, &format!("pub {GROUP}/{topic} {flags}"))
            }
            Product::Mosquitto(_) => {
                let input = if message.is_some() { "" } else { "-l" };
                self.command_of(
                    party,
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
            Product::Tidings(tidings) => self.command_of(
                party,
                tidings,
                &format!("sub {GROUP}/** --from invited --last {flags}"),
            ),
            Product::Mosquitto(_) => {
                self.command_of(party, "mosquitto_sub", &format!("-t {GROUP}/# {flags}"))
            }
        }
    }

    fn client_flags(&self, party: Party) -> String {
        let direct = (self.address.ip().to_string(), self.address.port());
        let (name, (host, port), own) = match party {
            Party::Device => ("device", &self.dialled, &*self.device_flags),
            Party::Desk => ("desk", &direct, ""),
        };
        // The faults of a network are measured with the default settings.
        let wait = match self.route {
            Route::Relay { .. } => "--wait 5m",
            Route::Network(_) => "",
        };
        match self.product {
            Product::Tidings(_) => format!("--config {name}/node.toml {wait} {own}"),
            Product::Mosquitto(_) => format!(
                "-h {host} -p {port} -q 1 --nodelay --cafile server.pem --cert client.pem \
                 --key client.key {own}"
            ),
        }
    }

    /// A command on the server's host.
    fn command(&self, program: impl AsRef<Path>, line: &str) -> Command {
        self.command_of(Party::Desk, program, line)
    }

    fn command_of(&self, party: Party, program: impl AsRef<Path>, line: &str) -> Command {
        let program = program.as_ref();
        let mut command = match (&self.route, party) {
            (Route::Relay { .. }, _) => Command::new(program),
            (Route::Network(network), Party::Device) => network.command(Place::Device, program),
            (Route::Network(network), Party::Desk) => network.command(Place::Server, program),
        };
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
        Err(format!("{what}. the processes logged:\n{}", self.log()).into())
    }

    fn log(&self) -> String {
        let log = fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
        let lines = Vec::from_iter(log.lines());
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// Handles messages that have not arrived in time. For Mosquitto, that is a result.
    pub(super) fn give_up<T>(&self) -> Result<Option<T>> {
        match self.product {
            Product::Tidings(_) => self.fail("a message has not arrived"),
            Product::Mosquitto(_) => Ok(None),
        }
    }

    /// What the device's link has carried. Only a relay counts that.
    pub(super) fn traffic(&self) -> Traffic {
        match &self.route {
            Route::Relay { relay, .. } => relay.gates[0].traffic(),
            Route::Network(_) => unreachable!("no case in a network counts bytes"),
        }
    }
}
