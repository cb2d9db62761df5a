//! A device that keeps its readings in flash until its station has accepted them.
//!
//! Its outbox runs on this crate's store, and the flash is the file `device.flash`. Start it with
//! the same arguments as the core's example `member`. It publishes the time on `demo/acme/readings`
//! each second, so stop the station or the device, and watch.

mod file_flash;
#[path = "../../../../core/examples/member/invitation.rs"]
mod invitation;
#[expect(dead_code, reason = "this device keeps its epoch in flash")]
#[path = "../../../../core/examples/member/system.rs"]
mod system;

use embassy_futures::block_on;
use tidings::endpoint::flash::{Outbox, Work};
use tidings::endpoint::{self, Endpoint, Step};
use tidings::{Action, Duration, Entropy, Publish};
use tidings_embedded::store::Store;

use crate::file_flash::{FileFlash, PAGE};
use crate::system::{Result, Socket, now, random};

const TOPIC: &str = "demo/acme/readings";
const INTERVAL: Duration = Duration::from_secs(1);
const SLOTS: u8 = 4;
const MAX_LEN: usize = 768;

fn main() -> Result<()> {
    block_on(run())
}

async fn run() -> Result<()> {
    let flash = FileFlash::open("device.flash", 64 * PAGE)?;
    let (queue, map) = (0..48 * PAGE, 48 * PAGE..64 * PAGE);
    let mut store = Store::open(flash, queue, map, SLOTS, MAX_LEN).await?;
    if let Some(warning) = store.warning() {
        eprintln!("{warning}");
    }
    let (epoch, slots) = (store.epoch().await?, store.slots().await?);

    let (settings, entropy) = (invitation::settings()?, Entropy::from_os(random()?));
    let mut node = Endpoint::new(settings, Some(epoch), now(), entropy)?;
    let mut outbox = Outbox::new(&mut node, now(), slots, MAX_LEN)?;
    let (mut socket, mut next_reading) = (Socket::new(), now().mono);
    loop {
        if next_reading <= now().mono {
            next_reading = now().mono.saturating_add(INTERVAL);
            let reading = Publish::new(node.realm_of(TOPIC)?, TOPIC, &now().wall.as_millis())?;
            if let Err(error) = outbox.submit(&node, now(), reading) {
                eprintln!("dropping a reading: {error}");
            }
        }
        match outbox.poll(&mut node, now()) {
            Work::Stored(id, _) => println!("{id:?} is stored"),
            Work::Lost(_, why) => eprintln!("a reading may not have arrived: {why}"),
            Work::Failing(why) => eprintln!("{why}"),
            Work::Held(key, why) => {
                eprintln!("{why}");
                // This device never returns to an earlier key. Other causes can pass, so it keeps
                // those readings. One with several topics may prefer to discard if `is_blocking`.
                if why.reason() == "other_node" {
                    outbox.discard(key);
                }
            }
            Work::Step(Step::Store(request @ endpoint::Store::Epoch(block))) => {
                match store.store_epoch(now(), block.bound()).await {
                    Ok(()) => node.stored(request),
                    Err(error) => {
                        eprintln!("{error}");
                        node.store_failed(request);
                    }
                }
            }
            Work::Step(Step::Dial(station, host, port)) => match socket.connect(host, port) {
                Ok(()) => node.connected(now(), station)?,
                Err(_) => node.failed(now(), station, "unreachable"),
            },
            Work::Step(Step::Write(station, bytes)) => match socket.write(bytes) {
                Ok(count) => node.wrote(now(), station, count),
                Err(_) => node.disconnected(now(), station),
            },
            Work::Step(Step::Wait(mut wait)) => {
                wait.deadline = wait.deadline.min(next_reading);
                match socket.read(wait) {
                    Some((station, Ok(bytes))) => node.received(now(), station, bytes),
                    Some((station, Err(_))) => node.disconnected(now(), station),
                    None => {}
                }
            }
            Work::Step(Step::Close(_)) => socket.close(),
            Work::Step(Step::Other(Action::Report(report))) => eprintln!("{report}"),
            Work::Step(_) => {}
            request => {
                if let Err(error) = store.serve(&mut outbox, now(), request).await {
                    eprintln!("{error}");
                }
            }
        }
    }
}
