//! Tells the fault tests how to start the server, the publisher and the subscriber of a pub/sub
//! system.
//!
//! The trait `Commands` supplies those command lines, so that the same faults can be played against
//! any broker. `Tidings` implements it for the `tidings` command.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The addresses of some servers, each with its index.
pub type Targets = [(usize, SocketAddr)];

/// One system's server and clients. Each keeps its files in `folder`.
pub trait Commands {
    /// What the server and the subscriber log when they are ready.
    fn ready(&self) -> [&'static str; 2];

    fn server(&self, folder: &Path, own: (usize, SocketAddr), peers: &Targets) -> Command;

    /// Publishes the lines of its input, and ends when the server has them all.
    fn publisher(&self, folder: &Path, servers: &Targets, rate: Option<u32>) -> Command;

    /// Whether the publisher keeps to its rate. Otherwise its input does.
    fn has_rate(&self) -> bool {
        true
    }

    /// Prints each line as it is, or as the field `payload` of a JSON object.
    /// Continues its previous run.
    fn subscriber(&self, folder: &Path, servers: &Targets) -> Command;
}

/// The `tidings` command, and further flags for each subcommand.
#[derive(Clone)]
pub struct Tidings {
    program: PathBuf,
    pub station: String,
    pub publisher: String,
    pub subscriber: String,
    pub environment: Vec<(&'static str, String)>,
}

impl Tidings {
    /// `program` must be an absolute path.
    pub fn new(program: impl Into<PathBuf>, station: &str) -> Self {
        Self {
            program: program.into(),
            station: station.to_owned(),
            publisher: "--wait 5m".to_owned(),
            subscriber: "--wait 5m".to_owned(),
            environment: Vec::new(),
        }
    }

    /// The command with the words of `line` as its arguments.
    pub fn command(&self, folder: &Path, line: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.current_dir(folder).args(line.split_whitespace());
        command.envs(self.environment.iter().cloned());
        command
    }

    /// Repeats `flag` with the address of each station.
    pub fn each(&self, folder: &Path, flag: &str, stations: &Targets) -> String {
        let flags = stations.iter().map(|(index, address)| {
            let line = format!("id {}", self.key(folder, *index));
            let id = self.command(folder, &line).output().unwrap().stdout;
            let id = String::from_utf8(id).unwrap();
            format!("{flag} tcp://{}@{address}", id.trim())
        });
        flags.collect::<Vec<_>>().join(" ")
    }

    /// Names the key file of a station, and creates it if necessary.
    pub fn key(&self, folder: &Path, index: usize) -> String {
        let name = format!("key{index}");
        if !folder.join(&name).exists() {
            let created = self.command(folder, &format!("keygen {name}")).output();
            assert!(created.unwrap().status.success());
        }
        name
    }
}

impl Commands for Tidings {
    fn ready(&self) -> [&'static str; 2] {
        ["listening on", "carried by "]
    }

    fn server(&self, folder: &Path, (index, at): (usize, SocketAddr), peers: &Targets) -> Command {
        let (key, peers) = (self.key(folder, index), self.each(folder, "--peer", peers));
        let own = format!("--listen tcp://{at} --key {key} --data data{index}");
        self.command(folder, &format!("station {own} {peers} {}", self.station))
    }

    fn publisher(&self, folder: &Path, servers: &Targets, rate: Option<u32>) -> Command {
        let at = self.each(folder, "--station", servers);
        let mut command = self.command(folder, &format!("pub demo/lines {at} {}", self.publisher));
        command.args(rate.map(|rate| format!("--rate={rate}")));
        command
    }

    fn subscriber(&self, folder: &Path, servers: &Targets) -> Command {
        let at = self.each(folder, "--station", servers);
        let sub = "sub demo/lines --from open --json --resume positions";
        self.command(folder, &format!("{sub} {at} {}", self.subscriber))
    }
}
