//! The topics in use, each with the subscriptions that match it.

use alloc::string::String;
use alloc::vec::Vec;

use super::types::TopicId;
use crate::collections::arena::Arena;
use crate::collections::btree::BTreeMap;
use crate::collections::name_map::NameMap;
use crate::{RealmId, SubscriptionId};

#[derive(Debug)]
struct Topic {
    realm: RealmId,
    name: String,
    readers: Vec<SubscriptionId>,
    /// One for each lane and for each publication in progress.
    references: usize,
}

/// Reference-counted topics.
#[derive(Debug, Default)]
pub(super) struct Topics {
    topics: Arena<TopicId, Topic>,
    by_name: BTreeMap<RealmId, NameMap<TopicId>>,
}

impl Topics {
    pub(super) fn len(&self) -> usize {
        self.topics.len()
    }

    pub(super) fn find(&self, realm: &RealmId, name: &str) -> Option<TopicId> {
        self.by_name.get(realm)?.get(name).copied()
    }

    pub(super) fn name(&self, id: TopicId) -> &str {
        self.topics.get(id).map_or("", |topic| &topic.name)
    }

    pub(super) fn readers(&self, id: TopicId) -> Option<&[SubscriptionId]> {
        Some(&self.topics.get(id)?.readers)
    }

    /// Adds a topic with one reference.
    pub(super) fn insert(
        &mut self,
        realm: RealmId,
        name: &str,
        readers: Vec<SubscriptionId>,
    ) -> TopicId {
        let id = self.topics.insert(Topic {
            realm,
            name: name.into(),
            readers,
            references: 1,
        });
        self.by_name.entry(realm).or_default().insert(name, id);
        id
    }

    /// Adds a reference. Returns false if the topic no longer exists.
    pub(super) fn retain(&mut self, id: TopicId) -> bool {
        self.topics.get_mut(id).map(|t| t.references += 1).is_some()
    }

    /// Drops a reference, and removes the topic with the last one.
    pub(super) fn release(&mut self, id: TopicId) {
        let Some(topic) = self.topics.get_mut(id) else {
            return;
        };
        topic.references -= 1;
        if topic.references == 0
            && let Some(topic) = self.topics.remove(id)
            && let Some(names) = self.by_name.get_mut(&topic.realm)
        {
            names.remove(&topic.name);
            if names.is_empty() {
                self.by_name.remove(&topic.realm);
            }
        }
    }

    pub(super) fn add_reader(
        &mut self,
        id: SubscriptionId,
        wants: impl Fn(&RealmId, &str) -> bool,
    ) {
        for (_, topic) in self.topics.iter_mut() {
            if wants(&topic.realm, &topic.name) {
                topic.readers.push(id);
            }
        }
    }

    pub(super) fn remove_reader(&mut self, id: SubscriptionId) {
        for (_, topic) in self.topics.iter_mut() {
            topic.readers.retain(|reader| *reader != id);
        }
    }

    pub(super) fn memory(&self) -> usize {
        let names: usize = self.topics.iter().map(|(_, t)| t.name.capacity()).sum();
        let by_name: usize = self.by_name.values().map(NameMap::memory).sum();
        names + by_name + self.topics.memory()
    }
}
