//! Caches when each accepted publisher was a member, so that a subscription with the source
//! `invited` can refuse facts (messages) that are dated outside that time.
//!
//! A *term* records when a node was a member. A cached verdict says only that a publisher has one,
//! but each fact's date must also lie within it, so `Admission` keeps the term here as a `Tenure`.
//! A fact outside the term is refused. If the cached term is old, the publisher is looked up again
//! first, because it may have been invited again.
//!
//! A term stays for as long as its admission is cached, so the limit of the verdict cache bounds
//! this table too. Beyond `MAX_DECODED` terms, some are compressed, but none is dropped.

use alloc::boxed::Box;
use alloc::sync::Arc;

use super::policies::VerdictKey;
use crate::base::time::{Instant, Now, WallMs};
use crate::code::SourceRefusal;
use crate::collections::btree::BTreeMap;
use crate::collections::templates::{Difference, Templates};
use crate::crypto::Profile;
use crate::inbound::verdicts::SourceAnswer;
use crate::record::{Record, Term, TermDraft};

/// The most terms that stay decoded. The others are compressed, and decoded again for use.
const MAX_DECODED: usize = 4096;

/// A publisher's term, brought up to date with its member record.
#[derive(Debug)]
pub(crate) struct Tenure {
    /// The term as the realm key signed it.
    pub(crate) signed: Record,
    /// Present if the member record has changed the spans.
    updated: Option<Box<Term>>,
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
        let is_updated = signed.term()?.spans != draft.term.spans;
        Some(Self {
            signed: signed.clone(),
            updated: is_updated.then(|| Box::new(draft.term)),
            found_at: now.mono,
        })
    }

    fn current(&self) -> Option<&Term> {
        self.updated.as_deref().or_else(|| self.signed.term())
    }

    /// The verdict on the publisher.
    pub(crate) fn answer(&self) -> SourceAnswer {
        let until = self.signed.expires_at();
        match self.current() {
            Some(term) if !term.spans.is_empty() => SourceAnswer::Admit { until },
            Some(term) if term.stolen_at.is_some() => SourceAnswer::Refuse(SourceRefusal::Stolen),
            _ => SourceAnswer::Refuse(SourceRefusal::OutsideTerm),
        }
    }

    /// The verdict on a fact with this date.
    pub(crate) fn check(&self, date: WallMs) -> Result<(), SourceRefusal> {
        self.current()
            .ok_or(SourceRefusal::OutsideTerm)?
            .check(date)
    }
}

/// A [`Tenure`] with only the compressed bytes of its record.
#[derive(Debug)]
struct Encoded {
    signed: Difference,
    updated: Option<Box<Term>>,
    found_at: Instant,
}

/// Has an entry for each cached admission that rests on a term.
#[derive(Debug)]
pub(super) struct Tenures {
    profile: Profile,
    decoded: BTreeMap<VerdictKey, Arc<Tenure>>,
    /// An entry stays while it is also decoded, so that a term is compressed only once.
    encoded: BTreeMap<VerdictKey, Encoded>,
    templates: Templates,
}

impl Tenures {
    pub(super) fn new(profile: Profile) -> Self {
        Self {
            profile,
            decoded: BTreeMap::new(),
            encoded: BTreeMap::new(),
            templates: Templates::default(),
        }
    }

    #[inline]
    pub(super) fn get(&mut self, key: &VerdictKey) -> Option<&Arc<Tenure>> {
        if !self.encoded.is_empty() && !self.decoded.contains_key(key) {
            let encoded = self.encoded.get(key)?;
            let signed = self.templates.expand(&encoded.signed);
            let tenure = Tenure {
                signed: Record::reopen(self.profile, &signed).expect("it was decoded before"),
                updated: encoded.updated.clone(),
                found_at: encoded.found_at,
            };
            self.insert(*key, Arc::new(tenure));
        }
        self.decoded.get(key)
    }

    pub(super) fn set(&mut self, key: VerdictKey, tenure: Option<Arc<Tenure>>) {
        self.decoded.remove(&key);
        self.encoded.remove(&key);
        if let Some(tenure) = tenure {
            self.insert(key, tenure);
        }
    }

    /// Adds a term that is not in `decoded`. At the limit, it first compresses the term with the
    /// next greater key. Keys are hashes, so that is as good as a random choice.
    fn insert(&mut self, key: VerdictKey, tenure: Arc<Tenure>) {
        if self.decoded.len() >= MAX_DECODED {
            let next = self.decoded.extract_if(key.., |_, _| true).next();
            if let Some((other, old)) = next.or_else(|| self.decoded.pop_first()) {
                let encoded = || Encoded {
                    signed: self.templates.compress(old.signed.as_bytes()),
                    updated: old.updated.clone(),
                    found_at: old.found_at,
                };
                self.encoded.entry(other).or_insert_with(encoded);
            }
        }
        self.decoded.insert(key, tenure);
    }

    /// Whether the cached term refuses this date and was found at least `ttl_ms` ago. The publisher
    /// may have been invited again since then.
    pub(super) fn is_in_doubt(
        &mut self,
        now: Now,
        key: &VerdictKey,
        date: WallMs,
        ttl_ms: u64,
    ) -> bool {
        self.get(key).is_some_and(|tenure| {
            tenure.check(date).is_err() && tenure.found_at.saturating_add_millis(ttl_ms) <= now.mono
        })
    }

    /// Drops the entries whose verdict has left the cache, once there are more than two entries for
    /// each of the cached `verdicts`.
    pub(super) fn prune(&mut self, verdicts: usize, is_cached: impl Fn(&VerdictKey) -> bool) {
        if self.decoded.len() + self.encoded.len() > 2 * verdicts {
            self.decoded.retain(|key, _| is_cached(key));
            self.encoded.retain(|key, _| is_cached(key));
        }
    }

    pub(super) fn memory(&self) -> usize {
        // A decoded tenure holds its term up to three times: as bytes, parsed and updated.
        let one = |tenure: &Arc<Tenure>| 512 + 3 * tenure.signed.as_bytes().len();
        let encoded = self.encoded.values().map(|it| 128 + it.signed.memory());
        self.decoded.values().map(one).chain(encoded).sum::<usize>() + self.templates.memory()
    }
}
