//! Remembers, for each topic, whose turn it is to get an *anycast* publication, which goes to only
//! one subscriber. That spreads the load, as in a NATS queue group.
//!
//! A topic has two *pointers*, which are indexes into its list of candidates. Anycasts from nodes
//! rotate over local subscriptions and *peers*, the other stations of the mesh. Anycasts from peers
//! rotate over the local subscriptions only. A shared pointer would wrap at the shorter list, so
//! the longer rotation might never reach the peers.
//!
//! At its limit, the table forgets an arbitrary topic. That only disturbs the order of that topic's
//! turns, so it is not reported.

use crate::collections::btree::BTreeMap;
use crate::wire::{InterestEntry, Publication, Via};

#[derive(Debug, Default)]
pub(super) struct Rotation {
    pointers: BTreeMap<[u8; 16], [usize; 2]>,
    /// Each new topic starts one candidate further, which spreads topics that are used only once.
    next_start: usize,
}

impl Rotation {
    /// The pointer for a publication. A new topic replaces another one if there are `limit`.
    pub(super) fn pointer(
        &mut self,
        publication: &Publication<'_>,
        via: Via,
        limit: usize,
    ) -> &mut usize {
        let topic = InterestEntry::topic_hash(publication.realm, publication.topic);
        let start = self.next_start;
        if !self.pointers.contains_key(&topic) {
            self.next_start = start.wrapping_add(1);
            if self.pointers.len() >= limit {
                self.pointers.pop_first();
            }
        }
        &mut self.pointers.entry(topic).or_insert([start; 2])[usize::from(via == Via::Mesh)]
    }

    pub(super) fn memory(&self) -> usize {
        self.pointers.len() * 64
    }
}
