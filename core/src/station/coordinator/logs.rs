//! Appends publications to the log of their realm, and keeps the rings within their limit.

use super::Station;
use super::submission::{Checked, Destination, Submission};
use crate::NodeId;
use crate::code::PublishRefusal;
use crate::station::logs::Slot;
use crate::station::types::{Queue, RealmIndex, Rejection, TopicId};
use crate::time::Now;
use crate::wire::{Publication, Via};

/// The most empty rings that are closed at once.
const MAX_CLOSED_RINGS: usize = 64;
/// The most lingering interests that are ended to make room for one topic.
const MAX_LINGER_CUTS: usize = 16;

impl Station {
    /// The open ring of a publication's topic. An anycast has none.
    pub(super) fn ring_of(&self, publication: &Publication<'_>) -> Option<TopicId> {
        let topic = self.realms.topic(&publication.realm, publication.topic);
        topic.filter(|_| !publication.one)
    }

    /// Whether a publication must wait until its log has stored earlier ones.
    pub(super) fn is_log_full(&self, publication: &Publication<'_>) -> bool {
        let log = self.logs.get(&publication.realm);
        !publication.one && log.is_some_and(|log| log.is_full())
    }

    /// Finds the place of a publication in its log, and makes room there.
    pub(super) fn route(&mut self, now: Now, input: &Submission<'_>) -> Checked<Destination> {
        let log = self.logs.get(&input.publication.realm);
        let Some(slot) = log.and_then(|log| log.locate(&input.entry(), &self.realms)) else {
            return Ok(Destination::Nowhere);
        };
        if let Some(cursors) = &slot.new_ring {
            self.make_room_for_ring(now, &input.publication.publisher, !cursors.is_empty())?;
        }
        Ok(Destination::Log(slot))
    }

    /// Appends a publication, and returns its ring if it has one.
    pub(super) fn append(
        &mut self,
        now: Now,
        input: &Submission<'_>,
        slot: &Slot,
    ) -> Option<TopicId> {
        let publication = &input.publication;
        let wake = &mut |id| {
            if let Some(link) = self.subscriptions.wake(id) {
                self.links.wake(link, id);
            }
        };
        let log = self.logs.get_mut(&publication.realm)?;
        let topic = log.append(now, &input.entry(), slot, &mut self.realms, wake)?;
        if slot.new_ring.is_some() {
            let (used, limit) = (self.logs.rings.len(), self.config.limits.topics);
            self.reports.check_usage(now, "topics", used, limit);
        }
        if input.via == Via::Mesh
            && publication.batch.is_some()
            && self.fallback.matches(publication)
            && self.logs.rings.owes_single(topic)
        {
            self.fallback.add_missed(publication);
        }
        Some(topic)
    }

    /// At the topic limit, closes empty rings first and then those of the largest users.
    ///
    /// `subscribed` is `false` if only lingering interests want the new topic.
    fn make_room_for_ring(
        &mut self,
        now: Now,
        publisher: &NodeId,
        subscribed: bool,
    ) -> Checked<()> {
        let limit = self.config.limits.topics;
        if self.logs.rings.len() >= limit {
            self.close_rings(self.logs.rings.empty_rings(MAX_CLOSED_RINGS));
        }
        for _ in 0..MAX_LINGER_CUTS {
            if subscribed
                && self.logs.rings.len() >= limit
                && let Some(linger) = self.realms.linger_above_share()
            {
                let unwanted = self.realms.cut_linger(now.mono, linger);
                self.close_rings(unwanted);
                self.update_mesh(now);
            }
        }
        if self.logs.rings.len() >= limit {
            let evicted = self.logs.rings.evictable_ring(publisher, subscribed);
            self.counts.topics_evicted += u64::from(evicted.is_some());
            self.close_rings(evicted);
        }
        Rejection::check(self.logs.rings.len(), limit, PublishRefusal::TopicsFull)
            .inspect_err(|_| self.counts.topics_refused += 1)
    }

    pub(super) fn close_rings(&mut self, topics: impl IntoIterator<Item = TopicId>) {
        for topic in topics {
            if let Some(log) = self.logs.rings.close(topic) {
                self.realms
                    .remove_topic(&log.realm, &log.name, log.last_offset);
            }
            self.remove_queue(Queue::Topic(topic));
        }
    }
}
