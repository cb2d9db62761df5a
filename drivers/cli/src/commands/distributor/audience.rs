//! Confirms that the stations of a folder of `tidings up` have heard of a *rekey*, which gives the
//! distributor (key server) a new secret.
//!
//! After a rekey, the distributor raises the version of its *advertisement*, the record by which
//! members find it. Publishers fetch the new key when their station shows that version. At a
//! station that the distributor cannot reach, they keep sealing with the old key until it expires.
//!
//! Each station gets a node of its own, because a lookup merges the answers of a node's stations.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use tidings::record::Query;
use tidings::{LinkState, NodeId};
use tidings_tokio::Node;
use tokio::time::{Instant, sleep, timeout_at};

use crate::commands::up::folder::Folder;
use crate::commands::up::untrusted::Untrusted;
use crate::files::keyfile;
use crate::settings::config::Config;
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::signals::Shutdown;

/// How long the stations have to hear of the rekey. It covers one reconnection of the distributor.
const HEARING_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The stations at which members may be publishing.
pub(super) struct Audience {
    stations: Vec<Listener>,
    /// The highest version that any of them had before the rekey.
    earlier: Option<u64>,
}

struct Listener {
    /// What a message calls the station.
    label: String,
    node: Node,
    query: Query,
    distributor: NodeId,
}

impl Audience {
    /// Connects to the stations of the folder that has this distributor's key: its own, its
    /// untrusted ones and its peers. Returns `None` if the key is in no such folder.
    ///
    /// The other addresses in the operator's file are spare keys, or hosts with their own secrets.
    pub(super) async fn before_rekey(key: &Path) -> Result<Option<Self>, Failure> {
        let folder = Folder::new(key.with_file_name(""));
        let Some(operator) = folder.operator()? else {
            return Ok(None);
        };
        let org = operator.group.as_ref().and_then(|it| it.split('/').nth(1));
        let (Some(own), Some((realm, _)), Some(org)) =
            (operator.stations.first(), operator.trust.first(), org)
        else {
            return Ok(None);
        };
        let distributor = keyfile::load(key)?.node_id();
        let listen = |(label, address): (String, String)| {
            let mut args = NodeArgs {
                config: Some(folder.operator_file()),
                stations: vec![address],
                ..NodeArgs::default()
            };
            args.apply_config()?;
            Ok::<_, Failure>(Listener {
                label,
                node: node::start(&args)?,
                query: Query::Distributors(*realm, org.to_owned()),
                distributor,
            })
        };
        let mut stations = vec![listen((format!("the station {own}"), own.clone()))?];
        for other in other_stations(&folder, own)? {
            stations.push(listen(other)?);
        }
        let deadline = Instant::now() + node::CONNECT_TIMEOUT;
        let versions = join_all(stations.iter().map(|it| it.first_version(deadline))).await;
        // A stopped station has no publishers, and they check their keys when they reconnect.
        if stations[0].is_unreachable() {
            node::close(&stations.remove(0).node).await;
        }
        let earlier = versions.into_iter().flatten().max();
        Ok(Some(Self { stations, earlier }))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.stations.is_empty()
    }

    /// Waits until every station has a newer advertisement, and fails with those that have none.
    pub(super) async fn confirm(self) -> Result<(), Failure> {
        let deadline = Instant::now() + HEARING_TIMEOUT;
        let waits = self.stations.iter().map(async |station| {
            let heard = timeout_at(deadline, station.hears(self.earlier));
            let has_heard = Shutdown::cancels(heard).await == Some(Ok(true));
            node::close(&station.node).await;
            (!has_heard).then_some(station.label.as_str())
        });
        let unheard = Vec::from_iter(join_all(waits).await.into_iter().flatten());
        if unheard.is_empty() {
            return Ok(());
        }
        Err(Failure::new(
            Exit::NoStation,
            format!(
                "the rekey has not reached {}: publishers there may still seal with the old key. check that up runs and reaches each station. it then delivers the rekey by itself, so do not repeat it",
                unheard.join(", ")
            ),
        ))
    }
}

/// The labels and addresses of the folder's untrusted stations and peers.
fn other_stations(folder: &Folder, own: &str) -> Result<Vec<(String, String)>, Failure> {
    let mut all = Vec::new();
    for station in Untrusted::of(folder)? {
        let (name, (host, port)) = (&station.name, station.endpoint());
        let label = format!("the untrusted station {name} at {host}:{port}");
        all.push((label, station.address));
    }
    // A folder to which only the distributor has moved has no settings of a station.
    let file = Some(folder.station_file()).filter(|file| file.exists());
    for peer in Config::load_or_default(file.as_deref())?.station.peers {
        if pin(&peer) != pin(own) {
            all.push((format!("the peer {peer}"), peer));
        }
    }
    Ok(all)
}

fn pin(address: &str) -> Option<NodeId> {
    tidings_common::StationAddress::parse(address).ok()?.pin
}

impl Listener {
    async fn first_version(&self, deadline: Instant) -> Option<u64> {
        while !node::is_connected(&self.node) && !self.is_unreachable() && Instant::now() < deadline
        {
            self.node.connected(1, POLL_INTERVAL).await.ok();
        }
        self.version().await
    }

    /// Returns `true` once the station has a version above `earlier`, or `false` if a dial fails.
    async fn hears(&self, earlier: Option<u64>) -> bool {
        while self.version().await <= earlier {
            if self.is_unreachable() {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// The version of the distributor's advertisement, if the station answers with one.
    async fn version(&self) -> Option<u64> {
        let found = self.node.find_records(self.query.clone()).await.ok()?;
        let own = found.iter().find(|it| it.signer_node() == self.distributor);
        Some(own?.version())
    }

    fn is_unreachable(&self) -> bool {
        let mut links = self.node.status().links.into_iter();
        links.any(|link| link.state != LinkState::Up && link.dial_failure.is_some())
    }
}
