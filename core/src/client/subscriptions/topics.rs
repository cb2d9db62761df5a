//! The topics in use, each with the subscriptions that match it.
//!
//! A lane (the reorder buffer for one publisher and topic) names its topic by a small `TopicId`, so
//! each name is stored once, and a publication on a known topic needs no matching of filters.
//! `Subscriptions` updates the lists of readers when a subscription starts or ends. A topic is
//! removed with its last reference. Its id then finds nothing, even if another topic takes the
//! slot.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::types::TopicId;
use crate::base::rng::Rng;
use crate::collections::TableKey;
use crate::collections::arena::Handle;
use crate::collections::cache::{Cache, CacheSlot, Links};
use crate::collections::growth::Growth;
use crate::collections::key::KeyedHash;
use crate::{RealmId, SubscriptionId};

/// The number of audiences that a new topic can share.
const RECENT_AUDIENCES: usize = 8;

/// A realm and the subscriptions that match a topic. Most topics have the same, and share it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Audience {
    realm: RealmId,
    readers: Vec<SubscriptionId>,
}

#[derive(Debug)]
struct Topic {
    /// A hash of the realm and the name.
    hash: u64,
    name: Box<str>,
    audience: Arc<Audience>,
    generation: u32,
    /// One for each lane and each publication in progress.
    references: u32,
}

#[derive(Debug, Default)]
struct Slot {
    links: Links,
    topic: Option<Topic>,
}

impl CacheSlot for Slot {
    type Key = u64;

    fn key(&self) -> Option<u64> {
        self.topic.as_ref().map(|topic| topic.hash)
    }

    fn vacate(&mut self) {
        self.topic = None;
    }

    fn links(&self) -> &Links {
        &self.links
    }

    fn links_mut(&mut self) -> &mut Links {
        &mut self.links
    }
}

/// Reference-counted topics. The limits on their references bound their number.
#[derive(Debug)]
pub(super) struct Topics {
    slots: Cache<Slot, Vec<Slot>>,
    hash: KeyedHash,
    /// A wrapping count of insertions, which tells the topics of one slot apart.
    generation: u32,
    audiences: VecDeque<Arc<Audience>>,
}

impl Topics {
    pub(super) fn new(rng: &mut Rng) -> Self {
        Self {
            slots: Cache::new(Vec::new(), Growth::heap(usize::MAX), rng),
            hash: KeyedHash::new(rng),
            generation: 0,
            audiences: VecDeque::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    #[inline]
    pub(super) fn find(&self, realm: &RealmId, name: &str) -> Option<TopicId> {
        let hash = self.hash_of(realm, name);
        self.slots.chain(&hash).find_map(|at| {
            let topic = self.slots[at].topic.as_ref()?;
            (topic.hash == hash && *topic.name == *name && topic.audience.realm == *realm)
                .then(|| TopicId::from_parts(at, topic.generation))
        })
    }

    #[inline]
    fn hash_of(&self, realm: &RealmId, name: &str) -> u64 {
        self.hash.of_bytes(name.as_bytes()) ^ realm.prefix()[0]
    }

    #[inline]
    fn get(&self, id: TopicId) -> Option<&Topic> {
        let (at, generation) = id.parts();
        let topic = self.slots.slots().get(at as usize)?.topic.as_ref();
        topic.filter(|topic| topic.generation == generation)
    }

    #[inline]
    fn get_mut(&mut self, id: TopicId) -> Option<&mut Topic> {
        self.get(id)?;
        self.slots[id.parts().0].topic.as_mut()
    }

    pub(super) fn name(&self, id: TopicId) -> &str {
        self.get(id).map_or("", |topic| &topic.name)
    }

    /// A keyed hash of a topic. Unlike its id, that is the same after the topic was removed.
    #[inline]
    pub(super) fn hash(&self, id: TopicId) -> u64 {
        self.get(id).map_or(0, |topic| topic.hash)
    }

    pub(super) fn readers(&self, id: TopicId) -> Option<&[SubscriptionId]> {
        Some(&self.get(id)?.audience.readers)
    }

    /// Adds a topic with one reference.
    pub(super) fn insert(
        &mut self,
        realm: RealmId,
        name: &str,
        readers: Vec<SubscriptionId>,
    ) -> TopicId {
        self.generation = self.generation.wrapping_add(1);
        let topic = Topic {
            hash: self.hash_of(&realm, name),
            name: name.into(),
            audience: share(&mut self.audiences, Audience { realm, readers }),
            generation: self.generation,
            references: 1,
        };
        let at = self.slots.insert(|slot| slot.topic = Some(topic));
        TopicId::from_parts(at.unwrap_or(u32::MAX), self.generation)
    }

    /// Adds a reference. Returns false if the topic no longer exists.
    pub(super) fn retain(&mut self, id: TopicId) -> bool {
        self.get_mut(id).map(|t| t.references += 1).is_some()
    }

    /// Drops a reference, and removes the topic with the last one.
    pub(super) fn release(&mut self, id: TopicId) {
        let Some(topic) = self.get_mut(id) else {
            return;
        };
        topic.references -= 1;
        if topic.references == 0 {
            self.slots.remove(id.parts().0);
            if self.len() == 0 {
                self.shrink();
            }
        }
    }

    /// Frees storage if most of it is unused.
    pub(super) fn shrink(&mut self) {
        self.slots.shrink(|_| ());
    }

    pub(super) fn add_reader(
        &mut self,
        id: SubscriptionId,
        wants: impl Fn(&RealmId, &str) -> bool,
    ) {
        let is_wanted = |topic: &Topic| wants(&topic.audience.realm, &topic.name);
        self.change_readers(&is_wanted, &|readers| readers.push(id));
    }

    pub(super) fn remove_reader(&mut self, id: SubscriptionId) {
        let is_read = |topic: &Topic| topic.audience.readers.contains(&id);
        self.change_readers(&is_read, &|readers| readers.retain(|reader| *reader != id));
    }

    fn change_readers(
        &mut self,
        select: &dyn Fn(&Topic) -> bool,
        change: &dyn Fn(&mut Vec<SubscriptionId>),
    ) {
        for at in 0..self.slots.slots().len() as u32 {
            if let Some(topic) = self.slots[at].topic.as_mut().filter(|topic| select(topic)) {
                let mut audience = Audience::clone(&topic.audience);
                change(&mut audience.readers);
                topic.audience = share(&mut self.audiences, audience);
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        let topics = self.slots.slots().iter().flat_map(|slot| &slot.topic);
        self.slots.memory() + topics.map(|topic| topic.name.len()).sum::<usize>()
    }
}

/// Returns an equal audience from the `recent` ones, or adds this one to them.
fn share(recent: &mut VecDeque<Arc<Audience>>, audience: Audience) -> Arc<Audience> {
    if let Some(known) = recent.iter().find(|known| ***known == audience) {
        return Arc::clone(known);
    }
    let audience = Arc::new(audience);
    recent.truncate(RECENT_AUDIENCES - 1);
    recent.push_front(Arc::clone(&audience));
    audience
}
