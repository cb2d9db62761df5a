//! Tests that the firmware with an outbox keeps its readings across restarts of its node. The
//! device takes them and restarts by itself, and each must reach the realm once and in order.

use crate::Result;
use crate::device::boot;
use crate::realm::{Realm, provision, stop};

const READINGS: u64 = 40;

pub(crate) fn run(tidings: &str, image: &str) -> Result {
    let mut realm = Realm::new(tidings)?;
    realm.restart(0)?;
    realm.command("invite realm desk", &[])?;
    let files = provision(&realm)?;

    let (mut device, _) = boot(image, files.path(), &realm.port)?;
    device.wait_for(3, "restart with a backlog")?;
    device.wait_for(1, "restart before a removal")?;
    device.wait_for(1, "all readings are sent")?;
    stop(device)?;

    let items = realm.history("demo/acme/readings")?;
    let facts = items.iter().filter(|item| item["sealed"] == true);
    let readings = facts.filter_map(|fact| fact["payload"].as_u64());
    let mut notices = items.iter().filter_map(|item| item["notice"].as_str());
    let has_loss = notices.any(|code| !matches!(code, "caught_up" | "restarted"));
    if has_loss || !readings.eq(1..=READINGS) {
        items.iter().for_each(|item| eprintln!("{item}"));
        return Err("the realm does not have each reading once and in order".into());
    }
    println!("logger: {READINGS} sealed readings across four restarts, each once and in order");
    Ok(())
}
