//! Signs, stores and submits *terms*, the records of when each node was a member of a realm.
//!
//! Subscribers need terms to check the publishers of old publications, and the issuer needs them to
//! refuse a stolen key. The issuer keeps them at the stations and in its *list*, the driver's store
//! of what the realm's key has signed.
//!
//! [`TermDraft`] has the rules for one term. A station replaces a term with any later one, so no
//! term goes out before it is merged with the one that the stations hold.

use alloc::string::String;
use alloc::vec::Vec;

use super::schedule::{Margin, is_due, is_in_future};
use super::{Answers, Issued, Issuer, Job, List, Listed, Refusal, Step, member};
use crate::record::{Record, RecordError, Subject, Term, TermDraft};
use crate::{NodeId, WallMs};

/// A term that is to be listed, and the one that the stations hold for its node.
type Wanted = (TermDraft, Option<Record>);

/// What became of the terms that were to be sent.
#[derive(Debug)]
pub struct SentTerms<E> {
    /// Each failed lookup. Its term was not sent.
    pub unread: Vec<RecordError>,
    /// Each failed submission, with the index of its station.
    pub refused: Vec<(usize, RecordError)>,
    /// Whether a term was not stored because no station supports terms.
    pub is_unsupported: bool,
    /// Why the terms are not listed.
    pub unsaved: Option<E>,
    /// The terms that need not be sent again over the same links.
    pub(super) settled: Vec<Record>,
}

impl<'a, L: List> Issuer<'a, L> {
    /// The entries with which a list of terms begins. Nothing records when the present members were
    /// first admitted, so their terms start at time 0.
    pub fn first_terms(
        self,
        now: WallMs,
        names: impl Fn(NodeId) -> Option<String>,
    ) -> Result<Vec<Issued>, L::Error> {
        let mut terms = Vec::new();
        for issued in self.records.all()?.into_values() {
            if let Some(node) = member(&issued.record).filter(|_| issued.lasts(now)) {
                let mut draft = TermDraft::new(node);
                draft.reflect(&issued.record, issued.renew);
                name_once(&mut draft, &names);
                if let Some(span) = draft.term.spans.first_mut() {
                    span.start = WallMs::new(0);
                    let term = self.sign(&draft.to_record(self.realm, now))?;
                    terms.push(Issued::new(term, true));
                }
            }
        }
        Ok(terms)
    }

    /// Fails if a node's key is known to be stolen.
    pub fn check_admissible(self, node: NodeId) -> Result<(), L::Error> {
        Ok(self.drafts(&[node])?.iter().try_for_each(refuse_stolen)?)
    }

    /// Returns each node's listed term, or nothing for an organisation's key. The term also
    /// reflects the listed record, which may be newer.
    pub fn drafts(self, nodes: &[NodeId]) -> Result<Vec<TermDraft>, L::Error> {
        let Some(terms) = self.terms else {
            return Ok(Vec::new());
        };
        let subjects = |of: fn(NodeId) -> Subject| Vec::from_iter(nodes.iter().copied().map(of));
        let terms = terms.about(&subjects(Subject::Term))?;
        let records = self.records.about(&subjects(Subject::Member))?;
        let draft = |&node: &NodeId| {
            let term = terms.get(&self.key_of(&Subject::Term(node)));
            let term = term.and_then(|listed| TermDraft::of(&listed.record));
            let mut draft = term.unwrap_or_else(|| TermDraft::new(node));
            if let Some(listed) = records.get(&self.key_of(&Subject::Member(node))) {
                draft.reflect(&listed.record, listed.renew);
            }
            draft
        };
        Ok(nodes.iter().map(draft).collect())
    }

    /// Lists what a station's terms add to the `listed` ones.
    pub(super) fn adopt_terms(
        self,
        now: WallMs,
        listed: &Listed,
        held: &[&Record],
    ) -> Result<(), L::Error> {
        let news = held.iter().copied().filter(|held| {
            let own = listed.get(&held.key());
            now < held.retain_until() && own.is_none_or(|own| held.supersedes(&own.record))
        });
        let wanted = news.filter_map(|held| Some((TermDraft::of(held)?, Some(held.clone()))));
        let (_, saved) = self.store_terms(now, &Vec::from_iter(wanted), Margin::None);
        saved
    }

    /// Lists the terms, and leaves it to the renewal to send them. Returns them as signed.
    pub(super) fn save_terms(
        self,
        now: WallMs,
        drafts: Vec<TermDraft>,
    ) -> Result<Vec<Record>, L::Error> {
        let wanted = Vec::from_iter(drafts.into_iter().map(|draft| (draft, None)));
        let (terms, saved) = self.store_terms(now, &wanted, Margin::None);
        saved.map(|()| terms)
    }

    /// Merges the terms with those of the stations, lists the results and submits them. A term that
    /// cannot be listed still goes out.
    pub(super) fn send_terms(
        self,
        drafts: Vec<TermDraft>,
        margin: Margin,
    ) -> Job<'a, SentTerms<L::Error>, L> {
        let key = |draft: &TermDraft| self.key_of(&Subject::Term(draft.term.node));
        Step::find(drafts.iter().map(key).collect(), move |now, found| {
            let (mut sent, mut wanted, mut unread) = (SentTerms::default(), Vec::new(), Vec::new());
            for (draft, found) in drafts.into_iter().zip(found) {
                match found {
                    Ok(mut held) => wanted.push((draft, held.pop())),
                    Err(error) => {
                        sent.unread.push(error);
                        unread.push(draft);
                    }
                }
            }
            let (mut terms, saved) = self.store_terms(now, &wanted, margin);
            // A station writes far fewer pages for records that arrive in the order of their keys.
            terms.sort_by_key(Record::key);
            let saved_unread = self.save_terms(now, unread);
            sent.unsaved = saved.and(saved_unread).err();
            Step::submit(terms.clone(), move |_, answers| {
                for (term, answers) in terms.into_iter().zip(answers) {
                    sent.note(term, &answers);
                }
                Ok(Step::Done(sent))
            })
        })
    }

    /// Merges each draft with the listed term and with the stations' one. Returns the signed
    /// results, and whether they are now listed.
    fn store_terms(
        self,
        now: WallMs,
        wanted: &[Wanted],
        margin: Margin,
    ) -> (Vec<Record>, Result<(), L::Error>) {
        let Some(list) = self.terms.filter(|_| !wanted.is_empty()) else {
            return (Vec::new(), Ok(()));
        };
        let subjects = Vec::from_iter(wanted.iter().map(|(it, _)| Subject::Term(it.term.node)));
        let sign_all = |listed: &Listed| {
            let terms = wanted
                .iter()
                .zip(&subjects)
                .filter_map(|(wanted, subject)| {
                    let own = listed.get(&self.key_of(subject)).map(|own| &own.record);
                    self.sign_term(now, wanted, own, margin).transpose()
                });
            terms.collect::<Result<Vec<_>, _>>()
        };
        let mut signed = None;
        let saved = list.amend(&subjects, |listed| {
            let terms = signed.insert(sign_all(listed)?).iter();
            Ok(terms.map(|term| Issued::new(term.clone(), true)).collect())
        });
        // On a full disk, even the lock may fail.
        let signed = signed.or_else(|| sign_all(&list.about(&subjects).ok()?).ok());
        (signed.unwrap_or_default(), saved)
    }

    /// Returns a term that has all that the draft, the listed term and the stations' term say, and
    /// that yields to neither. Returns `None` for a node that has never been a member.
    fn sign_term(
        self,
        now: WallMs,
        (draft, held): &Wanted,
        own: Option<&Record>,
        margin: Margin,
    ) -> Result<Option<Record>, Refusal> {
        let (mut draft, known) = (draft.clone(), own.into_iter().chain(held));
        for other in known.clone().filter_map(TermDraft::of) {
            draft.merge(&other);
        }
        // An outdated list may have given another name than the one that readers have seen.
        let published = held.as_ref().and_then(|held| held.term()?.name.clone());
        draft.term.name = published.or(draft.term.name);
        let mut record = draft.to_record(self.realm, now);
        match known.reduce(|a, b| if b.supersedes(a) { b } else { a }) {
            None if is_blank(&draft.term) => return Ok(None),
            Some(best) if best.version() == draft.version => {
                if best.term() == Some(&draft.term) && !is_due(now, best, margin) {
                    return Ok(Some(best.clone()));
                }
                // At the same version, the later date wins.
                match is_in_future(now, best) {
                    true => record.version += 1,
                    false => record.issued_at = now.max(best.issued_at().saturating_add(1)),
                }
            }
            _ => {}
        }
        self.sign(&record).map(Some)
    }
}

impl<E> SentTerms<E> {
    fn note(&mut self, term: Record, answers: &Answers) {
        let mut is_settled = true;
        for (station, error) in answers.failures() {
            if error == RecordError::NoTerms {
                self.is_unsupported |= answers.stored() == 0;
            } else {
                is_settled = false;
                self.refused.push((station, error));
            }
        }
        self.settled.extend(is_settled.then_some(term));
    }
}

impl<E> Default for SentTerms<E> {
    fn default() -> Self {
        Self {
            unread: Vec::new(),
            refused: Vec::new(),
            is_unsupported: false,
            unsaved: None,
            settled: Vec::new(),
        }
    }
}

/// Whether a term has nothing to say.
fn is_blank(term: &Term) -> bool {
    term.spans.is_empty() && term.stolen_at.is_none()
}

/// Names a term that has no name yet. A term has one name for all its spans, so a new name would
/// also claim the key's earlier facts.
pub(super) fn name_once(draft: &mut TermDraft, names: impl Fn(NodeId) -> Option<String>) {
    if draft.term.name.is_none() {
        draft.term.name = names(draft.term.node).filter(|name| Term::is_name(name));
    }
}

pub(super) fn refuse_stolen(draft: &TermDraft) -> Result<(), Refusal> {
    match draft.term.stolen_at {
        None => Ok(()),
        Some(_) => Err(Refusal::Stolen(draft.term.node)),
    }
}
