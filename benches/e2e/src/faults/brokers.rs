//! The command lines of Mosquitto and JetStream, each set up to lose as little as it can.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use crate::Result;
use crate::load::System;
use tidings_faults::commands::{Commands, Targets};

/// What a subscriber logs when the server has accepted it.
pub(super) const SUBSCRIBED: &str = "subscribed";

pub(super) struct Broker {
    is_mosquitto: bool,
    server: PathBuf,
    /// This program, which is also both clients.
    client: PathBuf,
}

impl Broker {
    pub(super) fn new(system: System, server: PathBuf) -> Result<Self> {
        Ok(Self {
            is_mosquitto: system == System::Mosquitto,
            server,
            client: env::current_exe()?,
        })
    }

    fn client(&self, servers: &Targets) -> Command {
        let system = if self.is_mosquitto {
            "mosquitto"
        } else {
            "jetstream-file"
        };
        let mut command = Command::new(&self.client);
        command.args(["lines", system, &servers[0].1.to_string()]);
        command
    }
}

impl Commands for Broker {
    fn ready(&self) -> [&'static str; 2] {
        let server = if self.is_mosquitto {
            " running"
        } else {
            "Server is ready"
        };
        [server, SUBSCRIBED]
    }

    fn server(&self, folder: &Path, (_, at): (usize, SocketAddr), _: &Targets) -> Command {
        let config = if self.is_mosquitto {
            // Under root, Mosquitto would change to a user who cannot write to the folder.
            format!(
                "listener {} {}\nallow_anonymous true\nuser root\nmax_queued_messages 0\n\
                 max_inflight_messages 1000\npersistence true\nautosave_interval 1\n",
                at.port(),
                at.ip(),
            )
        } else {
            format!("listen: {at}\njetstream {{ store_dir: {folder:?} }}\n")
        };
        fs::write(folder.join("config"), config).expect("the folder is writable");
        let mut command = Command::new(&self.server);
        command.current_dir(folder).args(["-c", "config"]);
        command
    }

    fn publisher(&self, _: &Path, servers: &Targets, rate: Option<u32>) -> Command {
        let mut command = self.client(servers);
        command.arg("--publish");
        command.args(rate.map(|rate| format!("--rate={rate}")));
        command
    }

    fn subscriber(&self, _: &Path, servers: &Targets) -> Command {
        self.client(servers)
    }
}
