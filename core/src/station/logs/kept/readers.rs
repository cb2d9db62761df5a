//! Holds the subscriptions, or *cursors*, of one kept (persistent) log, and shares the reads from
//! the disk and the memory for their results fairly among them.
//!
//! A cursor is *starting* until its first entry is known, which may take a search in the store. It
//! then gets its answer and a `Reader`, which needs the store again for each *page* of entries that
//! are not in memory. The store serves one request at a time, so the waiting cursors take turns in
//! the order of their ids, and a long replay cannot starve the others.
//!
//! All pages share one budget. Above it, the cursors that were served longest ago drop their pages
//! and fetch them again later. If a request fails, its cursor keeps its place and retries. After
//! `MAX_FAILING`, the station interrupts the subscription, so that its subscriber resumes it.
//! Neither case loses an entry.

use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Unbounded};

use super::reader::{Reader, View};
use super::sources::Watch;
use super::start::Start;
use crate::WallMs;
use crate::base::time::{Duration, Instant};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::station::cursor::Cursor;
use crate::station::logs::effect::Effect;
use crate::station::logs::interface::Written;
use crate::station::logs::output::Output;
use crate::station::status::TopicInfo;
use crate::station::types::{Attached, CursorId};
use crate::store::{Located, Page, Read, Request};

/// The most bytes that one read fetches. A commit waits for at most one read.
const MAX_PAGE: usize = 512 * 1024;
/// The longest time for which a cursor waits for a disk that fails its reads.
const MAX_FAILING: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Readers {
    starting: BTreeMap<CursorId, Start>,
    /// The starting cursors that wait until a hole is stored.
    held: BTreeSet<CursorId>,
    reading: BTreeMap<CursorId, Reader>,
    /// The cursors of peers.
    peers: BTreeSet<CursorId>,
    /// The cursors that wait for the store. They take turns.
    waiting: BTreeSet<CursorId>,
    last_served: Option<CursorId>,
    /// The cursors whose last request has failed, with the time of their first failure.
    failing: BTreeMap<CursorId, Instant>,
    /// When the failing cursors repeat their requests.
    retry_at: Option<Instant>,
    /// The cursors that may have pages.
    paged: BTreeSet<CursorId>,
    /// The bytes that all pages may use.
    budget: usize,
}

/// The result of a cursor's turn at the store.
pub(super) enum Turn {
    Request(CursorId, Request),
    /// The cursor needs no request after all.
    Done(Effect),
}

impl Readers {
    pub(super) fn new(budget: usize) -> Self {
        Self {
            budget,
            ..Self::default()
        }
    }

    fn page_bytes(&self) -> usize {
        (self.budget / 4).clamp(2, MAX_PAGE)
    }

    /// Adds a cursor. Returns its answer unless it must wait for its turn at the store.
    pub(super) fn insert(
        &mut self,
        now: WallMs,
        id: CursorId,
        start: Start,
        log: View<'_>,
        must_wait: bool,
    ) -> Option<Attached> {
        if !must_wait && start.locate(log).is_none() {
            return Some(self.accept(now, id, &start, log, None));
        }
        self.starting.insert(id, start);
        self.waiting.insert(id);
        None
    }

    /// Adds a cursor that gets no answer before [`release`](Self::release).
    pub(super) fn hold(&mut self, id: CursorId, start: Start) {
        self.starting.insert(id, start);
        self.held.insert(id);
    }

    /// Queues the held cursors for their answers. Returns whether there were any.
    pub(super) fn release(&mut self) -> bool {
        let was_held = !self.held.is_empty();
        self.waiting.append(&mut self.held);
        was_held
    }

    /// Shows the readers which peers are outstanding, and wakes those for which that has changed.
    pub(super) fn watch_peers(&mut self, log: View<'_>, effects: &mut Vec<Effect>) {
        for (id, reader) in &mut self.reading {
            effects.extend(reader.watch_peers(log).then_some(Effect::Wake(*id)));
        }
    }

    /// Lets each replay that has not ended include the entries up to `last`.
    pub(super) fn extend_replays(&mut self, last: u64) {
        (self.reading.values_mut()).for_each(|reader| reader.extend_replay(last));
    }

    fn accept(
        &mut self,
        now: WallMs,
        id: CursorId,
        start: &Start,
        log: View<'_>,
        located: Option<Located>,
    ) -> Attached {
        let (attached, beginning) = start.finish(now, log, located);
        let mut reader = Reader::new(start.selection.clone(), &beginning, log.extent.last);
        reader.watch = start.round.map(Watch::new);
        reader.watch_peers(log);
        self.peers.extend(reader.is_peer().then_some(id));
        self.reading.insert(id, reader);
        attached
    }

    pub(super) fn remove(&mut self, id: CursorId) {
        self.starting.remove(&id);
        self.reading.remove(&id);
        self.failing.remove(&id);
        for set in [
            &mut self.held,
            &mut self.peers,
            &mut self.waiting,
            &mut self.paged,
        ] {
            set.remove(&id);
        }
    }

    pub(super) fn get_mut(&mut self, id: CursorId) -> Option<&mut Reader> {
        self.reading.get_mut(&id)
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = CursorId> {
        self.peers.iter().copied()
    }

    /// The cursors of nodes.
    pub(super) fn nodes(&self) -> Vec<CursorId> {
        let all = self.reading.keys().copied();
        all.filter(|id| !self.peers.contains(id)).collect()
    }

    /// The lowest number that a reader may still send.
    pub(super) fn first_needed(&self) -> Option<u64> {
        self.reading.values().filter_map(Reader::first_needed).min()
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Serves the next cursor that waits for the store.
    pub(super) fn poll(&mut self, now: WallMs, log: View<'_>) -> Option<Turn> {
        let mut later = self
            .waiting
            .range((self.last_served.map_or(Unbounded, Excluded), Unbounded));
        let id = *later.next().or_else(|| self.waiting.first())?;
        self.waiting.remove(&id);
        self.last_served = Some(id);
        if let Some(start) = self.starting.get(&id) {
            return Some(match start.locate(log) {
                Some(locate) => Turn::Request(id, Request::Locate(locate)),
                None => Turn::Done(self.handle_located(now, id, log, None)?),
            });
        }
        let page_bytes = self.page_bytes();
        let reader = self.reading.get_mut(&id)?;
        let read = reader
            .needs_page(log.tail, page_bytes)
            .then(|| reader.poll_read(log, page_bytes));
        Some(match read.flatten() {
            Some(read) => Turn::Request(id, Request::Read(read)),
            None => {
                self.failing.remove(&id);
                Turn::Done(Effect::Wake(id))
            }
        })
    }

    /// Leaves a cursor where it is after a failed request, and lets it ask again at `retry_at`.
    pub(super) fn handle_failure(
        &mut self,
        now: Instant,
        id: CursorId,
        retry_at: Instant,
    ) -> Option<Effect> {
        if !self.starting.contains_key(&id) && !self.reading.contains_key(&id) {
            return None;
        }
        self.retry_at.get_or_insert(retry_at);
        let since = *self.failing.entry(id).or_insert(now);
        (now.saturating_since(since) >= MAX_FAILING).then_some(Effect::Interrupt(id))
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            self.waiting.extend(self.failing.keys());
        }
    }

    pub(super) fn handle_located(
        &mut self,
        now: WallMs,
        id: CursorId,
        log: View<'_>,
        located: Option<Located>,
    ) -> Option<Effect> {
        let start = self.starting.remove(&id)?;
        self.failing.remove(&id);
        Some(Effect::Attached(
            id,
            self.accept(now, id, &start, log, located),
        ))
    }

    /// Gives a cursor its page. Others lose theirs if there are too many.
    pub(super) fn handle_page(
        &mut self,
        id: CursorId,
        read: &Read,
        page: Page,
        effects: &mut Vec<Effect>,
    ) {
        let Some(reader) = self.reading.get_mut(&id) else {
            return;
        };
        reader.handle_page(read, page);
        self.failing.remove(&id);
        effects.push(Effect::Wake(id));
        self.paged.insert(id);
        let mut bytes = 0;
        // The cursors take turns in rising order, so these go from the newest page to the oldest.
        let newest_first = self
            .paged
            .range(..=id)
            .rev()
            .chain(self.paged.range((Excluded(id), Unbounded)).rev());
        for other in newest_first.copied().collect::<Vec<_>>() {
            let Some(reader) = self.reading.get_mut(&other) else {
                continue;
            };
            bytes += reader.page_bytes();
            if reader.page_bytes() == 0 {
                self.paged.remove(&other);
            } else if bytes > self.budget && other != id {
                reader.drop_pages();
            }
        }
    }

    pub(super) fn write(
        &mut self,
        id: CursorId,
        cursor: &mut Cursor,
        log: View<'_>,
        out: &mut Output<'_>,
    ) -> Written {
        let page_bytes = self.page_bytes();
        let Some(reader) = self.reading.get_mut(&id) else {
            cursor.progress_due = false;
            return Written::default();
        };
        let mut written = reader.write(cursor, log, out);
        if reader.needs_page(log.tail, page_bytes) {
            // A subscriber without credit would only take pages away from those that read.
            match out.credit.is_left() {
                true => drop(self.waiting.insert(id)),
                false => written.has_more = true,
            }
        }
        written
    }

    /// Fills in the lag of each subscribed filter. `topics` is sorted by name.
    pub(super) fn describe(&self, topics: &mut [TopicInfo]) {
        for reader in self.reading.values() {
            if let Some(filter) = reader.filter()
                && let Ok(index) = topics.binary_search_by_key(&filter, |info| &info.name)
            {
                topics[index].lag = topics[index].lag.max(reader.lag());
            }
        }
    }

    pub(super) fn lag(&self, id: CursorId) -> Option<u64> {
        self.reading.get(&id).map(Reader::lag)
    }

    pub(super) fn memory(&self) -> usize {
        let pages: usize = self.reading.values().map(Reader::page_bytes).sum();
        pages + (self.reading.len() + self.starting.len()) * 2 * size_of::<Reader>()
    }
}
