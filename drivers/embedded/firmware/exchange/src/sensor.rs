//! Tests the firmware that only publishes. The device takes its readings by itself, and each must
//! reach the realm sealed, once and in order. With an outbox, it also restarts its node meanwhile.

use crate::Result;
use crate::device::boot;
use crate::realm::{Realm, provision, stop};

const READINGS: u64 = 40;
const MEASURED_STACK: usize = 54_392;
const MEASURED_STACK_WITH_OUTBOX: usize = 56_168;

pub(crate) fn run(tidings: &str, image: &str, has_outbox: bool) -> Result {
    let mut realm = Realm::new(tidings)?;
    realm.restart(0)?;
    realm.command("invite realm desk", &[])?;
    let files = provision(&realm)?;

    let (mut device, _) = boot(image, files.path(), &realm.port)?;
    if has_outbox {
        device.wait_for(3, "restart with a backlog")?;
        device.wait_for(1, "restart before a removal")?;
    }
    device.wait_for(1, "all readings are sent")?;
    stop(
        device,
        if has_outbox {
            MEASURED_STACK_WITH_OUTBOX
        } else {
            MEASURED_STACK
        },
    )?;

    let items = realm.history("demo/acme/readings")?;
    let facts = items.iter().filter(|item| item["sealed"] == true);
    let readings = facts.filter_map(|fact| fact["payload"].as_u64());
    let mut notices = items.iter().filter_map(|item| item["notice"].as_str());
    let has_loss = notices.any(|code| !matches!(code, "caught_up" | "restarted"));
    if has_loss || !readings.eq(1..=READINGS) {
        items.iter().for_each(|item| eprintln!("{item}"));
        return Err("the realm does not have each reading once and in order".into());
    }
    let restarts = if has_outbox {
        " across four restarts"
    } else {
        ""
    };
    println!("sensor: {READINGS} sealed readings{restarts}, each once and in order");
    Ok(())
}
