//! Extends or resends membership records at the operator's request, however old they are.
//!
//! The records come from the *list*, the driver's store of what a key has signed. The operator
//! needs this for a record that is too old for the automatic renewal, or after an interrupted
//! admission.
//!
//! These records keep their versions, so they override no tombstone (revocation) and no guest's
//! time-limited membership. If a station has one of those, that enters the list instead.

use alloc::vec;
use alloc::vec::Vec;

use super::submission::in_effect;
use super::term_change::TermChange;
use super::{
    Issued, Issuer, Job, List, Refusal, Report, SentTerms, Step, Submitted, TermNotes, member,
};
use crate::WallMs;
use crate::collections::btree::BTreeSet;
use crate::record::{Record, Subject};

/// The extension of one record, which is listed but not yet sent.
#[derive(Debug)]
pub struct Extension<'a, L: List<Error = E>, E> {
    issuer: Issuer<'a, L>,
    extended: Issued,
    terms: TermChange<'a, L, E>,
}

impl<'a, L: List> Issuer<'a, L> {
    /// Extends a lasting record. If the driver does not send the result, the next renewal does.
    pub fn extend(
        self,
        now: WallMs,
        listed: &Record,
    ) -> Result<Extension<'a, L, L::Error>, L::Error> {
        let terms = TermChange::new(self, &[listed.statement().clone()], TermNotes::default())?;
        let extended = self.extended(now, listed)?;
        self.remember(now, core::slice::from_ref(&extended))?;
        Ok(Extension {
            issuer: self,
            extended,
            terms,
        })
    }

    /// Extends every record that is too old for the renewal, except those of stolen keys.
    ///
    /// Only a station knows the revocations that the list lacks, so nothing is listed before a
    /// station has applied it.
    pub fn restore(self, now: WallMs) -> Job<'a, Report<L::Error>, L> {
        let listed = self.records.all()?.into_values();
        let mut lapsed = Vec::from_iter(listed.filter(|issued| issued.is_too_old(now)));
        let nodes = Vec::from_iter(lapsed.iter().filter_map(|it| member(&it.record)));
        let terms = self.drafts(&nodes)?.into_iter().map(|draft| draft.term);
        let stolen = BTreeSet::from_iter(terms.filter_map(|it| it.stolen_at.and(Some(it.node))));
        lapsed.retain(|it| member(&it.record).is_none_or(|node| !stolen.contains(&node)));
        // The members must not take the room that the services need.
        lapsed.sort_by_key(|it| member(&it.record).is_some());
        let extended = lapsed.iter().map(|it| self.extended(now, &it.record));
        let extended = extended.collect::<Result<Vec<_>, _>>()?;
        self.records.check()?;
        self.offer_with_terms(now, extended, TermNotes::default())
    }

    /// Sends the listed records and terms of the nodes that `notes` names, as after an order that
    /// was interrupted.
    pub fn resend(self, now: WallMs, notes: TermNotes) -> Job<'a, Report<L::Error>, L> {
        let subjects = Vec::from_iter(notes.names.keys().copied().map(Subject::Member));
        let listed = self.records.about(&subjects)?.into_values();
        let current = Vec::from_iter(listed.filter(|it| now < it.record.expires_at()));
        self.offer_with_terms(now, current, notes)
    }

    fn offer_with_terms(
        self,
        now: WallMs,
        all: Vec<Issued>,
        notes: TermNotes,
    ) -> Job<'a, Report<L::Error>, L> {
        let statements = Vec::from_iter(all.iter().map(|it| it.record.statement().clone()));
        let (terms, total) = (TermChange::new(self, &statements, notes)?, all.len());
        self.offer(now, all)?.then(now, move |now, submitted| {
            finish(now, terms, total, submitted)
        })
    }

    fn extended(self, now: WallMs, record: &Record) -> Result<Issued, Refusal> {
        Ok(Issued::new(self.sign(&record.renewal(now))?, true))
    }
}

impl<'a, L: List<Error = E>, E: From<Refusal> + 'a> Extension<'a, L, E> {
    /// Sends the record and then its term. It fails if a station knows that the key was stolen.
    pub fn send(mut self) -> Job<'a, Report<E>, L> {
        Step::find(self.terms.keys(), move |now, found| {
            self.terms.check_admissions(found)?;
            let offer = self.issuer.offer(now, vec![self.extended.clone()])?;
            offer.then(now, move |now, submitted| {
                match submitted.iter().any(|it| it.successor.is_some()) {
                    true => self.extend_successor(now),
                    false => finish(now, self.terms, 1, submitted),
                }
            })
        })
    }

    /// Extends the record that has been adopted in place of the listed one, if that lasts too.
    fn extend_successor(self, now: WallMs) -> Job<'a, Report<E>, L> {
        let (issuer, subject) = (self.issuer, self.extended.record.statement().subject());
        let Some(adopted) = issuer.listed(&subject)?.filter(Issued::is_lasting) else {
            return Ok(Step::Done(report(0, Vec::new(), SentTerms::default())));
        };
        let offer = issuer.offer(now, vec![issuer.extended(now, &adopted.record)?])?;
        offer.then(now, move |now, submitted| {
            finish(now, self.terms, 1, submitted)
        })
    }
}

/// Sends the terms of the records that have taken effect.
fn finish<'a, L: List>(
    now: WallMs,
    terms: TermChange<'a, L, L::Error>,
    total: usize,
    submitted: Vec<Submitted>,
) -> Job<'a, Report<L::Error>, L> {
    let sending = terms.send(now, &in_effect(&submitted))?;
    sending.then(now, move |_, terms| {
        Ok(Step::Done(report(total, submitted, terms)))
    })
}

fn report<E>(total: usize, submitted: Vec<Submitted>, terms: SentTerms<E>) -> Report<E> {
    Report {
        unsent: total - submitted.len(),
        submitted,
        terms,
        unsaved: None,
    }
}
