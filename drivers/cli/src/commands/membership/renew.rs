//! `tidings record renew`: extends short-lived records, and restores any that a station has lost.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tidings::WallMs;
use tidings::code::RecordRefusal;
use tidings::record::Record;
use tokio::time::{Instant, sleep_until};

use super::adoption::adopt_successors;
use super::args::RenewArgs;
use super::confirmed::Confirmed;
use super::inspect;
use super::issuer::Issuer;
use super::lapses::{Grants, Lapses};
use super::stations::Stations;
use super::term_renewal::TermRenewal;
use super::terms::{Terms, is_due};
use crate::commands::monitor::{Monitor, RenewalMetrics};
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::names::Names;

/// How often the renewal reads the wall clock between two rounds.
const TICK: Duration = Duration::from_millis(500);
/// A greater step of the wall clock starts a round, in milliseconds.
const JUMP_MS: u64 = 10_000;
/// The horizon of a renewal that does not know how long facts are kept.
const FOR_EVER: WallMs = WallMs::new(0);

pub(super) async fn run(args: RenewArgs) -> Result<Exit, Failure> {
    let issuers = args.files.iter().map(|file| Issuer::open(file));
    let issuers = issuers.collect::<Result<Vec<_>, _>>()?;
    let grants = match args.extend_grants {
        true => Grants::Extended,
        false => Grants::Ending,
    };
    let metrics = RenewalMetrics::default();
    let lapses = Lapses::new(args.every, grants, Names::default(), metrics.clone());
    let mut renewal = Renewal::start(issuers.iter().collect(), args.stations.load()?, lapses)?;
    for issuer in issuers.iter().filter(|_| args.terms) {
        Terms::enable(issuer, &BTreeMap::new())?;
    }
    if let Some(address) = args.metrics {
        Monitor::bind(address)?.start(metrics);
    }
    let rounds = Shutdown::cancels(async {
        let exit = renewal.round(FOR_EVER).await;
        renewal.repeat(|| FOR_EVER).await;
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
pub(crate) struct Renewal<'a> {
    issuers: Vec<&'a Issuer>,
    /// For each issuer, what the stations have of its records and of its terms.
    progress: Vec<(Confirmed, TermRenewal)>,
    stations: Stations,
    lapses: Lapses,
    /// Both clocks at the start of the last round.
    last_round: (Instant, u64),
    /// Whether the next round also logs that nothing has changed.
    verbose: bool,
}

impl<'a> Renewal<'a> {
    pub(crate) fn start(
        mut issuers: Vec<&'a Issuer>,
        node: NodeArgs,
        lapses: Lapses,
    ) -> Result<Self, Failure> {
        // A station needs an organisation's directory before its delegations.
        issuers.sort_by_key(|issuer| issuer.org().is_some());
        Ok(Self {
            progress: issuers.iter().map(|_| Default::default()).collect(),
            issuers,
            stations: Stations::start(node)?,
            lapses,
            last_round: (Instant::now(), format::now()),
            verbose: true,
        })
    }

    /// Keeps the first round from logging that nothing has changed.
    pub(crate) fn quiet(self) -> Self {
        Self {
            verbose: false,
            ..self
        }
    }

    /// Runs `prepare`, which returns the horizon, and a round after each interval. Without an
    /// interval, it returns at once.
    ///
    /// A sleep of the host or a jump of its clock ends an interval, since records may have lapsed.
    pub(crate) async fn repeat(&mut self, mut prepare: impl FnMut() -> WallMs) {
        while let Some(every) = self.lapses.every {
            let (due, (started, wall)) = (Instant::now() + every, self.last_round);
            let expected = || wall + started.elapsed().as_millis() as u64;
            while Instant::now() < due && format::now().abs_diff(expected()) <= JUMP_MS {
                sleep_until(due.min(Instant::now() + TICK)).await;
            }
            self.round(prepare()).await;
        }
    }

    /// Serves each issuer once, and logs every failure. Terms that end before `horizon` lapse.
    pub(crate) async fn round(&mut self, horizon: WallMs) -> Exit {
        self.last_round = (Instant::now(), format::now());
        let has_lapsed = self.lapses.check(&self.issuers) == Some(true);
        let mut problem = None;
        let mut report = |failure: Failure| {
            log(&failure);
            problem.get_or_insert_with(|| format!("the renewal fails: {failure}"));
            failure.exit
        };
        let mut exit = Exit::Done;
        match self.stations.reconnect().await {
            Ok(()) => {
                for (issuer, (confirmed, _)) in self.issuers.iter().zip(&mut self.progress) {
                    let renewed = renew(issuer, &self.stations, confirmed, self.verbose).await;
                    exit = exit.max(renewed.unwrap_or_else(&mut report));
                }
                let (node, names) = (&self.stations.args, &self.lapses.names);
                for (issuer, (_, terms)) in self.issuers.iter().zip(&mut self.progress) {
                    let renewed = terms.round(issuer, node, names, horizon).await;
                    exit = exit.max(renewed.unwrap_or_else(&mut report));
                }
            }
            Err(failure) => exit = report(failure),
        }
        self.lapses.metrics.renewal.set(problem);
        self.verbose = exit != Exit::Done;
        if has_lapsed {
            exit.max(Exit::Refused)
        } else {
            exit
        }
    }

    pub(crate) async fn close(self) {
        let terms = self.progress.into_iter().map(|(_, terms)| terms.close());
        tokio::join!(node::close(&self.stations.node), join_all(terms));
    }
}

/// Signs a renewable record again if it has passed a third of its life, or lies in the future.
fn refresh(issuer: &Issuer, record: &Record, now: WallMs) -> Result<Option<Record>, Failure> {
    if !is_due(record, now) {
        return Ok(None);
    }
    let mut draft = record.renewal(now);
    if record.check_time(now) == Err(RecordRefusal::NotYetValid) {
        // A clock was ahead, and at the same version the later date would win. A tombstone for this
        // record has at least the next version, and wins a tie.
        draft.version += 1;
    }
    issuer.sign(&draft).map(Some)
}

async fn renew(
    issuer: &Issuer,
    stations: &Stations,
    confirmed: &mut Confirmed,
    verbose: bool,
) -> Result<Exit, Failure> {
    let now = WallMs::new(format::now());
    let (mut exit, mut current, mut unchanged) = (Exit::Done, Vec::new(), 0);
    confirmed.begin_round(stations);
    for mut issued in issuer.issued()?.into_values() {
        if issued.renew
            && !issued.is_too_old()
            && let Some(record) = refresh(issuer, &issued.record, now)?
        {
            issued.record = record;
        }
        match now < issued.record.expires_at() {
            true if confirmed.contains(&issued.record) => unchanged += 1,
            true => current.push(issued),
            false => {}
        }
    }

    let answers = stations
        .put_all(current.iter().map(|issued| &issued.record))
        .await;
    let (mut changes, mut successors) = (Vec::new(), Vec::new());
    for (issued, answers) in current.into_iter().zip(&answers) {
        if let Some(record) = stations.successor(&issued.record, answers).await {
            log(format_args!(
                "changed elsewhere: {}",
                inspect::describe(&record)
            ));
            successors.push(record);
            continue;
        }
        let name = inspect::name(&issued.record.statement().subject());
        exit = exit.max(stations.check(&name, answers));
        if stations.failures(answers).next().is_none() {
            confirmed.insert(issued.record.clone());
        }
        if answers.is_applied() && issued.record.issued_at() == now {
            changes.push(issued);
        } else {
            unchanged += 1;
        }
    }
    let renewed = changes.len();
    if renewed > 0 {
        issuer.remember(&changes)?;
    }
    adopt_successors(issuer, &successors)?;
    if verbose || renewed > 0 {
        let name = issuer.public_name();
        log(format_args!(
            "{name}: renewed {renewed}, unchanged {unchanged}"
        ));
    }
    Ok(exit)
}
