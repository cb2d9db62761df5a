//! Tests that the firmware with a full `Endpoint` works as a member of a private realm, within its
//! memory and across a power cut. The device joins a realm of `tidings up`, and answers *orders*,
//! which are sealed (encrypted) test messages.
//!
//! The orders are chosen to need the most memory. Some are days old, so the device fetches whole
//! ranges of past keys. Others come as a backlog, and from more runs of the publisher than the
//! device's saved read position holds.

use std::fs;
use std::time::Instant;

use serde_json::Value;

use crate::device::boot;
use crate::process::Process;
use crate::realm::{Realm, provision, stop};
use crate::{Result, TIMEOUT};

const MEASURED_STACK: usize = 54_632;

pub(crate) fn run(tidings: &str, image: &str) -> Result {
    let (mut realm, mut desk) = (Realm::new(tidings)?, Desk::default());
    realm.restart(6)?;
    realm.command("invite realm desk", &[])?;
    let files = provision(&realm)?;
    for days_ago in [3, 0] {
        desk.order(&realm, 20)?;
        realm.restart(days_ago)?;
    }

    let (mut device, _) = boot(image, files.path(), &realm.port)?;
    desk.wait_for(&mut device)?;
    println!("member: pulled its keys, and read the sealed history");
    for _ in 0..40 {
        desk.order(&realm, 1)?;
    }
    desk.wait_for(&mut device)?;
    stop(device, MEASURED_STACK)?;

    desk.order(&realm, 300)?;
    let (mut device, _) = boot(image, files.path(), &realm.port)?;
    desk.wait_for(&mut device)?;
    println!("member: resumed after a power cut");
    realm.restart(0)?;
    desk.order(&realm, 5)?;
    desk.wait_for(&mut device)?;
    println!("member: resumed after a restart of the station");
    stop(device, MEASURED_STACK)?;
    if fs::read(files.path().join("epoch"))? == [0; 8] {
        return Err("the firmware did not store its epoch".into());
    }
    desk.check_answers(&realm)
}

/// The member that gives the orders.
#[derive(Default)]
struct Desk {
    /// The orders so far, whose payloads count from 1.
    orders: usize,
}

impl Desk {
    /// Publishes the next orders in one run.
    fn order(&mut self, realm: &Realm, count: usize) -> Result {
        let lines = Vec::from_iter((1..=count).map(|n| (self.orders + n).to_string()));
        realm.command("pub demo/acme/orders --config desk/node.toml", &lines)?;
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

    fn check_answers(&self, realm: &Realm) -> Result {
        let items = realm.history("demo/acme/done")?;
        let answers = Vec::from_iter(items.iter().filter(|item| item["payload"].is_string()));
        let is_right = |(answer, order): (&Value, usize)| {
            answer["payload"] == format!("done {order}")
                && answer["sealed"] == true
                && answer["name"] == "valve"
        };
        if answers.len() != self.orders || !answers.iter().copied().zip(1..).all(is_right) {
            items.iter().for_each(|item| eprintln!("{item}"));
            return Err("the answers of the firmware do not match the orders".into());
        }
        println!(
            "member: {} sealed answers, each once and in order",
            answers.len()
        );
        Ok(())
    }
}
