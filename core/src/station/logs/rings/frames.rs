//! Encodes consecutive publications of one topic as *events*, the frames that subscribers receive,
//! and caches the result to make fan-out cheap.
//!
//! A *span* is the events from one position. Subscriptions at that position receive the same frames
//! except for their id. Copying a span and patching the ids costs less than half as much as
//! encoding each event. The second subscription that reads a span caches it for the following ones.
//!
//! The cache holds `CACHED` spans, and replaces the oldest. A subscription uses a span only if it
//! may receive all of it: nothing in it is evicted, expired or too long, and it fits the
//! subscriber's flow-control credit and the output. Otherwise the events are encoded one by one, so
//! a miss costs only time.

use core::ops::Range;

use bytes::Bytes;

use super::topic_log::{LogEntry, ReaderPosition};
use crate::base::time::{Now, WallMs};
use crate::ring::HeapRing;
use crate::station::cursor::Cursor;
use crate::station::logs::output::Output;
use crate::station::types::TopicId;
use crate::wire::{EventStart, Freshness};

/// The fewest publications that form a span.
const MIN_SPAN: u64 = 4;
/// The number of cached spans. Together they fill one write.
const CACHED: usize = 4;

/// A position in a topic, and the encoded length of the event prefix that contains the id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SpanKey {
    topic: TopicId,
    from: u64,
    start: usize,
    needs_single: bool,
}

/// Encoded events from one position.
#[derive(Debug, Default)]
struct Span {
    key: Option<SpanKey>,
    /// The event prefix used in `frames`. `frames` is empty until a second subscription reads here.
    start: EventStart,
    frames: Bytes,
    /// The position after the last event, followed by that event's offset and horizon.
    to: u64,
    offset: u64,
    horizon: Now,
    max_object: usize,
    /// The bytes of all publications.
    object_bytes: usize,
    /// The earliest expiry among the events.
    earliest: WallMs,
}

impl Span {
    /// Whether the whole span is valid for a subscription that reads up to the offset `until`.
    fn is_valid_for(&self, ring: &HeapRing<LogEntry>, until: u64, out: &Output<'_>) -> bool {
        let credit = out.credit.left();
        !self.frames.is_empty()
            && self
                .key
                .is_some_and(|key| key.from >= ring.start() && self.to - key.from <= credit.items)
            && self.object_bytes as u64 <= credit.bytes
            && self.max_object <= out.max_object
            && self.offset < until
            && !Freshness::at(out.now.wall).is_expired(self.earliest)
            && out.fits(self.frames.len())
    }

    /// Shares the frames if the subscription has the same id. Otherwise copies and patches them.
    fn write(&self, start: &EventStart, out: &mut Output<'_>) {
        let bytes = out.frames();
        if *start == self.start {
            out.shared = Some(self.frames.clone());
            return;
        }
        let before = bytes.len();
        bytes.extend_from_slice(&self.frames);
        start.put_right(&mut bytes[before..]);
    }

    /// Stores `frames`, which encode the publications at `positions`.
    fn fill(
        &mut self,
        ring: &HeapRing<LogEntry>,
        positions: Range<u64>,
        start: EventStart,
        frames: &[u8],
    ) {
        (self.start, self.frames) = (start, Bytes::copy_from_slice(frames));
        (self.to, self.max_object, self.earliest) = (positions.end, 0, WallMs::new(u64::MAX));
        self.object_bytes = 0;
        for entry in positions.filter_map(|at| ring.get(at)) {
            self.object_bytes += entry.length as usize;
            self.max_object = self.max_object.max(entry.length as usize);
            self.earliest = self.earliest.min(entry.expires_at);
            (self.offset, self.horizon) = (entry.offset, entry.horizon);
        }
    }
}

/// The spans at the most recently read positions.
#[derive(Debug, Default)]
pub(super) struct FrameCache {
    spans: [Span; CACHED],
    /// The index of the next span to replace.
    oldest: usize,
}

impl FrameCache {
    /// Writes the next event or span. Returns the number of events and the next unread offset.
    ///
    /// A span ends before the offset `until`. No event is written if the subscription is caught up
    /// or a loss must be reported first.
    #[inline]
    pub(super) fn write(
        &mut self,
        id: TopicId,
        (reader, ring): (&mut ReaderPosition, &HeapRing<LogEntry>),
        cursor: &Cursor,
        until: u64,
        out: &mut Output<'_>,
    ) -> (u64, Option<u64>) {
        let (start, mut events) = (&cursor.start, 0);
        // If the link supports it, batch-signed entries share one frame, called a run.
        while out.has_runs
            && let Some(entry) = reader.entry(ring, out.now.wall, out.max_object)
            && entry.batch_signed
            && (events == 0 || entry.offset < until && out.is_in_run() && out.has_room())
        {
            out.event(cursor, entry.via, entry.offset, entry.object());
            reader.advance(entry);
            events += 1;
        }
        if events > 0 {
            return (events, reader.next_offset(ring));
        }
        if out.is_alone && ring.lag(reader.next) >= MIN_SPAN {
            return self.write_many(id, (reader, ring), start, until, out);
        }
        let Some(entry) = reader.entry(ring, out.now.wall, out.max_object) else {
            return (0, None);
        };
        out.encoded_event(start, &entry.rest, entry.length as usize);
        reader.advance(entry);
        (1, reader.next_offset(ring))
    }

    #[inline(never)]
    fn write_many(
        &mut self,
        id: TopicId,
        (reader, ring): (&mut ReaderPosition, &HeapRing<LogEntry>),
        start: &EventStart,
        until: u64,
        out: &mut Output<'_>,
    ) -> (u64, Option<u64>) {
        let key = SpanKey {
            topic: id,
            from: reader.next,
            start: start.len(),
            needs_single: reader.needs_single,
        };
        let known = self.spans.iter().find(|one| one.key == Some(key));
        if let Some(span) = known.filter(|one| one.is_valid_for(ring, until, out)) {
            span.write(start, out);
            out.count_events(span.to - key.from, span.object_bytes);
            reader.advance_to(span.to, span.horizon);
            return (span.to - key.from, reader.next_offset(ring));
        }
        let (before, mut events) = (out.frames().len(), 0);
        while let Some(entry) = reader.entry(ring, out.now.wall, out.max_object)
            && (events == 0 || entry.offset < until && out.has_room())
        {
            out.encoded_event(start, &entry.rest, entry.length as usize);
            reader.advance(entry);
            events += 1;
        }
        if events == 0 {
            return (0, None);
        }
        if events >= MIN_SPAN && out.shared.is_none() {
            let frames = out.frames().get(before..).unwrap_or_default();
            self.record(ring, key, reader.next, start, frames);
        }
        (events, reader.next_offset(ring))
    }

    /// Records that a subscription read the events from `key` up to the position `to`.
    fn record(
        &mut self,
        ring: &HeapRing<LogEntry>,
        key: SpanKey,
        to: u64,
        start: &EventStart,
        frames: &[u8],
    ) {
        if let Some(span) = self.spans.iter_mut().find(|one| one.key == Some(key)) {
            if span.frames.is_empty() {
                span.fill(ring, key.from..to, *start, frames);
            }
        } else if let Some(span) = self.spans.get_mut(self.oldest) {
            (span.key, span.frames) = (Some(key), Bytes::new());
            self.oldest = (self.oldest + 1) % CACHED;
        }
    }

    /// Drops spans that contain an expired publication.
    pub(super) fn expire(&mut self, wall: WallMs) {
        for span in &mut self.spans {
            if Freshness::at(wall).is_expired(span.earliest) {
                *span = Span::default();
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.spans.iter().map(|one| one.frames.len()).sum()
    }
}
