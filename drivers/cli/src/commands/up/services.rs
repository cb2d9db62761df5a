//! Runs the two services of `tidings up` beside its station: the renewal, which keeps the realm's
//! membership records from expiring, and the distributor, which gives members the keys that encrypt
//! their topics.
//!
//! One round of the renewal comes first, because the distributor needs its delegation (the record
//! that authorises it) at the station. The greeting for the operator is printed once the
//! distributor is ready. A service that cannot start ends `up`. Later problems go to the log and
//! the metrics, and the services keep trying.

use std::path::PathBuf;
use std::time::Duration;

use tidings::distributor::DistributorConfig;

use super::folder::Folder;
use super::own_station::OwnStation;
use super::setup;
use super::untrusted::Watch;
use crate::commands::distributor::Service;
use crate::commands::membership::{Lapses, Renewal};
use crate::commands::monitor::RenewalMetrics;
use crate::files::keyfile;
use crate::settings::keep::age_text;
use crate::settings::node_args::NodeArgs;
use crate::startup::logs::how_long;
use crate::terminal::exit::{Failure, print};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// How old the realm's facts can get, if the station keeps them.
#[derive(Clone, Copy)]
pub(super) struct FactAges {
    /// Readers need the terms of former members for this long.
    pub(super) any: Option<Duration>,
    /// They need the group's keys for this long.
    pub(super) sealed: Option<Duration>,
}

pub(super) struct Services<'a> {
    pub(super) folder: &'a Folder,
    pub(super) station: OwnStation<'a>,
    /// The only station to use. `None` stands for those in the operator's file.
    pub(super) only_station: Option<String>,
    pub(super) untrusted: Watch<'a>,
    pub(super) ages: FactAges,
    pub(super) distributor: DistributorConfig,
    pub(super) lapses: Lapses,
    pub(super) metrics: RenewalMetrics,
    /// What to print once the distributor is ready.
    pub(super) greeting: &'a mut Option<String>,
}

impl Services<'_> {
    /// Runs until a signal, or until the folder has other untrusted stations.
    pub(super) async fn run(self) -> Result<(), Failure> {
        let (folder, station, realm) = (self.folder, &self.station, self.station.realm);
        let (keyless, node) = (self.node(None)?, self.node(Some(folder.distributor_key()))?);
        let distributor_id = keyfile::load(folder.distributor_key())?.node_id();
        let issuers = vec![&realm.issuer, &realm.org_issuer];
        let mut renewal = Renewal::start(issuers, keyless, self.lapses)?.beside(distributor_id);
        let prepare = || {
            // After a sleep of a month, the services' own records are too old for a renewal.
            let adopted = station.adopt(true);
            let endorsed = setup::endorse_services(folder, realm);
            adopted.and(endorsed).unwrap_or_else(log);
            station.surroundings(self.ages.any)
        };
        // The distributor needs its delegation at the station.
        Shutdown::cancels(renewal.round(prepare())).await;
        let mut distributor = Service::start(
            self.distributor,
            &node,
            None,
            &folder.data(),
            Some(&realm.issuer),
        )?;
        if let Some((facts, keys)) = self.ages.sealed.zip(distributor.keeps_keys_for())
            && facts > keys
        {
            log(format_args!(
                "warning: sealed facts are kept {}, but their keys only for {}. set keep_keys = \"log\" in {}",
                how_long(facts),
                age_text(keys),
                folder.station_file().display(),
            ));
        }
        // If this fails, the distributor logs why it is not ready, and keeps trying.
        Shutdown::cancels(distributor.connected(&node)).await;
        let changed = self
            .untrusted
            .until_changed(distributor.node(), &node.stations);
        // The services keep running if standard output is closed.
        let on_check = |is_ready: bool, problem: Option<String>| {
            let problem = problem.or_else(|| station.overload(distributor_id));
            let problem = problem.or_else(|| self.untrusted.problem.borrow().clone());
            self.metrics.distributor.set(problem);
            if let Some(text) = self.greeting.take_if(|_| is_ready) {
                print(&text).ok();
            }
        };
        let running = async {
            tokio::join!(
                renewal.repeat(prepare),
                distributor.watch(true, on_check),
                station.follow()
            )
        };
        tokio::select! {
            _ = Shutdown::cancels(running) => {}
            () = changed => {}
        }
        tokio::join!(renewal.close(), distributor.close());
        Ok(())
    }

    fn node(&self, key: Option<PathBuf>) -> Result<NodeArgs, Failure> {
        let mut args = NodeArgs {
            config: Some(self.folder.operator_file()),
            stations: Vec::from_iter(self.only_station.clone()),
            key,
            ..NodeArgs::default()
        };
        args.apply_config().map(|()| args)
    }
}
