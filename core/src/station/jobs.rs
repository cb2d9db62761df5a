//! The table of the *jobs* that a station has not answered yet. A job is an anycast that is no
//! call, from a sender with the capability `jobs`.
//!
//! A job belongs to its sender until a worker's program has it, so the station only *holds* it
//! briefly, in its topic's queue. From there the station *offers* it to one *taker* at a time: a
//! worker that has asked, a peer or the backbone. A job that a taker returns regains its place.
//!
//! Every job leaves the table exactly once, with the answer for its sender. That is `queue_full`
//! only if the job cannot have run. After an offer without an answer it is `unconfirmed`, and the
//! job is never offered again. Beyond `max_bytes`, the table refuses further jobs.

mod asks;
mod signs;
mod window;

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use self::asks::Asks;
use self::signs::Signs;
use self::window::Window;
use super::duplicates::Fingerprint;
use super::types::{FilterKey, Origin, PeerLinks};
use crate::api::limits::MemoryReport;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Duration, Instant, WallMs};
use crate::code::PublishRefusal::{self, Draining, QueueFull, Unconfirmed};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::wire::{Publication, Via};
use crate::{LinkId, PublicationHash};

/// How long a station holds a node's job.
const HOLD: Duration = Duration::from_secs(2);
/// How long it holds the job of another station, which may have a better place for it.
const FORWARDED_HOLD: Duration = Duration::from_millis(100);
/// How long a job stays for a local worker that has not asked. After a short job, the worker's next
/// request and the sender's next job arrive together.
const RESERVATION: Duration = Duration::from_millis(50);
/// How long a worker may be silent after an offer, beyond the transit time.
const WORKER_TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a peer, which first waits for its own worker.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest offer on a link. A sender closes a link that owes an answer for 30 s.
const MAX_OFFER: Duration = Duration::from_secs(25);
/// The shortest time between two attempts to place the jobs of all topics.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// The bytes that the table needs for a job, apart from its publication.
const OVERHEAD: usize = 1024;

/// A realm and a topic.
pub(super) type Topic = FilterKey;
/// Whether a worker has taken a job. `Ok(false)` means that its topic has no worker.
pub(super) type Answer = Result<bool, PublishRefusal>;
/// A job's place in its queue. The date leads, so that a job which is resent keeps its turn.
pub(super) type Rank = (WallMs, u64, PublicationHash);

/// Who waits for the answer to a job.
#[derive(Debug)]
pub(super) enum Sender {
    /// A node or a peer.
    Link(Origin),
    /// Another station of the backbone, at this address.
    Backbone(String),
    /// Nobody, because the sender's link has ended.
    Gone,
}

/// Who owes the answer to an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Taker {
    /// A link and the id of a subscription.
    Worker(LinkId, u64),
    /// A link and the id of this station's `publish`.
    Peer(LinkId, u64),
    /// The id of a request to the driver.
    Backbone(u64),
}

/// A peer or the backbone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Remote {
    Peer(LinkId),
    Backbone,
}

impl Taker {
    fn link(self) -> Option<LinkId> {
        match self {
            Self::Worker(link, _) | Self::Peer(link, _) => Some(link),
            Self::Backbone(_) => None,
        }
    }

    fn remote(self) -> Option<Remote> {
        match self {
            Self::Worker(..) => None,
            Self::Peer(link, _) => Some(Remote::Peer(link)),
            Self::Backbone(_) => Some(Remote::Backbone),
        }
    }
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) sender: Sender,
    /// `Direct` if a node of this station has sent the job. No other job is forwarded.
    pub(super) via: Via,
    pub(super) bytes: Bytes,
    /// `None` once the backbone has answered, because the station that places a job remembers it.
    pub(super) fingerprint: Option<Fingerprint>,
    pub(super) topic: Topic,
    pub(super) rank: Rank,
    /// Whether the topic is known to have had a worker since the job arrived.
    pub(super) had_worker: bool,
    arrived: Instant,
}

impl Job {
    pub(super) fn new(
        now: Instant,
        (sender, via): (Sender, Via),
        publication: &Publication<'_>,
        fingerprint: Fingerprint,
    ) -> Self {
        Self {
            sender,
            via,
            bytes: Bytes::copy_from_slice(publication.bytes),
            topic: (publication.realm, publication.topic.into()),
            rank: (publication.published_at, publication.seq, fingerprint.hash),
            fingerprint: Some(fingerprint),
            had_worker: false,
            arrived: now,
        }
    }

    fn held_until(&self) -> Instant {
        self.arrived.saturating_add(match self.via {
            Via::Direct => HOLD,
            _ => FORWARDED_HOLD,
        })
    }

    fn timer(&self) -> Timer {
        Timer::Hold(self.topic.clone(), self.rank)
    }

    fn is_from(&self, link: LinkId) -> bool {
        matches!(self.sender, Sender::Link((from, _)) if from == link)
    }
}

#[derive(Debug)]
struct Offer {
    job: Job,
    since: Instant,
    /// How long the taker may be silent.
    timeout: Duration,
    /// `None` for the backbone, whose driver always answers.
    deadline: Option<Instant>,
}

/// The state of a topic that has a held job, or a job at another station.
#[derive(Debug, Default)]
struct Queue {
    held: BTreeMap<Rank, Job>,
    windows: BTreeMap<Remote, Window>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Hold(Topic, Rank),
    Offer(Taker),
    Retry,
}

#[derive(Debug, Default)]
pub(super) struct Jobs {
    pub(super) asks: Asks,
    pub(super) signs: Signs,
    queues: BTreeMap<Topic, Queue>,
    offers: BTreeMap<Taker, Offer>,
    /// The hash of each job, and whether the job is at the backbone. That may bring it back to this
    /// station, which then has it twice.
    hashes: BTreeSet<(PublicationHash, bool)>,
    /// The links of the peers that have not answered since an offer timed out. They get no job.
    silent_peers: BTreeSet<LinkId>,
    /// The topics whose jobs the station must try to place.
    due: VecDeque<Topic>,
    deadlines: Deadlines<Timer>,
    retry_at: Option<Instant>,
    last_id: u64,
    bytes: usize,
    max_bytes: usize,
}

impl Jobs {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            ..Self::default()
        }
    }

    /// Whether a publication is a copy of a job that is held or offered.
    pub(super) fn is_copy(&self, hash: PublicationHash, is_from_backbone: bool) -> bool {
        self.hashes.contains(&(hash, false))
            || !is_from_backbone && self.hashes.contains(&(hash, true))
    }

    pub(super) fn has_room(&self, length: usize) -> bool {
        self.bytes == 0 || self.bytes + length + OVERHEAD <= self.max_bytes
    }

    /// Adds a job that is new or was returned.
    pub(super) fn hold(&mut self, job: Job) {
        self.track(&job, false);
        self.deadlines.insert(job.held_until(), job.timer());
        self.mark_due(&job.topic);
        let queue = self.queues.entry(job.topic.clone()).or_default();
        queue.held.insert(job.rank, job);
    }

    fn mark_due(&mut self, topic: &Topic) {
        if self.due.back() != Some(topic) {
            self.due.push_back(topic.clone());
        }
    }

    #[inline]
    pub(super) fn pop_due(&mut self) -> Option<Topic> {
        self.due.pop_front()
    }

    /// The selected topics that have a held job, the one with the oldest job first.
    pub(super) fn topics(&self, select: impl Fn(&Topic) -> bool) -> Vec<Topic> {
        let queues = self.queues.iter().filter(|(topic, _)| select(topic));
        let oldest = queues.filter_map(|(topic, queue)| Some((queue.held.keys().next()?, topic)));
        let mut oldest = Vec::from_iter(oldest);
        oldest.sort_unstable();
        oldest.into_iter().map(|(_, topic)| topic.clone()).collect()
    }

    /// Makes all topics due shortly, because a taker may have appeared or have room again.
    #[inline]
    pub(super) fn retry_soon(&mut self, now: Instant) {
        if !self.queues.is_empty() {
            self.retry(now, now);
        }
    }

    fn retry(&mut self, now: Instant, at: Instant) {
        let at = at.max(now.saturating_add(RETRY_PAUSE));
        if self.retry_at.is_none_or(|planned| at < planned) {
            self.deadlines.cancel(self.retry_at, Timer::Retry);
            self.deadlines.insert(at, Timer::Retry);
            self.retry_at = Some(at);
        }
    }

    /// The held jobs of a topic, the oldest first.
    pub(super) fn held(&self, topic: &Topic) -> impl Iterator<Item = &Job> + use<'_> {
        let queue = self.queues.get(topic);
        queue.into_iter().flat_map(|queue| queue.held.values())
    }

    /// Whether a job stays for a moment, because each of the local `workers` needs one.
    pub(super) fn reserve(&mut self, now: Instant, job: (&Topic, &Rank), workers: usize) -> bool {
        let queue = self.queues.get(job.0).filter(|it| it.held.len() <= workers);
        let arrived = queue.and_then(|queue| Some(queue.held.get(job.1)?.arrived));
        self.wait_until(now, arrived.map(|at| at.saturating_add(RESERVATION)))
    }

    /// Whether another station may be offered a job of this topic now.
    pub(super) fn may_forward(&mut self, now: Instant, topic: &Topic, to: Remote) -> bool {
        let window = self.queues.get(topic).and_then(|it| it.windows.get(&to));
        let window = window.copied().unwrap_or_default();
        !matches!(to, Remote::Peer(link) if self.silent_peers.contains(&link))
            && window.has_room()
            && !self.wait_until(now, window.paused_until)
    }

    /// Plans a retry for `at`, and returns whether that lies ahead.
    fn wait_until(&mut self, now: Instant, at: Option<Instant>) -> bool {
        let ahead = at.filter(|at| *at > now);
        ahead.map(|at| self.retry(now, at)).is_some()
    }

    /// Removes a held job, which the caller must offer or answer.
    pub(super) fn take(&mut self, topic: &Topic, rank: &Rank) -> Option<Job> {
        let job = self.queues.get_mut(topic)?.held.remove(rank)?;
        self.deadlines.cancel(Some(job.held_until()), job.timer());
        self.untrack(&job, false);
        self.prune(topic);
        Some(job)
    }

    /// The id for the next `publish` to a peer.
    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Records an offer whose way there and back takes `transit`.
    pub(super) fn offer(&mut self, now: Instant, taker: Taker, job: Job, transit: Duration) {
        let remote = taker.remote();
        if let Some(remote) = remote {
            let queue = self.queues.entry(job.topic.clone()).or_default();
            queue.windows.entry(remote).or_default().open += 1;
        }
        self.track(&job, remote == Some(Remote::Backbone));
        let timeout = transit.saturating_add(remote.map_or(WORKER_TIMEOUT, |_| PEER_TIMEOUT));
        let deadline = (taker.link()).map(|_| now.saturating_add(timeout.min(MAX_OFFER)));
        if let Some(at) = deadline {
            self.deadlines.insert(at, Timer::Offer(taker));
        }
        let offer = Offer {
            job,
            since: now,
            timeout,
            deadline,
        };
        self.offers.insert(taker, offer);
    }

    pub(super) fn is_offered(&self, taker: Taker) -> bool {
        self.offers.contains_key(&taker)
    }

    /// Ends an offer, if it is open. Returns the job with its answer, unless it is held again.
    pub(super) fn settle(
        &mut self,
        now: Instant,
        taker: Taker,
        answer: Answer,
    ) -> Option<(Job, Answer)> {
        if let Taker::Peer(link, _) = taker {
            self.silent_peers.remove(&link);
        }
        let offer = self.offers.remove(&taker)?;
        self.deadlines.cancel(offer.deadline, Timer::Offer(taker));
        let (mut job, remote) = (offer.job, taker.remote());
        let is_backbone = remote == Some(Remote::Backbone);
        self.untrack(&job, is_backbone);
        // Without a worker at that station, the topic may have one elsewhere, or again soon.
        let is_back =
            matches!(answer, Err(QueueFull | Draining)) || answer == Ok(false) && job.had_worker;
        if let Some(remote) = remote
            && let Some(queue) = self.queues.get_mut(&job.topic)
            && let Some(window) = queue.windows.get_mut(&remote)
        {
            window.settle(is_back.then(|| offer.since.saturating_add(FORWARDED_HOLD)));
            self.mark_due(&job.topic);
        }
        // The backbone may have brought another station's copy meanwhile, which may run.
        let has_copy = self.hashes.contains(&(job.rank.2, false));
        if is_back && !has_copy && now < job.held_until() && !matches!(job.sender, Sender::Gone) {
            job.had_worker = true;
            self.hold(job);
            return None;
        }
        self.prune(&job.topic);
        job.fingerprint.take_if(|_| is_backbone);
        let refusal = if has_copy { Unconfirmed } else { QueueFull };
        Some((job, if is_back { Err(refusal) } else { answer }))
    }

    /// The open offers on a link.
    pub(super) fn takers(&self, link: LinkId) -> impl Iterator<Item = Taker> {
        let workers = Taker::Worker(link, 0)..=Taker::Worker(link, u64::MAX);
        let peers = Taker::Peer(link, 0)..=Taker::Peer(link, u64::MAX);
        let offers = self.offers.range(workers).chain(self.offers.range(peers));
        offers.map(|(taker, _)| *taker)
    }

    /// Forgets a link that ends, and drops its held jobs. Returns the `publish` ids of its offered
    /// jobs, which may still run.
    pub(super) fn remove_link(&mut self, link: LinkId) -> Vec<u64> {
        self.signs.remove_link(link);
        self.silent_peers.remove(&link);
        for queue in self.queues.values_mut() {
            queue.windows.remove(&Remote::Peer(link));
        }
        let held = self.queues.values().flat_map(|queue| queue.held.values());
        let held = held.filter(|job| job.is_from(link));
        for (topic, rank) in Vec::from_iter(held.map(|job| (job.topic.clone(), job.rank))) {
            self.take(&topic, &rank);
        }
        let mut ids = Vec::new();
        for Offer { job, .. } in self.offers.values_mut().filter(|it| it.job.is_from(link)) {
            if let Sender::Link((_, id)) = core::mem::replace(&mut job.sender, Sender::Gone) {
                ids.push(id);
            }
        }
        ids
    }

    fn track(&mut self, job: &Job, is_at_backbone: bool) {
        self.hashes.insert((job.rank.2, is_at_backbone));
        self.bytes += job.bytes.len() + OVERHEAD;
    }

    fn untrack(&mut self, job: &Job, is_at_backbone: bool) {
        self.hashes.remove(&(job.rank.2, is_at_backbone));
        self.bytes -= job.bytes.len() + OVERHEAD;
    }

    fn prune(&mut self, topic: &Topic) {
        let is_idle = |it: &Queue| it.held.is_empty() && it.windows.values().all(|w| w.open == 0);
        if self.queues.get(topic).is_some_and(is_idle) {
            self.queues.remove(topic);
        }
        if self.queues.is_empty() {
            self.deadlines.cancel(self.retry_at.take(), Timer::Retry);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Handles one due deadline. Returns a job that has ended, with its answer.
    pub(super) fn handle_timeout(
        &mut self,
        now: Instant,
        links: &impl PeerLinks,
    ) -> Option<(Job, Answer)> {
        match self.deadlines.pop_due(now)? {
            Timer::Hold(topic, rank) => {
                self.mark_due(&topic);
                Some((self.take(&topic, &rank)?, Err(QueueFull)))
            }
            Timer::Offer(taker) => self.offer_timeout(now, taker, links),
            Timer::Retry => {
                self.retry_at = None;
                self.due = self.topics(|_| true).into();
                None
            }
        }
    }

    /// Ends an offer, unless its answer may be behind other bytes that the link has brought.
    fn offer_timeout(
        &mut self,
        now: Instant,
        taker: Taker,
        links: &impl PeerLinks,
    ) -> Option<(Job, Answer)> {
        let (offer, link) = (self.offers.get_mut(&taker)?, taker.link()?);
        let left = offer.timeout.saturating_sub(links.silence(now, link));
        let at = (now.saturating_add(left)).min(offer.since.saturating_add(MAX_OFFER));
        if at > now {
            offer.deadline = Some(at);
            self.deadlines.insert(at, Timer::Offer(taker));
            return None;
        }
        let ended = self.settle(now, taker, Err(Unconfirmed));
        if let Taker::Peer(..) = taker {
            self.silent_peers.insert(link);
        }
        ended
    }

    pub(super) fn timers(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        let bytes = self.bytes + self.asks.memory() + self.signs.memory();
        let used = self.bytes.min(self.max_bytes);
        report.add("job_bytes", used, self.max_bytes, bytes);
    }
}
