//! Lists what other hosts with the same key have issued, or what a restored list has lost.

use tidings::WallMs;
use tidings::record::{Record, Subject};

use super::issued::{Issued, Listed};
use super::issuer::Issuer;
use super::terms::{Terms, member};
use crate::terminal::exit::Failure;
use crate::terminal::format;

/// An issuer sends a member's term within this time after its record.
const TERM_DELAY_MS: i64 = 10_000;

/// Adopts those of a station's records that this issuer has signed, if they are newer than the
/// listed ones.
///
/// An issuer without terms adopts only tombstones, because it cannot tell a member from a guest.
pub(crate) fn adopt(issuer: &Issuer, held: &[Record]) -> Result<(), Failure> {
    list_newer(issuer, held, None)
}

/// Adopts the records for which a station has refused the listed ones, and any terms in `held`.
///
/// The listed ones must go in any case, so a record that may be a guest's is listed as such.
pub(super) fn adopt_successors(issuer: &Issuer, held: &[Record]) -> Result<(), Failure> {
    match held.is_empty() {
        true => Ok(()),
        false => list_newer(issuer, held, Some(false)),
    }
}

/// `in_doubt` says whether to renew a record of which nothing is known. `None` leaves it out.
fn list_newer(issuer: &Issuer, held: &[Record], in_doubt: Option<bool>) -> Result<(), Failure> {
    let own = held.iter().filter(|record| issuer.has_signed(record));
    let (held_terms, held): (Vec<_>, Vec<_>) = own.partition(|record| record.term().is_some());
    let terms = Terms::of(issuer).map(|terms| {
        terms.adopt(held_terms.into_iter().cloned().collect())?;
        terms.all()
    });
    // A damaged file of terms must not keep a tombstone out of the list.
    let (terms, failure) = match terms.transpose() {
        Ok(terms) => (terms, None),
        Err(failure) => (None, Some(failure)),
    };
    let (listed, now) = (issuer.issued()?, WallMs::new(format::now()));
    let news = held.into_iter().filter_map(|record| {
        let own = listed.get(&record.key());
        let renew = match &terms {
            _ if record.is_tombstone() => own.is_none_or(|own| own.record != *record || own.renew),
            _ if record.retain_until() <= now => in_doubt?,
            _ if own.is_some_and(|own| own.is_renewed_by(record)) => true,
            Some(terms) => is_lasting(issuer, terms, record, now).or(in_doubt)?,
            None => in_doubt?,
        };
        let new = Issued::new(record.clone(), renew);
        own.is_none_or(|own| new.replaces(own)).then_some(new)
    });
    let news = Vec::from_iter(news);
    if !news.is_empty() {
        issuer.remember(&news)?;
    }
    failure.map_or(Ok(()), Err)
}

/// A guest's record of 30 days looks like a member's, so only its term can say that it lasts.
/// Returns `None` while that term may still be on its way.
fn is_lasting(issuer: &Issuer, terms: &Listed, record: &Record, now: WallMs) -> Option<bool> {
    let Some(node) = member(record) else {
        return Some(false);
    };
    let term = terms.get(&issuer.key_of(&Subject::Term(node)));
    match term.map(|listed| &listed.record) {
        Some(term) if term.version() >= record.version() => {
            Some(term.version() == record.version() && term.term()?.lasting)
        }
        _ => (now.since(record.issued_at()) > TERM_DELAY_MS).then_some(false),
    }
}
