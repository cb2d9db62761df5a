//! Slows the publishers of a queue down to the pace of its slowest live subscriber.
//!
//! A queue is the ring of a topic or the feed of a peer. A peer counts as one subscriber.
//!
//! 1. While a subscriber is more than half a ring behind, answers are *delayed*. Publishers then
//!    stop when their windows are full.
//! 2. The windows together can exceed the ring. A publication that would overwrite an unsent one
//!    is therefore *deferred*: it is parked, or it stays in the read buffer of its link.
//!
//! Both waits are limited. If a subscriber stalls, the queue is exempt for a while, and that
//! subscriber receives `skipped`.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use super::types::{Queue, RETRY_INTERVAL, SubscriberLag};
use crate::LinkId;
use crate::deadlines::Deadlines;
use crate::time::{Duration, Instant, soonest};

/// The longest delay of an answer.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// The longest deferral. With [`MAX_DELAY`], it stays below a publisher's timeout of 5 s.
const MAX_DEFERRAL: Duration = Duration::from_secs(3);
/// A link gives way to one that has been deferred for this much longer.
const FAIRNESS_MARGIN: Duration = Duration::from_millis(500);
/// How long a queue is exempt from back-pressure after a subscriber has stalled it.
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
    /// The queue whose reader has stalled, and which may therefore overflow.
    pub(super) stalled: Option<Queue>,
}

/// The waiting publishers of one queue. Each entry has the time at which its wait began.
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
            stalled: None,
        }
    }

    fn schedule(&mut self, now: Instant, queue: Queue, deadlines: &mut Deadlines<Queue>) {
        let answer = self
            .delayed_since()
            .map(|since| since.saturating_add(MAX_DELAY));
        let retry = self
            .deferred_since()
            .map(|_| now.saturating_add(RETRY_INTERVAL));
        deadlines.advance(queue, &mut self.deadline, soonest(answer, retry));
    }
}

#[derive(Debug, Default)]
pub(super) struct Backpressure {
    /// Whether no publisher ever waits.
    is_off: bool,
    ring_holds_window: bool,
    queues: BTreeMap<Queue, Congestion>,
    /// The queue for which each deferred link waits, and since when.
    deferred: BTreeMap<LinkId, (Queue, Instant)>,
    /// The links that wait until a log has stored earlier publications.
    log_waiters: BTreeSet<LinkId>,
    exempt_until: BTreeMap<Queue, Instant>,
    deadlines: Deadlines<Queue>,
}

impl Backpressure {
    pub(super) fn new(ring_items: usize, is_on: bool) -> Self {
        Self {
            is_off: !is_on,
            ring_holds_window: ring_items >= CLIENT_WINDOW,
            ..Self::default()
        }
    }

    /// Whether reading this queue can release publishers.
    pub(super) fn is_active(&self, queue: Queue) -> bool {
        self.queues.contains_key(&queue)
    }

    fn is_exempt(&self, now: Instant, queue: Queue) -> bool {
        self.is_off
            || self
                .exempt_until
                .get(&queue)
                .is_some_and(|until| now < *until)
    }

    /// Delays an answer if necessary, and returns whether it did.
    pub(super) fn delay(
        &mut self,
        now: Instant,
        queue: Queue,
        answer: Answer,
        lag: &mut impl SubscriberLag,
    ) -> bool {
        let behind_others = self
            .queues
            .get(&queue)
            .is_some_and(|found| !found.delayed.is_empty());
        if self.is_exempt(now, queue) || !(behind_others || lag.is_congested(queue)) {
            return false;
        }
        let congestion = join(&mut self.queues, queue, answer.link, lag);
        congestion.delayed.push_back((now, answer));
        congestion.schedule(now, queue, &mut self.deadlines);
        true
    }

    /// Defers a publication of `length` bytes if necessary, and returns the queue that it waits
    /// for.
    ///
    /// A peer without `flow_control` times its whole window from the moment it published, so
    /// repeated deferrals would make it time out. Such a link is deferred only if the ring can hold
    /// its window and other publishers compete for the ring.
    pub(super) fn defer(
        &mut self,
        now: Instant,
        mut queues: impl Iterator<Item = Queue>,
        link: LinkId,
        flow_control: bool,
        length: usize,
        lag: &mut impl SubscriberLag,
    ) -> Option<Queue> {
        let since = self.end_deferral(link).unwrap_or(now);
        let must_wait = |&queue: &Queue| {
            let congestion = self.queues.get(&queue);
            let longest_wait = congestion.and_then(Congestion::deferred_since);
            let gives_way =
                longest_wait.is_some_and(|other| since.saturating_since(other) >= FAIRNESS_MARGIN);
            let competes = congestion.is_some_and(|found| found.sole_publisher != Some(link));
            let may_wait = flow_control || competes && self.ring_holds_window;
            may_wait
                && !self.is_exempt(now, queue)
                && (gives_way || lag.would_overrun(queue, length))
        };
        let queue = queues.find(must_wait)?;
        self.deferred.insert(link, (queue, since));
        let congestion = join(&mut self.queues, queue, link, lag);
        congestion.deferred.insert((since, link));
        congestion.schedule(now, queue, &mut self.deadlines);
        Some(queue)
    }

    /// Ends the deferral of a link, and returns when it began.
    pub(super) fn end_deferral(&mut self, link: LinkId) -> Option<Instant> {
        let (queue, since) = self.deferred.remove(&link)?;
        self.queues.get_mut(&queue)?.deferred.remove(&(since, link));
        Some(since)
    }

    /// Releases the publishers of a queue if its subscribers are close enough again.
    pub(super) fn release(&mut self, queue: Queue, lag: &mut impl SubscriberLag) -> Released {
        let congestion = self.queues.get_mut(&queue);
        let Some(congestion) = congestion.filter(|_| !lag.is_congested(queue)) else {
            return Released::default();
        };
        // A deferred link keeps its rank until it has published.
        let released = congestion.release();
        if congestion.deferred.is_empty() {
            self.remove_queue(queue);
        }
        released
    }

    pub(super) fn wait_for_log(&mut self, link: LinkId) {
        self.log_waiters.insert(link);
    }

    /// Releases the links that wait for a log, because one may have room again.
    pub(super) fn release_log_waiters(&mut self) -> Released {
        Released {
            links: core::mem::take(&mut self.log_waiters).into_iter().collect(),
            ..Released::default()
        }
    }

    /// Forgets a queue and releases its publishers.
    pub(super) fn remove_queue(&mut self, queue: Queue) -> Released {
        self.exempt_until.remove(&queue);
        let mut congestion = self.queues.remove(&queue).unwrap_or_default();
        self.deadlines.cancel(congestion.deadline, queue);
        for (_, link) in &congestion.deferred {
            self.deferred.remove(link);
        }
        congestion.release()
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.end_deferral(link);
        self.log_waiters.remove(&link);
        for congestion in self.queues.values_mut() {
            congestion.delayed.retain(|(_, answer)| answer.link != link);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Handles the deadline of one queue.
    pub(super) fn handle_timeout(
        &mut self,
        now: Instant,
        lag: &mut impl SubscriberLag,
    ) -> Released {
        let mut released = Released::default();
        let due = self.deadlines.pop_due(now);
        let Some((queue, congestion)) = due.and_then(|id| Some((id, self.queues.get_mut(&id)?)))
        else {
            return released;
        };
        congestion.deadline = None;
        if congestion.is_stalled(now, lag.slowest_position(queue)) {
            released = self.remove_queue(queue);
            released.stalled = Some(queue);
            self.exempt_until
                .insert(queue, now.saturating_add(EXEMPTION));
            return released;
        }
        let delayed = &mut congestion.delayed;
        let overdue = delayed.partition_point(|(since, _)| since.saturating_add(MAX_DELAY) <= now);
        released.answers = delayed.drain(..overdue).map(|(_, answer)| answer).collect();
        congestion.schedule(now, queue, &mut self.deadlines);
        released
    }

    pub(super) fn timers(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn memory(&self) -> usize {
        let slots: usize = self
            .queues
            .values()
            .map(|found| found.delayed.capacity())
            .sum();
        slots * size_of::<(Instant, Answer)>()
            + self.queues.len() * size_of::<Congestion>()
            + (self.deferred.len() + self.exempt_until.len()) * 64
    }
}

/// Records that `link` waits for `queue`, and returns the queue's entry.
fn join<'a>(
    queues: &'a mut BTreeMap<Queue, Congestion>,
    queue: Queue,
    link: LinkId,
    lag: &mut impl SubscriberLag,
) -> &'a mut Congestion {
    let congestion = queues.entry(queue).or_insert_with(|| Congestion {
        sole_publisher: Some(link),
        slowest: lag.slowest_position(queue),
        ..Congestion::default()
    });
    congestion.sole_publisher.take_if(|sole| *sole != link);
    congestion
}
