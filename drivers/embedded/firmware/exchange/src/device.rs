//! Runs the firmware under QEMU for the end-to-end test.
//!
//! `Device` writes the files that the firmware needs, such as its key, boots it, and follows its
//! console output. It can cut the serial line, and finally checks the firmware's use of memory.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use tidings::keyring::{KeySelector, write_answer};
use tidings::{NodeId, WallMs};
use tidings_tokio::SharedKeys;

use crate::Result;
use crate::bridge::Bridge;
use crate::process::Process;

/// The number of publishers that the firmware lists.
const LISTED: usize = 4;

pub(crate) struct Device {
    qemu: Process,
    bridge: Bridge,
    files: TempDir,
    sources: usize,
}

impl Device {
    /// Provisions and starts the device. It expects `station` at `port`.
    pub(crate) fn start(
        image: &str,
        station: NodeId,
        port: &str,
        sources: &[NodeId],
        keys: &SharedKeys,
    ) -> Result<Self> {
        let files = TempDir::new()?;
        let store = |name: &str, bytes: &[u8]| fs::write(files.path().join(name), bytes);
        store("key", &[1; 32])?;
        store("epoch", &[0; 8])?;
        store("station", station.as_bytes())?;
        store("group", &current_keys(keys)?)?;
        for (index, id) in sources.iter().cycle().take(LISTED).enumerate() {
            store(&format!("source-{index}"), id.as_bytes())?;
        }

        let (qemu, bridge) = boot(image, files.path(), port)?;
        Ok(Self {
            qemu,
            bridge,
            files,
            sources: sources.len(),
        })
    }

    pub(crate) fn wait_until_subscribed(&mut self) -> Result {
        self.qemu.wait_for(1, "subscribed").map(drop)
    }

    /// Expects the device to refuse its station twice, and never to subscribe.
    pub(crate) fn expect_wrong_station(mut self) -> Result {
        self.qemu.wait_for(2, "tls wrong_station")?;
        self.qemu.stop();
        if self.qemu.after("subscribed").count() > 0 {
            return Err("the firmware subscribed at a wrong station".into());
        }
        println!("firmware: refused a wrong station, and dialled again");
        Ok(())
    }

    /// Waits until the device has `count` facts from each source, and has published as many.
    pub(crate) fn wait_for(&mut self, count: usize) -> Result {
        self.qemu.wait_for(self.sources * count, "fact ")?;
        self.qemu.wait_for(count, "settled routed").map(drop)
    }

    /// Cuts the line until `meanwhile` has run and the device has noticed.
    pub(crate) fn with_line_cut(&mut self, meanwhile: impl FnOnce() -> Result) -> Result {
        let outages = self.qemu.after("notice interrupted").count() + 1;
        self.bridge.set_cut(true);
        meanwhile()?;
        self.qemu.wait_for(outages, "notice interrupted")?;
        self.bridge.set_cut(false);
        self.qemu.wait_for(outages, "notice resumed")?;
        println!("firmware: resumed after its line was cut");
        Ok(())
    }

    /// Stops the device, checks its stack and epoch, and returns its ledger entries.
    pub(crate) fn finish(mut self, measured_stack: usize) -> Result<Vec<String>> {
        self.qemu.stop();
        check_memory(&self.qemu, measured_stack)?;
        if fs::read(self.files.path().join("epoch"))? == [0; 8] {
            return Err("the firmware did not store its epoch".into());
        }
        let losses = self
            .qemu
            .after("notice ")
            .filter(|code| !matches!(*code, "interrupted" | "resumed"));
        let entries = self
            .qemu
            .after("fact ")
            .chain(losses)
            .chain(self.qemu.after("tls "))
            .chain(self.qemu.after("panic "));
        Ok(entries.map(str::to_owned).collect())
    }
}

/// Starts an image whose storage is `files`, and whose serial line leads to the station at `port`.
pub(crate) fn boot(image: &str, files: &Path, port: &str) -> Result<(Process, Bridge)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let serial = format!("tcp:{},nodelay=on", listener.local_addr()?);
    let bridge = Bridge::start(listener, format!("127.0.0.1:{port}"));
    let qemu = Process::start(
        Command::new("qemu-system-arm")
            .args(["-machine", "mps2-an386", "-nodefaults", "-display", "none"])
            .args(["-semihosting", "-serial", &serial, "-kernel"])
            .arg(fs::canonicalize(image)?)
            .current_dir(files),
    )?;
    Ok((qemu, bridge))
}

/// Prints the greatest stack and heap that an image has logged. A full heap makes it panic, and
/// the stack may exceed its measured size by 1 %.
pub(crate) fn check_memory(qemu: &Process, measured_stack: usize) -> Result {
    let stack_budget = measured_stack * 101 / 100;
    let peak = |prefix| {
        let sizes = qemu.after(prefix);
        sizes.filter_map(|bytes| bytes.parse::<usize>().ok()).max()
    };
    let stack = peak("stack ").ok_or("the firmware did not report its stack")?;
    println!("stack: {stack} of {stack_budget} bytes");
    if stack > stack_budget {
        return Err("the firmware uses too much stack".into());
    }
    if let Some(heap) = peak("heap ") {
        println!("heap: {heap} bytes");
    }
    Ok(())
}

/// The current keys in the format of a distributor's answer.
fn current_keys(keys: &SharedKeys) -> Result<Vec<u8>> {
    let wall = WallMs::new(std::time::UNIX_EPOCH.elapsed()?.as_millis().try_into()?);
    let current = keys
        .periods(KeySelector::Current, wall)
        .map_err(|reason| reason.text())?;
    let mut answer = Vec::new();
    write_answer(current.policy, keys.prefix(), &current.periods, &mut answer);
    Ok(answer)
}
