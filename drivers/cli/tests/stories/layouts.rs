//! The layouts of a private realm, as the manual sets each of them up and repairs it.
//!
//! Promises and stories know a layout only through [`Layout`]. Its methods have no defaults, so a
//! new layout compiles only once it says how each step is done.

use std::fmt::Debug;
use std::ops::Range;

use super::Outcome;
use super::hosts::Hosts;

pub(super) trait Layout: Debug + Sync {
    /// The folders of the hosts. The first runs `up`.
    fn hosts(&self) -> &'static [&'static str];
    /// Whether NATS has the history, and the hosts share it.
    fn has_nats(&self) -> bool;
    /// Turns the stopped first host into this layout.
    fn grow(&self, hosts: &mut Hosts<'_>) -> Outcome;
    /// The command that starts a host. `flags` has the realm's settings.
    fn command(&self, host: usize, flags: &str) -> String;
    /// The hosts whose stations the members use.
    fn serving(&self) -> Range<usize>;
    /// The hosts whose backups have the history.
    fn keeping(&self) -> Range<usize>;
    /// Gives the stopped hosts what they need to start with the first one's new settings.
    fn spread_settings(&self, hosts: &mut Hosts<'_>) -> Outcome;
    /// Destroys the history that this host keeps. All that it stops stays stopped.
    fn lose(&self, hosts: &mut Hosts<'_>, host: usize) -> Outcome;
    /// Replaces this host and its history with a backup. All that it stops stays stopped.
    fn restore(&self, hosts: &mut Hosts<'_>, host: usize, backup: &str) -> Outcome;
}

/// `up` on one host (`up.md`).
#[derive(Debug)]
pub(super) struct Alone;

impl Layout for Alone {
    fn hosts(&self) -> &'static [&'static str] {
        &["team"]
    }

    fn has_nats(&self) -> bool {
        false
    }

    fn grow(&self, _: &mut Hosts<'_>) -> Outcome {
        Ok(())
    }

    fn command(&self, _: usize, flags: &str) -> String {
        format!("tidings up team --reload {flags}")
    }

    fn serving(&self) -> Range<usize> {
        0..1
    }

    fn keeping(&self) -> Range<usize> {
        0..1
    }

    fn spread_settings(&self, _: &mut Hosts<'_>) -> Outcome {
        Ok(())
    }

    fn lose(&self, hosts: &mut Hosts<'_>, host: usize) -> Outcome {
        hosts.remove_data(host)
    }

    fn restore(&self, hosts: &mut Hosts<'_>, host: usize, backup: &str) -> Outcome {
        hosts.replace_folder(host, backup)
    }
}

/// `up` behind an untrusted station (`up.md`), which this program runs on its `station.toml`.
#[derive(Debug)]
pub(super) struct Relay(pub(super) &'static str);

pub(super) const RELAY: Relay = Relay("tidings station --reload --config");
pub(super) const ON_TOKIO: Relay = Relay("hosted_relay tokio");
pub(super) const ON_MIO: Relay = Relay("hosted_relay mio");
pub(super) const ON_ENDPOINT: Relay = Relay("relay");

impl Layout for Relay {
    fn hosts(&self) -> &'static [&'static str] {
        &["team", "relay"]
    }

    fn has_nats(&self) -> bool {
        false
    }

    fn grow(&self, hosts: &mut Hosts<'_>) -> Outcome {
        let (shell, at) = (hosts.shell, hosts.socket(1));
        shell.must(&format!(
            "tidings invite team relay --station {at} --untrusted"
        ))?;
        shell.must("mkdir relay/data && mv team/data/*.sqlite* relay/data/")?;
        shell.id("relay", "relay/station.key").map(drop)
    }

    fn command(&self, host: usize, flags: &str) -> String {
        match host {
            0 => Alone.command(0, flags),
            _ => format!("{} relay/station.toml", self.0),
        }
    }

    fn serving(&self) -> Range<usize> {
        1..2
    }

    fn keeping(&self) -> Range<usize> {
        1..2
    }

    fn spread_settings(&self, hosts: &mut Hosts<'_>) -> Outcome {
        // The relay gets the settings with which `up` runs, and `up` is ready once it has a relay.
        hosts.start_all()?;
        hosts.shell.must("tidings invite team --renew relay")?;
        hosts.stop_all();
        Ok(())
    }

    fn lose(&self, hosts: &mut Hosts<'_>, host: usize) -> Outcome {
        hosts.remove_data(host)
    }

    fn restore(&self, hosts: &mut Hosts<'_>, host: usize, backup: &str) -> Outcome {
        hosts.replace_folder(host, backup)
    }
}

/// `up` and two further stations as peers (`mesh.md`).
#[derive(Debug)]
pub(super) struct Mesh;

impl Layout for Mesh {
    fn hosts(&self) -> &'static [&'static str] {
        &["team", "b", "c"]
    }

    fn has_nats(&self) -> bool {
        false
    }

    fn grow(&self, hosts: &mut Hosts<'_>) -> Outcome {
        let shell = hosts.shell;
        for name in &self.hosts()[1..] {
            shell.must(&format!(
                "mkdir {name} && tidings keygen {name}/station.key >{name}.id"
            ))?;
        }
        let peers = hosts.list(hosts.all());
        // The file may end with other tables.
        shell.must(&format!(
            "sed -i \"/^\\[station\\]/a mesh_name = 'demo'\\npeers = {peers}\" team/station.toml"
        ))?;
        self.spread_settings(hosts)
    }

    fn command(&self, host: usize, flags: &str) -> String {
        let name = self.hosts()[host];
        match host {
            0 => Alone.command(0, flags),
            _ => format!("tidings station --reload --config {name}/station.toml {flags}"),
        }
    }

    fn serving(&self) -> Range<usize> {
        0..3
    }

    fn keeping(&self) -> Range<usize> {
        0..3
    }

    fn spread_settings(&self, hosts: &mut Hosts<'_>) -> Outcome {
        for (host, name) in self.hosts().iter().enumerate().skip(1) {
            let listen = format!("s|^listen = .*|listen = 'tls://{}'|", hosts.socket(host));
            hosts.shell.must(&format!(
                "sed \"{listen}\" team/station.toml >{name}/station.toml"
            ))?;
        }
        Ok(())
    }

    fn lose(&self, hosts: &mut Hosts<'_>, host: usize) -> Outcome {
        hosts.remove_data(host)
    }

    fn restore(&self, hosts: &mut Hosts<'_>, host: usize, backup: &str) -> Outcome {
        hosts.replace_folder(host, backup)
    }
}

/// `up` on two hosts that share a NATS server (`hosts.md`).
#[derive(Debug)]
pub(super) struct Backbone;

impl Layout for Backbone {
    fn hosts(&self) -> &'static [&'static str] {
        &["team", "b"]
    }

    fn has_nats(&self) -> bool {
        true
    }

    fn grow(&self, hosts: &mut Hosts<'_>) -> Outcome {
        let (shell, at) = (hosts.shell, hosts.socket(1));
        hosts.start_nats()?;
        shell.must(&format!("tidings data upload team {}", hosts.backbone()))?;
        hosts.start(0)?;
        shell.must(&format!(
            "tidings invite team b --station {at} --host 127.0.0.1"
        ))?;
        shell.id("b", "b/station.key").map(drop)
    }

    fn command(&self, host: usize, flags: &str) -> String {
        format!("tidings up {} --reload {flags}", self.hosts()[host])
    }

    fn serving(&self) -> Range<usize> {
        0..2
    }

    fn keeping(&self) -> Range<usize> {
        0..2
    }

    fn spread_settings(&self, _: &mut Hosts<'_>) -> Outcome {
        Ok(())
    }

    fn lose(&self, hosts: &mut Hosts<'_>, _: usize) -> Outcome {
        hosts.stop_all();
        hosts.empty_nats()
    }

    fn restore(&self, hosts: &mut Hosts<'_>, host: usize, backup: &str) -> Outcome {
        self.lose(hosts, host)?;
        hosts.replace_folder(host, backup)?;
        let (name, backbone) = (self.hosts()[host], hosts.backbone());
        (hosts.shell).must(&format!("tidings data upload {name} {backbone}"))?;
        Ok(())
    }
}
