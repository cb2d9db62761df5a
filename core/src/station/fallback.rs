//! Tracks the filters whose publications must be signed one by one, because a subscriber lacks the
//! capability `batch` and so cannot verify a signature that covers a whole batch.
//!
//! A station cannot sign a publication again. It therefore *turns back* a batch-signed publication
//! that such a reader wants, and the publisher returns it with a single signature.
//!
//! A filter has a *need* while it has such a reader, and for `LINGER` afterwards, so that the
//! reader can resume. If more than `limits.topics` needs linger, the oldest ends early. The station
//! passes each change on to its *peers*, the stations that forward to it. If a peer still forwards
//! a batch-signed publication, it cannot be turned back, and the reader must skip it. Up to
//! `limits.ring_items` of those are remembered as *missed*, so that a singly signed copy is
//! delivered instead of being dropped as a duplicate.

use super::types::{FilterKey, LINGER};
use crate::api::limits::StationLimits;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Instant, WallMs};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::topic::filter_trie::FilterTrie;
use crate::wire::{Freshness, Publication};
use crate::{PublicationHash, RealmId};

/// The readers of one filter that need single signatures.
#[derive(Debug, Default)]
struct Need {
    readers: usize,
    /// Without readers, the need lingers until this time so that they can resume.
    until: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Fallback {
    limits: StationLimits,
    needs: BTreeMap<RealmId, FilterTrie<Need>>,
    lingering: Deadlines<FilterKey>,
    /// Batch-signed publications from peers that a reader had to skip, by expiry.
    missed: BTreeSet<(WallMs, PublicationHash)>,
}

impl Fallback {
    pub(super) fn new(limits: &StationLimits) -> Self {
        Self {
            limits: limits.clone(),
            ..Self::default()
        }
    }

    /// Adds a reader without the capability. Returns whether the need is new.
    pub(super) fn add_reader(&mut self, key: &FilterKey) -> bool {
        let is_new = !self.contains(key);
        let need = self.needs.entry(key.0).or_default().entry(&key.1);
        need.readers += 1;
        self.lingering.cancel(need.until.take(), key.clone());
        is_new
    }

    /// Removes a reader. If too many needs linger, this ends the oldest and returns its filter.
    pub(super) fn remove_reader(&mut self, now: Instant, key: FilterKey) -> Option<FilterKey> {
        let need = self.needs.get_mut(&key.0)?.get_mut(&key.1)?;
        let until = now.saturating_add(LINGER);
        need.readers -= 1;
        if need.readers == 0 {
            need.until = Some(until);
            self.lingering.insert(until, key);
        }
        match self.lingering.len() > self.limits.topics {
            true => self.handle_timeout(until),
            false => None,
        }
    }

    /// Whether a filter needs single signatures.
    pub(super) fn contains(&self, (realm, filter): &FilterKey) -> bool {
        let filters = self.needs.get(realm);
        filters.is_some_and(|filters| filters.get(filter).is_some())
    }

    /// Whether a filter that needs single signatures matches a publication.
    pub(super) fn matches(&self, publication: &Publication<'_>) -> bool {
        let filters = self.needs.get(&publication.realm);
        filters.is_some_and(|filters| filters.matches(publication.topic))
    }

    /// Records that a reader must skip a publication, unless a singly signed copy arrives.
    pub(super) fn add_missed(&mut self, publication: &Publication<'_>) {
        if self.missed.len() >= self.limits.ring_items {
            self.missed.pop_first();
        }
        self.missed.insert(missed_key(publication));
    }

    /// Whether this is a singly signed copy of a publication that a reader has missed.
    pub(super) fn is_missed(&self, copy: &Publication<'_>) -> bool {
        !self.missed.is_empty() && copy.batch.is_none() && self.missed.contains(&missed_key(copy))
    }

    pub(super) fn remove_missed(&mut self, copy: &Publication<'_>) {
        self.missed.remove(&missed_key(copy));
    }

    /// Forgets the missed publications that have expired.
    pub(super) fn sweep(&mut self, wall: WallMs) {
        self.missed
            .retain(|(expiry, _)| !Freshness::at(wall).is_expired(*expiry));
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.lingering.next()
    }

    /// Ends one need that has lingered for the full time, and returns its filter.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Option<FilterKey> {
        let key = self.lingering.pop_due(now)?;
        let filters = self.needs.get_mut(&key.0)?;
        filters.remove(&key.1);
        if filters.is_empty() {
            self.needs.remove(&key.0);
        }
        Some(key)
    }

    pub(super) fn memory(&self) -> usize {
        let needs: usize = self.needs.values().map(FilterTrie::memory).sum();
        needs + (self.lingering.len() + self.missed.len()) * 96
    }
}

fn missed_key(publication: &Publication<'_>) -> (WallMs, PublicationHash) {
    (publication.expires_at(), publication.hash())
}
