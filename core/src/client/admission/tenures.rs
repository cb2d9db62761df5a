//! The terms behind the verdicts of the source `invited`.
//!
//! A verdict says that a publisher has a term. Each fact's date must also lie within that term.

use alloc::sync::Arc;

use super::policies::VerdictKey;
use crate::base::time::{Instant, Now, WallMs};
use crate::code::SourceRefusal;
use crate::collections::btree::BTreeMap;
use crate::inbound::verdicts::SourceAnswer;
use crate::record::{Record, Term, TermDraft};

/// A publisher's term, brought up to date with its member record.
#[derive(Debug)]
pub(crate) struct Tenure {
    /// The term as the realm key signed it.
    pub(crate) signed: Record,
    current: Term,
    found_at: Instant,
}

impl Tenure {
    /// Reads the result of a `Query::Term`. Returns `None` if it has no term.
    pub(crate) fn of(now: Now, found: &[Record]) -> Option<Self> {
        let (signed, today) = found.split_first()?;
        let mut draft = TermDraft::of(signed)?;
        let vouches = |record: &&Record| {
            record.version() >= draft.version
                || !record.is_tombstone() && record.check_time(now.wall).is_ok()
        };
        match today.first().filter(vouches) {
            Some(record) => draft.reflect(record, true),
            // The membership may have been revoked since the term's date.
            None => (draft.term.spans).retain(|span| span.end <= signed.issued_at()),
        }
        Some(Self {
            signed: signed.clone(),
            current: draft.term,
            found_at: now.mono,
        })
    }

    /// The verdict on the publisher.
    pub(crate) fn answer(&self) -> SourceAnswer {
        let until = self.signed.expires_at();
        match (self.current.spans.is_empty(), self.current.stolen_at) {
            (false, _) => SourceAnswer::Admit { until },
            (true, Some(_)) => SourceAnswer::Refuse(SourceRefusal::Stolen),
            (true, None) => SourceAnswer::Refuse(SourceRefusal::OutsideTerm),
        }
    }

    /// The verdict on a fact with this date.
    pub(crate) fn check(&self, date: WallMs) -> Result<(), SourceRefusal> {
        self.current.check(date)
    }
}

/// Has an entry for each cached admission that rests on a term.
#[derive(Debug, Default)]
pub(super) struct Tenures(BTreeMap<VerdictKey, Arc<Tenure>>);

impl Tenures {
    pub(super) fn get(&self, key: &VerdictKey) -> Option<&Arc<Tenure>> {
        self.0.get(key)
    }

    pub(super) fn set(&mut self, key: VerdictKey, tenure: Option<Arc<Tenure>>) {
        match tenure {
            Some(tenure) => self.0.insert(key, tenure),
            None => self.0.remove(&key),
        };
    }

    /// Whether a term refuses this date, and is too old for that. The publisher may have been
    /// invited again.
    pub(super) fn is_in_doubt(
        &self,
        now: Now,
        key: &VerdictKey,
        date: WallMs,
        ttl_ms: u64,
    ) -> bool {
        self.0.get(key).is_some_and(|tenure| {
            tenure.check(date).is_err() && tenure.found_at.saturating_add_millis(ttl_ms) <= now.mono
        })
    }

    /// Drops the entries whose verdict has left the cache, once they outnumber the `verdicts`.
    pub(super) fn prune(&mut self, verdicts: usize, is_cached: impl Fn(&VerdictKey) -> bool) {
        if self.0.len() > 2 * verdicts {
            self.0.retain(|key, _| is_cached(key));
        }
    }

    pub(super) fn memory(&self) -> usize {
        // A term stands encoded, decoded and updated.
        let one = |tenure: &Arc<Tenure>| 512 + 3 * tenure.signed.as_bytes().len();
        self.0.values().map(one).sum()
    }
}
