//! Publications that wait while the station keeps reading their links (WIRE.md section 9.10).
//!
//! Pausing a link for one slow topic would also hold up its other topics and its `credit` frames.
//! The station therefore *parks* a copy of the unanswered publication here. Each link has one
//! *line*, and only its first publication is tried. When room appears, the lines take turns with
//! one publication each. A new publication may overtake the line only if none of its topic is
//! parked there.
//!
//! All lines share `max_bytes`. Beyond that, `push` fails and the station pauses the link after
//! all. When a link ends, its line is dropped without answers.

use alloc::boxed::Box;
use alloc::collections::VecDeque;

use crate::LinkId;
use crate::api::limits::MemoryReport;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::wire::{InterestEntry, Publication, Publish, Route};

/// What a publication costs besides its own bytes.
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
struct Line {
    waiting: VecDeque<Waiting>,
    /// The number of publications of each topic.
    topics: BTreeMap<TopicKey, usize>,
    /// Rises whenever the line has had its turn.
    rank: u64,
}

#[derive(Debug, Default)]
pub(in crate::station) struct Parked {
    lines: BTreeMap<LinkId, Line>,
    /// The lines to try, by rank.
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

    #[inline]
    pub(in crate::station) fn has_line(&self, link: LinkId) -> bool {
        self.lines.contains_key(&link)
    }

    /// Whether a publication would overtake an earlier one of its topic.
    pub(in crate::station) fn has_topic(
        &self,
        link: LinkId,
        publication: &Publication<'_>,
    ) -> bool {
        let line = self.lines.get(&link);
        line.is_some_and(|line| line.topics.contains_key(&topic_key(publication)))
    }

    /// Appends a publication to the line of its link. Returns `false` if there is no room for it.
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
        let line = self.lines.entry(link).or_default();
        *line.topics.entry(waiting.topic).or_default() += 1;
        line.waiting.push_back(waiting);
        if line.waiting.len() == 1 {
            line.rank = self.turns;
        }
        true
    }

    /// Makes the line of a link due. Returns `false` if the link has none.
    pub(in crate::station) fn wake(&mut self, link: LinkId) -> bool {
        let turn = self.lines.get(&link).map(|line| (line.rank, link));
        self.due.extend(turn);
        turn.is_some()
    }

    /// Makes every line due. Returns `false` if there is none.
    pub(super) fn wake_all(&mut self) -> bool {
        let lines = self.lines.iter();
        self.due
            .extend(lines.map(|(link, line)| (line.rank, *link)));
        !self.lines.is_empty()
    }

    /// Takes the first publication of a due line. Pass it to `finish` or `put_back`.
    #[inline]
    pub(in crate::station) fn pop_due(&mut self) -> Option<(LinkId, Waiting)> {
        loop {
            let (_, link) = self.due.pop_first()?;
            let line = self.lines.get_mut(&link);
            if let Some(waiting) = line.and_then(|line| line.waiting.pop_front()) {
                return Some((link, waiting));
            }
        }
    }

    /// Returns a publication that must wait further.
    pub(in crate::station) fn put_back(&mut self, link: LinkId, waiting: Waiting) {
        match self.lines.get_mut(&link) {
            Some(line) => line.waiting.push_front(waiting),
            None => self.bytes -= waiting.weight(),
        }
    }

    /// Frees a publication that was admitted or refused. The rest of its line is due next.
    pub(in crate::station) fn finish(&mut self, link: LinkId, waiting: &Waiting) {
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
        self.wake(link);
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        if let Some(line) = self.lines.remove(&link) {
            self.bytes -= line.waiting.iter().map(Waiting::weight).sum::<usize>();
        }
    }

    pub(in crate::station) fn report_memory(&self, report: &mut MemoryReport) {
        let bytes = self.bytes + self.lines.len() * 256;
        report.add("parked_bytes", self.bytes, self.max_bytes, bytes);
    }
}

fn topic_key(publication: &Publication<'_>) -> TopicKey {
    InterestEntry::topic_hash(publication.realm, publication.topic)
}
