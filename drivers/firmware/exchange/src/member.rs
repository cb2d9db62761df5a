//! Tests that the firmware with a full `Endpoint` works as a member of a private realm, within its
//! memory and across a power cut. The device joins a realm of `tidings up`, and answers *orders*,
//! which are sealed (encrypted) test messages.
//!
//! The orders are chosen to need the most memory. Some are days old, so the device fetches whole
//! ranges of past keys. Others come as a backlog, and from more runs of the publisher than the
//! device's saved read position holds.

use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::time::Instant;

use serde_json::Value;
use tempfile::TempDir;
use tidings::NodeId;
use tidings::crypto::SecretKey;
use tidings_json::Invitation;

use crate::device::{boot, check_memory};
use crate::process::Process;
use crate::{Result, TIMEOUT};

const STACK_BUDGET: usize = 96 * 1024;
const DEVICE_SEED: [u8; 32] = [1; 32];

pub(crate) fn run(tidings: &str, image: &str) -> Result {
    let mut realm = Realm::new(tidings)?;
    realm.restart(6)?;
    realm.command("invite realm desk", &[])?;
    let files = provision(&realm)?;
    for days_ago in [3, 0] {
        realm.order(20)?;
        realm.restart(days_ago)?;
    }

    let (mut device, _) = boot(image, files.path(), &realm.port)?;
    realm.wait_for(&mut device)?;
    println!("member: pulled its keys, and read the sealed history");
    for _ in 0..40 {
        realm.order(1)?;
    }
    realm.wait_for(&mut device)?;
    stop(device)?;

    realm.order(300)?;
    let (mut device, _) = boot(image, files.path(), &realm.port)?;
    realm.wait_for(&mut device)?;
    println!("member: resumed after a power cut");
    realm.restart(0)?;
    realm.order(5)?;
    realm.wait_for(&mut device)?;
    println!("member: resumed after a restart of the station");
    stop(device)?;
    if fs::read(files.path().join("epoch"))? == [0; 8] {
        return Err("the firmware did not store its epoch".into());
    }
    realm.check_answers()
}

/// Invites the device, and stores the parts of its invitation. None of them is a key of the group.
fn provision(realm: &Realm) -> Result<TempDir> {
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
fn stop(mut device: Process) -> Result {
    device.stop();
    check_memory(&device, STACK_BUDGET)?;
    let mut faults = device.after("loss ").chain(device.after("panic "));
    match faults.next() {
        Some(fault) => Err(format!("the firmware reported {fault}").into()),
        None => Ok(()),
    }
}

/// A folder with `tidings up`, and the member `desk`, which gives the orders.
struct Realm {
    up: Option<Process>,
    tidings: std::path::PathBuf,
    folder: TempDir,
    port: String,
    /// How far the clocks of its processes are set back.
    days_ago: u32,
    /// The orders so far, whose payloads count from 1.
    orders: usize,
}

impl Realm {
    fn new(tidings: &str) -> Result<Self> {
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        Ok(Self {
            up: None,
            tidings: fs::canonicalize(tidings)?,
            folder: TempDir::new()?,
            port: port.to_string(),
            days_ago: 0,
            orders: 0,
        })
    }

    fn restart(&mut self, days_ago: u32) -> Result {
        (self.up, self.days_ago) = (None, days_ago);
        let listen = format!("tls://127.0.0.1:{}", self.port);
        let up = self.start(&format!("up realm --group demo/acme --listen {listen}"))?;
        self.up.insert(up).wait_for(1, "distributor is ready")?;
        Ok(())
    }

    /// Publishes the next orders in one run.
    fn order(&mut self, count: usize) -> Result {
        let lines = Vec::from_iter((1..=count).map(|n| (self.orders + n).to_string()));
        self.command("pub demo/acme/orders --config desk/node.toml", &lines)?;
        self.orders += count;
        Ok(())
    }

    /// Waits until the device has stored its position behind the last order. The emulator can
    /// need minutes for a backlog, so the wait lasts while the position advances.
    fn wait_for(&self, device: &mut Process) -> Result {
        let wanted = format!("\"{}\"", self.orders);
        let (mut saves, mut latest, mut advanced_at) = (0, String::new(), Instant::now());
        while latest != wanted {
            saves += 1;
            let order = device.wait_for(saves, "stored after ")?;
            if order != latest {
                (latest, advanced_at) = (order, Instant::now());
            } else if advanced_at.elapsed() > TIMEOUT {
                return device.fail(&format!("stopped after the order {latest}"));
            }
        }
        Ok(())
    }

    fn check_answers(&self) -> Result {
        let flags = "--config desk/node.toml --from invited --since start --until-now --json";
        let sub = self.command(&format!("sub demo/acme/done {flags}"), &[])?;
        let items = sub
            .lines
            .iter()
            .map(|line| serde_json::from_str::<Value>(line));
        let answers = Vec::from_iter(items.flatten().filter(|item| item["payload"].is_string()));
        let is_right = |(answer, order): (&Value, usize)| {
            answer["payload"] == format!("done {order}")
                && answer["sealed"] == true
                && answer["name"] == "valve"
        };
        if answers.len() != self.orders || !answers.iter().zip(1..).all(is_right) {
            eprintln!("{}", sub.lines.join("\n"));
            return Err("the answers of the firmware do not match the orders".into());
        }
        println!(
            "member: {} sealed answers, each once and in order",
            answers.len()
        );
        Ok(())
    }

    /// Runs a command to its successful end.
    fn command(&self, arguments: &str, input: &[String]) -> Result<Process> {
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
