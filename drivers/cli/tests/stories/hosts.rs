//! The hosts of a story: how each layout is set up, and how a host starts and stops.

use std::net::SocketAddr;

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use super::Outcome;
use super::draw::Layout;
use super::shell::Shell;
use crate::daily_use::site::Process;

/// The age of the realm when a story begins.
pub(super) const FIRST_DAYS: u64 = 365;

pub(super) struct Hosts<'a> {
    shell: &'a Shell,
    pub(super) layout: Layout,
    running: [Option<Process>; 3],
    nats: Option<Process>,
    /// One for each host, and the last for NATS.
    ports: [TcpSocket; 4],
}

impl<'a> Hosts<'a> {
    /// Starts the one host with which every story begins.
    pub(super) fn new(shell: &'a Shell) -> Outcome<Self> {
        let mut hosts = Self {
            shell,
            layout: Layout::OneHost,
            running: Default::default(),
            nats: None,
            ports: std::array::from_fn(|_| reserve_port()),
        };
        let flags = format!(
            "--group demo/acme --keep demo={FIRST_DAYS}d --listen tls://{}",
            hosts.socket(0)
        );
        let first = shell.start("team", &format!("tidings up team {flags}"), "is ready")?;
        hosts.running[0] = Some(first);
        shell.id("team", "team/station.key")?;
        Ok(hosts)
    }

    pub(super) fn name(&self, host: usize) -> Option<&'static str> {
        self.layout.hosts().get(host).copied()
    }

    pub(super) fn all(&self) -> std::ops::Range<usize> {
        0..self.layout.hosts().len()
    }

    /// The hosts whose stations the members use.
    pub(super) fn serving(&self) -> std::ops::Range<usize> {
        usize::from(self.layout == Layout::Relay)..self.all().end
    }

    pub(super) fn is_running(&self, host: usize) -> bool {
        self.running[host].is_some()
    }

    pub(super) fn socket(&self, host: usize) -> SocketAddr {
        self.ports[host].local_addr().unwrap()
    }

    /// The address of a host's station, for a shell.
    pub(super) fn address(&self, host: usize, socket: SocketAddr) -> String {
        format!("tls://$(cat {}.id)@{socket}", self.layout.hosts()[host])
    }

    /// The addresses of these hosts as a list of TOML, for a string in double quotes.
    fn list(&self, hosts: std::ops::Range<usize>) -> String {
        let quoted = hosts.map(|host| format!("'{}'", self.address(host, self.socket(host))));
        format!("[{}]", Vec::from_iter(quoted).join(", "))
    }

    pub(super) fn backbone(&self) -> String {
        format!("--backbone nats://{}", self.socket(3))
    }

    pub(super) fn start(&mut self, host: usize) -> Outcome {
        let Some(name) = self.name(host).filter(|_| !self.is_running(host)) else {
            return Ok(());
        };
        let (line, ready) = match host == 0 || self.layout == Layout::JetStream {
            true => (format!("tidings up {name}"), "is ready"),
            false => (
                format!("tidings station --config {name}/station.toml"),
                "listening on",
            ),
        };
        self.running[host] = Some(self.shell.start(name, &line, ready)?);
        Ok(())
    }

    /// Restarts the first host with this age.
    pub(super) fn keep(&mut self, age: &str) -> Outcome {
        self.stop(0);
        let line = format!("tidings up team --keep demo={age}");
        self.running[0] = Some(self.shell.start("team", &line, "is ready")?);
        Ok(())
    }

    /// Leaves the folder `trial`, whose realm has the same name, other keys and a short age.
    pub(super) fn run_trial(&self) -> Outcome {
        let flags = format!("--keep demo=20s --listen tls://{}", self.socket(2));
        let line = format!("tidings up trial --group demo/acme {flags}");
        (self.shell).stop("trial", self.shell.start("trial", &line, "is ready")?);
        Ok(())
    }

    pub(super) fn start_all(&mut self) -> Outcome {
        self.all().try_for_each(|host| self.start(host))
    }

    /// Starts the hosts without which members get no keys.
    pub(super) fn start_needed(&mut self) -> Outcome {
        (0..=self.serving().start)
            .rev()
            .try_for_each(|host| self.start(host))
    }

    pub(super) fn stop(&mut self, host: usize) {
        if let Some((name, process)) = self.name(host).zip(self.running[host].take()) {
            self.shell.stop(name, process);
        }
    }

    pub(super) fn stop_all(&mut self) {
        self.all().for_each(|host| self.stop(host));
    }

    pub(super) fn start_nats(&mut self) -> Outcome {
        let port = self.socket(3).port();
        let line =
            format!("nats-server --jetstream --store_dir nats --addr 127.0.0.1 --port {port}");
        self.nats = Some(self.shell.start("nats", &line, "Server is ready")?);
        Ok(())
    }

    pub(super) fn stop_nats(&mut self) {
        if let Some(nats) = self.nats.take() {
            self.shell.stop("nats", nats);
        }
    }

    /// Turns the one host into a layout, and gives these members its stations.
    pub(super) fn grow(&mut self, layout: Layout, members: &[String]) -> Outcome {
        self.stop(0);
        self.layout = layout;
        match layout {
            Layout::OneHost => {}
            Layout::Relay => self.add_relay()?,
            Layout::Mesh => self.add_peers()?,
            Layout::JetStream => self.move_to_jetstream()?,
        }
        self.start_all()?;
        members.iter().try_for_each(|name| self.introduce(name))
    }

    /// Writes the stations into a member's `node.toml`.
    pub(super) fn introduce(&self, member: &str) -> Outcome {
        let stations = self.list(self.serving());
        let line = format!("sed -i \"s|^stations = .*|stations = {stations}|\" {member}/node.toml");
        self.shell.must(&line).map(drop)
    }

    fn add_relay(&self) -> Outcome {
        let (shell, at) = (self.shell, self.socket(1));
        shell.must(&format!(
            "tidings invite team relay --station {at} --untrusted"
        ))?;
        shell.must("mkdir relay/data && mv team/data/*.sqlite* relay/data/")?;
        shell.id("relay", "relay/station.key").map(drop)
    }

    fn add_peers(&self) -> Outcome {
        let shell = self.shell;
        for name in ["b", "c"] {
            shell.must(&format!(
                "mkdir {name} && tidings keygen {name}/station.key >{name}.id"
            ))?;
        }
        let peers = self.list(self.all());
        shell.must(&format!(
            "printf '%s\\n' \"mesh_name = 'demo'\" \"peers = {peers}\" >>team/station.toml"
        ))?;
        for (name, host) in [("b", 1), ("c", 2)] {
            let listen = format!("s|^listen = .*|listen = 'tls://{}'|", self.socket(host));
            shell.must(&format!(
                "sed \"{listen}\" team/station.toml >{name}/station.toml"
            ))?;
        }
        Ok(())
    }

    fn move_to_jetstream(&mut self) -> Outcome {
        let (shell, at) = (self.shell, self.socket(1));
        self.start_nats()?;
        shell.must(&format!("tidings data upload team {}", self.backbone()))?;
        self.start(0)?;
        shell.must(&format!(
            "tidings invite team b --station {at} --host 127.0.0.1"
        ))?;
        shell.id("b", "b/station.key").map(drop)
    }

    /// The end of each running host's log.
    pub(super) fn logs(&self) -> String {
        let log = |host: usize| {
            let text = self.running[host].as_ref()?.err();
            let lines = Vec::from_iter(text.lines());
            let last = lines[lines.len().saturating_sub(12)..].join("\n");
            Some(format!("\nthe log of {}:\n{last}", self.name(host)?))
        };
        self.all().filter_map(log).collect()
    }
}
