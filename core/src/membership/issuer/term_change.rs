//! Updates the membership history, or *term*, of each node that an operator's order admits or
//! revokes.
//!
//! A term is the record of when a node was a member, and of whether its key was stolen. Subscribers
//! check the publishers of old publications against it. An order creates a `TermChange` before it
//! signs anything, which reads the terms from the key's *list*, the driver's store of what the key
//! has signed. Before an admission is sent, the stations' terms are merged in too. If either source
//! shows a theft, the admission fails with `Refusal::Stolen`.
//!
//! A revocation goes on even if the terms cannot be read or saved, and the order's report then has
//! that error.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::schedule::Margin;
use super::terms::{name_once, refuse_stolen};
use super::{Issued, Issuer, Job, List, Refusal, SentTerms, Step, member};
use crate::record::{Found, Inviter, Record, RecordKey, Statement, Subject, TermDraft};
use crate::{NodeId, WallMs};

/// What terms say beyond their nodes' records.
#[derive(Clone, Debug, Default)]
pub struct TermNotes {
    /// The names of the nodes. An order fails if it would rename a node, or give a member's name.
    pub names: BTreeMap<NodeId, String>,
    /// When the revoked keys were stolen.
    pub stolen_at: Option<WallMs>,
    /// What the admitted nodes may pass on.
    pub inviter: Option<Inviter>,
}

/// It does nothing for an organisation's key.
#[derive(Debug)]
pub(super) struct TermChange<'a, L, E> {
    issuer: Issuer<'a, L>,
    /// The terms before the change, of the nodes that it concerns.
    before: BTreeMap<NodeId, TermDraft>,
    notes: TermNotes,
    /// Why the terms could not be read or saved. The order goes on.
    pub(super) failure: Option<E>,
}

impl<'a, L: List<Error = E>, E: From<Refusal> + 'a> TermChange<'a, L, E> {
    /// Reads the listed terms. It fails for the admission of a stolen key.
    pub(super) fn new(
        issuer: Issuer<'a, L>,
        statements: &[Statement],
        notes: TermNotes,
    ) -> Result<Self, E> {
        let nodes = statements.iter().filter_map(|it| match it.subject() {
            Subject::Member(node) => Some(node),
            _ => None,
        });
        let revokes = (statements.iter()).all(|new| matches!(new, Statement::Tombstone(_)));
        let (before, failure) = match issuer.drafts(&Vec::from_iter(nodes)) {
            Ok(drafts) => (drafts, None),
            Err(failure) if revokes => (Vec::new(), Some(failure)),
            Err(failure) => return Err(failure),
        };
        if !revokes {
            before.iter().try_for_each(refuse_stolen)?;
        }
        Ok(Self {
            issuer,
            before: before.into_iter().map(|it| (it.term.node, it)).collect(),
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

    /// The keys to look up for [`check_admissions`](Self::check_admissions).
    pub(super) fn keys(&self) -> Vec<RecordKey> {
        let key = |node: &NodeId| self.issuer.key_of(&Subject::Term(*node));
        self.before.keys().map(key).collect()
    }

    /// Merges the stations' terms before an admission, and fails if they know a key to be stolen or
    /// to have another name. The renewal makes up for a failed lookup.
    pub(super) fn check_admissions(&mut self, found: Vec<Found>) -> Result<(), Refusal> {
        for (draft, found) in self.before.values_mut().zip(found) {
            for held in found.iter().flatten().filter_map(TermDraft::of) {
                draft.merge(&held);
            }
            refuse_stolen(draft)?;
            let given = self.notes.names.get(&draft.term.node);
            let terms = found.iter().flatten().filter_map(Record::term);
            let mut kept = terms.filter_map(|term| term.name.as_ref());
            if let Some(kept) = kept.find(|kept| given.is_some_and(|given| given != *kept)) {
                return Err(Refusal::Renamed(draft.term.node, kept.clone()));
            }
        }
        Ok(())
    }

    /// Lists the terms of these records without sending them, and returns them.
    pub(super) fn save(&mut self, now: WallMs, issued: &[Issued]) -> Vec<Record> {
        let saved = self.issuer.save_terms(now, self.after(issued));
        saved.unwrap_or_else(|failure| {
            self.failure = Some(failure);
            Vec::new()
        })
    }

    /// Lists and sends the terms of these records.
    pub(super) fn send(self, now: WallMs, issued: &[Issued]) -> Job<'a, SentTerms<E>, L> {
        let sending = self.issuer.send_terms(self.after(issued), Margin::None)?;
        sending.then(now, move |_, mut sent| {
            sent.unsaved = sent.unsaved.or(self.failure);
            Ok(Step::Done(sent))
        })
    }

    /// The terms that reflect these records.
    fn after(&self, issued: &[Issued]) -> Vec<TermDraft> {
        let change = |issued: &Issued| {
            let node = member(&issued.record)?;
            let mut draft = self.before.get(&node)?.clone();
            draft.reflect(&issued.record, issued.renew);
            draft.term.inviter = self.notes.inviter.clone().or(draft.term.inviter);
            name_once(&mut draft, |node| self.notes.names.get(&node).cloned());
            if let Some(at) = self.notes.stolen_at {
                draft.mark_stolen(at);
            }
            Some(draft)
        };
        issued.iter().filter_map(change).collect()
    }
}
