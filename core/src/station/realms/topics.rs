//! An index, by name and by prefix, of the topics of one realm (namespace) that have a *ring*, a
//! buffer of recent publications in memory.
//!
//! `Realms` uses this index to find the ring for a publication, the rings that a new subscription
//! reads, and those that may close when a filter ends.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Bound::{Included, Unbounded};

use crate::collections::btree::{BTreeSet, LargeMap};
use crate::collections::name_map::NameMap;
use crate::station::types::TopicId;
use crate::topic;

#[derive(Debug, Default)]
pub(super) struct Topics {
    /// Serves the lookup for each publication.
    hashed: NameMap<TopicId>,
    /// Lets a device subscribe to its own subtree without a scan of the whole fleet's topics.
    sorted: LargeMap<Box<str>, TopicId>,
}

impl Topics {
    pub(super) fn insert(&mut self, name: &str, topic: TopicId) {
        self.hashed.insert(name, topic);
        self.sorted.insert(name.into(), topic);
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.hashed.remove(name);
        self.sorted.remove(name);
    }

    #[inline]
    pub(super) fn get(&self, name: &str) -> Option<TopicId> {
        self.hashed.get(name).copied()
    }

    /// The topics that `filter` matches, sorted by id.
    pub(super) fn matching(&self, filter: &str) -> Vec<TopicId> {
        let candidates = self.candidates([filter]).into_iter();
        candidates
            .filter_map(|(name, id)| topic::matches(filter, name).then_some(id))
            .collect()
    }

    /// Every topic that one of the filters may match, judging by the segments before its first
    /// wildcard. No topic is visited twice, however many filters share a prefix.
    pub(super) fn candidates<'a>(
        &'a self,
        filters: impl IntoIterator<Item = &'a str>,
    ) -> Vec<(&'a str, TopicId)> {
        let (mut found, mut prefixes) = (Vec::new(), BTreeSet::new());
        for filter in filters {
            let prefix = filter.split_once('*').map(|(prefix, _)| prefix);
            let name = prefix.map_or(filter, |prefix| prefix.trim_end_matches('/'));
            found.extend(self.get(name).map(|id| (name, id)));
            prefixes.extend(prefix);
        }
        let mut scanned = None;
        for prefix in prefixes {
            if scanned.is_none_or(|shorter| !prefix.starts_with(shorter)) {
                found.extend(self.starting_with(prefix));
                scanned = Some(prefix);
            }
        }
        found.sort_unstable_by_key(|(_, id)| *id);
        found.dedup_by_key(|(_, id)| *id);
        found
    }

    pub(super) fn starting_with<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, TopicId)> {
        self.sorted
            .range::<str, _>((Included(prefix), Unbounded))
            .map(|(name, id)| (&**name, *id))
            .take_while(move |(name, _)| name.starts_with(prefix))
    }

    pub(super) fn len(&self) -> usize {
        self.hashed.len()
    }

    pub(super) fn memory(&self) -> usize {
        let sorted: usize = self.sorted.keys().map(|name| name.len() + 48).sum();
        self.hashed.memory() + sorted
    }
}
