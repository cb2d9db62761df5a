//! Slows the publishers of a topic down to the pace of its slowest live subscriber.
//!
//! 1. While a subscriber is more than half a ring behind, answers are *delayed*. Publishers then
//!    stop when their windows are full.
//! 2. The windows together can exceed the ring. A publication that would overwrite an unsent one
//!    is therefore *deferred*: it stays in the read buffer, and its link is not read.
//!
//! Both waits are limited. If a subscriber stalls, the topic is exempt for a while, and that
//! subscriber receives `skipped`.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use super::types::{SubscriberLag, TopicId};
use crate::LinkId;
use crate::deadlines::Deadlines;
use crate::time::{Duration, Instant, soonest};

/// The longest delay of an answer.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// The longest deferral. With [`MAX_DELAY`], it stays below a publisher's timeout of 5 s.
const MAX_DEFERRAL: Duration = Duration::from_secs(3);
/// A link gives way to one that has been deferred for this much longer.
const FAIRNESS_MARGIN: Duration = Duration::from_millis(500);
/// The interval at which deferred links retry.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long a topic is exempt from back-pressure after a subscriber has stalled it.
const EXEMPTION: Duration = Duration::from_secs(30);
/// The default publish window of a client.
const CLIENT_WINDOW: usize = 256;

/// The answer to an admitted publication.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub(super) link: LinkId,
    pub(super) id: u64,
    pub(super) subscribers: u64,
}

/// The answers to send now, and the deferred links to read again.
#[derive(Debug, Default)]
pub(super) struct Released {
    pub(super) answers: Vec<Answer>,
    pub(super) links: Vec<LinkId>,
}

/// The waiting publishers of one topic. Each entry has the time at which its wait began.
#[derive(Debug, Default)]
struct Congestion {
    delayed: VecDeque<(Instant, Answer)>,
    deferred: BTreeSet<(Instant, LinkId)>,
    /// The only link that has had to wait. `None` once there have been several.
    sole_publisher: Option<LinkId>,
    /// The position of the slowest subscriber at the last deadline.
    slowest: u64,
    /// When that position was last seen to advance.
    advanced_at: Option<Instant>,
    deadline: Option<Instant>,
}

impl Congestion {
    fn delayed_since(&self) -> Option<Instant> {
        self.delayed.front().map(|(since, _)| *since)
    }

    fn deferred_since(&self) -> Option<Instant> {
        self.deferred.first().map(|(since, _)| *since)
    }

    /// Records the position of the slowest subscriber, and returns whether to stop waiting for it.
    fn is_stalled(&mut self, now: Instant, slowest: u64) -> bool {
        if slowest > self.slowest {
            (self.slowest, self.advanced_at) = (slowest, Some(now));
        }
        let elapsed = |since: Option<Instant>| now.saturating_since(since.unwrap_or(now));
        // A socket drains in large steps, so a slow subscriber can look stalled for a while. The
        // longer limit applies if it has advanced before, or if several windows are at stake.
        if self.advanced_at.is_some() || self.deferred.len() > 1 {
            elapsed(soonest(self.deferred_since(), self.advanced_at)) >= MAX_DEFERRAL
        } else {
            elapsed(soonest(self.deferred_since(), self.delayed_since())) >= MAX_DELAY
        }
    }

    fn release(&mut self) -> Released {
        Released {
            answers: self.delayed.drain(..).map(|(_, answer)| answer).collect(),
            links: self.deferred.iter().map(|(_, link)| *link).collect(),
        }
    }

    fn schedule(&mut self, now: Instant, topic: TopicId, deadlines: &mut Deadlines<TopicId>) {
        let answer = self
            .delayed_since()
            .map(|since| since.saturating_add(MAX_DELAY));
        let retry = self
            .deferred_since()
            .map(|_| now.saturating_add(RETRY_INTERVAL));
        deadlines.advance(topic, &mut self.deadline, soonest(answer, retry));
    }
}

#[derive(Debug, Default)]
pub(super) struct Backpressure {
    ring_holds_window: bool,
    topics: BTreeMap<TopicId, Congestion>,
    /// The topic for which each deferred link waits, and since when.
    deferred: BTreeMap<LinkId, (TopicId, Instant)>,
    exempt_until: BTreeMap<TopicId, Instant>,
    deadlines: Deadlines<TopicId>,
}

impl Backpressure {
    pub(super) fn new(ring_items: usize) -> Self {
        Self {
            ring_holds_window: ring_items >= CLIENT_WINDOW,
            ..Self::default()
        }
    }

    /// Whether reading this topic can release publishers.
    pub(super) fn is_active(&self, topic: TopicId) -> bool {
        self.topics.contains_key(&topic)
    }

    fn is_exempt(&self, now: Instant, topic: TopicId) -> bool {
        self.exempt_until
            .get(&topic)
            .is_some_and(|until| now < *until)
    }

    /// Delays an answer if necessary, and returns whether it did.
    pub(super) fn delay(
        &mut self,
        now: Instant,
        topic: TopicId,
        answer: Answer,
        lag: &mut impl SubscriberLag,
    ) -> bool {
        let behind_others = self
            .topics
            .get(&topic)
            .is_some_and(|found| !found.delayed.is_empty());
        if self.is_exempt(now, topic) || !(behind_others || lag.is_congested(topic)) {
            return false;
        }
        let congestion = join(&mut self.topics, topic, answer.link, lag);
        congestion.delayed.push_back((now, answer));
        congestion.schedule(now, topic, &mut self.deadlines);
        true
    }

    /// Defers a publication of `length` bytes if necessary, and returns whether it did.
    ///
    /// A peer without `flow_control` times its whole window from the moment it published, so
    /// repeated deferrals would make it time out. Such a link is deferred only if the ring can hold
    /// its window and other publishers compete for the ring.
    pub(super) fn defer(
        &mut self,
        now: Instant,
        topic: TopicId,
        link: LinkId,
        flow_control: bool,
        length: usize,
        lag: &mut impl SubscriberLag,
    ) -> bool {
        let since = self.end_deferral(link).unwrap_or(now);
        let congestion = self.topics.get(&topic);
        let longest_wait = congestion.and_then(Congestion::deferred_since);
        let gives_way =
            longest_wait.is_some_and(|other| since.saturating_since(other) >= FAIRNESS_MARGIN);
        let competes = congestion.is_some_and(|found| found.sole_publisher != Some(link));
        let may_wait = flow_control || competes && self.ring_holds_window;
        if !may_wait
            || self.is_exempt(now, topic)
            || !(gives_way || lag.would_overrun(topic, length))
        {
            return false;
        }
        self.deferred.insert(link, (topic, since));
        let congestion = join(&mut self.topics, topic, link, lag);
        congestion.deferred.insert((since, link));
        congestion.schedule(now, topic, &mut self.deadlines);
        true
    }

    /// Ends the deferral of a link, and returns when it began.
    pub(super) fn end_deferral(&mut self, link: LinkId) -> Option<Instant> {
        let (topic, since) = self.deferred.remove(&link)?;
        self.topics.get_mut(&topic)?.deferred.remove(&(since, link));
        Some(since)
    }

    /// Releases the publishers of a topic if its subscribers are close enough again.
    pub(super) fn release(&mut self, topic: TopicId, lag: &mut impl SubscriberLag) -> Released {
        let congestion = self.topics.get_mut(&topic);
        let Some(congestion) = congestion.filter(|_| !lag.is_congested(topic)) else {
            return Released::default();
        };
        // A deferred link keeps its rank until it has published.
        let released = congestion.release();
        if congestion.deferred.is_empty() {
            self.remove_topic(topic);
        }
        released
    }

    /// Forgets a topic and releases its publishers.
    pub(super) fn remove_topic(&mut self, topic: TopicId) -> Released {
        self.exempt_until.remove(&topic);
        let mut congestion = self.topics.remove(&topic).unwrap_or_default();
        self.deadlines.cancel(congestion.deadline, topic);
        for (_, link) in &congestion.deferred {
            self.deferred.remove(link);
        }
        congestion.release()
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.end_deferral(link);
        for congestion in self.topics.values_mut() {
            congestion.delayed.retain(|(_, answer)| answer.link != link);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Handles the deadline of one topic.
    pub(super) fn handle_timeout(
        &mut self,
        now: Instant,
        lag: &mut impl SubscriberLag,
    ) -> Released {
        let mut released = Released::default();
        let due = self.deadlines.pop_due(now);
        let Some((topic, congestion)) = due.and_then(|id| Some((id, self.topics.get_mut(&id)?)))
        else {
            return released;
        };
        congestion.deadline = None;
        if congestion.is_stalled(now, lag.slowest_position(topic)) {
            released = self.remove_topic(topic);
            self.exempt_until
                .insert(topic, now.saturating_add(EXEMPTION));
            return released;
        }
        let delayed = &mut congestion.delayed;
        let overdue = delayed.partition_point(|(since, _)| since.saturating_add(MAX_DELAY) <= now);
        released.answers = delayed.drain(..overdue).map(|(_, answer)| answer).collect();
        congestion.schedule(now, topic, &mut self.deadlines);
        released
    }

    pub(super) fn timers(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn memory(&self) -> usize {
        let slots: usize = self
            .topics
            .values()
            .map(|found| found.delayed.capacity())
            .sum();
        slots * size_of::<(Instant, Answer)>()
            + self.topics.len() * size_of::<Congestion>()
            + (self.deferred.len() + self.exempt_until.len()) * 64
    }
}

/// Records that `link` waits for `topic`, and returns the topic's entry.
fn join<'a>(
    topics: &'a mut BTreeMap<TopicId, Congestion>,
    topic: TopicId,
    link: LinkId,
    lag: &mut impl SubscriberLag,
) -> &'a mut Congestion {
    let congestion = topics.entry(topic).or_insert_with(|| Congestion {
        sole_publisher: Some(link),
        slowest: lag.slowest_position(topic),
        ..Congestion::default()
    });
    congestion.sole_publisher.take_if(|sole| *sole != link);
    congestion
}
