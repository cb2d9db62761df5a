//! The end-to-end test of the firmware. A tokio node, a mio node, the C example and the firmware
//! exchange facts (messages) through one station, and each must arrive once and in order.
//!
//! A fifth node sends sealed (encrypted) facts to the firmware. The firmware's line is cut for the
//! second of three rounds. `drivers/embedded/firmware/run` starts this program.
//!
//! With `--tls` in place of the C example, the station listens on `tls://`, and no C node takes
//! part. With `--member` or `--sensor`, it runs the test in the file of that name instead.
//! `--logger` is for the sensor with its outbox.

mod bridge;
mod device;
mod ledger;
mod member;
mod process;
mod realm;
mod sensor;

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

/// What differs between the two images.
struct Plan {
    scheme: &'static str,
    /// The facts of each publisher in one round.
    round: usize,
    measured_stack: usize,
}

const PLAIN: Plan = Plan {
    scheme: "tcp",
    round: 5,
    measured_stack: 15_292,
};
const TLS: Plan = Plan {
    scheme: "tls",
    // The replay of a round fills a record of 16 KiB, which needs the most heap.
    round: 25,
    measured_stack: 44_948,
};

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
        let modes = "C_EXAMPLE | --tls | --member | --sensor | --logger";
        return Err(format!("usage: tidings-exchange TIDINGS ({modes}) IMAGE").into());
    };
    if c_example == "--member" {
        return member::run(tidings, image);
    } else if c_example == "--sensor" || c_example == "--logger" {
        return sensor::run(tidings, image, c_example == "--logger");
    }
    let is_tls = c_example == "--tls";
    let plan = if is_tls { TLS } else { PLAIN };
    let facts = 3 * plan.round;
    let runtime = tokio::runtime::Runtime::new()?;
    let _context = runtime.enter();

    let listen = format!("{}://127.0.0.1:0", plan.scheme);
    let mut station = Process::start(Command::new(tidings).args(["station", "--listen", &listen]))?;
    let station_id = NodeId::from_hex(&station.wait_for(1, "station ")?)?;
    let port = &station.wait_for(1, &format!("listening on {}://127.0.0.1:", plan.scheme))?;
    let address = format!("{}://{station_id}@127.0.0.1:{port}", plan.scheme);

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

    let tokio = runtime.block_on(tidings_tokio::Node::open(&address))?;
    let all = || tidings::Subscribe::new(realm, FILTER, Sources::Open);
    let within = std::time::Duration::from_secs(10);
    let mut at_tokio = runtime.block_on(tokio.subscribe_and_wait(all(), within))?;
    let mio = tidings_mio::Node::open(&address)?;
    let mut at_mio = mio.subscribe_and_wait(all(), within)?;
    let (mut sources, mut topics) = (vec![tokio.id(), mio.id(), sealer.id()], vec![TOKIO, MIO]);
    let mut c = None;
    if is_tls {
        let another = generate_key()?.node_id();
        Device::start(image, another, port, &sources, &keys)?.expect_wrong_station()?;
    } else {
        let arguments = ["127.0.0.1", port, REALM, FILTER, C];
        let c = c.insert(Process::start(Command::new(c_example).args(arguments))?);
        sources.push(NodeId::from_hex(&c.wait_for(1, "subscribed as ")?)?);
        topics.push(C);
    }
    let mut device = Device::start(image, station_id, port, &sources, &keys)?;
    device.wait_until_subscribed()?;

    let mut publish_round = |round: usize| -> Result {
        for seq in round * plan.round + 1..=(round + 1) * plan.round {
            let text = format!("fact {seq}");
            c.iter_mut().try_for_each(|c| c.write_line(&text))?;
            mio.send(MIO, &text)?;
            runtime.block_on(tokio.send(TOKIO, &text))?;
            runtime
                .block_on(sealer.publish(Publish::new(realm, SEALED, &text)?.group(group)))?
                .accepted()?;
        }
        Ok(())
    };
    publish_round(0)?;
    device.wait_for(plan.round)?;
    device.with_line_cut(|| publish_round(1))?;
    device.wait_for(2 * plan.round)?;
    publish_round(2)?;
    device.wait_for(facts)?;

    let at_device = [&topics[..], &[SEALED]].concat();
    topics.push(FIRMWARE);
    let total = topics.len() * facts;
    let next = |wait| {
        runtime
            .block_on(tokio::time::timeout(wait, at_tokio.next()))
            .ok()?
    };
    ledger::check("tokio", &ledger::read(total, next), &topics, facts)?;
    ledger::check(
        "mio",
        &ledger::read(total, |wait| at_mio.next(wait)),
        &topics,
        facts,
    )?;

    if let Some(mut c) = c {
        c.wait_for(total, r#"{"seq":"#)?;
        c.finish()?;
        let items = c.lines.iter().filter(|line| line.starts_with('{'));
        let items = items.filter(|line| !line.starts_with(r#"{"notice":"caught_up""#));
        let entries = items.map(|line| ledger::from_json(line).unwrap_or_else(|| line.clone()));
        ledger::check("C", &Vec::from_iter(entries), &topics, facts)?;
    }

    ledger::check(
        "firmware",
        &device.finish(plan.measured_stack)?,
        &at_device,
        facts,
    )
}
