//! Appends publications to the log of their realm, and carries out what the logs ask for.

use alloc::vec::Vec;

use super::Station;
use super::submission::{Checked, Destination, Submission};
use crate::code::{CloseReason, PublishRefusal, SubscribeRefusal};
use crate::link::connection::Ending;
use crate::station::logs::{Effect, Slot};
use crate::station::types::{Queue, RealmIndex, Rejection, TopicId};
use crate::time::Now;
use crate::wire::{Frame, Publication, Via};
use crate::{LinkId, NodeId};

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

    /// Does what a log has asked for.
    pub(super) fn apply(&mut self, now: Now, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Stored {
                    origin: (link, id),
                    subscribers,
                } => {
                    self.counts.admitted += 1;
                    self.answer_if_live(link, id, subscribers);
                }
                Effect::TooLarge((link, id), limit) if self.is_live(link) => {
                    let rejection = Rejection::at_limit(PublishRefusal::TooLarge, limit);
                    self.refuse_publish(now, link, id, rejection);
                }
                Effect::TooLarge(..) => {}
                Effect::Copy((link, id)) => self.answer_if_live(link, id, 1),
                Effect::Forget(object) => {
                    if let Ok(lost) = Publication::parse(&object, self.config.signer.0.profile()) {
                        self.duplicates.forget(&lost);
                    }
                }
                Effect::Unsubscribe(link, id) => self.links.answer(link, &Frame::Unsubscribe(id)),
                Effect::Recovered(realm) => {
                    for (station, link) in self.mesh.linked().collect::<Vec<_>>() {
                        self.request_log(now, station, link, realm);
                    }
                }
                Effect::Undecided(link) => self.close_undecided(now, link),
                Effect::Attached(cursor, attached) => self.handle_attached(now, cursor, attached),
                Effect::Withdraw(realm) => {
                    self.withdraw(now, SubscribeRefusal::Draining, |_, other| other == realm);
                }
                Effect::Wake(cursor) => self.wake(cursor),
                Effect::Report(code, reason) => self.reports.record(now, code, reason),
            }
        }
    }

    pub(super) fn is_live(&self, link: LinkId) -> bool {
        self.links
            .connections
            .get(link)
            .is_some_and(|found| found.is_live())
    }

    pub(super) fn answer_if_live(&mut self, link: LinkId, id: u64, subscribers: u64) {
        if self.is_live(link) {
            self.links.answer_publish(link, id, Ok(subscribers));
        }
    }

    /// No answer would be true, so the end of the link gives the publisher the outcome `unknown`.
    pub(super) fn close_undecided(&mut self, now: Now, link: LinkId) {
        self.end_link(now, link, Ending::Local(CloseReason::Draining));
    }
}
