//! Asks the stations who has a name, before a command gives that name or revokes its member.
//!
//! A folder that was restored from a backup lacks the later members, and never adopts them from an
//! untrusted station. Records cannot be looked up by name, so the survey takes the candidates from
//! the stations' lists of members. Those lists are not signed, so it then fetches each candidate's
//! records, from which the core decides.
//!
//! Invitations and revocations must work without a station. The survey therefore goes on without
//! those that do not answer, and the key's own lists then decide alone.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings::NodeId;
use tidings::internal::issuer::Names;
use tidings::record::Record;
use tokio::time::timeout;

use super::args::DeliveryArgs;
use super::issuer::Issuer;
use super::now;
use super::stations::Stations;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// How long the stations have for their lists, so that none can hold up a revocation.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);
/// The most candidates that are looked up for one name. A dishonest station could list any number.
const MAX_CANDIDATES: usize = 8;

/// Finds the members that have the `wanted` names, or the names of the `nodes`.
pub(crate) async fn survey(
    issuer: &Issuer,
    delivery: &DeliveryArgs,
    wanted: &[&str],
    nodes: &[NodeId],
) -> Result<Names, Failure> {
    let mut held = Vec::new();
    let has_question = !wanted.is_empty() || !nodes.is_empty();
    if has_question && !delivery.offline {
        let stations = Stations::start(Stations::for_issuer(issuer, delivery.to.clone().load()?))?;
        let asked = Shutdown::cancels(ask(&stations, issuer, wanted, nodes)).await;
        node::close(&stations.node).await;
        let stopped = "stopped while asking the stations. nothing was changed";
        held = asked.ok_or_else(|| Failure::new(Exit::NoStation, stopped))??;
    }
    issuer.rules().names(now(), wanted, nodes, &held)
}

/// Returns the stations' records about the nodes, and about the members that have the names.
async fn ask(
    stations: &Stations,
    issuer: &Issuer,
    wanted: &[&str],
    nodes: &[NodeId],
) -> Result<Vec<Record>, Failure> {
    if stations.dial_once().await == 0 {
        return Ok(Vec::new());
    }
    let rules = issuer.rules();
    let mut held = stations.run(rules.look_up(nodes)).await?;
    let names = rules.names(now(), wanted, nodes, &held)?;
    if names.wanted().next().is_some() {
        let candidates = candidates(stations, issuer, &names).await;
        held.extend(stations.run(rules.look_up(&candidates)).await?);
    }
    Ok(held)
}

/// The nodes that the stations list under the wanted names.
async fn candidates(stations: &Stations, issuer: &Issuer, names: &Names) -> Vec<NodeId> {
    let view = match timeout(LIST_TIMEOUT, stations.node.presence(issuer.realm_name())).await {
        Ok(view) => view.map_err(|error| error.to_string()),
        Err(_) => Err("its list of members is too slow".to_owned()),
    };
    let obstacle = match &view {
        Ok(view) => view.obstacle().map(|obstacle| obstacle.to_string()),
        Err(why) => Some(why.clone()),
    };
    if let Some(why) = obstacle {
        log(format_args!(
            "warning: a station has not said who has which name, so a member that only it knows is overlooked: {why}"
        ));
    }
    let mut found = BTreeMap::from_iter(names.wanted().map(|name| (name, Vec::new())));
    for member in view.map(|view| view.members()).unwrap_or_default() {
        let nodes = member.name.and_then(|name| found.get_mut(name.as_str()));
        if let Some(nodes) = nodes.filter(|nodes| nodes.len() < MAX_CANDIDATES) {
            nodes.push(member.id);
        }
    }
    found.into_values().flatten().collect()
}
