//! The ring buffer that holds one topic's recent publications in memory, and the position of each
//! reader in it. All subscriptions share it, so that none needs a queue of its own.
//!
//! A `TopicLog` evicts only its oldest entry, when that has expired or room is needed. So the
//! entries stay contiguous, and a reader that has fallen out of the ring knows exactly how many it
//! has lost. `skip` moves such a reader on, and returns the count and the window of time for its
//! `skipped` frame. It also passes entries that are expired, too long or unreadable for that
//! reader.
//!
//! The ring itself never waits for a reader. It tracks the slowest *live* one, which has caught up
//! once or always uses credit, so that flow control can pause publishers before a loss, and the
//! status can warn the operator.
//!
//! A *position* counts the publications of this topic. An *offset* counts those of the whole realm.
//! Ages use both clocks, because the monotonic clock can stop during a suspension.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::buffers::EntryBuffers;
use super::reader::Reader;
use crate::base::time::{Duration, Instant, Now, WallMs};
use crate::code::SkipReason;
use crate::ring::HeapRing;
use crate::station::logs::output::Loss;
use crate::station::status::TopicInfo;
use crate::station::types::{CursorId, RingWarning};
use crate::wire::{EVENT_REST, Freshness, Publication, Via};
use crate::{NodeId, RealmId};

/// The shortest interval between two capacity warnings for one topic.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// One retained publication.
#[derive(Debug)]
pub(super) struct LogEntry {
    /// The part of the `event` frame after the id. It is the same for every link.
    pub(super) rest: Bytes,
    /// The length of the publication object, in bytes.
    pub(super) length: u32,
    pub(super) batch_signed: bool,
    pub(super) via: Via,
    pub(super) offset: u64,
    pub(super) admitted: Now,
    /// Neither this entry nor a later one entered the mesh before this time. Without peers, it
    /// equals `admitted`.
    pub(super) horizon: Now,
    pub(super) expires_at: WallMs,
}

impl LogEntry {
    pub(super) fn new(
        publication: &Publication<'_>,
        via: Via,
        offset: u64,
        admitted: Now,
        horizon: Now,
        buffers: &mut EntryBuffers,
    ) -> Self {
        Self {
            rest: buffers.encode(via, offset, publication.bytes),
            length: publication.bytes.len() as u32,
            batch_signed: publication.batch.is_some(),
            via,
            offset,
            admitted,
            horizon,
            expires_at: publication.expires_at(),
        }
    }

    #[inline]
    pub(super) fn object(&self) -> &[u8] {
        &self.rest[self.rest.len() - self.length as usize..]
    }

    #[inline]
    fn is_expired(&self, wall: WallMs) -> bool {
        Freshness::at(wall).is_expired(self.expires_at)
    }
}

/// The position of one cursor in one topic.
#[derive(Debug)]
pub(super) struct ReaderPosition {
    pub(super) cursor: CursorId,
    /// The next position to read.
    pub(super) next: u64,
    /// Whether the reader has ever caught up, or always uses credit. Only live readers slow
    /// publishers down, so the replay of any other reader delays nobody.
    pub(super) live: bool,
    /// Whether the reader cannot verify batch-signed entries.
    pub(super) needs_single: bool,
    /// The earliest time at which an unread entry can have been admitted.
    since: Now,
}

impl ReaderPosition {
    /// The next entry, unless it is evicted, expired, unreadable or longer than `max_object`.
    #[inline]
    pub(super) fn entry<'r>(
        &self,
        ring: &'r HeapRing<LogEntry>,
        wall: WallMs,
        max_object: usize,
    ) -> Option<&'r LogEntry> {
        ring.get(self.next)
            .filter(|entry| self.can_use(entry, wall) && entry.length as usize <= max_object)
    }

    #[inline]
    fn can_use(&self, entry: &LogEntry, wall: WallMs) -> bool {
        !(entry.is_expired(wall) || self.needs_single && entry.batch_signed)
    }

    /// Moves past `entry`, which is the next one.
    pub(super) fn advance(&mut self, entry: &LogEntry) {
        self.advance_to(self.next + 1, entry.horizon);
    }

    /// Moves to the position `next`. `horizon` is that of the entry before it.
    pub(super) fn advance_to(&mut self, next: u64, horizon: Now) {
        (self.next, self.since) = (next, horizon);
    }

    /// The offset of the next entry. If there is none, the reader becomes live.
    #[inline]
    pub(super) fn next_offset(&mut self, ring: &HeapRing<LogEntry>) -> Option<u64> {
        let offset = ring.get(self.next).map(|entry| entry.offset);
        self.live |= offset.is_none();
        offset
    }
}

/// The number of evicted publications, by reason.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::station) struct Evictions {
    pub(in crate::station) budget: u64,
    pub(in crate::station) expired: u64,
    pub(in crate::station) overrun: u64,
}

#[derive(Debug)]
pub(in crate::station) struct TopicLog {
    pub(in crate::station) realm: RealmId,
    pub(in crate::station) name: String,
    /// The offset of the last appended entry.
    pub(in crate::station) last_offset: u64,
    /// The publisher whose share this log counts against, and when it opened the log.
    pub(super) opened: (NodeId, Instant),
    pub(super) ring: HeapRing<LogEntry>,
    pub(super) readers: Vec<ReaderPosition>,
    /// The offset of the last batch-signed entry.
    pub(super) last_batch_offset: u64,
    /// The offset of the last evicted entry.
    evicted_offset: u64,
    /// When the last evicted entry was admitted, and why it was evicted.
    last_eviction: (Now, SkipReason),
    /// A lower bound on the expiry times of the entries.
    earliest_expiry: WallMs,
    /// A lower bound on the positions of the live readers.
    slowest: u64,
    /// The reader that was last found slowest. While it lags, no scan of the readers is needed.
    slowest_slot: usize,
    next_warning: Instant,
}

impl TopicLog {
    pub(super) fn new(now: Instant, first: &Publication<'_>, ring: HeapRing<LogEntry>) -> Self {
        Self {
            realm: first.realm,
            name: first.topic.into(),
            last_offset: 0,
            opened: (first.publisher, now),
            ring,
            readers: Vec::new(),
            last_batch_offset: 0,
            evicted_offset: 0,
            last_eviction: (Now::default(), SkipReason::Overrun),
            earliest_expiry: WallMs::new(u64::MAX),
            slowest: 0,
            slowest_slot: 0,
            next_warning: Instant::default(),
        }
    }

    /// Adds a reader after the offset `after`. Returns its slot and its position.
    pub(super) fn add_reader(
        &mut self,
        horizon: Now,
        id: CursorId,
        cursor: &Reader,
        after: u64,
    ) -> (u32, u64) {
        let next = self.ring.partition_point(|entry| entry.offset <= after);
        let live = (next == self.ring.end() || cursor.is_always_paced()) && !cursor.waiting;
        if live {
            self.slowest = self.slowest.min(next);
        }
        self.readers.push(ReaderPosition {
            cursor: id,
            next,
            live,
            needs_single: cursor.needs_single,
            since: self.ring.get(next).map_or(horizon, |entry| entry.horizon),
        });
        (self.readers.len() as u32 - 1, next)
    }

    /// Whether a reader would have to skip an evicted or a batch-signed entry.
    pub(super) fn would_skip(&self, slot: u32) -> bool {
        let reader = &self.readers[slot as usize];
        match self.ring.get(reader.next) {
            Some(entry) => reader.needs_single && entry.offset <= self.last_batch_offset,
            None => reader.next < self.ring.start(),
        }
    }

    /// Lets a reader slow publishers down from now on.
    pub(super) fn make_live(&mut self, slot: u32) {
        let reader = &mut self.readers[slot as usize];
        reader.live = true;
        self.slowest = self.slowest.min(reader.next);
    }

    /// Removes a reader. Returns the cursor that has moved into its slot.
    pub(super) fn remove_reader(&mut self, slot: u32) -> Option<CursorId> {
        self.readers.swap_remove(slot as usize);
        self.readers.get(slot as usize).map(|moved| moved.cursor)
    }

    pub(super) fn reader(&mut self, slot: u32) -> (&mut ReaderPosition, &HeapRing<LogEntry>) {
        (&mut self.readers[slot as usize], &self.ring)
    }

    /// Appends an entry, evicting older ones as needed. Returns its position and the bytes of the
    /// last entry that made room for it.
    pub(super) fn append(
        &mut self,
        entry: LogEntry,
        evictions: &mut Evictions,
    ) -> (u64, Option<Bytes>) {
        self.expire(entry.admitted.wall, evictions);
        let (length, mut evicted) = (entry.length as usize, None);
        while !self.ring.is_empty() && !self.ring.has_room(length) {
            let reason = match self.ring.len() == self.ring.capacity() {
                true => SkipReason::Overrun,
                false => SkipReason::Budget,
            };
            evicted = self.evict(reason, evictions);
        }
        self.earliest_expiry = self.earliest_expiry.min(entry.expires_at);
        self.last_offset = entry.offset;
        if entry.batch_signed {
            self.last_batch_offset = entry.offset;
        }
        (self.ring.push(entry, length), evicted)
    }

    /// Evicts expired entries from the start only, so that positions stay contiguous.
    pub(super) fn expire(&mut self, wall: WallMs, evictions: &mut Evictions) {
        // The oldest entry is rarely in the cache, so the bound is checked first.
        while Freshness::at(wall).is_expired(self.earliest_expiry)
            && let Some(oldest) = self.ring.get(self.ring.start())
            && oldest.is_expired(wall)
        {
            self.evict(SkipReason::Expired, evictions);
        }
    }

    /// Evicts the oldest entry and returns its bytes.
    pub(super) fn evict(&mut self, reason: SkipReason, evictions: &mut Evictions) -> Option<Bytes> {
        let (_, entry, _) = self.ring.give_up_oldest()?;
        self.evicted_offset = entry.offset;
        self.last_eviction = (entry.admitted, reason);
        match reason {
            SkipReason::Expired => evictions.expired += 1,
            SkipReason::Overrun => evictions.overrun += 1,
            _ => evictions.budget += 1,
        }
        Some(entry.rest)
    }

    /// The lowest offset after which no entry is evicted or expired.
    pub(super) fn complete_after(&mut self, wall: WallMs, evictions: &mut Evictions) -> u64 {
        self.expire(wall, evictions);
        let mut floor = self.evicted_offset;
        if Freshness::at(wall).is_expired(self.earliest_expiry) {
            self.earliest_expiry = WallMs::new(u64::MAX);
            for entry in (self.ring.start()..self.ring.end()).filter_map(|at| self.ring.get(at)) {
                self.earliest_expiry = self.earliest_expiry.min(entry.expires_at);
                if entry.is_expired(wall) {
                    floor = entry.offset;
                }
            }
        }
        floor
    }

    /// Moves a reader whose next entry cannot be sent. Returns its loss and its next offset.
    ///
    /// The reader skips all evicted and expired entries, or else one entry that is too long for it.
    /// An unreadable batch-signed entry counts as expired, because every node knows that reason.
    #[cold]
    pub(super) fn skip(
        &mut self,
        slot: u32,
        now: Now,
        horizon: Option<Now>,
    ) -> (Loss, Option<u64>) {
        let (mut last, mut reason) = self.last_eviction;
        let (reader, ring) = self.reader(slot);
        let (before, mut first) = (reader.next, reader.since);
        reader.next = before.max(ring.start());
        while let Some(entry) = ring.get(reader.next)
            && !reader.can_use(entry, now.wall)
        {
            reader.next += 1;
            (last, reason) = (entry.admitted, SkipReason::Expired);
        }
        match ring.get(reader.next) {
            Some(entry) if reader.next == before => {
                reader.advance(entry);
                (first, last, reason) = (entry.horizon, entry.admitted, SkipReason::TooLarge);
            }
            entry => {
                let last = horizon.filter(|at| at.mono < last.mono).unwrap_or(last);
                reader.since = entry.map_or(last, |entry| entry.horizon);
            }
        }
        let from = now.longest_since(first);
        let loss = Loss {
            count: reader.next - before,
            from,
            to: now.shortest_since(last).min(from),
            reason,
        };
        (loss, reader.next_offset(ring))
    }

    /// The time up to which a reader with unread entries has received everything.
    pub(super) fn unread_since(&self, slot: u32) -> Now {
        let reader = &self.readers[slot as usize];
        let next = self.ring.get(reader.next);
        next.map_or(reader.since, |entry| entry.horizon)
    }

    pub(super) fn is_fully_read(&self) -> bool {
        let end = self.ring.end();
        self.readers.iter().all(|reader| reader.next == end)
    }

    /// The position of the slowest live reader, or the end of the ring if there is none.
    pub(super) fn find_slowest(&mut self) -> u64 {
        let readers = self.readers.iter().enumerate();
        let live = readers.filter_map(|(slot, reader)| reader.live.then_some((reader.next, slot)));
        (self.slowest, self.slowest_slot) = live.min().unwrap_or_else(|| (self.ring.end(), 0));
        self.slowest
    }

    /// Whether a live reader has more than `limit` unread entries.
    pub(super) fn lag_exceeds(&mut self, limit: u64) -> bool {
        let threshold = self.ring.end().saturating_sub(limit);
        if self.slowest >= threshold {
            return false;
        }
        let suspect = self.readers.get(self.slowest_slot);
        suspect.is_some_and(|reader| reader.live && reader.next < threshold)
            || self.find_slowest() < threshold
    }

    /// Whether evicting at least one entry and `bytes` bytes would cost a live reader an entry.
    pub(super) fn eviction_overruns(&mut self, bytes: usize) -> bool {
        let survivor = self.first_survivor(bytes);
        survivor > self.ring.start() && self.lag_exceeds(self.ring.lag(survivor))
    }

    /// The live readers that such an eviction would cost an entry.
    pub(super) fn overrun_readers(&self, bytes: usize) -> impl Iterator<Item = CursorId> {
        let survivor = self.first_survivor(bytes);
        let readers = self.readers.iter();
        readers.filter_map(move |reader| {
            (reader.live && reader.next < survivor).then_some(reader.cursor)
        })
    }

    /// The position of the oldest entry after evicting at least one entry and `bytes` bytes.
    fn first_survivor(&self, bytes: usize) -> u64 {
        let (mut position, mut freed) = (self.ring.start(), 0);
        while let Some(entry) = self.ring.get(position).filter(|_| freed < bytes.max(1)) {
            freed += entry.length as usize;
            position += 1;
        }
        position
    }

    /// Returns a warning if a live reader is at least two fifths of the ring behind.
    pub(super) fn check_capacity(&mut self, now: Now) -> Option<RingWarning> {
        let capacity = self.ring.capacity() as u64;
        if now.mono < self.next_warning || !self.lag_exceeds((capacity * 2).div_ceil(5) - 1) {
            return None;
        }
        self.next_warning = now.mono.saturating_add(WARNING_INTERVAL);
        Some(RingWarning {
            at: now,
            realm: self.realm,
            topic: self.name.clone(),
            behind: self.ring.end() - self.find_slowest(),
            capacity,
        })
    }

    /// The number of entries that the reader in a slot has not read.
    pub(super) fn lag(&self, slot: u32) -> Option<u64> {
        Some(self.ring.lag(self.readers.get(slot as usize)?.next))
    }

    /// Fills in the figures of the ring.
    pub(super) fn describe(&self, info: &mut TopicInfo) {
        let lags = self.readers.iter().map(|reader| self.ring.lag(reader.next));
        info.lag = lags.max().unwrap_or(0);
        (info.published, info.retained) = (self.ring.end(), self.ring.len());
    }

    pub(super) fn memory(&self) -> usize {
        self.ring.memory()
            + self.ring.len() * EVENT_REST
            + self.readers.capacity() * size_of::<ReaderPosition>()
            + self.name.capacity()
    }
}
