//! Tracks what one subscription, or *cursor*, has yet to read in the in-memory ring buffers of all
//! topics that its filter matches, and chooses the topic to send next.
//!
//! Each topic has its own ring, but a subscriber resumes from a single offset, which counts the
//! publications of the whole realm. So the cursor must send its topics in the order of those
//! offsets. `Reader` merges them: it holds the next offset of each topic that has unread entries,
//! and `unread` returns the lowest. The position within a ring is in that topic's `TopicLog`, at
//! the index called *slot*. An evicted entry stays listed here, so the cursor still visits its ring
//! and reports the loss.
//!
//! For a subscriber that always limits the station with credit (is *always paced*), `Reader` also
//! records when it last read. Flow control decides from that how long publishers wait for it.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::base::time::Instant;
use crate::station::types::TopicId;

/// The next unread publication in one topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unread {
    pub(super) offset: u64,
    pub(super) topic: TopicId,
    /// The index of this cursor among the readers of the topic.
    pub(super) slot: u32,
}

#[derive(Debug, Default)]
pub(super) struct Reader {
    /// Whether the subscriber cannot verify batch-signed entries.
    pub(super) needs_single: bool,
    /// Whether the subscription is new and its answer waits for the peers. It is owed nothing yet.
    pub(super) waiting: bool,
    /// The subscriber's last sign of reading. `None` unless it is always paced.
    pub(super) read_at: Option<Instant>,
    /// Whether the station has reported the silence since `read_at` to the operator.
    pub(super) is_reported: bool,
    /// The subscriber has all its events once it has received this many bytes on its link.
    /// `mark_active` clears this, and the next `Rings::mark_receiving` sets it.
    pub(super) events_end: Option<u64>,
    /// The reader slot in each topic, sorted by topic.
    slots: Vec<(TopicId, u32)>,
    /// The oldest unread publication. A cursor with one topic never uses the heap.
    oldest: Option<Unread>,
    /// The next unread offset in each other topic.
    others: BinaryHeap<Reverse<(u64, TopicId)>>,
    /// The last offset of a replay that must be followed by a `progress`.
    pub(super) replay_end: Option<u64>,
}

impl Reader {
    pub(super) fn new(now: Instant, needs_single: bool, is_always_paced: bool) -> Self {
        Self {
            needs_single,
            read_at: is_always_paced.then_some(now),
            ..Self::default()
        }
    }

    pub(super) fn is_always_paced(&self) -> bool {
        self.read_at.is_some()
    }

    #[inline]
    pub(super) fn mark_active(&mut self, now: Instant) {
        if let Some(read_at) = &mut self.read_at {
            (*read_at, self.is_reported) = (now.max(*read_at), false);
            self.events_end = None;
        }
    }

    pub(super) fn reads(&self, topic: TopicId) -> bool {
        self.find(topic).is_ok()
    }

    /// Each topic with the reader slot in it.
    pub(super) fn topics(&self) -> impl Iterator<Item = (TopicId, u32)> {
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

    /// Returns `true` once, when the cursor has passed `replay_end`.
    #[inline]
    pub(super) fn ends_replay(&mut self) -> bool {
        let passed = |end: &mut u64| self.oldest.is_none_or(|unread| unread.offset > *end);
        self.replay_end.take_if(passed).is_some()
    }

    pub(super) fn memory(&self) -> usize {
        self.slots.capacity() * size_of::<(TopicId, u32)>()
            + self.others.capacity() * size_of::<(u64, TopicId)>()
    }
}
