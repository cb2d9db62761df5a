//! Extends the membership records that a key has signed before they expire, and restores any that a
//! station has lost. That includes *terms*, which record when a node was a member.
//!
//! The driver runs the renewal in *rounds*. Each round reads the key's *list*, which is the
//! driver's store of what the key has signed, and signs the renewable records again that have
//! passed a third of their life. It then sends each unexpired record that the stations are not
//! known to hold. After a new link that means all of them, because the station may have restarted.
//!
//! A renewed record keeps its version unless it was dated in the future, so it yields to an
//! operator's later admission or revocation from another host. If a station fails to store a
//! record, the driver gets that answer, and the next round tries again. A term is renewed for as
//! long as it records the theft of a key or reaches the *horizon*, which is the time before which
//! the realm has no publications.

use alloc::string::String;
use alloc::vec::Vec;

use super::confirmed::Confirmed;
use super::schedule::{Margin, is_due, is_in_future};
use super::terms::name_once;
use super::{Issued, Issuer, Job, List, Listed, Refusal, SentTerms, Step, Submitted, member};
use crate::collections::btree::BTreeMap;
use crate::record::{Record, Statement, Subject, Term, TermDraft};
use crate::{Duration, NodeId, WallMs};

/// What the renewal of one key remembers between its rounds.
///
/// A round [begins](Self::begin_round), renews the [records](Self::records) of each [`Part`] in
/// turn, and ends with the [terms](Self::terms).
#[derive(Debug, Default)]
pub struct Renewal {
    /// The node of the realm's own distributor, if the driver knows it.
    distributor: Option<NodeId>,
    records: Confirmed,
    terms: Confirmed,
    /// The number of links so far with each station.
    links: Vec<u64>,
}

/// A part of a key's records. A driver with several keys finishes each part for all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Directories and delegations.
    Services,
    /// The distributor's membership, for which a full station has room once it has the delegation.
    Distributor,
    /// All other memberships.
    Members,
}

impl Part {
    /// The members come last, because they may take long, and may fill the station.
    pub const IN_ORDER: [Self; 3] = [Self::Services, Self::Distributor, Self::Members];
}

/// What a round has done with a [`Part`].
#[derive(Debug)]
pub struct Renewed {
    /// The records that were sent.
    pub submitted: Vec<Submitted>,
    /// How many records were extended.
    pub renewed: usize,
    /// How many valid records stay as they were.
    pub unchanged: usize,
}

/// What a round has done with the terms.
#[derive(Debug)]
pub struct RenewedTerms<E> {
    /// What became of the terms that were to be sent.
    pub sent: SentTerms<E>,
    /// The tombstones of stolen keys that an outdated list had admitted.
    pub revoked: Vec<Submitted>,
}

impl Renewal {
    /// Creates a renewal that serves `distributor` before the other members.
    pub fn new(distributor: Option<NodeId>) -> Self {
        Self {
            distributor,
            ..Self::default()
        }
    }

    /// Whether a station may have lost records since the last round began, so that another is due.
    /// It loses them only when it restarts, and that ends its link.
    pub fn has_new_link(&self, links: &[u64]) -> bool {
        links != self.links
    }

    /// Begins a round. `links` has the number of links so far with each station. If the only
    /// station runs in the driver's process, `held` has its records from this key.
    pub fn begin_round(&mut self, links: Vec<u64>, held: impl IntoIterator<Item = Record>) {
        if self.has_new_link(&links) {
            self.records.clear();
            self.terms.clear();
            self.links = links;
        }
        for record in held {
            match record.term() {
                Some(_) => self.terms.insert(record),
                None => self.records.insert(record),
            }
        }
        self.records.forget_next();
        self.terms.forget_next();
    }

    /// Extends the records that are due, and sends those that a station may lack.
    pub fn records<'a, L: List>(
        &'a mut self,
        now: WallMs,
        issuer: Issuer<'a, L>,
        part: Part,
    ) -> Job<'a, Renewed, L> {
        let listed = issuer
            .records
            .select(|it| self.part_of(&it.record) == part)?;
        let is_renewable = |issued: &Issued| issued.renew && !issued.is_too_old(now);
        let renewable = listed.values().filter(|it| is_renewable(it));
        let margin = Margin::of(now, renewable.map(|it| &it.record));
        let (mut to_send, mut unchanged) = (Vec::new(), 0);
        for mut issued in listed.into_values() {
            if is_renewable(&issued) && is_due(now, &issued.record, margin) {
                issued.record = refresh(now, issuer, &issued.record)?;
                issued.latest = issued.latest.max(now);
            }
            match now < issued.record.expires_at() {
                true if self.records.contains(&issued.record) => unchanged += 1,
                true => to_send.push(issued),
                false => {}
            }
        }
        to_send.sort_by_key(|issued| !issued.record.is_tombstone());
        issuer.offer(now, to_send)?.then(now, move |_, submitted| {
            let mut renewed = 0;
            for sent in submitted.iter().filter(|sent| sent.successor.is_none()) {
                if sent.answers.failures().next().is_none() {
                    self.records.insert(sent.issued.record.clone());
                }
                match sent.answers.is_applied() && sent.issued.record.issued_at() == now {
                    true => renewed += 1,
                    false => unchanged += 1,
                }
            }
            Ok(Step::Done(Renewed {
                submitted,
                renewed,
                unchanged,
            }))
        })
    }

    /// Keeps the terms in step with the records, and lets those lapse that end before `horizon`.
    /// `names` may know a name for a term that has none.
    pub fn terms<'a, L: List>(
        &'a mut self,
        now: WallMs,
        issuer: Issuer<'a, L>,
        horizon: WallMs,
        names: &dyn Fn(NodeId) -> Option<String>,
    ) -> Job<'a, RenewedTerms<L::Error>, L> {
        let Some(list) = issuer.terms else {
            let (sent, revoked) = Default::default();
            return Ok(Step::Done(RenewedTerms { sent, revoked }));
        };
        let has_ended = move |record: &Record| {
            record.retain_until() <= now
                && record.term().is_some_and(|term| !is_needed(term, horizon))
        };
        let (needed, former): (Vec<_>, Vec<_>) = current_terms(list.all()?, issuer.records.all()?)
            .partition(|(_, draft)| is_needed(&draft.term, horizon));
        let must_prune = former.iter().flat_map(|(listed, _)| listed).any(has_ended);
        let margin = Margin::of(now, needed.iter().flat_map(|(listed, _)| listed));
        let (mut drafts, mut stolen) = (Vec::new(), Vec::new());
        for (listed, mut draft) in needed {
            name_once(&mut draft, names);
            let is_settled = listed.is_some_and(|listed| {
                (listed.term(), listed.version()) == (Some(&draft.term), draft.version)
                    && self.terms.contains(&listed)
                    && !is_due(now, &listed, margin)
            });
            stolen.extend(stolen_member(&draft.term));
            drafts.extend((!is_settled).then_some(draft));
        }
        issuer
            .send_terms(drafts, margin)?
            .then(now, move |now, mut sent| {
                for term in core::mem::take(&mut sent.settled) {
                    stolen.extend(term.term().and_then(stolen_member));
                    self.terms.insert(term);
                }
                if must_prune && sent.unsaved.is_none() {
                    sent.unsaved = list.save(&[], |it| has_ended(&it.record)).err();
                }
                revoke_stolen(now, issuer, &stolen)?.then(now, |_, revoked| {
                    Ok(Step::Done(RenewedTerms { sent, revoked }))
                })
            })
    }

    fn part_of(&self, record: &Record) -> Part {
        match member(record) {
            None => Part::Services,
            node if node == self.distributor => Part::Distributor,
            Some(_) => Part::Members,
        }
    }
}

/// The time before which a realm has no facts, or 0 if the age of its log is unknown. The date of
/// the log's `oldest` entry counts too, because the clock may be wrong.
pub fn horizon(now: WallMs, log_age: Option<Duration>, oldest: Option<WallMs>) -> WallMs {
    let age = log_age.and_then(|age| u64::try_from(age.as_millis()).ok());
    let by_age = WallMs::new(now.as_millis().saturating_sub(age.unwrap_or(u64::MAX)));
    oldest.map_or(by_age, |oldest| oldest.min(by_age))
}

/// Signs a record again, with the longest life from `now`.
fn refresh<L: List>(
    now: WallMs,
    issuer: Issuer<'_, L>,
    record: &Record,
) -> Result<Record, Refusal> {
    let mut draft = record.renewal(now);
    if is_in_future(now, record) {
        // A clock was ahead, and at the same version the later date would win. See `versions`.
        draft.version += 1;
    }
    issuer.sign(&draft)
}

/// Each node's listed term, if any, and the term that its listed record leads to.
fn current_terms(
    terms: Listed,
    records: Listed,
) -> impl Iterator<Item = (Option<Record>, TermDraft)> {
    let mut all = BTreeMap::from_iter(terms.into_values().filter_map(|listed| {
        let draft = TermDraft::of(&listed.record)?;
        Some((draft.term.node, (Some(listed.record), draft)))
    }));
    for issued in records.into_values() {
        // Such a record may be a lasting one from another host, whose term is still on its way.
        let is_ambiguous = issued.may_be_renewed_elsewhere();
        if let Some(node) = member(&issued.record).filter(|_| !is_ambiguous) {
            let (_, draft) = all
                .entry(node)
                .or_insert_with(|| (None, TermDraft::new(node)));
            draft.reflect(&issued.record, issued.renew);
        }
    }
    all.into_values()
}

/// A theft stays on record for good, because exports outlive the log.
fn is_needed(term: &Term, horizon: WallMs) -> bool {
    term.stolen_at.is_some() || term.spans.last().is_some_and(|span| horizon <= span.end)
}

fn stolen_member(term: &Term) -> Option<Subject> {
    term.stolen_at.map(|_| Subject::Member(term.node))
}

/// Revokes the stolen keys that an outdated list has admitted.
fn revoke_stolen<'a, L: List>(
    now: WallMs,
    issuer: Issuer<'a, L>,
    stolen: &[Subject],
) -> Job<'a, Vec<Submitted>, L> {
    let mut tombstones = Vec::new();
    for Issued { record, .. } in issuer.records.about(stolen)?.into_values() {
        if !record.is_tombstone() {
            let statement = Statement::Tombstone(record.statement().subject());
            let tombstone = issuer.sign_after(now, statement, None, Some(record.version()))?;
            tombstones.push(Issued::new(tombstone, true));
        }
    }
    if tombstones.is_empty() {
        return Ok(Step::Done(Vec::new()));
    }
    // The tombstones go out even if they cannot be listed.
    let saved = issuer.remember(now, &tombstones);
    Issuer::<L>::submit(tombstones)?.then(now, |_, submitted| saved.map(|()| Step::Done(submitted)))
}
