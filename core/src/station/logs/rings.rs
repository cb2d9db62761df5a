//! Holds the recent publications of the realms (namespaces) that are not stored on disk, for
//! delivery and for replay after a short outage. Each topic that a filter wants has one ring
//! buffer.
//!
//! All subscriptions of a topic read the same ring, each at its own position, so a slow subscriber
//! needs no queue of its own. This file opens, fills and evicts the rings, and `cursors` reads
//! them. A *log* here is the `TopicLog` of one topic, and a *cursor* is one subscription.
//!
//! A ring holds at most `ring_items` entries, and all rings together at most `ring_bytes`. An
//! append is never refused. A full ring evicts its oldest entry, and the byte budget evicts from
//! the largest ring, so that a busy topic does not empty the quiet ones. A subscriber that had not
//! read an evicted entry gets a `skipped` frame, which is why a ring may close only after all its
//! cursors have reached its end. To avoid such losses, the station's flow control asks
//! `is_congested`, `would_overrun` and `overruns_paced`, and makes publishers wait.

mod buffers;
mod cursors;
mod frames;
mod reader;
mod topic_log;

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use self::buffers::EntryBuffers;
use self::frames::FrameCache;
use self::reader::Reader;
use self::topic_log::{Evictions, LogEntry, TopicLog};
use crate::NodeId;
use crate::api::limits::StationLimits;
use crate::base::time::{Instant, Now, WallMs};
use crate::code::SkipReason;
use crate::collections::arena::{Arena, ArenaMap};
use crate::collections::btree::LargeSet;
use crate::ring::HeapRing;
use crate::station::shares::Shares;
use crate::station::types::{CursorId, RingWarning, TopicId};
use crate::wire::{Publication, Via};

/// The number of ring warnings that the status lists.
const MAX_WARNINGS: usize = 16;
/// The most logs examined to find one that can give way to a new topic.
const EVICTION_SCAN: usize = 256;

/// How far an append would exceed the byte budget of all rings.
#[derive(Clone, Copy)]
struct Excess {
    bytes: usize,
    /// The size and the id of the largest log. It is looked up only if `bytes` is above 0.
    largest: Option<(usize, TopicId)>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::station) struct RingCounts {
    pub(in crate::station) evictions: Evictions,
    /// Subscriptions that ended with unread publications.
    pub(in crate::station) readers_cut_off: u64,
    pub(in crate::station) ring_warnings: u64,
}

#[derive(Debug, Default)]
pub(in crate::station) struct Rings {
    ring_items: usize,
    max_bytes: usize,
    topics_per_node: usize,
    logs: Arena<TopicId, TopicLog>,
    /// The logs that each publisher has opened, oldest first.
    shares: Shares<(Instant, TopicId)>,
    /// The logs that are not empty, by their size in bytes. Only the byte budget needs that order,
    /// so it is kept from when the budget is reached until half of it is free.
    by_size: Option<LargeSet<(usize, TopicId)>>,
    /// The logs that are empty.
    empty: LargeSet<TopicId>,
    bytes: usize,
    readers: ArenaMap<CursorId, Reader>,
    frames: FrameCache,
    warnings: VecDeque<RingWarning>,
    counts: RingCounts,
    buffers: EntryBuffers,
    /// The time up to which the publications of all peers have arrived. `None` without peers.
    horizon: Option<Now>,
}

impl Rings {
    pub(in crate::station) fn new(limits: &StationLimits) -> Self {
        Self {
            ring_items: limits.ring_items,
            max_bytes: limits.ring_bytes,
            topics_per_node: limits.topics_per_node(),
            ..Self::default()
        }
    }

    /// Opens an empty log for the topic of `first`, and attaches `subscribers` to it.
    pub(in crate::station) fn open(
        &mut self,
        now: Now,
        first: &Publication<'_>,
        subscribers: &[CursorId],
    ) -> TopicId {
        let ring = HeapRing::with_capacity(self.ring_items, self.max_bytes);
        let topic = self.logs.insert(TopicLog::new(now.mono, first, ring));
        self.empty.insert(topic);
        self.shares.insert(first.publisher, (now.mono, topic));
        for cursor in subscribers {
            self.add_reader(now, *cursor, &[topic], u64::MAX);
        }
        topic
    }

    /// Starts a cursor in `topics` after the offset `after`. Returns the number of unread entries.
    fn add_reader(&mut self, now: Now, id: CursorId, topics: &[TopicId], after: u64) -> u64 {
        let mut unread = 0;
        for &topic in topics {
            if let Some((log, cursor)) = self.logs.get_mut(topic).zip(self.readers.get_mut(id)) {
                let (slot, next) = log.add_reader(self.horizon.unwrap_or(now), id, cursor, after);
                cursor.set_slot(topic, slot);
                if let Some(first) = log.ring.get(next) {
                    cursor.add_unread(first.offset, topic, slot);
                }
                unread += log.ring.lag(next);
            }
        }
        unread
    }

    /// Closes a log. All its cursors must have read it to the end.
    pub(in crate::station) fn close(&mut self, topic: TopicId) -> Option<TopicLog> {
        let log = self.logs.remove(topic)?;
        debug_assert!(log.is_fully_read(), "a loss would go unreported");
        self.resize(topic, log.ring.bytes(), 0);
        self.empty.remove(&topic);
        self.shares.remove(log.opened.0, &(log.opened.1, topic));
        for reader in &log.readers {
            if let Some(cursor) = self.readers.get_mut(reader.cursor) {
                cursor.detach(topic);
            }
        }
        Some(log)
    }

    /// Up to `limit` logs that are empty and have no loss left to report.
    pub(in crate::station) fn empty_rings(&self, limit: usize) -> Vec<TopicId> {
        let is_read = |topic: &TopicId| self.logs.get(*topic).is_some_and(TopicLog::is_fully_read);
        let candidates = self.empty.iter().copied().take(EVICTION_SCAN);
        candidates.filter(is_read).take(limit).collect()
    }

    /// Finds a fully sent log that can be closed to make room for a new topic of `publisher`.
    ///
    /// A log qualifies if its publisher has opened more than `topics_per_node`, and at least two
    /// more than `publisher`. If the new topic is `subscribed`, so does a log without subscribers,
    /// unless its publisher has opened fewer logs than `publisher`.
    pub(in crate::station) fn evictable_ring(
        &self,
        publisher: &NodeId,
        subscribed: bool,
    ) -> Option<TopicId> {
        let own = self.shares.count(publisher);
        let mut candidates = self.shares.largest_first().take(EVICTION_SCAN);
        candidates.find_map(|(count, &(_, topic))| {
            let log = self.logs.get(topic)?;
            let above_share = count > self.topics_per_node && count > own + 1;
            let unused = subscribed && log.readers.is_empty() && count >= own;
            (unused || above_share && log.is_fully_read()).then_some(topic)
        })
    }

    /// Appends a publication, and calls `wake` for each cursor that had read the whole ring.
    pub(in crate::station) fn append(
        &mut self,
        now: Now,
        topic: TopicId,
        offset: u64,
        (publication, via): (&Publication<'_>, Via),
        mut wake: impl FnMut(CursorId),
    ) {
        let horizon = self.horizon.unwrap_or(now);
        let entry = LogEntry::new(publication, via, offset, now, horizon, &mut self.buffers);
        let appended = self.update(topic, |log, evictions| log.append(entry, evictions));
        let (Some((position, evicted)), Some(log)) = (appended, self.logs.get_mut(topic)) else {
            return;
        };
        self.buffers.recycle(evicted);
        for (slot, reader) in log.readers.iter().enumerate() {
            if reader.next == position
                && let Some(cursor) = self.readers.get_mut(reader.cursor)
            {
                if cursor.unread().is_none() {
                    cursor.mark_active(now.mono);
                }
                cursor.add_unread(offset, topic, slot as u32);
                wake(reader.cursor);
            }
        }
        if let Some(warning) = log.check_capacity(now) {
            self.counts.ring_warnings += 1;
            if self.warnings.len() == MAX_WARNINGS {
                self.warnings.pop_front();
            }
            self.warnings.push_back(warning);
        }
        while self.bytes > self.max_bytes
            && let Some((_, largest)) = self.largest()
        {
            self.update(largest, |log, counts| log.evict(SkipReason::Budget, counts));
        }
    }

    /// Evicts the expired publications at the start of every log.
    pub(in crate::station) fn expire(&mut self, wall: WallMs) {
        for topic in self.logs.handles() {
            self.update(topic, |log, evictions| log.expire(wall, evictions));
        }
        self.frames.expire(wall);
    }

    /// The lowest offset after which no publication of `topics` is lost to a cursor. With
    /// `single`, the cursor cannot read batch-signed entries.
    fn complete_after(&mut self, wall: WallMs, single: bool, topics: &[TopicId]) -> u64 {
        let floors = topics.iter().filter_map(|topic| {
            self.update(*topic, |log, evictions| {
                let unreadable = if single { log.last_batch_offset } else { 0 };
                log.complete_after(wall, evictions).max(unreadable)
            })
        });
        floors.max().unwrap_or(0)
    }

    /// Changes the contents of a log, and keeps the byte accounting in step.
    fn update<R>(
        &mut self,
        topic: TopicId,
        change: impl FnOnce(&mut TopicLog, &mut Evictions) -> R,
    ) -> Option<R> {
        let log = self.logs.get_mut(topic)?;
        let before = log.ring.bytes();
        let result = change(log, &mut self.counts.evictions);
        let after = log.ring.bytes();
        self.resize(topic, before, after);
        Some(result)
    }

    fn resize(&mut self, topic: TopicId, before: usize, after: usize) {
        self.bytes = self.bytes - before + after;
        if after == 0 {
            self.empty.insert(topic);
        } else if before == 0 {
            self.empty.remove(&topic);
        }
        self.by_size.take_if(|_| self.bytes < self.max_bytes / 2);
        if let Some(by_size) = self.by_size.as_mut().filter(|_| before != after) {
            by_size.remove(&(before, topic));
            by_size.extend((after > 0).then_some((after, topic)));
        }
    }

    /// The size of the log from which the byte budget evicts, and that log.
    fn largest(&mut self) -> Option<(usize, TopicId)> {
        let by_size = self.by_size.get_or_insert_with(|| {
            let sizes = self.logs.iter().map(|(id, log)| (log.ring.bytes(), id));
            sizes.filter(|(bytes, _)| *bytes > 0).collect()
        });
        by_size.last().copied()
    }

    /// Whether a reader for which publishers wait is more than half a ring behind.
    pub(in crate::station) fn is_congested(&mut self, topic: TopicId) -> bool {
        let half = self.ring_items as u64 / 2;
        self.logs
            .get_mut(topic)
            .is_some_and(|log| log.lag_exceeds(half))
    }

    /// Whether appending `length` bytes would evict an entry of `topic` that such a reader needs.
    pub(in crate::station) fn would_overrun(&mut self, topic: TopicId, length: usize) -> bool {
        let excess = self.excess(length);
        self.overruns(topic, length, excess)
    }

    pub(in crate::station) fn slowest_position(&mut self, topic: TopicId) -> u64 {
        self.logs.get_mut(topic).map_or(0, TopicLog::find_slowest)
    }

    /// What appending `length` bytes would exceed the budget by.
    #[inline]
    fn excess(&mut self, length: usize) -> Excess {
        let bytes = (self.bytes + length).saturating_sub(self.max_bytes);
        let largest = (bytes > 0).then(|| self.largest()).flatten();
        Excess { bytes, largest }
    }

    /// Whether appending `length` bytes to a log would evict an entry that it has not sent.
    #[inline]
    fn overruns(&mut self, topic: TopicId, length: usize, excess: Excess) -> bool {
        let Some(log) = self.logs.get_mut(topic) else {
            return false;
        };
        // The byte budget evicts from the largest log only.
        let is_largest = excess
            .largest
            .is_none_or(|(bytes, _)| log.ring.bytes() + length >= bytes);
        let to_free = if is_largest { excess.bytes } else { 0 };
        (to_free > 0 || log.ring.len() == self.ring_items) && log.eviction_overruns(to_free)
    }

    /// Finds a subscriber of `topic` that uses credit, still reads, and would lose an entry if
    /// `length` bytes were appended. Returns the ring of that entry, and the subscriber.
    /// `is_reading` gets the time at which a subscriber last showed that it reads.
    pub(in crate::station) fn overruns_paced(
        &mut self,
        topic: TopicId,
        length: usize,
        is_reading: impl Fn(Instant) -> bool,
    ) -> Option<(TopicId, CursorId)> {
        let excess = self.excess(length);
        let own = self.overruns(topic, length, excess).then_some(topic);
        // The byte budget evicts from the largest ring, which the same subscriber may read.
        let largest = excess.largest.map(|(_, id)| id);
        own.into_iter().chain(largest).find_map(|ring| {
            let mut losers = self
                .logs
                .get(ring)
                .into_iter()
                .flat_map(|log| log.overrun_readers(excess.bytes));
            let loser = losers.find(|id| {
                let reader = self.readers.get(*id);
                reader.is_some_and(|reader| {
                    reader.read_at.is_some_and(&is_reading) && reader.reads(topic)
                })
            });
            Some((ring, loser?))
        })
    }

    /// Returns `true` once for each silence of a paced subscriber that `is_slow` finds too long.
    pub(in crate::station) fn take_slow(
        &mut self,
        id: CursorId,
        is_slow: impl Fn(Instant) -> bool,
    ) -> bool {
        let reader = self.readers.get_mut(id);
        let slow = reader.filter(|reader| reader.read_at.is_some_and(&is_slow));
        slow.is_some_and(|reader| !core::mem::replace(&mut reader.is_reported, true))
    }

    /// Records that a subscriber has raised its credit.
    pub(in crate::station) fn mark_active(&mut self, now: Instant, id: CursorId) {
        if let Some(reader) = self.readers.get_mut(id) {
            reader.mark_active(now);
        }
    }

    /// Counts a subscriber as reading at `at` if its events are among the bytes `in_transit`.
    pub(in crate::station) fn mark_receiving(
        &mut self,
        at: Instant,
        id: CursorId,
        in_transit: core::ops::Range<u64>,
    ) {
        if let Some(reader) = self.readers.get_mut(id)
            && in_transit.start < *reader.events_end.get_or_insert(in_transit.end)
        {
            reader.read_at = reader.read_at.map(|before| before.max(at));
        }
    }

    /// The number of cursors that read a ring.
    #[inline]
    pub(in crate::station) fn readers(&self, topic: TopicId) -> usize {
        self.logs.get(topic).map_or(0, |log| log.readers.len())
    }

    /// Whether a reader that needs single signatures is owed the next entry of a topic.
    pub(in crate::station) fn owes_single(&self, topic: TopicId) -> bool {
        let readers = self
            .logs
            .get(topic)
            .into_iter()
            .flat_map(|log| &log.readers);
        let mut cursors = readers.filter_map(|reader| self.readers.get(reader.cursor));
        cursors.any(|cursor| cursor.needs_single && !cursor.waiting)
    }

    pub(in crate::station) fn set_horizon(&mut self, horizon: Option<Now>) {
        self.horizon = horizon;
    }

    pub(in crate::station) fn len(&self) -> usize {
        self.logs.len()
    }

    /// The bytes of all retained publications.
    pub(in crate::station) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::station) fn counts(&self) -> RingCounts {
        self.counts
    }

    pub(in crate::station) fn warnings(&self) -> impl Iterator<Item = &RingWarning> {
        self.warnings.iter()
    }

    /// The bytes that the logs allocate, without the publications.
    pub(in crate::station) fn memory(&self) -> usize {
        let logs: usize = self.logs.iter().map(|(_, log)| log.memory()).sum();
        let sorted = self.by_size.as_ref().map_or(0, LargeSet::len) + self.empty.len();
        logs + self.logs.memory() + sorted * 40 + self.shares.memory()
    }

    pub(in crate::station) fn reader_memory(&self) -> usize {
        self.readers.values().map(Reader::memory).sum::<usize>() + self.readers.memory()
    }

    pub(in crate::station) fn frame_memory(&self) -> usize {
        self.frames.memory()
    }
}
