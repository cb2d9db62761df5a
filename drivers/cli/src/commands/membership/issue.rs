//! Carries out an operator's admissions and revocations: has the membership records signed, saved
//! and sent to the stations, and reports the result.
//!
//! An *issuer* is the key of a realm or an organisation, with its *list*, the file of the records
//! that it has signed. An *order* asks it to sign statements, such as an admission or a revocation.
//! The core decides what to sign, save and send, and returns that work as a *job*. This file runs
//! the job against the stations, and turns its report into messages and an exit code.
//!
//! Saving and sending can fail separately, so the messages say whether an order is saved, in
//! effect, or must be repeated. The *renewal*, which `tidings up` or `tidings record renew` runs,
//! later sends what is only saved.

use std::path::Path;
use std::time::Duration;

use tidings::internal::issuer::{Answers, Delivery, Job, Order, Report, Submitted};
use tidings::record::{Record, Statement};

use super::args::{DeliveryArgs, StationsArgs};
use super::issuer::Issuer;
use super::list::List;
use super::stations::Stations;
use super::{TermNotes, inspect, member, now};
use crate::files::signedfile;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::count;
use crate::terminal::stderr::log;

/// How long a distributor may take to notice that a tombstone has left the list.
const READMISSION_DELAY: Duration = Duration::from_millis(300);

type Pending<'a> = tidings::internal::issuer::Pending<'a, List, Failure>;

/// Issues the statements. With a `life`, they are not renewable.
pub(crate) async fn run(
    issuer: &Issuer,
    statements: Vec<Statement>,
    life: Option<Duration>,
    delivery: DeliveryArgs,
) -> Result<Exit, Failure> {
    let node_args = Stations::for_issuer(issuer, delivery.to.clone().load()?);
    let order = Order {
        statements,
        life,
        notes: delivery.notes.clone(),
        renews_tombstones: delivery.renews_tombstones,
        allows_namesakes: false,
        delivery: match (delivery.offline, delivery.is_bulk) {
            (true, _) => Delivery::Offline,
            (false, true) => Delivery::SaveFirst,
            (false, false) => Delivery::SendFirst,
        },
    };
    let pending = issuer.rules().order(now(), order)?;
    let doubtful = pending.unknown.iter().filter(|_| !delivery.is_confirmed);
    for name in doubtful.map(inspect::name) {
        log(format_args!(
            "warning: this key's list has no {name}. check it for a typing error"
        ));
    }
    if delivery.offline {
        let line = |record: &Record| signedfile::line(signedfile::RECORD, record.as_bytes());
        let exit = print(&pending.records().map(line).collect::<String>())?;
        return Ok(exit.max(check_saved(
            pending.unsaved.as_ref(),
            pending.unsaved_terms(),
        )));
    }
    let stations = Stations::connect(node_args).await;
    let stations = stations.map_err(|failure| explain_unsent(&pending, failure))?;
    let readmits = pending.readmits;
    let exit = deliver(&stations, pending.send(now()), &delivery).await?;
    if readmits {
        tokio::time::sleep(READMISSION_DELAY).await;
    }
    Ok(exit)
}

/// Says what remains of an order that has reached no station.
fn explain_unsent(pending: &Pending<'_>, failure: Failure) -> Failure {
    if pending.revokes() {
        log(match pending.unsaved {
            None => {
                "the revocation is saved but not in effect. repeat the command, or run tidings record renew"
            }
            Some(_) => "the revocation is neither saved nor in effect. repeat the command",
        });
    }
    // The renewal sends what is saved, but nothing makes up for a theft that is not.
    pending.unsaved_terms().map_or(failure, |unsaved| {
        let line = format!(
            "no station answers, and the terms are not saved: {unsaved}. then repeat the command"
        );
        Failure::new(unsaved.exit, line)
    })
}

/// Extends a listed record. Without a station, the next renewal sends the extension.
pub(crate) async fn extend(
    issuer: &Issuer,
    listed: &Record,
    delivery: DeliveryArgs,
) -> Result<Exit, Failure> {
    let extension = issuer.rules().extend(now(), listed)?;
    let stations = connect(issuer, &delivery).await?;
    deliver(&stations, extension.send(), &delivery).await
}

/// Sends the listed records of the members that the delivery's notes name.
pub(crate) async fn resend(issuer: &Issuer, delivery: DeliveryArgs) -> Result<Exit, Failure> {
    let stations = connect(issuer, &delivery).await?;
    let job = issuer.rules().resend(now(), delivery.notes.clone());
    deliver(&stations, job, &delivery).await
}

/// Restores the members and the services whose records have grown too old for the renewal.
pub(crate) async fn restore_all(
    realm: &Issuer,
    org: &Issuer,
    delivery: DeliveryArgs,
) -> Result<Exit, Failure> {
    let stations = connect(realm, &delivery).await?;
    let (mut exit, mut restored, mut replaced) = (Exit::Done, 0, 0);
    for issuer in [realm, org] {
        let report = stations.run(issuer.rules().restore(now())).await?;
        let current = report.submitted.iter().filter(|it| it.successor.is_none());
        exit = exit.max(check_sent(report.unsent));
        exit = exit.max(stations.check(current.map(answered)));
        // The renewal makes up for terms that are not stored or not saved.
        stations.check_terms(&report.terms);
        check_saved(None, report.terms.unsaved.as_ref());
        for sent in (report.submitted.iter()).filter(|it| member(&it.issued.record).is_some()) {
            restored += u64::from(sent.is_in_effect());
            replaced += u64::from(sent.successor.is_some());
        }
    }
    node::close(&stations.node).await;
    let (restored, replaced) = (count(restored), count(replaced));
    print(&format!(
        "restored {restored}, revoked or changed meanwhile {replaced}\n"
    ))
    .map(|_| exit)
}

/// Lists statements, and leaves it to the renewal to send them.
pub(crate) fn save(
    issuer: &Issuer,
    statements: Vec<Statement>,
    life: Option<Duration>,
    notes: TermNotes,
) -> Result<(), Failure> {
    let order = Order {
        statements,
        life,
        notes,
        renews_tombstones: false,
        allows_namesakes: false,
        delivery: Delivery::Offline,
    };
    save_order(issuer, order)
}

/// Lists a statement about one of the realm's own services, if the renewal needs that.
pub(crate) fn endorse(issuer: &Issuer, statement: Statement) -> Result<(), Failure> {
    let order = issuer.rules().endorsement(now(), statement)?;
    order.map_or(Ok(()), |order| save_order(issuer, order))
}

fn save_order(issuer: &Issuer, order: Order) -> Result<(), Failure> {
    let pending = issuer.rules().order(now(), order)?;
    // A missing term is no failure, because the renewal derives it from the record.
    check_saved(None, pending.unsaved_terms());
    Ok(())
}

/// Runs `tidings record put`.
pub(super) async fn put(file: &Path, stations: StationsArgs) -> Result<Exit, Failure> {
    let objects = signedfile::read(file, signedfile::RECORD)?;
    let records = objects
        .iter()
        .zip(1..)
        .map(|(bytes, number)| inspect::verify(file, number, bytes));
    let records = records.collect::<Result<Vec<_>, _>>()?;
    let stations = Stations::connect(stations.load()?).await?;
    let answers = stations.put_all(&records).await;
    let sent = records.iter().zip(&answers);
    let exit = check_sent(records.len() - answers.len()).max(stations.check(sent.clone()));
    node::close(&stations.node).await;
    print(&applied_lines(sent)).map(|_| exit)
}

async fn connect(issuer: &Issuer, delivery: &DeliveryArgs) -> Result<Stations, Failure> {
    Stations::connect(Stations::for_issuer(issuer, delivery.to.clone().load()?)).await
}

/// Runs a job, prints each applied record, logs each failure, and closes the node.
async fn deliver(
    stations: &Stations,
    job: Job<'_, Report<Failure>, List>,
    delivery: &DeliveryArgs,
) -> Result<Exit, Failure> {
    let report = stations.run(job).await?;
    let sent = report.submitted.iter().map(answered);
    let mut exit = check_sent(report.unsent).max(stations.check(sent.clone()));
    stations.warn_of_absent(sent.clone().map(|(_, answers)| answers));
    // A reader judges by a record that is newer than its term, and the renewal sends the term
    // later. A station's refusal of a term is therefore a failure only for a theft.
    let terms = &report.terms;
    let lacks_terms = stations.check_terms(terms) != Exit::Done || terms.is_unsupported;
    if lacks_terms && delivery.notes.stolen_at.is_some() {
        log("the theft is not in effect at every station. repeat the command");
        exit = Exit::Refused;
    }
    exit = exit.max(check_saved(report.unsaved.as_ref(), terms.unsaved.as_ref()));
    node::close(&stations.node).await;
    if delivery.is_quiet {
        applied_lines(sent).lines().for_each(log);
    } else if !delivery.is_bulk {
        print(&applied_lines(sent))?;
    }
    Ok(exit)
}

pub(super) fn answered(sent: &Submitted) -> (&Record, &Answers) {
    (&sent.issued.record, &sent.answers)
}

fn applied_lines<'a>(sent: impl Iterator<Item = (&'a Record, &'a Answers)>) -> String {
    let applied = sent.filter(|(_, answers)| answers.is_applied());
    let lines = applied.map(|(record, answers)| {
        let (what, stored, all) = (inspect::describe(record), answers.stored(), answers.0.len());
        format!("{what}, stored at {stored} of {all} stations\n")
    });
    lines.collect()
}

fn check_sent(unsent: usize) -> Exit {
    if unsent == 0 {
        return Exit::Done;
    }
    log("stopped before all records were sent. repeat the command");
    Exit::NoStation
}

/// Logs why issued records or their terms are not listed, and returns the exit code.
fn check_saved(of_records: Option<&Failure>, of_terms: Option<&Failure>) -> Exit {
    let mut exit = Exit::Done;
    for (failure, lack) in [
        (of_terms, "their terms are not saved"),
        (of_records, "the key's list lacks them"),
    ] {
        if let Some(failure) = failure {
            log(format_args!(
                "the records are issued, but {lack}: {failure}. then repeat the command"
            ));
            exit = exit.max(failure.exit);
        }
    }
    exit
}
