//! Updates a node's *term*, its membership history, after an admission or a revocation, and merges
//! two versions of a term (WIRE.md section 12.4).
//!
//! A term says when a node was a member, as a sorted list of *spans* of time. The time between two
//! spans is a *pause*. A term is *lasting* if its issuer renews the membership, so that the last
//! span still grows. A version also serves as a time: that of the latest admission or revocation.
//!
//! The issuer calls `reflect` for the member records and tombstones (revocations) that it signs.
//! Several hosts may have its key, so it calls `merge` to combine their terms. Beyond `MAX_SPANS`,
//! the spans around the shortest pauses are joined.

#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::ops::Range;

use super::term::MAX_SPANS;
use super::{Record, RecordDraft, Statement, Subject, Term};
use crate::collections::sort;
use crate::{NodeId, RealmId, WallMs};

/// A term with its version, while its issuer changes it.
///
/// Before it signs, an issuer [merges](Self::merge) the term that the stations hold. A host with
/// an outdated copy then cannot undo a revocation or a theft.
///
/// ```
/// use tidings::crypto::SecretKey;
/// use tidings::record::{RecordDraft, Statement, Subject, TermDraft};
/// use tidings::{NodeId, RealmId, WallMs};
///
/// let (realm, realm_key) = (RealmId::of_name("io.example"), SecretKey::from_seed([1; 32]));
/// let (node, day) = (NodeId::new([2; 32]), |n: u64| WallMs::new(n * 86_400_000));
/// let sign = |statement, at| RecordDraft::new(realm, statement, at).sign(&realm_key);
///
/// let mut draft = TermDraft::new(node);
/// draft.term.name = Some("alice".into());
/// draft.reflect(&sign(Statement::Member { node }, day(1))?, true);
/// draft.reflect(&sign(Statement::Tombstone(Subject::Member(node)), day(3))?, false);
///
/// let signed = draft.to_record(realm, day(3)).sign(&realm_key)?;
/// let term = signed.term().expect("a term");
/// assert!(term.check(day(2)).is_ok() && term.check(day(4)).is_err());
/// # Ok::<(), tidings::record::RecordError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TermDraft {
    /// What the term states.
    pub term: Term,
    /// The version of the latest member record or tombstone that the term reflects.
    pub version: u64,
}

impl TermDraft {
    /// Creates the draft for a node that has no term yet.
    pub fn new(node: NodeId) -> Self {
        Self {
            term: Term::new(node),
            version: 0,
        }
    }

    /// Creates a draft from a signed term. Returns `None` for any other record.
    pub fn of(record: &Record) -> Option<Self> {
        Some(Self {
            term: record.term()?.clone(),
            version: record.version(),
        })
    }

    /// Returns the record to sign, with the longest life from `now`.
    pub fn to_record(&self, realm: RealmId, now: WallMs) -> RecordDraft {
        RecordDraft {
            version: self.version,
            ..RecordDraft::new(realm, Statement::Term(self.term.clone()), now)
        }
    }

    /// Applies the node's member record or tombstone. `lasting` says whether its issuer renews a
    /// member record.
    ///
    /// A new membership opens a span, a renewal extends it, and a tombstone closes it. The call
    /// ignores an outdated tombstone, a record about another subject, and the admission of a stolen
    /// key. It takes an outdated member record for a renewal, which only a lasting term accepts.
    /// A new membership and a tombstone both remove the [`inviter`](Term::inviter).
    pub fn reflect(&mut self, record: &Record, lasting: bool) {
        if record.statement().subject() != Subject::Member(self.term.node) {
            return;
        }
        // A renewal moves the record's date, but its version keeps the time of the change.
        let changed_at = record.issued_at().min(WallMs::new(record.version()));
        // A new span must not absorb a final end, because a merge with an old copy would cut there.
        let earliest = self.final_ends().last().map(|end| end.saturating_add(1));
        let start = changed_at.max(earliest.unwrap_or(changed_at));
        let (term, end) = (&mut self.term, record.expires_at());
        if record.is_tombstone() {
            if record.version() >= self.version {
                (term.lasting, self.version) = (false, record.version());
                term.inviter = None;
                self.end_at(changed_at);
            }
        } else if record.version() <= self.version {
            let last = term.spans.last_mut().filter(|_| term.lasting && lasting);
            last.into_iter()
                .for_each(|span| span.end = span.end.max(end));
        } else if term.stolen_at.is_none() {
            (term.lasting, self.version) = (lasting, record.version());
            term.inviter = None;
            term.spans.push(start..end);
            self.end_at(end);
        }
    }

    /// Removes the spans from `since` on, for good. An earlier theft stays.
    ///
    /// Also revoke the node, and [reflect](Self::reflect) that tombstone.
    pub fn mark_stolen(&mut self, since: WallMs) {
        let since = self.term.stolen_at.map_or(since, |at| at.min(since));
        (self.term.stolen_at, self.term.lasting) = (Some(since), false);
        self.end_at(since);
    }

    /// Adds what another term of this node knows. Where the two disagree about the end of a
    /// membership or the time of a theft, the earlier one wins.
    pub fn merge(&mut self, other: &Self) {
        if other.term.node != self.term.node {
            return;
        }
        let spans = self.spans_beside(other).chain(other.spans_beside(self));
        let spans = spans.collect();
        let (own, theirs) = (&self.term, &other.term);
        let names = [(self.version, &own.name), (other.version, &theirs.name)];
        let name = names.into_iter().filter(|(_, name)| name.is_some()).max();
        let version = self.version.max(other.version);
        let lasts = |draft: &Self| draft.term.lasting || draft.version < version;
        let stolen_at = own.stolen_at.into_iter().chain(theirs.stolen_at).min();
        // An issuer that has only reflected the admission does not know that it made an inviter.
        let latest = [&*self, other]
            .into_iter()
            .filter(|it| it.version == version);
        let inviter = latest.filter_map(|it| it.term.inviter.clone()).min();
        self.term = Term {
            node: own.node,
            name: name.and_then(|(_, name)| name.clone()),
            lasting: lasts(self) && lasts(other),
            spans,
            stolen_at: None,
            inviter,
        };
        self.version = version;
        match stolen_at {
            Some(at) => self.mark_stolen(at),
            None => self.end_at(WallMs::new(u64::MAX)),
        }
    }

    /// This term's spans, without the parts that `other` knows to be wrong.
    fn spans_beside<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = Range<WallMs>> + 'a {
        let (own_change, their_change) = (WallMs::new(self.version), WallMs::new(other.version));
        // From its latest change on, the newer term alone decides.
        let limit = match other.version > self.version {
            true => their_change,
            false => WallMs::new(u64::MAX),
        };
        // A full term may have closed pauses that an older copy still has.
        let heeds_ends = self.version <= other.version || self.term.spans.len() < MAX_SPANS;
        let cut = move |span: Range<WallMs>| {
            let end = (other.final_ends()).find(|end| heeds_ends && span.contains(end));
            span.start..end.unwrap_or(span.end).min(limit)
        };
        self.term.spans.iter().flat_map(move |span| {
            // This term's latest change may have admitted the node again after such an end.
            let is_readmitted = self.version != other.version && span.contains(&own_change);
            let after = is_readmitted.then(|| cut(own_change..span.end));
            core::iter::once(cut(span.clone())).chain(after)
        })
    }

    /// The ends that had passed at the term's latest change. No renewal can move them.
    fn final_ends(&self) -> impl Iterator<Item = WallMs> {
        let spans = &self.term.spans;
        let ended = spans
            .iter()
            .take(spans.len().saturating_sub(self.term.lasting.into()));
        let ends = ended.map(|span| span.end);
        ends.filter(|end| end.as_millis() <= self.version)
    }

    /// Removes the times from `end` on, and restores the rules for spans.
    fn end_at(&mut self, end: WallMs) {
        let spans = &mut self.term.spans;
        spans
            .iter_mut()
            .for_each(|span| span.end = span.end.min(end));
        spans.retain(|span| !span.is_empty());
        sort::by_key(spans, |span| span.start);
        spans.dedup_by(|later, earlier| {
            let touches = later.start <= earlier.end;
            if touches {
                earlier.end = earlier.end.max(later.end);
            }
            touches
        });
        close_shortest_pauses(spans);
    }
}

/// Dropping a span would hide real facts, whereas no honest station has any from a pause.
fn close_shortest_pauses(spans: &mut Vec<Range<WallMs>>) {
    while spans.len() > MAX_SPANS {
        let pause = |at: &usize| spans[*at].start.since(spans[at - 1].end);
        let at = (1..spans.len()).min_by_key(pause).unwrap_or(1);
        spans[at - 1].end = spans.remove(at).end;
    }
}
