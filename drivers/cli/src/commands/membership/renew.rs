//! `tidings record renew`: extends short-lived records, and restores any that a station has lost.

use std::time::Duration;

use tidings::WallMs;
use tidings::record::Record;

use super::args::RenewArgs;
use super::inspect;
use super::issuer::{Issued, Issuer};
use super::lapses::Lapses;
use super::stations::Stations;
use crate::commands::monitor::Monitor;
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// An older record is not renewed, because the stations may have forgotten a tombstone for it.
const MAX_AGE_MS: i64 = 30 * 86_400_000;

pub(super) async fn run(args: RenewArgs) -> Result<Exit, Failure> {
    let issuers = args.files.iter().map(|file| Issuer::open(file));
    let issuers = issuers.collect::<Result<Vec<_>, _>>()?;
    let mut renewal = Renewal::start(issuers, args.stations.load()?, args.every)?;
    if let Some(address) = args.metrics {
        Monitor::bind(address)?.start(renewal.lapses.metrics());
    }
    let rounds = Shutdown::cancels(async {
        let exit = renewal.round().await;
        renewal.repeat().await;
        exit
    });
    let on_signal = if args.every.is_some() {
        Exit::Done
    } else {
        Exit::NoStation
    };
    let exit = rounds.await.unwrap_or(on_signal);
    renewal.close().await;
    Ok(exit)
}

/// The renewal of some keys' records, with its node.
pub(crate) struct Renewal {
    issuers: Vec<Issuer>,
    stations: Stations,
    lapses: Lapses,
    every: Option<Duration>,
    /// Whether the next round also logs that nothing has changed.
    verbose: bool,
}

impl Renewal {
    pub(crate) fn start(
        mut issuers: Vec<Issuer>,
        node: NodeArgs,
        every: Option<Duration>,
    ) -> Result<Self, Failure> {
        // A station needs an organisation's directory before its delegations.
        issuers.sort_by_key(|issuer| issuer.org.is_some());
        Ok(Self {
            issuers,
            stations: Stations::start(node)?,
            lapses: Lapses::new(every),
            every,
            verbose: true,
        })
    }

    /// Runs a round after each interval. Without an interval, it returns at once.
    pub(crate) async fn repeat(&mut self) {
        while let Some(every) = self.every {
            tokio::time::sleep(every).await;
            self.round().await;
        }
    }

    /// Serves each issuer once, and logs every failure.
    pub(crate) async fn round(&mut self) -> Exit {
        self.lapses.check(&self.issuers);
        let report = |failure: Failure| {
            log(&failure);
            failure.exit
        };
        let mut exit = Exit::Done;
        match self.stations.reconnect().await {
            Ok(()) => {
                for issuer in &self.issuers {
                    let renewed = renew(issuer, &self.stations, self.verbose).await;
                    exit = exit.max(renewed.unwrap_or_else(report));
                }
            }
            Err(failure) => exit = report(failure),
        }
        self.verbose = exit != Exit::Done;
        exit
    }

    pub(crate) async fn close(self) {
        node::close(&self.stations.node).await;
    }
}

/// Whether a record must be issued again, because no renewal extends it any more.
pub(crate) fn is_too_old(record: &Record) -> bool {
    WallMs::new(format::now()).since(record.issued_at()) >= MAX_AGE_MS
}

async fn renew(issuer: &Issuer, stations: &Stations, verbose: bool) -> Result<Exit, Failure> {
    let now = WallMs::new(format::now());
    let (mut exit, mut current) = (Exit::Done, Vec::new());
    for Issued { mut record, renew } in issuer.issued()?.into_values() {
        let age = now.since(record.issued_at());
        if renew && is_too_old(&record) {
            let name = inspect::name(&record.statement().subject());
            log(format_args!(
                "cannot renew {name}: its record is over 30 days old. issue it again, or revoke it"
            ));
            exit = Exit::Refused;
        } else if renew && age >= record.expires_at().since(record.issued_at()) / 3 {
            record = issuer.sign(&record.renewal(now))?;
        }
        if now < record.expires_at() {
            current.push(Issued { record, renew });
        }
    }

    let answers = stations
        .put_all(current.iter().map(|issued| &issued.record))
        .await;
    let (mut changes, mut renewed, mut unchanged) = (Vec::new(), 0, 0);
    for (issued, answers) in current.into_iter().zip(&answers) {
        if let Some(record) = stations.successor(&issued.record, answers).await {
            log(format_args!(
                "changed elsewhere: {}",
                inspect::describe(&record)
            ));
            // Only another host's renewal of the same statement stays renewable here.
            let renew = issued.renew && record.renewal(now) == issued.record.renewal(now);
            changes.push(Issued { record, renew });
            continue;
        }
        let name = inspect::name(&issued.record.statement().subject());
        exit = exit.max(stations.check(&name, answers));
        if answers.is_applied() && issued.record.issued_at() == now {
            renewed += 1;
            changes.push(issued);
        } else {
            unchanged += 1;
        }
    }
    if !changes.is_empty() {
        issuer.remember(&changes)?;
    }
    if verbose || renewed > 0 {
        let name = issuer.public_name();
        log(format_args!(
            "{name}: renewed {renewed}, unchanged {unchanged}"
        ));
    }
    Ok(exit)
}
