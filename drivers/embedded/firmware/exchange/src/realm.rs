//! The private realm that the firmware images with an `Endpoint` join.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use tidings::NodeId;
use tidings::crypto::SecretKey;
use tidings::internal::invitation::Invitation;

use crate::Result;
use crate::device::check_memory;
use crate::process::Process;

const DEVICE_SEED: [u8; 32] = [1; 32];

/// Invites the device, and stores the parts of its invitation. None of them is a key of the group.
pub(crate) fn provision(realm: &Realm) -> Result<TempDir> {
    let id = SecretKey::from_seed(DEVICE_SEED).node_id();
    let mut invite = realm.command(&format!("invite realm valve --id {id} --json"), &[])?;
    let invitation = Invitation::parse(&format!("{{{}", invite.wait_for(1, "{")?))?;
    let address = invitation.stations[0].trim_start_matches("tls://");
    let (station, _) = address.split_once('@').ok_or("the address has no id")?;

    let files = TempDir::new()?;
    let store = |name: &str, bytes: &[u8]| fs::write(files.path().join(name), bytes);
    store("key", &DEVICE_SEED)?;
    store("epoch", &[0; 8])?;
    store("station", NodeId::from_hex(station)?.as_bytes())?;
    store("trust", invitation.trust[0].1.as_bytes())?;
    store("grant", &invitation.grants.concat())?;
    Ok(files)
}

/// Cuts the device's power, and checks its log.
pub(crate) fn stop(mut device: Process, measured_stack: usize) -> Result {
    device.stop();
    check_memory(&device, measured_stack)?;
    let mut faults = device.after("loss ").chain(device.after("panic "));
    match faults.next() {
        Some(fault) => Err(format!("the firmware reported {fault}").into()),
        None => Ok(()),
    }
}

/// A folder with `tidings up`.
pub(crate) struct Realm {
    up: Option<Process>,
    tidings: std::path::PathBuf,
    folder: TempDir,
    pub(crate) port: String,
    /// How far the clocks of its processes are set back.
    days_ago: u32,
}

impl Realm {
    pub(crate) fn new(tidings: &str) -> Result<Self> {
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        Ok(Self {
            up: None,
            tidings: fs::canonicalize(tidings)?,
            folder: TempDir::new()?,
            port: port.to_string(),
            days_ago: 0,
        })
    }

    pub(crate) fn restart(&mut self, days_ago: u32) -> Result {
        (self.up, self.days_ago) = (None, days_ago);
        let listen = format!("tls://127.0.0.1:{}", self.port);
        let up = self.start(&format!(
            "up realm --group demo/acme --keep 7d --listen {listen}"
        ))?;
        self.up.insert(up).wait_for(1, "distributor is ready")?;
        Ok(())
    }

    /// Everything that the realm keeps of a topic, and any notices, as the member `desk` reads it.
    pub(crate) fn history(&self, topic: &str) -> Result<Vec<Value>> {
        let flags = "--config desk/node.toml --from invited --since start --until-now --json";
        let sub = self.command(&format!("sub {topic} {flags}"), &[])?;
        let items = sub.lines.iter().map(|line| serde_json::from_str(line));
        Ok(items.flatten().collect())
    }

    /// Runs a command to its successful end.
    pub(crate) fn command(&self, arguments: &str, input: &[String]) -> Result<Process> {
        let mut process = self.start(arguments)?;
        input.iter().try_for_each(|line| process.write_line(line))?;
        process.finish()?;
        Ok(process)
    }

    fn start(&self, arguments: &str) -> Result<Process> {
        let mut command = Command::new(&self.tidings);
        command.args(arguments.split(' ')).current_dir(&self.folder);
        if self.days_ago > 0 {
            let arch = std::env::consts::ARCH;
            let library = format!("/usr/lib/{arch}-linux-gnu/faketime/libfaketimeMT.so.1");
            if !fs::exists(&library)? {
                return Err("libfaketime is missing: apt-get install faketime".into());
            }
            command
                .env("LD_PRELOAD", library)
                .env("FAKETIME", format!("-{}d", self.days_ago))
                .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        Process::start(&mut command)
    }
}
