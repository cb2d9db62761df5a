//! Signs new records and delivers them.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use tidings::WallMs;
use tidings::record::{Record, RecordDraft, Statement};

use super::adoption::adopt_successors;
use super::args::{DeliveryArgs, StationsArgs};
use super::inspect;
use super::issued::Issued;
use super::issuer::Issuer;
use super::stations::{Answers, Stations};
use super::term_change::TermChange;
use super::terms::{TermNotes, Terms, member};
use crate::files::signedfile;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::stderr::log;

/// Issues the statements. With a `life`, they are not renewable.
pub(crate) async fn run(
    issuer: &Issuer,
    statements: Vec<Statement>,
    life: Option<Duration>,
    delivery: DeliveryArgs,
) -> Result<Exit, Failure> {
    let node_args = Stations::for_issuer(issuer, delivery.to.load()?);
    let renews_tombstones = delivery.renews_tombstones || delivery.notes.stolen_at.is_some();
    let mut terms = TermChange::new(issuer, &statements, delivery.notes)?;
    let mut all = sign_all(issuer, statements, life, &terms)?;
    for issued in &mut all {
        issued.renew |= renews_tombstones;
    }
    // A revocation stops the renewals even if no station answers. It goes out even if the list
    // cannot be written. Other records go out only after a write has proved that it can.
    let revokes = all.iter().all(|issued| issued.record.is_tombstone());
    let saves_first = revokes || delivery.offline;
    let saved = match saves_first {
        true => issuer.remember(&all),
        false => issuer.records.check(),
    };
    let saved = if revokes { saved } else { Ok(saved?) };
    let saved_terms = terms.save(if saves_first { &all } else { &[] });
    if delivery.offline {
        let records = all.iter().map(|issued| &issued.record).chain(&saved_terms);
        let line = |record: &Record| signedfile::line(signedfile::RECORD, record.as_bytes());
        let exit = print(&records.map(line).collect::<String>())?;
        return Ok(exit.max(check_saved(saved)).max(terms.finish()));
    }
    let stations = Stations::connect(node_args).await.inspect_err(|_| {
        if revokes && saved.is_ok() {
            log("the revocation is saved but not in effect. repeat the command, or run tidings record renew");
        } else if revokes {
            log("the revocation is neither saved nor in effect. repeat the command");
        }
    });
    let stations = match stations {
        Ok(stations) => stations,
        // The renewal sends what is saved, but nothing makes up for a theft that is not.
        Err(failure) => {
            return Err(terms.unsaved().map_or(failure, |unsaved| {
                let line = format!("no station answers, and the terms are not saved: {unsaved}. then repeat the command");
                Failure::new(unsaved.exit, line)
            }));
        }
    };
    if !revokes {
        terms.check_admissions(&stations).await?;
    }

    let mut answers = stations
        .put_all(all.iter().map(|issued| &issued.record))
        .await;
    let mut applied = Vec::new();
    for (issued, answers) in all.iter_mut().zip(&mut answers) {
        // Another host with this key, whose clock is ahead, may have used a greater version.
        if let Some(held) = stations.successor(&issued.record, answers).await {
            let statement = issued.record.statement().clone();
            issued.record = sign(issuer, statement, life, Some(held.version()))?;
            *answers = stations.put(&issued.record).await;
        }
        if answers.is_applied() {
            applied.push(issued.clone());
        }
    }
    let saved = saved.and_then(|()| issuer.remember(&applied));
    let of_terms = terms.send(&stations, &applied).await;
    let records = all.iter().map(|issued| &issued.record);
    let exit = finish(&stations, records, &answers, delivery.is_quiet).await?;
    Ok(exit.max(check_saved(saved)).max(of_terms))
}

/// Extends a listed record, and returns the exit code.
///
/// The extension keeps the record's version, so it overrides no tombstone and no guest's
/// membership. If a station has one of those, that enters the key's list instead. Without a
/// station, the next renewal sends the extension.
pub(crate) async fn extend(
    issuer: &Issuer,
    listed: &Record,
    delivery: DeliveryArgs,
) -> Result<Exit, Failure> {
    let extend = |record: &Record| {
        let record = issuer.sign(&record.renewal(WallMs::new(format::now())))?;
        issuer.remember(&[Issued::new(record.clone(), true)])?;
        Ok::<_, Failure>(record)
    };
    let mut terms = TermChange::new(issuer, &[listed.statement().clone()], delivery.notes)?;
    let mut record = extend(listed)?;
    let stations = Stations::connect(Stations::for_issuer(issuer, delivery.to.load()?)).await?;
    terms.check_admissions(&stations).await?;
    let mut answers = stations.put(&record).await;
    if let Some(newer) = stations.successor(&record, &answers).await {
        let Some(lasting) = adopt_if_lasting(issuer, &stations, newer).await.transpose() else {
            node::close(&stations.node).await;
            return Ok(Exit::Done);
        };
        record = extend(&lasting?)?;
        answers = stations.put(&record).await;
    }
    let of_terms = terms
        .send(&stations, &[Issued::new(record.clone(), true)])
        .await;
    let exit = finish(
        &stations,
        [&record].into_iter(),
        &[answers],
        delivery.is_quiet,
    )
    .await?;
    Ok(exit.max(of_terms))
}

/// Adopts a station's record with its term. Returns the listed record if that may be extended.
async fn adopt_if_lasting(
    issuer: &Issuer,
    stations: &Stations,
    newer: Record,
) -> Result<Option<Record>, Failure> {
    let (subject, mut held) = (newer.statement().subject(), Vec::new());
    if let Some((terms, node)) = Terms::of(issuer).zip(member(&newer)) {
        held.extend(terms.held(stations, node).await.ok().flatten());
    }
    held.push(newer);
    adopt_successors(issuer, &held)?;
    // Without terms, only its life tells a member's record from a guest's.
    let is_lasting = |listed: &Issued| {
        !listed.record.is_tombstone()
            && (listed.renew || !issuer.has_terms() && listed.may_be_renewed_elsewhere())
    };
    let listed = issuer.listed(&subject)?.filter(is_lasting);
    Ok(listed.map(|listed| listed.record))
}

/// Lists a statement, and leaves it to the renewal to send it.
pub(crate) fn save(
    issuer: &Issuer,
    statement: Statement,
    life: Option<Duration>,
    notes: TermNotes,
) -> Result<(), Failure> {
    let statements = vec![statement];
    let mut terms = TermChange::new(issuer, &statements, notes)?;
    let all = sign_all(issuer, statements, life, &terms)?;
    issuer.remember(&all)?;
    // Failing that, the renewal derives the term from the record.
    terms.save(&all);
    terms.finish();
    Ok(())
}

/// Logs that issued records are missing from the key's list, and returns the exit code.
fn check_saved(saved: Result<(), Failure>) -> Exit {
    let Err(failure) = saved else {
        return Exit::Done;
    };
    log(format_args!(
        "the records are issued, but the key's list lacks them: {failure}. then repeat the command"
    ));
    failure.exit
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
    let answers = stations.put_all(records.iter()).await;
    finish(&stations, records.iter(), &answers, false).await
}

/// Signs the first statement about each subject.
fn sign_all(
    issuer: &Issuer,
    statements: Vec<Statement>,
    life: Option<Duration>,
    terms: &TermChange<'_>,
) -> Result<Vec<Issued>, Failure> {
    let subjects = Vec::from_iter(statements.iter().map(Statement::subject));
    let listed = issuer.records.read(|list| list.about(&subjects))?;
    let (mut seen, mut all) = (BTreeSet::new(), Vec::new());
    for statement in statements {
        let subject = statement.subject();
        let key = issuer.key_of(&subject);
        if !seen.insert(key) {
            continue;
        }
        let previous = listed.get(&key).map(|issued| issued.record.version());
        let record = sign(
            issuer,
            statement,
            life,
            previous.max(terms.version(&subject)),
        )?;
        if record.is_tombstone() && previous.is_none() {
            let name = inspect::name(&subject);
            log(format_args!(
                "warning: this key's list has no {name}. check it for a typing error"
            ));
        }
        let renew = life.is_none() && !record.is_tombstone();
        all.push(Issued::new(record, renew));
    }
    Ok(all)
}

/// Signs a statement with a version above `previous`.
pub(super) fn sign(
    issuer: &Issuer,
    statement: Statement,
    life: Option<Duration>,
    previous: Option<u64>,
) -> Result<Record, Failure> {
    let subject = statement.subject();
    let mut draft = RecordDraft::new(issuer.realm(), statement, WallMs::new(format::now()));
    draft.version = draft.version.max(previous.map_or(0, |version| version + 1));
    if let Some(life) = life {
        let longest = Duration::from_millis(subject.max_life_ms());
        if life.as_secs() == 0 || life > longest {
            return Err(Failure::usage(format!(
                "cannot use --for: a {} record lasts from 1s to {}. for longer, omit --for and run tidings record renew",
                subject.type_name(),
                humantime::format_duration(longest)
            )));
        }
        draft.expires_at = draft.issued_at.saturating_add(life.as_millis() as u64);
    }
    issuer.sign(&draft)
}

/// Prints each applied record, logs each failure, and closes the node.
async fn finish(
    stations: &Stations,
    records: impl ExactSizeIterator<Item = &Record>,
    answers: &[Answers],
    is_quiet: bool,
) -> Result<Exit, Failure> {
    let (mut exit, mut lines) = (Exit::Done, String::new());
    if answers.len() < records.len() {
        log("stopped before all records were sent. repeat the command");
        exit = Exit::NoStation;
    }
    for (record, answers) in records.zip(answers) {
        exit = exit.max(stations.check(&inspect::name(&record.statement().subject()), answers));
        if answers.is_applied() {
            lines += &format!("{}, {}\n", inspect::describe(record), answers.summary());
        }
    }
    node::close(&stations.node).await;
    if is_quiet {
        lines.lines().for_each(log);
        return Ok(exit);
    }
    print(&lines).map(|_| exit)
}
