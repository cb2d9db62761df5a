//! Holds publications that must wait, so that the station can keep reading their links (WIRE.md
//! section 9.10).
//!
//! Pausing a link for one slow topic would also block its other topics and its `credit` frames. The
//! station therefore *parks* a copy of the unanswered publication here. Each link has one FIFO
//! queue, and the station retries only the first publication in it. When there is room again, the
//! links take turns with one publication each. A new publication may bypass its link's queue only
//! if nothing of the same topic is parked there.
//!
//! All queues share `max_bytes`. Beyond that, `push` fails and the station pauses the link. When a
//! link ends, its parked publications are dropped without an answer.

use alloc::boxed::Box;
use alloc::collections::VecDeque;

use crate::LinkId;
use crate::api::limits::MemoryReport;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::wire::{InterestEntry, Publication, Publish, Route};

/// The memory that a parked publication needs in addition to its own bytes.
const OVERHEAD: usize = 256;

type TopicKey = [u8; 16];

/// The contents of a `publish` frame.
#[derive(Debug)]
pub(in crate::station) struct Waiting {
    id: u64,
    route: Route,
    object: Box<[u8]>,
    topic: TopicKey,
    /// Whether the signature is known to be valid.
    pub(in crate::station) verified: bool,
}

impl Waiting {
    pub(in crate::station) fn frame(&self) -> Publish<'_> {
        Publish {
            id: self.id,
            route: self.route,
            publication: &self.object,
        }
    }

    fn weight(&self) -> usize {
        self.object.len() + OVERHEAD
    }
}

#[derive(Debug, Default)]
struct LinkQueue {
    waiting: VecDeque<Waiting>,
    /// The number of publications of each topic.
    topics: BTreeMap<TopicKey, usize>,
    /// The order of turns, lowest first. It rises each time that the queue has had its turn.
    rank: u64,
}

#[derive(Debug, Default)]
pub(in crate::station) struct Parked {
    queues: BTreeMap<LinkId, LinkQueue>,
    /// The queues that are due for a retry, ordered by rank.
    due: BTreeSet<(u64, LinkId)>,
    turns: u64,
    bytes: usize,
    max_bytes: usize,
}

impl Parked {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            ..Self::default()
        }
    }

    /// Whether a link has parked publications.
    #[inline]
    pub(in crate::station) fn has_link(&self, link: LinkId) -> bool {
        self.queues.contains_key(&link)
    }

    /// Whether a publication would overtake an earlier one of its topic.
    pub(in crate::station) fn has_topic(
        &self,
        link: LinkId,
        publication: &Publication<'_>,
    ) -> bool {
        let queue = self.queues.get(&link);
        queue.is_some_and(|queue| queue.topics.contains_key(&topic_key(publication)))
    }

    /// Appends a publication to the queue of its link. Returns `false` if there is no room for it.
    pub(super) fn push(
        &mut self,
        link: LinkId,
        (frame, publication): (&Publish<'_>, &Publication<'_>),
        verified: bool,
    ) -> bool {
        if self.bytes + frame.publication.len() + OVERHEAD > self.max_bytes {
            return false;
        }
        let waiting = Waiting {
            id: frame.id,
            route: frame.route,
            object: frame.publication.into(),
            topic: topic_key(publication),
            verified,
        };
        self.bytes += waiting.weight();
        let queue = self.queues.entry(link).or_default();
        *queue.topics.entry(waiting.topic).or_default() += 1;
        queue.waiting.push_back(waiting);
        if queue.waiting.len() == 1 {
            queue.rank = self.turns;
        }
        true
    }

    /// Schedules a retry of a link's queue. Returns `false` if the link has none.
    pub(in crate::station) fn wake(&mut self, link: LinkId) -> bool {
        let turn = self.queues.get(&link).map(|queue| (queue.rank, link));
        self.due.extend(turn);
        turn.is_some()
    }

    /// Schedules a retry of every queue. Returns `false` if there are none.
    pub(super) fn wake_all(&mut self) -> bool {
        let queues = self.queues.iter();
        self.due
            .extend(queues.map(|(link, queue)| (queue.rank, *link)));
        !self.queues.is_empty()
    }

    /// Takes the first publication of a due queue. Pass it to `finish` or `put_back`.
    #[inline]
    pub(in crate::station) fn pop_due(&mut self) -> Option<(LinkId, Waiting)> {
        loop {
            let (_, link) = self.due.pop_first()?;
            let queue = self.queues.get_mut(&link);
            if let Some(waiting) = queue.and_then(|queue| queue.waiting.pop_front()) {
                return Some((link, waiting));
            }
        }
    }

    /// Puts a publication that must wait longer back at the front of its queue.
    pub(in crate::station) fn put_back(&mut self, link: LinkId, waiting: Waiting) {
        match self.queues.get_mut(&link) {
            Some(queue) => queue.waiting.push_front(waiting),
            None => self.bytes -= waiting.weight(),
        }
    }

    /// Frees a publication that was admitted or refused, and schedules a retry of the next one.
    pub(in crate::station) fn finish(&mut self, link: LinkId, waiting: &Waiting) {
        self.bytes -= waiting.weight();
        let Some(queue) = self.queues.get_mut(&link) else {
            return;
        };
        if queue.waiting.is_empty() {
            return self.remove_link(link);
        }
        match queue.topics.get_mut(&waiting.topic) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(queue.topics.remove(&waiting.topic)),
        }
        self.turns += 1;
        queue.rank = self.turns;
        self.wake(link);
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        if let Some(queue) = self.queues.remove(&link) {
            self.bytes -= queue.waiting.iter().map(Waiting::weight).sum::<usize>();
        }
    }

    pub(in crate::station) fn report_memory(&self, report: &mut MemoryReport) {
        let bytes = self.bytes + self.queues.len() * 256;
        report.add("parked_bytes", self.bytes, self.max_bytes, bytes);
    }
}

fn topic_key(publication: &Publication<'_>) -> TopicKey {
    InterestEntry::topic_hash(publication.realm, publication.topic)
}
