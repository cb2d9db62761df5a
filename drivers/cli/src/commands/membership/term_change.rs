//! The terms that one admission or revocation changes.

use std::collections::BTreeMap;

use tidings::NodeId;
use tidings::record::{Record, Statement, Subject, TermDraft};

use super::issued::Issued;
use super::issuer::Issuer;
use super::stations::Stations;
use super::terms::{self, TermNotes, Terms, member, refuse_stolen};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::stderr::log;

/// It does nothing for an issuer without terms.
pub(super) struct TermChange<'a> {
    terms: Option<Terms<'a>>,
    /// The terms before the change, of the nodes that it concerns.
    before: BTreeMap<NodeId, TermDraft>,
    notes: TermNotes,
    /// Why the terms of a revocation could not be read or saved. The revocation goes on.
    failure: Option<Failure>,
}

impl<'a> TermChange<'a> {
    /// Reads the listed terms. It fails for the admission of a stolen key.
    pub(super) fn new(
        issuer: &'a Issuer,
        statements: &[Statement],
        notes: TermNotes,
    ) -> Result<Self, Failure> {
        let terms = Terms::of(issuer);
        if terms.is_none() && notes.stolen_at.is_some() {
            return Err(Failure::usage(
                "cannot use --stolen: this realm has no terms, and nothing was revoked. omit --stolen, or first add --terms to tidings up or tidings record renew",
            ));
        }
        let nodes = statements
            .iter()
            .filter_map(|statement| match statement.subject() {
                Subject::Member(node) => Some(node),
                _ => None,
            });
        let drafts = terms.map(|terms| terms.drafts(&Vec::from_iter(nodes)));
        let revokes = (statements.iter()).all(|new| matches!(new, Statement::Tombstone(_)));
        let (before, failure) = match drafts.transpose() {
            Ok(drafts) => (drafts.unwrap_or_default(), None),
            Err(failure) if revokes => (Vec::new(), Some(failure)),
            Err(failure) => return Err(failure),
        };
        if !revokes {
            before.iter().try_for_each(refuse_stolen)?;
        }
        Ok(Self {
            terms,
            before: before
                .into_iter()
                .map(|draft| (draft.term.node, draft))
                .collect(),
            notes,
            failure,
        })
    }

    /// The version that a new record about this subject must exceed to change its term.
    pub(super) fn version(&self, subject: &Subject) -> Option<u64> {
        let Subject::Member(node) = subject else {
            return None;
        };
        Some(self.before.get(node)?.version)
    }

    /// Merges the stations' terms before an admission, and fails if they know a key to be stolen.
    /// The renewal makes up for a failed lookup.
    pub(super) async fn check_admissions(&mut self, stations: &Stations) -> Result<(), Failure> {
        let Some(terms) = self.terms else {
            return Ok(());
        };
        for (node, draft) in &mut self.before {
            let held = terms.held(stations, *node).await.ok().flatten();
            if let Some(held) = held.as_ref().and_then(TermDraft::of) {
                draft.merge(&held);
            }
            refuse_stolen(draft)?;
        }
        Ok(())
    }

    /// The terms that reflect these records.
    fn after(&self, issued: &[Issued]) -> Vec<TermDraft> {
        let change = |issued: &Issued| {
            let mut draft = self.before.get(&member(&issued.record)?)?.clone();
            draft.reflect(&issued.record, issued.renew);
            draft.term.inviter = self.notes.inviter.clone().or(draft.term.inviter);
            terms::name(&mut draft, self.notes.name.clone());
            self.notes
                .stolen_at
                .into_iter()
                .for_each(|at| draft.mark_stolen(at));
            Some(draft)
        };
        issued.iter().filter_map(change).collect()
    }

    /// Lists the terms of these records without sending them, and returns them.
    pub(super) fn save(&mut self, issued: &[Issued]) -> Vec<Record> {
        let saved = self.terms.map(|terms| terms.save(&self.after(issued)));
        let saved = saved
            .transpose()
            .map_err(|failure| self.failure = Some(failure));
        saved.ok().flatten().unwrap_or_default()
    }

    /// Lists and sends the terms of these records, and returns the exit code.
    ///
    /// A reader judges by a record that is newer than its term, and the renewal sends the term
    /// later. A station's refusal is therefore a failure only for a theft.
    pub(super) async fn send(mut self, stations: &Stations, issued: &[Issued]) -> Exit {
        let mut exit = Exit::Done;
        if let Some(terms) = self.terms {
            match terms.send(stations, self.after(issued)).await {
                Ok((sent, saved)) => {
                    let is_missing = sent.report() != Exit::Done || sent.is_unsupported;
                    if is_missing && self.notes.stolen_at.is_some() {
                        log("the theft is not in effect at every station. repeat the command");
                        exit = Exit::Refused;
                    }
                    self.failure = saved.err().or(self.failure);
                }
                Err(failure) => self.failure = Some(failure),
            }
        }
        exit.max(self.finish())
    }

    /// The failure of the terms' file, if there was one.
    pub(super) fn unsaved(self) -> Option<Failure> {
        self.failure
    }

    /// Logs a failure of the terms' file, and returns the exit code.
    pub(super) fn finish(self) -> Exit {
        self.failure.map_or(Exit::Done, |failure| {
            log(format_args!(
                "the records are issued, but their terms are not saved: {failure}. then repeat the command"
            ));
            failure.exit
        })
    }
}
