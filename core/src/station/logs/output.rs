//! Writes the frames of a link's subscriptions, for every kind of log.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::NodeId;
use crate::action::COPIED_BODY;
use crate::code::{ObjectFault, SkipReason};
use crate::credit::Credit;
use crate::station::cursor::Cursor;
use crate::time::{Duration, Now};
use crate::verifier::Verifier;
use crate::wire::{
    Checkpoint, EVENT_REST, EventStart, Frame, NUMBER_LIMIT, Position, Progress, Skipped, Via,
    event_head,
};

/// The most bytes that one call appends. This amortises the lookup of the link.
const MAX_BYTES: usize = 16 * 1024;
/// The longest event that is copied instead of shared.
const MAX_COPIED: usize = EventStart::MOST + EVENT_REST + COPIED_BODY;

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::station) struct OutputCounts {
    pub(in crate::station) events: u64,
    /// The number of `skipped` frames.
    pub(in crate::station) skips: u64,
    /// The number of publications that those frames report.
    pub(in crate::station) skipped: u64,
}

/// Publications that a reader will not receive. They were admitted between `from` and `to` ago.
#[derive(Debug)]
pub(super) struct Loss {
    /// 0 if the number is unknown.
    pub(super) count: u64,
    pub(super) from: Duration,
    pub(super) to: Duration,
    pub(super) reason: SkipReason,
}

/// The result of one `poll_transmit`: bytes appended to the driver's buffer, then a shared body.
#[derive(Debug)]
pub(in crate::station) struct Output<'a> {
    pub(super) now: Now,
    /// The longest object that the link accepts, in bytes.
    pub(super) max_object: usize,
    /// Whether no other subscription of the link is waiting for its turn.
    pub(in crate::station) is_alone: bool,
    /// The credit of the subscription whose turn it is. Its log writes no event without any.
    pub(in crate::station) credit: Credit,
    pub(super) bytes: &'a mut Vec<u8>,
    /// No frame may be written after this is set.
    pub(in crate::station) shared: Option<Bytes>,
    pub(super) counts: &'a mut OutputCounts,
    /// For a log that verifies a publication when it first sends it.
    pub(super) verifier: &'a mut Verifier,
    /// Why such publications were invalid.
    pub(in crate::station) faults: Vec<ObjectFault>,
    before: usize,
    end: usize,
}

impl<'a> Output<'a> {
    /// Allows one frame, and as many more as `bytes` holds without growing.
    #[inline]
    pub(in crate::station) fn new(
        now: Now,
        max_object: usize,
        bytes: &'a mut Vec<u8>,
        counts: &'a mut OutputCounts,
        verifier: &'a mut Verifier,
    ) -> Self {
        let before = bytes.len();
        let room = bytes.capacity() - before;
        Self {
            now,
            max_object,
            is_alone: false,
            credit: Credit::UNLIMITED,
            bytes,
            shared: None,
            counts,
            verifier,
            faults: Vec::new(),
            before,
            end: before + room.min(MAX_BYTES),
        }
    }

    /// Whether the next frame must wait for the next call.
    #[inline]
    pub(in crate::station) fn is_full(&self) -> bool {
        self.shared.is_some()
            || self.bytes.len() + MAX_COPIED > self.end && self.bytes.len() > self.before
    }

    pub(super) fn fits(&self, bytes: usize) -> bool {
        self.shared.is_none() && self.bytes.len() + bytes <= self.end
    }

    /// Writes an event with a copy of `object`.
    pub(super) fn event(&mut self, cursor: &Cursor, via: Via, offset: u64, object: &[u8]) {
        event_head(self.bytes, cursor.id, via, offset, object.len());
        self.bytes.extend_from_slice(object);
        self.count_events(1, object.len());
    }

    /// Writes an event whose part after the id is already encoded. A long one is shared.
    /// `length` is that of its publication.
    #[inline(always)]
    pub(super) fn encoded_event(&mut self, start: &EventStart, rest: &Bytes, length: usize) {
        start.put(self.bytes, rest.len());
        if rest.len() > COPIED_BODY {
            self.shared = Some(rest.clone());
        } else {
            self.bytes.extend_from_slice(rest);
        }
        self.count_events(1, length);
    }

    #[inline(always)]
    pub(super) fn count_events(&mut self, events: u64, bytes: usize) {
        self.counts.events += events;
        self.credit.spend(events, bytes);
    }

    #[cold]
    pub(super) fn skipped(&mut self, cursor: &Cursor, loss: &Loss) {
        // The window is rounded outwards so that it contains every lost publication.
        let skipped = Skipped {
            id: cursor.id,
            from: millis_rounded_up(loss.from),
            to: loss.to.as_millis() as u64,
            count: loss.count,
            reason: loss.reason,
            peer: None,
        };
        Frame::Skipped(skipped).encode_framed(self.bytes);
        self.counts.skips += 1;
        self.counts.skipped += loss.count;
    }

    /// Reports the holes that peers have left in a subscription.
    #[cold]
    pub(in crate::station) fn holes(&mut self, cursor: &mut Cursor) {
        for hole in core::mem::take(&mut cursor.holes) {
            let from = self.now.longest_since(hole.from);
            self.hole(cursor, hole.peer, from, Duration::ZERO);
        }
    }

    /// Reports that publications of a peer may be missing, from between `from` and `to` ago.
    #[cold]
    pub(super) fn hole(&mut self, cursor: &Cursor, peer: NodeId, from: Duration, to: Duration) {
        let skipped = Skipped {
            id: cursor.id,
            from: millis_rounded_up(from),
            to: to.min(from).as_millis() as u64,
            count: 0,
            reason: SkipReason::PeerInterrupted,
            peer: Some(peer),
        };
        Frame::Skipped(skipped).encode_framed(self.bytes);
    }

    /// Says that the subscriber has everything up to `offset`, and everything older than `behind`.
    #[cold]
    pub(super) fn progress(&mut self, cursor: &Cursor, offset: u64, behind: Duration) {
        let progress = Progress {
            id: cursor.id,
            offset,
            behind_ms: millis_rounded_up(behind),
        };
        Frame::Progress(progress).encode_framed(self.bytes);
    }

    #[cold]
    pub(in crate::station) fn caught_up(&mut self, cursor: &Cursor) {
        Frame::CaughtUp(cursor.id).encode_framed(self.bytes);
    }

    #[cold]
    pub(super) fn replayed(&mut self, cursor: &Cursor) {
        Frame::Replayed(cursor.id).encode_framed(self.bytes);
    }

    pub(super) fn checkpoint(&mut self, cursor: &Cursor, position: Position) {
        let id = cursor.id;
        Frame::Checkpoint(Checkpoint { id, position }).encode_framed(self.bytes);
    }
}

fn millis_rounded_up(age: Duration) -> u64 {
    u64::try_from(age.as_micros().div_ceil(1000)).unwrap_or(NUMBER_LIMIT - 1)
}
