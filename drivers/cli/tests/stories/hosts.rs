//! The hosts of a story: how a host starts and stops, in any layout.

use std::net::SocketAddr;

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use super::Outcome;
use super::layouts::{Alone, Layout};
use super::shell::Shell;
use crate::daily_use::site::Process;

/// The age of the realm when a story begins.
pub(super) const FIRST_DAYS: u64 = 365;

pub(super) struct Hosts<'a> {
    pub(super) shell: &'a Shell,
    pub(super) layout: &'static dyn Layout,
    /// The realm's settings, as flags that `up` and `station` both take.
    pub(super) flags: String,
    running: [Option<Process>; 3],
    nats: Option<Process>,
    /// One for each host, and the last for NATS.
    ports: [TcpSocket; 4],
}

impl<'a> Hosts<'a> {
    /// Starts the one host with which every story begins.
    pub(super) fn new(shell: &'a Shell, flags: &str) -> Outcome<Self> {
        let mut hosts = Self {
            shell,
            layout: &Alone,
            flags: flags.to_owned(),
            running: Default::default(),
            nats: None,
            ports: std::array::from_fn(|_| reserve_port()),
        };
        let mut line = Alone.command(0, flags);
        line += &format!(" --group demo/acme --listen tls://{}", hosts.socket(0));
        if !flags.contains("--keep ") {
            line += &format!(" --keep demo={FIRST_DAYS}d");
        }
        let first = shell.start("team", &line, "is ready")?;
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
        self.layout.serving()
    }

    /// Whether the members' stations have `/healthz`, which a station in a program lacks.
    pub(super) fn has_monitor(&self) -> bool {
        let command = self.layout.command(self.serving().start, "");
        command.starts_with("tidings ")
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
    pub(super) fn list(&self, hosts: std::ops::Range<usize>) -> String {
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
        let line = self.layout.command(host, &self.flags);
        let ready = match line.starts_with("tidings up") {
            true => "is ready",
            false => "listening on",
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
        self.start_needed()?;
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

    /// Ends a host as a crash does.
    pub(super) fn kill(&mut self, host: usize) {
        (self.shell).note(format!("kill -KILL ${}", self.layout.hosts()[host]));
        self.running[host] = None;
    }

    /// The process of a running host, for its output and for signals.
    pub(super) fn process(&self, host: usize) -> &Process {
        self.running[host].as_ref().expect("the host runs")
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

    /// Replaces the NATS server with one that has no streams.
    pub(super) fn empty_nats(&mut self) -> Outcome {
        self.stop_nats();
        self.shell.must("rm -r nats")?;
        self.start_nats()
    }

    /// Stops a host, and removes its logs and records.
    pub(super) fn remove_data(&mut self, host: usize) -> Outcome {
        self.stop(host);
        let name = self.layout.hosts()[host];
        self.shell.must(&format!("rm -r {name}/data")).map(drop)
    }

    /// Stops a host, and puts a copy of this folder in the place of its own.
    pub(super) fn replace_folder(&mut self, host: usize, folder: &str) -> Outcome {
        self.stop(host);
        let name = self.layout.hosts()[host];
        let line = format!("rm -r {name} && cp -a {folder} {name}");
        self.shell.must(&line).map(drop)
    }

    /// Backs up a host into a new folder. On a backbone, that includes the streams.
    pub(super) fn back_up(&self, host: usize, folder: &str) -> Outcome {
        let line = format!("tidings data backup {} {folder}", self.layout.hosts()[host]);
        self.shell.must(&line).map(drop)
    }

    /// Turns the one host into a layout, and gives these members its stations.
    pub(super) fn grow(&mut self, layout: &'static dyn Layout, members: &[String]) -> Outcome {
        if layout.hosts() == self.layout.hosts() {
            return Ok(());
        }
        self.stop(0);
        self.layout = layout;
        layout.grow(self)?;
        self.start_all()?;
        members.iter().try_for_each(|name| self.introduce(name))
    }

    /// Invites the members that the one host of the beginning has.
    pub(super) fn invite_all(&self, members: &[String]) -> Outcome {
        let names = members.join(" ");
        let line = format!("printf '%s\\n' {names} >names && tidings invite team --names names");
        self.shell.must(&line).map(drop)
    }

    /// Invites a member into the running layout, with these further flags.
    pub(super) fn invite(&self, name: &str, flags: &str) -> Outcome {
        let host = match self.serving().contains(&0) {
            true => "--host 127.0.0.1",
            false => "",
        };
        (self.shell).must(&format!("tidings invite team {name} {host} {flags}"))?;
        self.introduce(name)
    }

    /// Writes the stations into a member's `node.toml`.
    pub(super) fn introduce(&self, member: &str) -> Outcome {
        let stations = self.list(self.serving());
        let line = format!("sed -i \"s|^stations = .*|stations = {stations}|\" {member}/node.toml");
        self.shell.must(&line).map(drop)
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
