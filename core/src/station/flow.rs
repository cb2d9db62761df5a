//! Flow control: slows publishers down so that slow readers do not lose publications.
//!
//! A *queue* is the ring buffer of a topic, or the feed to a peer station. A full queue overwrites
//! its oldest publications, even if a reader has not received them. The station therefore slows
//! publishers down to the pace of the slowest live reader, in two steps:
//!
//! 1. While a reader is more than half a ring behind, answers are *delayed*. Publishers then stop
//!    when their windows are full.
//! 2. The windows together can exceed the ring. A publication that would overwrite an unsent one
//!    is therefore *deferred*.
//!
//! Both steps have timeouts, which are defined in `patience.rs`. If one expires, the reader has
//! *stalled*, and its queue is *exempt* from flow control for a while. The operator gets a warning,
//! and the reader is told what it loses.
//!
//! [`Wait`] lists all reasons for which a publication can wait. Each link has at most one wait. A
//! waiting publication is either copied into `Flow` (*parked*), or stays in its link's read buffer.
//! `Flow` sends nothing itself, but returns the links to retry and the answers to send.

mod closed;
mod congestion;
mod fences;
mod parked;
mod patience;
mod requests;
mod waiters;

use alloc::vec::Vec;
use core::mem::discriminant;

use self::closed::ClosedMailboxes;
use self::congestion::{Answer, Congestion};
pub(super) use self::fences::Cause;
use self::fences::Fences;
use self::parked::Parked;
use self::patience::{EXEMPTION, FAIRNESS_MARGIN, RETRY_INTERVAL};
pub(super) use self::patience::{
    MIN_IN_TRANSIT, REPORT_SLACK, is_reading, is_slow, may_pause_feed,
};
use self::requests::HeldRequests;
pub(super) use self::waiters::Wait;
use self::waiters::Waiters;
use super::types::{Queue, SubscriberLag};
use crate::api::limits::StationLimits;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Duration, Instant, soonest};
use crate::collections::btree::BTreeMap;
use crate::wire::{Publication, Publish};
use crate::{LinkId, StationRef};

/// The default publish window of a client.
const CLIENT_WINDOW: usize = 256;

/// The links that the station must retry, and the answers that it must send now.
#[derive(Debug, Default)]
pub(super) struct Released {
    pub(super) links: Vec<LinkId>,
    pub(super) answers: Vec<Answer>,
    /// The queue whose reader has stalled, and which may therefore overflow.
    pub(super) stalled: Option<Queue>,
}

/// The owner of a deadline or an exemption. Equal deadlines are handled in the listed order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Queue(Queue),
    /// The anycasts of a link.
    Anycasts(LinkId),
    /// All parked publications, and those for which there was no room.
    Parked,
}

#[derive(Debug, Default)]
pub(super) struct Flow {
    /// Whether the readers of a queue can slow its publishers down.
    waits_for_readers: bool,
    window_fits_ring: bool,
    waiters: Waiters,
    congestions: BTreeMap<Queue, Congestion>,
    exempt_until: BTreeMap<Subject, Instant>,
    /// For each peer, the time since which no subscriber has had room for its anycasts. They share
    /// one deadline, so that a stalled subscriber pauses the peer's link only once.
    unqueued_since: BTreeMap<StationRef, Instant>,
    pub(super) parked: Parked,
    pub(super) requests: HeldRequests,
    pub(super) closed: ClosedMailboxes,
    pub(super) fences: Fences,
    deadlines: Deadlines<Subject>,
    parked_deadline: Option<Instant>,
}

impl Flow {
    pub(super) fn new(limits: &StationLimits, waits_for_readers: bool) -> Self {
        Self {
            waits_for_readers,
            window_fits_ring: limits.ring_items >= CLIENT_WINDOW,
            parked: Parked::new(limits.read_bytes),
            requests: HeldRequests::new(limits.ones_bytes()),
            fences: Fences::new(limits.publish_window),
            ..Self::default()
        }
    }

    /// Whether a publication of `length` bytes must wait for the readers of a queue.
    ///
    /// A publisher without the capability `flow_control` starts each timeout when it publishes, so
    /// repeated deferrals would make it time out. Its link is therefore deferred only if its
    /// publish window fits into the ring and other publishers compete for that ring.
    pub(super) fn must_defer(
        &self,
        now: Instant,
        (link, flow_control): (LinkId, bool),
        queue: Queue,
        length: usize,
        lag: &mut impl SubscriberLag,
    ) -> bool {
        let congestion = self.congestions.get(&queue);
        let competes = congestion.is_some_and(|found| found.sole_publisher != Some(link));
        let gives_way = |oldest| {
            let since = self.waiters.deferred_since(link).unwrap_or(now);
            since.saturating_since(oldest) >= FAIRNESS_MARGIN
        };
        let oldest = congestion.and_then(|_| self.waiters.oldest(Wait::Readers(queue)));
        (flow_control || competes && self.window_fits_ring)
            && self.slows_down(now, queue)
            && (oldest.is_some_and(gives_way) || lag.would_overrun(queue, length))
    }

    fn slows_down(&self, now: Instant, queue: Queue) -> bool {
        self.waits_for_readers && !self.is_exempt(now, Subject::Queue(queue))
    }

    fn is_exempt(&self, now: Instant, subject: Subject) -> bool {
        self.exempt_until.get(&subject) > Some(&now)
    }

    /// Starts, continues or ends the wait of a link, and returns what it now waits for.
    #[inline]
    pub(super) fn wait(
        &mut self,
        now: Instant,
        link: LinkId,
        obstacle: Option<Wait>,
        lag: &mut impl SubscriberLag,
    ) -> Option<Wait> {
        let (before, wait) = (self.end_wait(link), obstacle?);
        if wait == Wait::Worker && self.is_exempt(now, Subject::Anycasts(link)) {
            return None;
        }
        // A link that moves on to another queue keeps the start of its wait, and thus its priority.
        let before = before.filter(|(old, _)| discriminant(old) == discriminant(&wait));
        self.begin_wait(link, wait, before.map_or(now, |(_, since)| since));
        if let Wait::Readers(queue) = wait {
            self.join(queue, link, lag);
            self.schedule(now, queue);
        }
        Some(wait)
    }

    /// Makes a peer's anycast wait for a subscriber with room, unless its timeout has expired or
    /// the peer's feed lags too far. Returns whether the anycast waits.
    pub(super) fn wait_for_peer(
        &mut self,
        now: Instant,
        (peer, link): (StationRef, LinkId),
        feed_lag: Duration,
    ) -> bool {
        self.end_wait(link);
        let since = *self.unqueued_since.entry(peer).or_insert(now);
        let waits = Wait::WorkerForPeer.deadline(since) > Some(now) && may_pause_feed(feed_lag);
        if waits {
            self.begin_wait(link, Wait::WorkerForPeer, since);
        }
        waits
    }

    /// Resets this peer's anycast timeout.
    pub(super) fn reset_peer(&mut self, peer: StationRef) {
        self.unqueued_since.remove(&peer);
    }

    fn begin_wait(&mut self, link: LinkId, wait: Wait, since: Instant) {
        self.waiters.insert(link, wait, since);
        if let Some(at) = wait.deadline(since) {
            self.deadlines.insert(at, Subject::Anycasts(link));
        }
    }

    #[inline]
    fn end_wait(&mut self, link: LinkId) -> Option<(Wait, Instant)> {
        let (wait, since) = self.waiters.remove(link)?;
        self.deadlines
            .cancel(wait.deadline(since), Subject::Anycasts(link));
        Some((wait, since))
    }

    /// Ends the deferral of a link that the station has stopped reading for another reason. Such a
    /// link cannot publish in its turn, so other links must not wait for it.
    pub(super) fn handle_unread(&mut self, link: LinkId) {
        if !self.parked.has_link(link) && self.waiters.deferred_since(link).is_some() {
            self.end_wait(link);
        }
    }

    /// Parks a publication. Returns `false` if there is no room for it.
    pub(super) fn park(
        &mut self,
        now: Instant,
        link: LinkId,
        publish: (&Publish<'_>, &Publication<'_>),
        verified: bool,
    ) -> bool {
        // If there is no room, the link pauses, and the driver retries it at this deadline.
        self.schedule_parked(now);
        self.parked.push(link, publish, verified)
    }

    /// Delays the answer to a publisher if the queue is congested, or if earlier answers still
    /// wait. Returns whether it is delayed.
    pub(super) fn delay(
        &mut self,
        now: Instant,
        queue: Queue,
        answer @ ((link, _), _): Answer,
        lag: &mut impl SubscriberLag,
    ) -> bool {
        let congestion = self.congestions.get(&queue);
        let is_behind_others = congestion.is_some_and(|found| !found.delayed.is_empty());
        let is_delayed =
            self.slows_down(now, queue) && (is_behind_others || lag.is_congested(queue));
        if is_delayed {
            self.join(queue, link, lag).delayed.push_back((now, answer));
            self.schedule(now, queue);
        }
        is_delayed
    }

    /// Records that `link` is one of the publishers that wait for `queue`.
    fn join(
        &mut self,
        queue: Queue,
        link: LinkId,
        lag: &mut impl SubscriberLag,
    ) -> &mut Congestion {
        let congestion = self.congestions.entry(queue).or_insert_with(|| Congestion {
            sole_publisher: Some(link),
            slowest: lag.slowest_position(queue),
            ..Congestion::default()
        });
        congestion.sole_publisher.take_if(|sole| *sole != link);
        congestion
    }

    /// Whether any publisher waits for the readers of this queue.
    #[inline]
    pub(super) fn is_awaited(&self, queue: Queue) -> bool {
        self.congestions.contains_key(&queue) || self.waiters.count(Wait::Paced(queue)) > 0
    }

    /// Releases the publishers of a queue if its readers have caught up far enough.
    ///
    /// Parked publications are retried even if the queue is still congested, because the station
    /// can do that without involving the driver.
    pub(super) fn release_queue(&mut self, queue: Queue, lag: &mut impl SubscriberLag) -> Released {
        self.wake_parked(queue);
        let congestion = self.congestions.get_mut(&queue);
        let Some(congestion) = congestion.filter(|_| !lag.is_congested(queue)) else {
            return Released::default();
        };
        // A deferred link keeps its wait, and thus its priority, until it has published.
        match self.waiters.count(Wait::Readers(queue)) {
            0 => self.end_congestion(queue),
            _ => Released {
                links: self.waiters.links(Wait::Readers(queue)).collect(),
                answers: congestion.take_all(),
                stalled: None,
            },
        }
    }

    /// Returns the links with this wait, which the station retries because there may now be room.
    #[inline]
    pub(super) fn release(&mut self, wait: Wait) -> Vec<LinkId> {
        let mut links: Vec<_> = self.waiters.links(wait).collect();
        links.sort_unstable();
        // The wait of an anycast continues, so that it keeps its deadline.
        for link in links.iter().filter(|_| wait == Wait::Log) {
            self.end_wait(*link);
        }
        links
    }

    /// Forgets a queue and releases its publishers.
    pub(super) fn remove_queue(&mut self, queue: Queue) -> Released {
        self.wake_parked(queue);
        self.end_congestion(queue)
    }

    /// Schedules a retry of the parked publications that wait for this queue.
    fn wake_parked(&mut self, queue: Queue) {
        for wait in [Wait::Paced(queue), Wait::Readers(queue)] {
            for link in self.waiters.links(wait) {
                self.parked.wake(link);
            }
        }
    }

    fn end_congestion(&mut self, queue: Queue) -> Released {
        self.exempt_until.remove(&Subject::Queue(queue));
        let mut congestion = self.congestions.remove(&queue).unwrap_or_default();
        self.deadlines
            .cancel(congestion.deadline, Subject::Queue(queue));
        let links: Vec<_> = self.waiters.links(Wait::Readers(queue)).collect();
        for link in &links {
            self.end_wait(*link);
        }
        Released {
            links,
            answers: congestion.take_all(),
            stalled: None,
        }
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.end_wait(link);
        self.exempt_until.remove(&Subject::Anycasts(link));
        self.parked.remove_link(link);
        self.fences.remove_link(link);
        for congestion in self.congestions.values_mut() {
            congestion.delayed.retain(|(_, ((to, _), _))| *to != link);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Handles one due deadline.
    pub(super) fn handle_timeout(
        &mut self,
        now: Instant,
        lag: &mut impl SubscriberLag,
    ) -> Released {
        let mut released = Released::default();
        match self.deadlines.pop_due(now) {
            Some(Subject::Queue(queue)) => return self.queue_timeout(now, queue, lag),
            Some(subject @ Subject::Anycasts(link)) => {
                if let Some((Wait::Worker, _)) = self.end_wait(link) {
                    self.exempt(now, subject);
                }
                released.links.push(link);
            }
            Some(Subject::Parked) => {
                self.parked_deadline = None;
                if self.parked.wake_all() {
                    self.schedule_parked(now);
                }
            }
            None => {}
        }
        released
    }

    fn queue_timeout(
        &mut self,
        now: Instant,
        queue: Queue,
        lag: &mut impl SubscriberLag,
    ) -> Released {
        let (mut released, wait) = (Released::default(), Wait::Readers(queue));
        let Some(congestion) = self.congestions.get_mut(&queue) else {
            return released;
        };
        congestion.deadline = None;
        let deferred = (self.waiters.count(wait), self.waiters.oldest(wait));
        if congestion.is_stalled(now, lag.slowest_position(queue), deferred) {
            released = self.end_congestion(queue);
            released.stalled = Some(queue);
            self.exempt(now, Subject::Queue(queue));
        } else {
            released.answers = congestion.take_overdue(now);
            self.schedule(now, queue);
        }
        released
    }

    fn exempt(&mut self, now: Instant, subject: Subject) {
        self.exempt_until
            .insert(subject, now.saturating_add(EXEMPTION));
    }

    fn schedule(&mut self, now: Instant, queue: Queue) {
        if let Some(congestion) = self.congestions.get_mut(&queue) {
            let has_deferred = self.waiters.count(Wait::Readers(queue)) > 0;
            let retry = has_deferred.then(|| now.saturating_add(RETRY_INTERVAL));
            let at = soonest(congestion.answer_due(), retry);
            self.deadlines
                .advance(Subject::Queue(queue), &mut congestion.deadline, at);
        }
    }

    fn schedule_parked(&mut self, now: Instant) {
        let at = Some(now.saturating_add(RETRY_INTERVAL));
        self.deadlines
            .advance(Subject::Parked, &mut self.parked_deadline, at);
    }

    pub(super) fn timers(&self) -> usize {
        self.deadlines.len()
    }

    /// The bytes that the waits allocate, without the parked publications and the fences.
    pub(super) fn memory(&self) -> usize {
        let congestions: usize = self.congestions.values().map(Congestion::memory).sum();
        congestions + (self.waiters.len() + self.exempt_until.len()) * 64
    }
}
