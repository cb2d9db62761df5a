//! The part of `tidings demo` which shows that a station cannot hide messages unnoticed. A proxy
//! withholds the last ones of an audit log, and the publisher's *tally*, a signed list of what it
//! has sent, reveals that to the reader.

use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tidings::{Item, Notice, Sources, Start};
use tidings_common::files::{NodeConfig, create_key};
use tidings_tokio::Node;

use super::error::{broken, no_folder};
use super::faults::{KEPT_REALM, keeping_station};
use super::proxy::RecordingProxy;
use super::setup::WITHIN;
use crate::files::keyfile;
use crate::terminal::exit::Failure;

const SHOWN: u64 = 9;
const HIDDEN: u64 = 3;
/// The payload of the facts that the station withholds.
const REFUND: &str = "a refund";

/// What the reader has got.
#[derive(Debug, Default)]
pub(super) struct Report {
    delivered: u64,
    skipped: Vec<(u64, u64)>,
}

/// Publishes from an outbox with tallies, and then replays the log through a dishonest proxy.
pub(super) async fn play() -> Result<Report, Failure> {
    let folder = TempDir::with_prefix("tidings-demo-").map_err(|error| no_folder(&error))?;
    let station = keeping_station(keyfile::throwaway()?, "127.0.0.1:0", folder.path()).await?;
    let (mut config, key) = (NodeConfig::default(), folder.path().join("app.key"));
    let app = create_key(&key)?.node_id();
    config.stations = vec![station.address()];
    (config.key, config.outbox) = (Some(key), Some(folder.path().join("outbox")));
    config.tally = Some(Duration::from_secs(900));
    let topic = format!("{KEPT_REALM}/audit");
    let publisher = Node::open(config).await.map_err(|error| broken(&error))?;
    for number in 1..=SHOWN + HIDDEN {
        let text = if number > SHOWN { REFUND } else { "a sale" };
        let sent = publisher.send(&topic, text).await;
        sent.map_err(|error| broken(&error))?;
        // A frame then has one fact.
        let drained = publisher.drain(WITHIN).await;
        drained.map_err(|error| broken(&error))?;
    }
    publisher.finish().await.map_err(|error| broken(&error))?;

    let proxy = RecordingProxy::start(station.local_addr(), Some(REFUND)).await;
    let proxy = proxy.map_err(|error| broken(&error))?;
    let auditor = Node::open(format!("tcp://{}", proxy.address())).await;
    let auditor = auditor.map_err(|error| broken(&error))?;
    let read = auditor.read(&topic, Sources::Nodes(vec![app]));
    let read = read.since(Start::Oldest).until_now().complete().await;
    let (mut reader, mut report) = (read.map_err(|error| broken(&error))?, Report::default());
    while let Some(item) = reader.next().await.map_err(|error| broken(&error))? {
        match item {
            Item::Fact(_) => report.delivered += 1,
            Item::Notice(notice) if let Notice::Skipped { first, last, .. } = *notice => {
                report.skipped.push((first, last));
            }
            _ => {}
        }
    }
    auditor.abort().await;
    station.kill().await;
    Ok(report)
}

impl Report {
    pub(super) fn finding(&self) -> Option<String> {
        let is_noticed = self.delivered == SHOWN && self.skipped == [(SHOWN + 1, SHOWN + HIDDEN)];
        (!is_noticed).then(|| "audit log: the reader did not notice the withheld facts".to_owned())
    }

    /// One line for the ledger.
    pub(super) fn line(&self) -> String {
        let ranges = self
            .skipped
            .iter()
            .map(|(first, last)| format!("{first} to {last}"));
        format!(
            "  audit log     a station hid the last {HIDDEN} of {}; the tally says skipped {}\n",
            SHOWN + HIDDEN,
            Vec::from_iter(ranges).join(", "),
        )
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "published": SHOWN + HIDDEN,
            "delivered": self.delivered,
            "skipped": self.skipped,
        })
    }
}
