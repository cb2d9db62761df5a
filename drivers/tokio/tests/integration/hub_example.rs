//! The example of `docs/hub.md` in a process of its own, which is killed.

#[allow(dead_code, reason = "the test calls `serve` in place of `main`")]
#[path = "../../examples/orders.rs"]
mod orders;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use tidings::{Item, Outcome, Publish, RealmId, Sources, Subscribe};
use tidings_tokio::Node;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::common::{TIMEOUT, node, number, station, subscribe, up};

const CONFIG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/orders.yaml");
const ORDERS: u64 = 8000;

/// The example's process. Dropping it sends SIGKILL.
struct Service(Child);

impl Service {
    fn start(station: &str, folder: &Path) -> Self {
        let mut options = std::fs::File::options();
        let output = options
            .create(true)
            .append(true)
            .open(folder.join("output"));
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args([
                "--exact",
                "hub_example::service",
                "--ignored",
                "--nocapture",
                "--quiet",
            ])
            .env("ORDERS_STATION", station)
            .env("ORDERS_CHECKPOINT", folder.join("checkpoint"))
            .stdout(output.unwrap());
        Self(command.spawn().unwrap())
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[tokio::test]
#[ignore = "the child process of the test below"]
async fn service() {
    let [Ok(station), Ok(path)] = ["ORDERS_STATION", "ORDERS_CHECKPOINT"].map(std::env::var) else {
        return;
    };
    orders::serve(CONFIG, &station, &path).await.unwrap();
}

fn packed(folder: &Path) -> Vec<u64> {
    let output = std::fs::read_to_string(folder.join("output")).unwrap();
    let lines = output.split_inclusive('\n');
    lines
        .filter_map(|line| {
            line.strip_prefix("packed ")?
                .strip_suffix('\n')?
                .parse()
                .ok()
        })
        .collect()
}

/// Waits until `count` reaches `wanted`. Only a standstill fails, so load does not.
async fn reach(what: &str, wanted: u64, mut count: impl FnMut() -> usize) {
    let (mut last, mut since) = (count(), Instant::now());
    while (last as u64) < wanted {
        assert!(since.elapsed() < TIMEOUT, "{what}: {last} of {wanted}");
        tokio::time::sleep(Duration::from_millis(50)).await;
        if std::mem::replace(&mut last, count()) != last {
            since = Instant::now();
        }
    }
}

async fn publish(node: &Node, orders: RangeInclusive<u64>) {
    let mut outcomes = JoinSet::new();
    for order in orders {
        let mut request =
            Publish::new(RealmId::of_name("shop"), "shop/orders/new", &order).unwrap();
        loop {
            match node.try_publish(request) {
                Ok(pending) => {
                    outcomes.spawn(pending);
                    break;
                }
                Err(refused) => {
                    assert_eq!(refused.reason, tidings::Refusal::WouldBlock);
                    request = refused.request;
                    node.ready_to_publish().await;
                }
            }
        }
    }
    for outcome in outcomes.join_all().await {
        assert!(
            matches!(outcome, Outcome::Routed { .. } | Outcome::NoSubscriber),
            "{outcome:?}"
        );
    }
}

#[tokio::test]
async fn the_manuals_example_packs_and_archives_a_backlog_across_sigkill() {
    let manual = include_str!("../../../../docs/hub.md");
    assert!(manual.contains(&std::fs::read_to_string(CONFIG).unwrap()));
    let station = station().start().await.unwrap();
    let (shop, archive) = (up(node(2, &station)).await, up(node(3, &station)).await);
    let request = Subscribe::new(RealmId::of_name("shop"), "shop/archive", Sources::Open);
    let mut copies = subscribe(&archive, request.on_full(tidings::OnFull::Pause)).await;
    let (record, archived) = watch::channel(BTreeSet::new());
    tokio::spawn(async move {
        while let Some(item) = copies.next().await {
            if let Item::Fact(copy) = item {
                record.send_modify(|all| _ = all.insert(number(&copy)));
            }
        }
    });
    let folder = tempfile::tempdir().unwrap();
    let (folder, address) = (folder.path(), station.address());
    let checkpoint = || std::fs::read(folder.join("checkpoint")).ok();

    let service = Service::start(&address, folder);
    reach("checkpoints", 1, || checkpoint().iter().count()).await;
    drop(service);
    let first = checkpoint();
    publish(&shop, 1..=ORDERS).await;

    // The second kill comes in the middle of the backlog.
    let service = Service::start(&address, folder);
    reach("packed", ORDERS / 2, || packed(folder).len()).await;
    reach("checkpoints", 1, || usize::from(checkpoint() != first)).await;
    drop(service);
    let before = packed(folder).len();

    let _service = Service::start(&address, folder);
    reach("packed again", before as u64 + 1, || packed(folder).len()).await;
    let distinct = || BTreeSet::from_iter(packed(folder));
    reach("packed", ORDERS, || distinct().len()).await;
    reach("archived", ORDERS, || archived.borrow().len()).await;
    let all = BTreeSet::from_iter(1..=ORDERS);
    assert!(distinct() == all && *archived.borrow() == all);
    assert!(
        !packed(folder)[before..].contains(&1),
        "the last run started over"
    );
}
