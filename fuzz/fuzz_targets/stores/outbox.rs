//! Sends an outbox to a station of the test bed.

use std::fs::{self, File};
use std::path::Path;
use std::sync::LazyLock;

use tidings::crypto::SecretKey;
use tidings::testbed::{Setup, Testbed};
use tidings::{Duration, Publish, RealmId};
use tidings_common::endpoint::{Outbox, Step};
use tidings_common::files::NodeConfig;
use tidings_common::node::outbox;

use crate::Damage;

const TABLES: [&str; 7] = [
    "queues", "busy", "names", "facts", "signed", "aside", "books",
];
const DATABASE: &str = "outbox.sqlite";

/// An outbox whose facts were signed and sent, but not answered.
static GENUINE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let folder = tempfile::tempdir().unwrap();
    assert!(run(folder.path(), false).unwrap() > 0);
    fs::read(folder.path().join(DATABASE)).unwrap()
});

/// Returns whether every fact was sent.
pub(crate) fn check(folder: &Path, damage: Damage<'_>) -> bool {
    fs::write(folder.join(DATABASE), &*GENUINE).unwrap();
    damage.apply(&folder.join(DATABASE), &TABLES);
    let is_readable = outbox::status(folder).is_ok();
    let left = run(folder, true);
    outbox::drop_facts(folder, None).is_ok() && is_readable && left == Some(0)
}

/// Adds three facts and runs the node until it has finished. Returns the number of facts that are
/// left, unless the outbox has failed.
fn run(folder: &Path, is_delivered: bool) -> Option<u64> {
    // The outbox would otherwise write this reserve.
    let spare = File::create(folder.join("outbox.spare")).unwrap();
    spare.set_len(8 << 20).unwrap();
    let mut bed = Testbed::new(Setup::open().keep("demo", Duration::from_secs(3600)));
    let host = bed.add_node();
    drop(bed.take_over(host));
    // An outbox dates its last tally by the system's clock.
    let ahead = tidings_common::Clock::start()
        .now()
        .wall
        .since(bed.now(host).wall);
    bed.step_clock(host, ahead);
    bed.step_clock(bed.station(0), ahead);
    let mut config = NodeConfig::default().with_key(SecretKey::from_seed([1; 32]));
    config.stations = vec!["tcp://127.0.0.1:7400".to_owned()];
    config.outbox = Some(folder.into());
    config.tally = Some(Duration::from_secs(60));
    let (mut node, mut files, mut outbox) = Outbox::open(config, bed.now(host)).ok()?;
    for topic in ["demo/a", "demo/a", "demo/b"] {
        let request = Publish::new(RealmId::of_name("demo"), topic, "reading").unwrap();
        outbox.submit_with(&mut node, bed.now(host), request).ok();
    }
    outbox.finish();
    let mut socket = None;
    for _ in 0..100_000 {
        let now = bed.now(host);
        match (outbox.poll(&mut node, now), socket) {
            (Step::Dial(station, _, port), _) => {
                socket = Some((station, bed.connect(host, port).unwrap()));
                node.connected(now, station).unwrap();
            }
            (Step::Write(station, bytes), Some((_, socket))) => {
                if !is_delivered && bytes.windows(7).any(|part| part == b"reading") {
                    return outbox.waiting().ok();
                }
                let count = bed.write_socket(socket, bytes);
                node.wrote(now, station, count);
            }
            (Step::Close(_), _) => bed.close_socket(socket.take()?.1),
            (Step::Wait(wait), _) => {
                bed.wait(host, wait.deadline);
                if let Some((station, socket)) = socket {
                    match bed.read_socket(socket) {
                        Some(bytes) => node.received(bed.now(host), station, &bytes),
                        None => node.disconnected(bed.now(host), station),
                    }
                }
            }
            (Step::Store(request), _) => files.store(&mut node, request).ok()?,
            (Step::Finished, _) => return outbox.waiting().ok(),
            _ => {}
        }
    }
    panic!("the outbox never finishes");
}
