//! Slows publishers down to the pace of their subscribers by delaying their answers.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::types::TopicId;
use crate::LinkId;
use crate::deadlines::Deadlines;
use crate::time::{Duration, Instant};

/// The longest delay of an answer.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// How long a topic is exempt from back-pressure after a subscriber has stalled it.
const EXEMPTION: Duration = Duration::from_secs(30);

/// The answer to an admitted publication.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub(super) link: LinkId,
    pub(super) id: u64,
    pub(super) subscribers: u64,
}

#[derive(Debug, Default)]
pub(super) struct Backpressure {
    /// The delayed answers of each topic with their deadlines, oldest first.
    delayed: BTreeMap<TopicId, VecDeque<(Instant, Answer)>>,
    exempt_until: BTreeMap<TopicId, Instant>,
    deadlines: Deadlines<TopicId>,
}

impl Backpressure {
    /// Whether publishers of this topic are waiting.
    pub(super) fn is_active(&self, topic: TopicId) -> bool {
        self.delayed.contains_key(&topic)
    }

    /// Delays an answer if necessary, and returns whether it did.
    pub(super) fn delay(
        &mut self,
        now: Instant,
        topic: TopicId,
        answer: Answer,
        congested: bool,
    ) -> bool {
        let exempt = self
            .exempt_until
            .get(&topic)
            .is_some_and(|until| now < *until);
        if exempt || !(congested || self.is_active(topic)) {
            return false;
        }
        let delayed = self.delayed.entry(topic).or_default();
        delayed.push_back((now.saturating_add(MAX_DELAY), answer));
        self.deadlines.insert(delayed[0].0, topic);
        true
    }

    /// Returns the delayed answers once the congestion is over or the oldest is due.
    pub(super) fn release(&mut self, now: Instant, topic: TopicId, congested: bool) -> Vec<Answer> {
        let Some(&(due, _)) = self.delayed.get(&topic).and_then(VecDeque::front) else {
            return Vec::new();
        };
        if now >= due {
            self.exempt_until
                .insert(topic, now.saturating_add(EXEMPTION));
        } else if congested {
            self.deadlines.insert(due, topic);
            return Vec::new();
        }
        self.take_answers(topic)
    }

    fn take_answers(&mut self, topic: TopicId) -> Vec<Answer> {
        let delayed = self.delayed.remove(&topic).unwrap_or_default();
        self.deadlines
            .cancel(delayed.front().map(|(due, _)| *due), topic);
        delayed.into_iter().map(|(_, answer)| answer).collect()
    }

    /// Forgets a topic, and returns its delayed answers.
    pub(super) fn remove_topic(&mut self, topic: TopicId) -> Vec<Answer> {
        self.exempt_until.remove(&topic);
        self.take_answers(topic)
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.delayed.retain(|_, delayed| {
            delayed.retain(|(_, answer)| answer.link != link);
            !delayed.is_empty()
        });
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Returns a topic for which the caller must call [`release`](Self::release).
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Option<TopicId> {
        self.deadlines.pop_due(now)
    }

    pub(super) fn timers(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn memory(&self) -> usize {
        let slots: usize = self.delayed.values().map(VecDeque::capacity).sum();
        slots * size_of::<(Instant, Answer)>() + self.exempt_until.len() * 32
    }
}
