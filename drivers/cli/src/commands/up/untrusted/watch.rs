//! Tells the operator of `tidings up` what keeps an untrusted station from serving the members.
//!
//! Such a station runs on another host without the folder's keys, so its members depend on this
//! host's distributor (key server). The watch warns if the distributor has no link to it, if it was
//! given other settings than the folder has now, or if a member uses this host's station instead.
//! At the first link, it makes this host's station refuse the members, whose facts would otherwise
//! be accepted here and never reach the others. It returns when the folder's list of untrusted
//! stations changes, and `up` then restarts its services.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tidings::{LinkState, NodeId, WallMs};
use tidings_tokio::{Node, StationHandle};

use super::Untrusted;
use crate::commands::membership::now;
use crate::commands::station::Access;
use crate::commands::up::folder::{Folder, read_id, stations_line, write};
use crate::commands::up::issuers::Realm;
use crate::files::tomlfile;
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::names::Names;
use crate::values::realm;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The list of members is costly in a large realm, so their links are checked less often.
const LINKS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Watch<'a> {
    pub(crate) folder: &'a Folder,
    pub(crate) realm: &'a Realm,
    /// The stations for which the services were started. `None` in a drill, which uses none.
    pub(crate) stations: Option<Vec<Untrusted>>,
    pub(crate) own_station: StationHandle,
    pub(crate) access: Access,
    pub(crate) names: Names,
    /// Why the members of one station get no keys.
    pub(crate) problem: RefCell<Option<String>>,
}

impl Watch<'_> {
    /// Runs until the folder has other untrusted stations. `node` is that of the distributor, and
    /// `addresses` are its stations.
    pub(crate) async fn until_changed(&self, node: Node, addresses: &[String]) {
        let Some(stations) = &self.stations else {
            return std::future::pending().await;
        };
        let (mut was_connected, mut warned) = (BTreeMap::new(), BTreeSet::new());
        let (mut compared, mut links_due) = (None, Instant::now());
        let mut checked_at = now();
        self.follow_folder();
        // A file that cannot be read may be in the middle of an edit.
        while !Untrusted::of(self.folder).is_ok_and(|now| now != *stations) {
            if !stations.is_empty() {
                let mut first_problem = None;
                for station in stations {
                    let problem = link_problem(station, &node, addresses);
                    let is_connected = problem.is_none();
                    if was_connected.insert(station.id, is_connected) != Some(is_connected) {
                        log(match &problem {
                            Some(problem) => format!("warning: {problem}"),
                            None => format!("connected to the untrusted station {}", station.name),
                        });
                        if is_connected {
                            self.hand_members_to(station);
                        }
                    }
                    first_problem = first_problem.or(problem);
                }
                self.problem.replace(first_problem);
                if links_due <= Instant::now() {
                    links_due = Instant::now() + LINKS_INTERVAL;
                    let since = std::mem::replace(&mut checked_at, now());
                    self.warn_of_local_members(stations, since, &mut warned);
                }
                let text = tomlfile::read_config(&self.folder.station_file()).ok();
                if text != compared {
                    compared = text;
                    self.warn_of_old_settings(stations);
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        self.follow_folder();
    }

    /// Closes the realm at this host's station, and saves that for later runs.
    fn hand_members_to(&self, station: &Untrusted) {
        let file = station.connected_file(self.folder);
        if !read_id(&file).is_ok_and(|id| id == Some(station.id))
            && let Err(failure) = write(&file, &format!("{}\n", station.id))
        {
            log(format_args!("warning: {failure}"));
        }
        self.set_closed(true);
    }

    /// Opens the realm here again if no station that has taken over is left.
    fn follow_folder(&self) {
        match Untrusted::has_taken_over(self.folder) {
            Ok(has_taken_over) => self.set_closed(has_taken_over),
            Err(failure) => log(format_args!("warning: {failure}")),
        }
    }

    fn set_closed(&self, is_closed: bool) {
        if self.access.is_closed() == is_closed {
            return;
        }
        let closed = is_closed.then(|| realm::name(None, &self.realm.group));
        match self.access.set_closed(&self.own_station, closed) {
            Ok(_) if is_closed => log(
                "this host's station now refuses the members' publications and subscriptions, because it exchanges no facts with an untrusted one",
            ),
            Ok(_) => log("this host's station serves the members again"),
            Err(error) => log(format_args!(
                "warning: cannot change the rules of this host's station: {error}"
            )),
        }
    }

    /// Names each member that is connected here, or was refused here `since` then. A refusal has no
    /// text, so only this log can say what the member must edit.
    fn warn_of_local_members(
        &self,
        stations: &[Untrusted],
        since: WallMs,
        warned: &mut BTreeSet<NodeId>,
    ) {
        let is_recent = |(at, _): (WallMs, _)| since <= at;
        let local = self.own_station.with(|station, now| {
            let members = station.members(now, 0);
            let local = members.filter(|it| it.links > 0 || it.last_refusal.is_some_and(is_recent));
            Vec::from_iter(local.map(|member| member.id))
        });
        let addresses = Vec::from_iter(stations.iter().map(|station| station.address.clone()));
        for node in local {
            if self.names.get(node).is_some() && warned.insert(node) {
                log(format_args!(
                    "warning: {} uses this host's station, which exchanges no facts with an untrusted one. put this line into its node.toml: {}",
                    self.names.show(node),
                    stations_line(&addresses).trim_end(),
                ));
            }
        }
    }

    fn warn_of_old_settings(&self, stations: &[Untrusted]) {
        let (folder, program) = (self.folder, format::program());
        for station in stations {
            let given = tomlfile::read_config(&station.settings_file(folder)).unwrap_or_default();
            let current = station.settings(folder, self.realm);
            if current.is_ok_and(|current| !current.lines().eq(given.lines())) {
                let name = &station.name;
                log(format_args!(
                    "warning: the untrusted station {name} was given other settings than {folder} has now. run {program} invite {folder} --renew {name}"
                ));
            }
        }
    }
}

fn link_problem(station: &Untrusted, node: &Node, addresses: &[String]) -> Option<String> {
    let mut links = node.status().links.into_iter();
    let link =
        links.find(|link| addresses.get(usize::from(link.station.0)) == Some(&station.address))?;
    let ((host, port), name) = (station.endpoint(), &station.name);
    (link.state != LinkState::Up).then(|| {
        let reason = link.dial_failure.unwrap_or("no link");
        format!(
            "cannot reach the untrusted station {name} at {host}:{port} ({reason}), so its members get no keys. check that it runs. up keeps trying"
        )
    })
}
