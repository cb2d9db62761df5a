//! Writes the `event`, `skipped` and `progress` frames of a link's subscriptions.

use alloc::vec::Vec;

use bytes::Bytes;

use super::batch::{BatchCache, BatchLimits, Output};
use super::cursor::Cursor;
use super::topic_log::{Loss, TopicLog};
use crate::RealmId;
use crate::code::SkipReason;
use crate::collections::arena::Arena;
use crate::station::round_robin::RoundRobin;
use crate::station::types::{CursorId, TopicId};
use crate::time::{Duration, Now};
use crate::wire::{Frame, NUMBER_LIMIT, Progress, Skipped};

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::station) struct OutputCounts {
    pub(in crate::station) events: u64,
    /// The number of `skipped` frames.
    pub(in crate::station) skips: u64,
    /// The number of publications that those frames report.
    pub(in crate::station) skipped: u64,
}

/// The state that one `poll_transmit` call works on.
pub(in crate::station) struct FrameWriter<'a> {
    pub(super) now: Now,
    pub(super) horizon: Option<Now>,
    pub(super) max_object: usize,
    pub(super) logs: &'a mut Arena<TopicId, TopicLog>,
    pub(super) cursors: &'a mut Arena<CursorId, Cursor>,
    pub(super) batches: &'a mut BatchCache,
    pub(super) counts: &'a mut OutputCounts,
    pub(super) out: Output<'a>,
}

impl FrameWriter<'_> {
    /// Serves the subscriptions in `turns` until the output is full. Returns the shared body.
    ///
    /// `on_read` is called with every topic in which a cursor advances.
    #[inline]
    pub(in crate::station) fn write(
        mut self,
        turns: &mut RoundRobin,
        realm_offset: impl Fn(&RealmId) -> u64,
        mut on_read: impl FnMut(TopicId),
    ) -> Option<Bytes> {
        while let Some(id) = turns.first().filter(|_| !self.out.is_full()) {
            let Some(cursor) = self.cursors.get_mut(id) else {
                turns.pop();
                continue;
            };
            // A `progress` precedes the unread events and does not use up the turn.
            let progress = core::mem::take(&mut cursor.progress_due);
            if progress {
                let end = realm_offset(&cursor.realm);
                write_holes(self.now, cursor, self.out.bytes);
                write_progress(
                    self.now,
                    self.horizon,
                    self.logs,
                    cursor,
                    end,
                    self.out.bytes,
                );
            } else if let Some(unread) = cursor.unread()
                && let Some(log) = self.logs.get_mut(unread.topic)
            {
                on_read(unread.topic);
                let limits = BatchLimits {
                    wall: self.now.wall,
                    max_object: self.max_object,
                    many: turns.is_alone(),
                };
                let (reader, out) = (log.reader(unread.slot), &mut self.out);
                let (events, next) = self
                    .batches
                    .write(unread.topic, reader, cursor, limits, out);
                self.counts.events += events;
                if events > 0 {
                    cursor.advance(next);
                } else {
                    let (loss, next) = log.skip(unread.slot, self.now, self.horizon);
                    cursor.advance(next);
                    write_skipped(&loss, cursor, self.counts, out.bytes);
                }
            } else {
                cursor.advance(None);
            }
            cursor.check_replay_end();
            if !cursor.has_output() {
                cursor.queued = false;
                turns.pop();
            } else if !progress {
                turns.rotate();
            }
        }
        self.out.shared
    }
}

#[cold]
fn write_holes(now: Now, cursor: &mut Cursor, out: &mut Vec<u8>) {
    for hole in core::mem::take(&mut cursor.holes) {
        let skipped = Skipped {
            id: cursor.id,
            from: millis_rounded_up(now.longest_since(hole.from)),
            to: 0,
            count: 0,
            reason: SkipReason::PeerInterrupted,
            peer: Some(hole.peer),
        };
        Frame::Skipped(skipped).encode_framed(out);
    }
}

#[cold]
fn write_progress(
    now: Now,
    horizon: Option<Now>,
    logs: &Arena<TopicId, TopicLog>,
    cursor: &Cursor,
    realm_offset: u64,
    out: &mut Vec<u8>,
) {
    let unread = cursor.unread();
    let since = unread.and_then(|unread| Some(logs.get(unread.topic)?.unread_since(unread.slot)));
    let age = |since| millis_rounded_up(now.longest_since(since));
    // A node takes 0 to mean that the station has everything, which no station of a mesh knows.
    let behind_peers = horizon.map_or(0, |horizon| age(horizon).max(1));
    let progress = Progress {
        id: cursor.id,
        offset: unread.map_or(realm_offset, |unread| unread.offset - 1),
        behind_ms: since.map_or(0, age).max(behind_peers),
    };
    Frame::Progress(progress).encode_framed(out);
}

#[cold]
fn write_skipped(loss: &Loss, cursor: &mut Cursor, counts: &mut OutputCounts, out: &mut Vec<u8>) {
    // The window is rounded outwards so that it contains every lost publication.
    let skipped = Skipped {
        id: cursor.id,
        from: millis_rounded_up(loss.from),
        to: loss.to.as_millis() as u64,
        count: loss.count,
        reason: loss.reason,
        peer: None,
    };
    Frame::Skipped(skipped).encode_framed(out);
    counts.skips += 1;
    counts.skipped += loss.count;
    // If no event follows, a `progress` moves the subscriber's position past the loss. A resume
    // would otherwise report the loss again.
    cursor.progress_due |= cursor.unread().is_none();
}

fn millis_rounded_up(age: Duration) -> u64 {
    u64::try_from(age.as_micros().div_ceil(1000)).unwrap_or(NUMBER_LIMIT - 1)
}
