//! The *claims* of one peer, which is another station of the mesh: the topics and filters that it
//! has asked this station to forward.
//!
//! The station looks up each publication of its own nodes here, to decide whether to forward it to
//! the peer. The peer sends its full set on each link, ends that with an empty frame, and then
//! sends changes. Old claims stay until the new set is complete, so a reconnect leaves no gap.
//!
//! Each frame names the version on which it builds. An old frame is ignored. A frame that builds on
//! another version changes nothing, and the caller asks for the full set again. Claims beyond the
//! limit are dropped, and the bitmap in the `interest_ack` tells the peer which ones.

use alloc::vec::Vec;

use crate::RealmId;
use crate::collections::btree::{BTreeMap, LargeMap};
use crate::station::types::{ClaimOptions, Demand};
use crate::topic::filter_trie::FilterTrie;
use crate::wire::{Interest, InterestAck, InterestEntries, InterestEntry, Publication};

#[derive(Clone, Copy, Debug, Default)]
struct Claim {
    options: ClaimOptions,
    /// The number of the full set during or after which the peer last added the claim.
    set: u64,
}

/// The result of an `interest` frame.
#[derive(Debug)]
pub(super) enum Update {
    /// The frame is no newer than the current version, and is ignored.
    Late,
    /// The frame is based on a version that this station does not have.
    OutOfStep,
    /// `accepted` is the bitmap for the `interest_ack`.
    Applied { accepted: Vec<u8>, dropped: u64 },
}

#[derive(Debug, Default)]
pub(super) struct Claims {
    topics: LargeMap<[u8; 16], Claim>,
    filters: BTreeMap<RealmId, FilterTrie<Claim>>,
    len: usize,
    version: u64,
    set: u64,
    /// Whether a full set is arriving. The old claims stay until its end, so that the feed misses
    /// nothing in between.
    replacing: bool,
}

impl Claims {
    /// Resets the version for a new link.
    pub(super) fn restart(&mut self) {
        (self.version, self.replacing) = (0, false);
    }

    /// Applies a change, whose added entries get `options`.
    pub(super) fn apply(
        &mut self,
        frame: &Interest<'_>,
        options: ClaimOptions,
        limit: usize,
    ) -> Update {
        if frame.to_version <= self.version {
            return Update::Late;
        } else if frame.from_version == 0 {
            (self.set, self.replacing) = (self.set + 1, true);
        } else if frame.from_version != self.version {
            return Update::OutOfStep;
        }
        self.version = frame.to_version;
        frame.remove.for_each(|entry| self.remove(entry));

        let added = frame.add.count_left();
        let mut accepted = alloc::vec![0; added.div_ceil(8).min(InterestAck::MAX_BYTES)];
        let mut dropped = added as u64;
        for (index, entry) in frame.add.take(accepted.len() * 8).enumerate() {
            if self.add(entry, options, limit) {
                accepted[index / 8] |= 1 << (index % 8);
                dropped -= 1;
            }
        }
        if added + frame.remove.count_left() == 0 && core::mem::take(&mut self.replacing) {
            self.remove_unrepeated();
        }
        Update::Applied { accepted, dropped }
    }

    fn get_mut(&mut self, entry: InterestEntry<'_>) -> Option<&mut Claim> {
        match entry {
            InterestEntry::Topic(hash) => self.topics.get_mut(&hash),
            InterestEntry::Filter { realm, filter } => {
                self.filters.get_mut(&realm)?.get_mut(filter)
            }
        }
    }

    fn add(&mut self, entry: InterestEntry<'_>, options: ClaimOptions, limit: usize) -> bool {
        if self.get_mut(entry).is_none() {
            if self.len >= limit {
                return false;
            }
            self.len += 1;
        }
        let claim = match entry {
            InterestEntry::Topic(hash) => self.topics.entry(hash).or_default(),
            InterestEntry::Filter { realm, filter } => {
                self.filters.entry(realm).or_default().entry(filter)
            }
        };
        claim.options = options;
        claim.set = self.set;
        true
    }

    fn remove(&mut self, entry: InterestEntry<'_>) {
        let removed = match entry {
            InterestEntry::Topic(hash) => self.topics.remove(&hash),
            InterestEntry::Filter { realm, filter } => {
                let trie = self.filters.entry(realm).or_default();
                let removed = trie.remove(filter);
                if trie.is_empty() {
                    self.filters.remove(&realm);
                }
                removed
            }
        };
        self.len -= usize::from(removed.is_some());
    }

    fn remove_unrepeated(&mut self) {
        self.topics.retain(|_, claim| claim.set == self.set);
        self.len = self.topics.len();
        self.filters.retain(|_, trie| {
            for (filter, set) in trie.entries(|claim| claim.set) {
                if set != self.set {
                    trie.remove(&filter);
                }
            }
            self.len += trie.len();
            !trie.is_empty()
        });
    }

    pub(super) fn mark_idle(&mut self, entries: InterestEntries<'_>) {
        for entry in entries {
            if let Some(claim) = self.get_mut(entry) {
                claim.options.demand = Demand::Idle;
            }
        }
    }

    /// The combined options of all claims on a publication whose topic has the given hash.
    pub(super) fn options(
        &self,
        publication: &Publication<'_>,
        hash: &[u8; 16],
    ) -> Option<ClaimOptions> {
        let mut combined = self.topics.get(hash).map(|claim| claim.options);
        if let Some(trie) = self.filters.get(&publication.realm) {
            trie.for_each_matching(publication.topic, |claim| {
                let options = combined.get_or_insert_default();
                options.demand = options.demand.max(claim.options.demand);
                options.single |= claim.options.single;
            });
        }
        combined
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn memory(&self) -> usize {
        let tries = self.filters.values().map(|trie| 256 + trie.memory());
        self.topics.len() * 64 + tries.sum::<usize>()
    }
}
