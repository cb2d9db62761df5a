//! The reading state of one subscription across all topics that it matches.
//!
//! A cursor reads its topics in the order of the realm's offsets.

use alloc::collections::BinaryHeap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::station::types::{Hole, TopicId};
use crate::time::{Instant, Now};
use crate::wire::{EventStart, Subscribe};
use crate::{LinkId, NodeId, RealmId};

/// The next unread publication in one topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unread {
    pub(super) offset: u64,
    pub(super) topic: TopicId,
    /// The index of this cursor among the readers of the topic.
    pub(super) slot: u32,
}

#[derive(Debug)]
pub(in crate::station) struct Cursor {
    pub(super) link: LinkId,
    /// The id of the `subscribe`.
    pub(super) id: u64,
    /// The encoded prefix of this subscription's events.
    pub(super) start: EventStart,
    pub(in crate::station) node: NodeId,
    pub(in crate::station) realm: RealmId,
    pub(in crate::station) filter: String,
    /// Whether the link lacks the capability `batch` at a station that has it.
    pub(in crate::station) needs_single: bool,
    /// Whether the subscription is new and its answer waits for the peers. It is owed nothing yet.
    pub(super) waiting: bool,
    /// The reader slot in each topic, sorted by topic.
    slots: Vec<(TopicId, u32)>,
    /// The oldest unread publication. A cursor with one topic never uses the heap.
    oldest: Option<Unread>,
    /// The next unread offset in each other topic.
    others: BinaryHeap<Reverse<(u64, TopicId)>>,
    /// Whether the cursor is waiting for a turn on its link, or for its `subscribed`.
    pub(super) queued: bool,
    pub(super) progress_due: bool,
    pub(super) progress_at: Instant,
    /// The last offset of a replay that must be followed by a `progress`.
    pub(super) replay_end: Option<u64>,
    /// When the subscription began. `None` if it continues an earlier one.
    pub(super) began: Option<Now>,
    /// The holes to report with the next `progress`, at most one per peer.
    pub(super) holes: Vec<Hole>,
}

impl Cursor {
    pub(super) fn new(
        link: LinkId,
        node: NodeId,
        request: &Subscribe<'_>,
        needs_single: bool,
        progress_at: Instant,
    ) -> Self {
        Self {
            link,
            id: request.id,
            start: EventStart::new(request.id),
            node,
            realm: request.realm,
            filter: request.filter.into(),
            needs_single,
            waiting: false,
            slots: Vec::new(),
            oldest: None,
            others: BinaryHeap::new(),
            queued: true,
            progress_due: false,
            replay_end: None,
            began: None,
            holes: Vec::new(),
            progress_at,
        }
    }

    /// Each topic with the reader slot in it.
    pub(in crate::station) fn topics(&self) -> impl Iterator<Item = (TopicId, u32)> {
        self.slots.iter().copied()
    }

    fn find(&self, topic: TopicId) -> Result<usize, usize> {
        self.slots.binary_search_by_key(&topic, |(topic, _)| *topic)
    }

    /// Records a new or changed reader slot.
    pub(super) fn set_slot(&mut self, topic: TopicId, slot: u32) {
        match self.find(topic) {
            Ok(at) => self.slots[at].1 = slot,
            Err(at) => self.slots.insert(at, (topic, slot)),
        }
        if let Some(oldest) = self.oldest.as_mut().filter(|oldest| oldest.topic == topic) {
            oldest.slot = slot;
        }
    }

    /// Forgets a topic that the cursor has read to the end.
    pub(super) fn detach(&mut self, topic: TopicId) {
        if let Ok(at) = self.find(topic) {
            self.slots.remove(at);
        }
    }

    /// Records the first unread publication of a topic that had none.
    #[inline]
    pub(super) fn add_unread(&mut self, offset: u64, topic: TopicId, slot: u32) {
        let mut unread = Unread {
            offset,
            topic,
            slot,
        };
        let Some(oldest) = &mut self.oldest else {
            self.oldest = Some(unread);
            return;
        };
        if offset < oldest.offset {
            core::mem::swap(oldest, &mut unread);
        }
        self.others.push(Reverse((unread.offset, unread.topic)));
    }

    pub(super) fn clear_unread(&mut self) {
        self.oldest = None;
        self.others.clear();
    }

    /// The publication to read next.
    pub(super) fn unread(&self) -> Option<Unread> {
        self.oldest
    }

    /// The offset at which the cursor must switch to another topic.
    pub(super) fn next_of_other_topics(&self) -> u64 {
        self.others
            .peek()
            .map_or(u64::MAX, |Reverse((offset, _))| *offset)
    }

    /// Moves on after reading. `next` is the next unread offset in the topic just read.
    #[inline]
    pub(super) fn advance(&mut self, next: Option<u64>) {
        let read = self.oldest.take();
        if let Some(Reverse((offset, topic))) = self.others.pop()
            && let Ok(at) = self.find(topic)
        {
            self.add_unread(offset, topic, self.slots[at].1);
        }
        if let Some((offset, read)) = next.zip(read) {
            self.add_unread(offset, read.topic, read.slot);
        }
    }

    pub(super) fn add_hole(&mut self, mut hole: Hole) {
        hole.from = self
            .began
            .filter(|at| at.mono > hole.from.mono)
            .unwrap_or(hole.from);
        match self.holes.iter_mut().find(|old| old.peer == hole.peer) {
            Some(old) => old.from = core::cmp::min_by_key(old.from, hole.from, |at| at.mono),
            None => self.holes.push(hole),
        }
        self.progress_due = true;
    }

    /// Makes a `progress` due if the cursor has passed `replay_end`.
    #[inline]
    pub(super) fn check_replay_end(&mut self) {
        let passed = |end: &mut u64| self.oldest.is_none_or(|unread| unread.offset > *end);
        self.progress_due |= self.replay_end.take_if(passed).is_some();
    }

    pub(super) fn has_output(&self) -> bool {
        self.progress_due || self.oldest.is_some()
    }

    /// Whether the cursor has output but no turn on its link. The caller must then queue it.
    pub(super) fn needs_turn(&mut self) -> bool {
        self.has_output() && !core::mem::replace(&mut self.queued, true)
    }

    pub(super) fn memory(&self) -> usize {
        self.slots.capacity() * size_of::<(TopicId, u32)>()
            + self.others.capacity() * size_of::<(u64, TopicId)>()
            + self.filter.capacity()
            + self.holes.capacity() * size_of::<Hole>()
    }
}
