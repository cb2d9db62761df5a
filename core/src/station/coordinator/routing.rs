//! Finds or opens the log of a new publication, and delivers the publication there.

use alloc::vec::Vec;

use super::Station;
use super::submission::{Checked, Submission};
use crate::code::PublishRefusal;
use crate::station::types::{CursorId, Queue, Rejection, TopicId};
use crate::time::Now;
use crate::wire::{Publication, Via};
use crate::{LinkId, NodeId, StationRef};

/// The most empty logs that are closed at once.
const MAX_CLOSED_LOGS: usize = 64;
/// The most lingering interests that are ended to make room for one topic.
const MAX_LINGER_CUTS: usize = 16;

/// Where a new publication goes.
pub(super) enum Destination {
    /// No filter matches the topic.
    Nowhere,
    Log(TopicId),
    /// A log that is yet to be opened, with its subscribers.
    NewLog(Vec<CursorId>),
    /// One subscription, named by its link and its id.
    Anycast(LinkId, u64),
    /// The feed of the peer that gets an anycast.
    Peer(StationRef),
}

impl Station {
    /// The open log of a publication's topic. An anycast has none.
    pub(super) fn log_of(&self, publication: &Publication<'_>) -> Option<TopicId> {
        let topic = self.realms.topic(&publication.realm, publication.topic);
        topic.filter(|_| !publication.one)
    }

    pub(super) fn route(&mut self, now: Now, input: &Submission<'_>) -> Checked<Destination> {
        let publication = &input.publication;
        let (realm, name) = (&publication.realm, publication.topic);
        if let Some(topic) = input.topic {
            return Ok(Destination::Log(topic));
        }
        let Some(cursors) = self.realms.subscribers(realm, name) else {
            return Ok(Destination::Nowhere);
        };
        self.make_room_for_log(now, &publication.publisher, !cursors.is_empty())?;
        Ok(Destination::NewLog(cursors))
    }

    /// Queues or appends a publication, and returns its log if it has one.
    pub(super) fn deliver(
        &mut self,
        now: Now,
        input: &Submission<'_>,
        destination: Destination,
    ) -> Option<TopicId> {
        let publication = &input.publication;
        let realm = &publication.realm;
        let topic = match destination {
            Destination::Nowhere => return None,
            Destination::Anycast(link, id) => {
                self.links
                    .queue_anycast(link, id, input.via, publication.bytes);
                return None;
            }
            Destination::Peer(peer) => {
                self.mesh
                    .forward([peer], publication.bytes, &mut self.links);
                return None;
            }
            Destination::Log(topic) => topic,
            Destination::NewLog(cursors) => {
                let topic = self.logs.open(now, publication, &cursors);
                self.realms.add_topic(realm, publication.topic, topic);
                self.reports
                    .check_usage(now, "topics", self.logs.len(), self.config.limits.topics);
                topic
            }
        };
        if input.via == Via::Mesh
            && publication.batch.is_some()
            && self.fallback.matches(publication)
            && self.logs.owes_single(topic)
        {
            self.fallback.add_missed(publication);
        }
        let offset = self.realms.next_offset(realm);
        let wake = |link, cursor| self.links.wake(link, cursor);
        self.logs
            .append(now, topic, offset, publication, input.via, wake);
        Some(topic)
    }

    /// At the topic limit, closes empty logs first and then those of the largest users.
    ///
    /// `subscribed` is `false` if only lingering interests want the new topic.
    fn make_room_for_log(&mut self, now: Now, publisher: &NodeId, subscribed: bool) -> Checked<()> {
        let limit = self.config.limits.topics;
        if self.logs.len() >= limit {
            self.close_logs(self.logs.empty_logs(MAX_CLOSED_LOGS));
        }
        for _ in 0..MAX_LINGER_CUTS {
            if subscribed
                && self.logs.len() >= limit
                && let Some(linger) = self.realms.linger_above_share()
            {
                let unwanted = self.realms.cut_linger(now.mono, linger);
                self.close_logs(unwanted);
                self.update_mesh(now);
            }
        }
        if self.logs.len() >= limit {
            let evicted = self.logs.evictable_log(publisher, subscribed);
            self.counts.topics_evicted += u64::from(evicted.is_some());
            self.close_logs(evicted);
        }
        Rejection::check(self.logs.len(), limit, PublishRefusal::TopicsFull)
            .inspect_err(|_| self.counts.topics_refused += 1)
    }

    pub(super) fn close_logs(&mut self, topics: impl IntoIterator<Item = TopicId>) {
        for topic in topics {
            if let Some(log) = self.logs.close(topic) {
                self.realms
                    .remove_topic(&log.realm, &log.name, log.last_offset);
            }
            self.remove_queue(Queue::Topic(topic));
        }
    }
}
