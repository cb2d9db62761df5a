//! A crowd of pass holders at one `up`. The test prints what each of them costs it.
//!
//! `TIDINGS_HOLDERS` (5,000) sets their number. Each needs a descriptor in this process.
//! `TIDINGS_UP_PERCENT` (33) is the share of a core that `up` gets, and `TIDINGS_UP_BINARY` names
//! another build of the command for it.
#![cfg(target_os = "linux")]

mod full_station;
mod overload;
mod rig;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, future, stream};
use tidings::Delivery;
use tidings_tokio::files::{NodeConfig, key_text, load_key};
use tidings_tokio::{Node, PassOptions, Reader, Sources, Start, invite};

use self::rig::{Throttle, allow_many_files, measured_up};
use super::realm;
use crate::common::setting;
use crate::common::usage::{resident, ticks};
use crate::daily_use::site::Site;

const NEWS: &str = "demo/acme/news";
/// The number of holders that connect at a time.
const TOGETHER: usize = 64;
const PAUSE: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "it connects 5,000 times, and waits for a key rotation"]
async fn holders_read_across_a_key_rotation_and_no_file_grows_with_them() {
    let count = setting("TIDINGS_HOLDERS", 5000);
    allow_many_files();

    let (site, first_run) = realm(&["alice"]);
    let inviter = site.start("invite team site --inviter demo/acme/** --json");
    let inviter = inviter.exits(0).out();
    first_run.stops("-TERM", 0);
    site.start("distributor rekey team/distributor.key --rotation 1m")
        .exits(0);
    let service = measured_up(&site);
    let _throttle = Throttle::start(&service, setting("TIDINGS_UP_PERCENT", 33));
    let process = service.running.0.id();
    let alice = Node::open(site.folder.join("alice/node.toml"));
    let alice = alice.await.unwrap();
    alice.send(NEWS, &0).await.unwrap();
    let mut own = holder(&site, &inviter, 0).await;

    let team = site.folder.join("team");
    let (files, memory, time) = (sizes(&team), resident(process), ticks(process));
    let holders = stream::iter(1..=count).map(|number| holder(&site, &inviter, number));
    let mut holders: Vec<_> = holders.buffer_unordered(TOGETHER).collect().await;
    assert_eq!(sizes(&team), files);
    let micros_each = |since| (ticks(process) - since) * 10_000 / count;
    println!("to join: {} µs each", micros_each(time));

    // A holder may get the next key at its start, so the loop goes on to the third key.
    let (mut key, mut changes) = (None, 0);
    for number in 1.. {
        let (time, began) = (ticks(process), Instant::now());
        alice.send(NEWS, &number).await.unwrap();
        let facts = holders.iter_mut().map(|(_, reader)| next(reader, number));
        future::join_all(facts).await;
        let (sealed_with, took) = (
            next(&mut own.1, number).await.seal_key_id(),
            began.elapsed(),
        );
        tokio::time::sleep(PAUSE).await;
        changes += u32::from(std::mem::replace(&mut key, sealed_with) != sealed_with);
        println!(
            "fact {number}, key {changes}: all have it after {took:.1?}; {} µs and {} KiB each",
            micros_each(time),
            resident(process).saturating_sub(memory) / count,
        );
        if changes == 3 {
            break;
        }
        assert!(number < 30, "the key does not change");
    }
}

/// Opens a node with a new key and a pass, and reads the first fact.
async fn holder(site: &Site, inviter: &str, number: u64) -> (Node, Reader) {
    let (name, mut seed) = (format!("{number}.key"), [9; 32]);
    seed[..8].copy_from_slice(&number.to_le_bytes());
    site.write(&name, key_text(&seed).as_bytes());
    site.chmod(&name, 0o600);
    let key = site.folder.join(name);
    let id = load_key(&key).unwrap().node_id();
    let invitation = invite(inviter, id, &PassOptions::new([NEWS])).unwrap();
    let mut config = NodeConfig::from_invitation(&invitation).unwrap();
    config.key = Some(key);
    let node = Node::open(config).await.unwrap();
    let reader = node.read(NEWS, Sources::Invited).since(Start::Oldest);
    let mut reader = reader.await.unwrap();
    next(&mut reader, 0).await;
    (node, reader)
}

/// Returns the next fact, which must be alice's sealed `number`.
async fn next(reader: &mut Reader, number: u32) -> Delivery {
    let fact = tokio::time::timeout(TIMEOUT, reader.next_fact()).await;
    let fact = fact.unwrap().unwrap().unwrap();
    assert_eq!(fact.decode::<u32>().unwrap(), number);
    assert_eq!((fact.sealed(), fact.name()), (true, Some("alice")));
    fact
}

/// The length of every file below a folder.
fn sizes(folder: &Path) -> BTreeMap<PathBuf, u64> {
    let mut all = BTreeMap::new();
    for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
        match entry.metadata().unwrap() {
            found if found.is_dir() => all.extend(sizes(&entry.path())),
            found => all.extend([(entry.path(), found.len())]),
        }
    }
    all
}
