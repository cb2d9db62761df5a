//! Publications that wait while the station keeps reading their links (WIRE.md section 9.10).
//!
//! Each link has one *line*, and only its first publication is tried. When room appears, the lines
//! take turns with one publication each.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};

use super::types::{Queue, RETRY_INTERVAL};
use crate::LinkId;
use crate::limits::MemoryReport;
use crate::time::Instant;
use crate::wire::{InterestEntry, Publication, Publish, Route};

/// What a publication costs besides its own bytes.
const OVERHEAD: usize = 256;

type TopicKey = [u8; 16];

/// The contents of a `publish` frame.
#[derive(Debug)]
pub(super) struct Waiting {
    id: u64,
    route: Route,
    object: Box<[u8]>,
    topic: TopicKey,
    /// Whether the signature is known to be valid.
    pub(super) verified: bool,
}

impl Waiting {
    pub(super) fn frame(&self) -> Publish<'_> {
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
struct Line {
    waiting: VecDeque<Waiting>,
    /// The number of publications of each topic.
    topics: BTreeMap<TopicKey, usize>,
    /// The queue for which the first publication waits.
    queue: Option<Queue>,
    /// Rises whenever the line has had its turn.
    rank: u64,
}

#[derive(Debug, Default)]
pub(super) struct Parked {
    lines: BTreeMap<LinkId, Line>,
    by_queue: BTreeMap<Queue, BTreeSet<LinkId>>,
    /// The lines to try, by rank.
    due: BTreeSet<(u64, LinkId)>,
    turns: u64,
    bytes: usize,
    max_bytes: usize,
    retry_at: Option<Instant>,
}

impl Parked {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            ..Self::default()
        }
    }

    #[inline]
    pub(super) fn has_line(&self, link: LinkId) -> bool {
        self.lines.contains_key(&link)
    }

    /// Whether a publication would overtake an earlier one of its topic.
    pub(super) fn has_topic(&self, link: LinkId, publication: &Publication<'_>) -> bool {
        let line = self.lines.get(&link);
        line.is_some_and(|line| line.topics.contains_key(&topic_key(publication)))
    }

    /// Whether a line waits for the readers of a queue.
    #[inline]
    pub(super) fn waits_for(&self, queue: Queue) -> bool {
        self.by_queue.contains_key(&queue)
    }

    /// Appends a publication to the line of its link. Returns `false` if there is no room for it.
    ///
    /// `queue` is what it waits for, if it becomes the first in the line.
    pub(super) fn push(
        &mut self,
        now: Instant,
        link: LinkId,
        (frame, publication): (&Publish<'_>, &Publication<'_>),
        verified: bool,
        queue: Option<Queue>,
    ) -> bool {
        // Without room, the driver tries the paused link again at this deadline.
        self.retry_at
            .get_or_insert_with(|| now.saturating_add(RETRY_INTERVAL));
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
        let line = self.lines.entry(link).or_default();
        *line.topics.entry(waiting.topic).or_default() += 1;
        line.waiting.push_back(waiting);
        if line.waiting.len() == 1 {
            line.rank = self.turns;
            self.set_queue(link, queue);
        }
        true
    }

    fn set_queue(&mut self, link: LinkId, queue: Option<Queue>) {
        let Some(line) = self.lines.get_mut(&link).filter(|line| line.queue != queue) else {
            return;
        };
        if let Some(before) = core::mem::replace(&mut line.queue, queue)
            && let Some(links) = self.by_queue.get_mut(&before)
            && links.remove(&link)
            && links.is_empty()
        {
            self.by_queue.remove(&before);
        }
        if let Some(queue) = queue {
            self.by_queue.entry(queue).or_default().insert(link);
        }
    }

    /// Makes the line of a link due, if it has one.
    pub(super) fn wake_link(&mut self, link: LinkId) {
        self.due
            .extend(self.lines.get(&link).map(|line| (line.rank, link)));
    }

    /// Makes the lines due that wait for a queue.
    pub(super) fn wake_queue(&mut self, queue: Queue) {
        for link in self.by_queue.get(&queue).into_iter().flatten() {
            self.due
                .extend(self.lines.get(link).map(|line| (line.rank, *link)));
        }
    }

    /// Takes the first publication of a due line. Pass it to `finish` or `put_back`.
    #[inline]
    pub(super) fn pop_due(&mut self) -> Option<(LinkId, Waiting)> {
        loop {
            let (_, link) = self.due.pop_first()?;
            let line = self.lines.get_mut(&link);
            if let Some(waiting) = line.and_then(|line| line.waiting.pop_front()) {
                return Some((link, waiting));
            }
        }
    }

    /// Returns a publication that must wait further.
    pub(super) fn put_back(&mut self, link: LinkId, waiting: Waiting, queue: Option<Queue>) {
        match self.lines.get_mut(&link) {
            Some(line) => line.waiting.push_front(waiting),
            None => self.bytes -= waiting.weight(),
        }
        self.set_queue(link, queue);
    }

    /// Frees a publication that was admitted or refused. The rest of its line is due next.
    pub(super) fn finish(&mut self, link: LinkId, waiting: &Waiting) {
        self.bytes -= waiting.weight();
        let Some(line) = self.lines.get_mut(&link) else {
            return;
        };
        if line.waiting.is_empty() {
            return self.remove_link(link);
        }
        match line.topics.get_mut(&waiting.topic) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(line.topics.remove(&waiting.topic)),
        }
        self.turns += 1;
        line.rank = self.turns;
        self.wake_link(link);
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.set_queue(link, None);
        if let Some(line) = self.lines.remove(&link) {
            self.bytes -= line.waiting.iter().map(Waiting::weight).sum::<usize>();
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Makes every line due.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.retry_at = (!self.lines.is_empty()).then(|| now.saturating_add(RETRY_INTERVAL));
        let lines = self.lines.iter();
        self.due
            .extend(lines.map(|(link, line)| (line.rank, *link)));
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        let bytes = self.bytes + self.lines.len() * 256;
        report.add("parked_bytes", self.bytes, self.max_bytes, bytes);
    }
}

fn topic_key(publication: &Publication<'_>) -> TopicKey {
    InterestEntry::topic_hash(publication.realm, publication.topic)
}
