//! A tokio node, a mio node, the C example and the firmware exchange facts through one station.
//!
//! A fifth node sends sealed facts to the firmware. The firmware's line is cut for the second of
//! three rounds. `drivers/firmware/run` starts this program.

mod bridge;
mod device;
mod ledger;
mod process;

use std::process::Command;
use std::time::Duration;

use device::Device;
use process::Process;
use tidings::code::SealPolicy;
use tidings::keyring::MAX_ROTATION_MS;
use tidings::{Group, NodeId, Publish, RealmId, Sources};
use tidings_tokio::{SharedKeys, StaticResolver, generate_key};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The facts of each publisher in one round, and in all rounds.
const ROUND: usize = 5;
const FACTS: usize = 3 * ROUND;

const REALM: &str = "plant";
const FILTER: &str = "plant/open/*";
const GROUP: &str = "plant/sealed";
const TOKIO: &str = "plant/open/tokio";
const MIO: &str = "plant/open/mio";
const C: &str = "plant/open/c";
const FIRMWARE: &str = "plant/open/firmware";
const SEALED: &str = "plant/sealed/orders";

fn main() -> Result {
    let [_, tidings, c_example, image] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: tidings-exchange TIDINGS C_EXAMPLE FIRMWARE_IMAGE".into());
    };
    let runtime = tokio::runtime::Runtime::new()?;
    let _context = runtime.enter();

    let listen = ["station", "--listen", "tcp://127.0.0.1:0"];
    let mut station = Process::start(Command::new(tidings).args(listen))?;
    let station_id = NodeId::from_hex(&station.wait_for(1, "station ")?)?;
    let port = station.wait_for(1, "listening on tcp://127.0.0.1:")?;
    let address = format!("tcp://127.0.0.1:{port}");

    let realm = RealmId::of_name(REALM);
    let keys = SharedKeys::new(
        realm,
        GROUP,
        SealPolicy::Required,
        MAX_ROTATION_MS,
        &[7; 32],
    )?;
    let sealer = tidings_tokio::Node::builder(generate_key()?)
        .station(&address)?
        .resolver(StaticResolver::new().group(keys.clone()))
        .start()?;
    let group = sealer.join_group(Group::new(realm, GROUP))?;

    let tokio = runtime.block_on(tidings_tokio::Node::connect(&address))?;
    let mut at_tokio = runtime.block_on(tokio.subscribe_to(FILTER, Sources::Open))?;
    let mio = tidings_mio::Node::connect(&address)?;
    let mut at_mio = mio.subscribe_to(FILTER, Sources::Open)?;
    let mut c =
        Process::start(Command::new(c_example).args(["127.0.0.1", &port, REALM, FILTER, C]))?;
    let c_id = NodeId::from_hex(&c.wait_for(1, "subscribed as ")?)?;
    let sources = [tokio.id(), mio.id(), c_id, sealer.id()];
    let mut device = Device::start(image, station_id, &port, sources, &keys)?;

    let mut publish_round = |round: usize| -> Result {
        for seq in round * ROUND + 1..=(round + 1) * ROUND {
            let text = format!("fact {seq}");
            c.write_line(&text)?;
            mio.send(MIO, &text)?;
            runtime.block_on(tokio.send(TOKIO, &text))?;
            runtime
                .block_on(sealer.publish(Publish::new(realm, SEALED, &text)?.group(group)))?
                .accepted()?;
        }
        Ok(())
    };
    publish_round(0)?;
    device.wait_for(ROUND)?;
    device.with_line_cut(|| publish_round(1))?;
    device.wait_for(2 * ROUND)?;
    publish_round(2)?;
    device.wait_for(FACTS)?;

    let topics = [TOKIO, MIO, C, FIRMWARE];
    let total = topics.len() * FACTS;
    let next = |wait| {
        runtime
            .block_on(tokio::time::timeout(wait, at_tokio.next()))
            .ok()?
    };
    ledger::check("tokio", &ledger::read(total, next), &topics, FACTS)?;
    ledger::check(
        "mio",
        &ledger::read(total, |wait| at_mio.next(wait)),
        &topics,
        FACTS,
    )?;

    c.wait_for(total, "{")?;
    c.finish()?;
    let items = c.lines.iter().filter(|line| line.starts_with('{'));
    let entries = items.map(|line| ledger::from_json(line).unwrap_or_else(|| line.clone()));
    ledger::check("C", &Vec::from_iter(entries), &topics, FACTS)?;

    ledger::check(
        "firmware",
        &device.finish()?,
        &[TOKIO, MIO, C, SEALED],
        FACTS,
    )
}
