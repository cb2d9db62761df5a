//! The retained publications of all topics, and the cursors that read them.
//!
//! Live delivery, a slow link and a replay are the same operation: a cursor reads a log.

mod batch;
mod buffers;
mod cursor;
mod output;
mod topic_log;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use self::batch::{BatchCache, Output};
use self::buffers::EntryBuffers;
use self::cursor::Cursor;
use self::output::FrameWriter;
pub(super) use self::output::OutputCounts;
use self::topic_log::{Evictions, LogEntry, TopicLog};
use super::shares::Shares;
use super::types::{CursorId, Hole, RingWarning, SubscriberLag, TopicId};
use crate::code::SkipReason;
use crate::collections::arena::Arena;
use crate::deadlines::Deadlines;
use crate::limits::StationLimits;
use crate::ring::HeapRing;
use crate::time::{Duration, Instant, Now, WallMs};
use crate::wire::{Publication, ResumeOutcome, Subscribe, Subscribed, Via};
use crate::{LinkId, NodeId, RealmId};

/// The longest interval between two `progress` frames of a subscription.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The number of ring warnings that the status lists.
const MAX_WARNINGS: usize = 16;
/// The most logs examined to find one that can give way to a new topic.
const EVICTION_SCAN: usize = 256;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogCounts {
    pub(super) output: OutputCounts,
    pub(super) evictions: Evictions,
    /// Subscriptions that ended with unread publications.
    pub(super) readers_cut_off: u64,
    pub(super) ring_warnings: u64,
}

#[derive(Debug, Default)]
pub(super) struct TopicLogs {
    ring_items: usize,
    max_bytes: usize,
    topics_per_node: usize,
    logs: Arena<TopicId, TopicLog>,
    /// The logs that each publisher has opened, oldest first.
    shares: Shares<(Instant, TopicId)>,
    /// The logs that are not empty, by their size in bytes.
    by_size: BTreeSet<(usize, TopicId)>,
    bytes: usize,
    cursors: Arena<CursorId, Cursor>,
    progress: Deadlines<CursorId>,
    batches: BatchCache,
    warnings: VecDeque<RingWarning>,
    counts: LogCounts,
    buffers: EntryBuffers,
    /// The time up to which the publications of all peers have arrived. `None` without peers.
    horizon: Option<Now>,
}

impl TopicLogs {
    pub(super) fn new(limits: &StationLimits) -> Self {
        Self {
            ring_items: limits.ring_items,
            max_bytes: limits.ring_bytes,
            topics_per_node: limits.topics_per_node(),
            ..Self::default()
        }
    }

    /// Opens an empty log for the topic of `first`, and attaches `subscribers` to it.
    pub(super) fn open(
        &mut self,
        now: Now,
        first: &Publication<'_>,
        subscribers: &[CursorId],
    ) -> TopicId {
        let ring = HeapRing::with_capacity(self.ring_items, self.max_bytes);
        let topic = self.logs.insert(TopicLog::new(now.mono, first, ring));
        self.shares.insert(first.publisher, (now.mono, topic));
        for cursor in subscribers {
            self.attach(now, *cursor, &[topic], u64::MAX);
        }
        topic
    }

    /// Closes a log. All its cursors must have read it to the end.
    pub(super) fn close(&mut self, topic: TopicId) -> Option<TopicLog> {
        let log = self.logs.remove(topic)?;
        debug_assert!(log.is_fully_read(), "a loss would go unreported");
        self.resize(topic, log.ring.bytes(), 0);
        self.shares.remove(log.opened.0, &(log.opened.1, topic));
        for reader in &log.readers {
            if let Some(cursor) = self.cursors.get_mut(reader.cursor) {
                cursor.detach(topic);
            }
        }
        Some(log)
    }

    /// Up to `limit` logs that are empty and have no loss left to report.
    pub(super) fn empty_logs(&self, limit: usize) -> Vec<TopicId> {
        let limit = limit.min(self.logs.len() - self.by_size.len());
        let logs = self.logs.iter();
        let empty = logs.filter(|(_, log)| log.ring.is_empty() && log.is_fully_read());
        empty.map(|(topic, _)| topic).take(limit).collect()
    }

    /// Finds a fully sent log that must give way to a new topic of `publisher`.
    ///
    /// A publisher above its share gives way to a smaller one. A log without subscribers gives way
    /// to a `subscribed` topic, unless a smaller publisher opened it.
    pub(super) fn evictable_log(&self, publisher: &NodeId, subscribed: bool) -> Option<TopicId> {
        let own = self.shares.count(publisher);
        let mut candidates = self.shares.largest_first().take(EVICTION_SCAN);
        candidates.find_map(|(count, &(_, topic))| {
            let log = self.logs.get(topic)?;
            let above_share = count > self.topics_per_node && count > own + 1;
            let unused = subscribed && log.readers.is_empty() && count >= own;
            (unused || above_share && log.is_fully_read()).then_some(topic)
        })
    }

    /// Appends a publication, and calls `wake` for each cursor that now needs a turn on its link.
    pub(super) fn append(
        &mut self,
        now: Now,
        topic: TopicId,
        offset: u64,
        publication: &Publication<'_>,
        via: Via,
        mut wake: impl FnMut(LinkId, CursorId),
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
                && let Some(cursor) = self.cursors.get_mut(reader.cursor)
            {
                cursor.add_unread(offset, topic, slot as u32);
                if cursor.needs_turn() {
                    wake(cursor.link, reader.cursor);
                }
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
            && let Some(&(_, largest)) = self.by_size.last()
        {
            self.update(largest, |log, counts| log.evict(SkipReason::Budget, counts));
        }
    }

    /// Evicts the expired publications at the start of every log.
    pub(super) fn expire(&mut self, wall: WallMs) {
        let topics: Vec<TopicId> = self.by_size.iter().map(|(_, topic)| *topic).collect();
        for topic in topics {
            self.update(topic, |log, evictions| log.expire(wall, evictions));
        }
        self.batches.expire(wall);
    }

    /// The lowest offset after which no publication of `topics` is lost to a cursor.
    pub(super) fn complete_after(&mut self, wall: WallMs, id: CursorId, topics: &[TopicId]) -> u64 {
        let single = self.needs_single(id);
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
        if before != after {
            self.by_size.remove(&(before, topic));
            self.by_size.extend((after > 0).then_some((after, topic)));
            self.bytes = self.bytes - before + after;
        }
    }

    pub(super) fn get(&self, topic: TopicId) -> Option<&TopicLog> {
        self.logs.get(topic)
    }

    pub(super) fn subscribers(&self, topic: TopicId) -> u64 {
        let log = self.logs.get(topic);
        log.map_or(0, |log| log.readers.len() as u64)
    }

    pub(super) fn add_cursor(
        &mut self,
        now: Instant,
        link: LinkId,
        node: NodeId,
        request: &Subscribe<'_>,
        needs_single: bool,
    ) -> CursorId {
        let progress_at = now.saturating_add(PROGRESS_INTERVAL);
        let id = self
            .cursors
            .insert(Cursor::new(link, node, request, needs_single, progress_at));
        self.progress.insert(progress_at, id);
        id
    }

    /// Starts a cursor in `topics` after the offset `after`. Returns the number of unread entries.
    pub(super) fn attach(&mut self, now: Now, id: CursorId, topics: &[TopicId], after: u64) -> u64 {
        let mut unread = 0;
        for &topic in topics {
            if let Some((log, cursor)) = self.logs.get_mut(topic).zip(self.cursors.get_mut(id)) {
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

    pub(super) fn remove_cursor(&mut self, id: CursorId) -> Option<Cursor> {
        let cursor = self.cursors.remove(id)?;
        self.counts.readers_cut_off += u64::from(cursor.unread().is_some());
        self.progress.cancel(Some(cursor.progress_at), id);
        for (topic, slot) in cursor.topics() {
            if let Some(log) = self.logs.get_mut(topic)
                && let Some(moved) = log.remove_reader(slot)
                && let Some(moved) = self.cursors.get_mut(moved)
            {
                moved.set_slot(topic, slot);
            }
        }
        Some(cursor)
    }

    /// The link of a cursor and the id of its `subscribe`.
    pub(super) fn address(&self, id: CursorId) -> Option<(LinkId, u64)> {
        self.cursors.get(id).map(|cursor| (cursor.link, cursor.id))
    }

    pub(super) fn has_output(&self, id: CursorId) -> bool {
        self.cursors.get(id).is_some_and(Cursor::has_output)
    }

    /// The sorted addresses of the cursors whose node and realm are selected.
    pub(super) fn select(
        &self,
        mut select: impl FnMut(NodeId, RealmId) -> bool,
    ) -> BTreeSet<(LinkId, u64)> {
        let all = self.cursors.iter().map(|(_, cursor)| cursor);
        let selected = all.filter(|cursor| select(cursor.node, cursor.realm));
        selected.map(|cursor| (cursor.link, cursor.id)).collect()
    }

    pub(super) fn needs_single(&self, id: CursorId) -> bool {
        self.cursors
            .get(id)
            .is_some_and(|cursor| cursor.needs_single)
    }

    /// Whether a reader that needs single signatures is owed the next entry of a topic.
    pub(super) fn owes_single(&self, topic: TopicId) -> bool {
        let readers = self
            .logs
            .get(topic)
            .into_iter()
            .flat_map(|log| &log.readers);
        let mut cursors = readers.filter_map(|reader| self.cursors.get(reader.cursor));
        cursors.any(|cursor| cursor.needs_single && !cursor.waiting)
    }

    /// Keeps a new cursor from slowing publishers down while its answer waits for the peers.
    ///
    /// The cursor cannot read yet. It would otherwise pause the links that it waits for.
    pub(super) fn begin_wait(&mut self, id: CursorId) {
        if let Some(cursor) = self.cursors.get_mut(id) {
            cursor.waiting = true;
            for (topic, slot) in cursor.topics() {
                if let Some(log) = self.logs.get_mut(topic) {
                    log.reader(slot).0.live = false;
                }
            }
        }
    }

    /// Ends that wait. A cursor that would begin with a loss moves to the end of its logs instead.
    /// Returns whether it moved.
    pub(super) fn end_wait(&mut self, now: Now, id: CursorId) -> bool {
        let Some(cursor) = self.cursors.get_mut(id).filter(|cursor| cursor.waiting) else {
            return false;
        };
        cursor.waiting = false;
        let skips = |(topic, slot)| self.logs.get(topic).is_some_and(|log| log.would_skip(slot));
        let moves = cursor.topics().any(skips);
        if moves {
            cursor.clear_unread();
        }
        for (topic, slot) in cursor.topics() {
            if let Some(log) = self.logs.get_mut(topic) {
                if moves {
                    let (reader, ring) = log.reader(slot);
                    reader.advance_to(ring.end(), self.horizon.unwrap_or(now));
                }
                log.make_live(slot);
            }
        }
        moves
    }

    /// Lets a new cursor send after `answer`. Returns whether it needs a turn on its link.
    pub(super) fn start(&mut self, now: Now, id: CursorId, answer: &Subscribed) -> bool {
        let Some(cursor) = self.cursors.get_mut(id) else {
            return false;
        };
        if !matches!(answer.resume, ResumeOutcome::Resumed { .. }) {
            cursor.began = Some(now);
        }
        // A node assumes that it is up to date after a replay. A `progress` gives it the horizon.
        cursor.replay_end = self.horizon.map(|_| answer.position.offset);
        cursor.check_replay_end();
        cursor.queued = false;
        cursor.needs_turn()
    }

    pub(super) fn set_horizon(&mut self, horizon: Option<Now>) {
        self.horizon = horizon;
    }

    /// Queues the report of a hole. Returns the cursor's link if the cursor needs a turn there.
    pub(super) fn add_hole(&mut self, id: CursorId, hole: Hole) -> Option<LinkId> {
        let cursor = self.cursors.get_mut(id)?;
        cursor.add_hole(hole);
        cursor.needs_turn().then_some(cursor.link)
    }

    /// Prepares to write to a link whose peer accepts objects of up to `max_object` bytes.
    #[inline]
    pub(super) fn writer<'a>(
        &'a mut self,
        now: Now,
        max_object: usize,
        out: &'a mut Vec<u8>,
    ) -> FrameWriter<'a> {
        FrameWriter {
            now,
            horizon: self.horizon,
            max_object,
            logs: &mut self.logs,
            cursors: &mut self.cursors,
            batches: &mut self.batches,
            counts: &mut self.counts.output,
            out: Output::new(out),
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.progress.next()
    }

    /// Makes one `progress` due. Returns its cursor if that needs a turn on its link.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Option<(LinkId, CursorId)> {
        let id = self.progress.pop_due(now)?;
        let cursor = self.cursors.get_mut(id)?;
        cursor.progress_due = true;
        cursor.progress_at = now.saturating_add(PROGRESS_INTERVAL);
        self.progress.insert(cursor.progress_at, id);
        cursor.needs_turn().then_some((cursor.link, id))
    }

    pub(super) fn len(&self) -> usize {
        self.logs.len()
    }

    pub(super) fn cursors(&self) -> usize {
        self.cursors.len()
    }

    /// The bytes of all retained publications.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn counts(&self) -> LogCounts {
        self.counts
    }

    pub(super) fn output_counts(&mut self) -> &mut OutputCounts {
        &mut self.counts.output
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = &RingWarning> {
        self.warnings.iter()
    }

    /// The bytes that the logs allocate, without the publications.
    pub(super) fn memory(&self) -> usize {
        let logs: usize = self.logs.iter().map(|(_, log)| log.memory()).sum();
        logs + self.logs.memory() + self.by_size.len() * 40 + self.shares.memory()
    }

    pub(super) fn cursor_memory(&self) -> usize {
        let cursors: usize = self.cursors.iter().map(|(_, cursor)| cursor.memory()).sum();
        cursors + self.cursors.memory()
    }

    pub(super) fn batch_memory(&self) -> usize {
        self.batches.memory()
    }
}

impl SubscriberLag<TopicId> for TopicLogs {
    fn is_congested(&mut self, topic: TopicId) -> bool {
        let half = self.ring_items as u64 / 2;
        self.logs
            .get_mut(topic)
            .is_some_and(|log| log.lag_exceeds(half))
    }

    fn would_overrun(&mut self, topic: TopicId, length: usize) -> bool {
        let Some(log) = self.logs.get_mut(topic) else {
            return false;
        };
        // The byte budget evicts from the largest log only.
        let largest = self.by_size.last().map_or(0, |(bytes, _)| *bytes);
        let excess = match log.ring.bytes() + length >= largest {
            true => (self.bytes + length).saturating_sub(self.max_bytes),
            false => 0,
        };
        (excess > 0 || log.ring.len() == self.ring_items) && log.eviction_overruns(excess)
    }

    fn slowest_position(&mut self, topic: TopicId) -> u64 {
        self.logs.get_mut(topic).map_or(0, TopicLog::find_slowest)
    }
}
