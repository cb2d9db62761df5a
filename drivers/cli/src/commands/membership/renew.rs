//! `tidings record renew`: extends short-lived records, and restores any that a station has lost.

use tidings::WallMs;

use super::args::RenewArgs;
use super::inspect;
use super::issuer::{Issued, Issuer};
use super::lapses::Lapses;
use super::stations::Stations;
use crate::commands::monitor::Monitor;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// An older record is not renewed, because the stations may have forgotten a tombstone for it.
const MAX_AGE_MS: i64 = 30 * 86_400_000;

pub(super) async fn run(args: RenewArgs) -> Result<Exit, Failure> {
    let issuers = args.files.iter().map(|file| Issuer::open(file));
    let mut issuers = issuers.collect::<Result<Vec<_>, _>>()?;
    // A station needs an organisation's directory before its delegations.
    issuers.sort_by_key(|issuer| issuer.org.is_some());
    let stations = Stations::start(args.stations.load()?)?;
    let mut lapses = Lapses::new(args.every);
    if let Some(address) = args.metrics {
        Monitor::bind(address)?.start(lapses.metrics());
    }
    let rounds = Shutdown::cancels(async {
        let mut verbose = true;
        loop {
            lapses.check(&issuers);
            let exit = round(&issuers, &stations, verbose).await;
            let Some(every) = args.every else { break exit };
            tokio::time::sleep(every).await;
            verbose = exit != Exit::Done;
        }
    });
    let on_signal = if args.every.is_some() {
        Exit::Done
    } else {
        Exit::NoStation
    };
    let exit = rounds.await.unwrap_or(on_signal);
    node::close(&stations.node).await;
    Ok(exit)
}

/// Serves each issuer once. Unless `verbose` is set, it logs only changes and failures.
async fn round(issuers: &[Issuer], stations: &Stations, verbose: bool) -> Exit {
    let report = |failure: Failure| {
        log(&failure);
        failure.exit
    };
    if let Err(failure) = stations.reconnect().await {
        return report(failure);
    }
    let mut exit = Exit::Done;
    for issuer in issuers {
        exit = exit.max(
            renew(issuer, stations, verbose)
                .await
                .unwrap_or_else(report),
        );
    }
    exit
}

async fn renew(issuer: &Issuer, stations: &Stations, verbose: bool) -> Result<Exit, Failure> {
    let now = WallMs::new(format::now());
    let (mut exit, mut current) = (Exit::Done, Vec::new());
    for Issued { mut record, renew } in issuer.issued()?.into_values() {
        let age = now.since(record.issued_at());
        if renew && age >= MAX_AGE_MS {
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
