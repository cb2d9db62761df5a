//! Writes the frames that a station sends to the subscriptions of one link (connection): *events*,
//! which carry publications, and reports of progress and loss. Every kind of log writes through it,
//! so all share one way to encode and count them.
//!
//! The station makes an `Output` when the driver polls a link for bytes, and lends it to the log of
//! each subscription whose turn it is. It appends frames to the driver's buffer, and charges each
//! event to the subscription's *credit*, the allowance that its subscriber has given. It refuses
//! nothing itself: a log checks the room and the credit before an event, and otherwise keeps its
//! place for a later turn. There is always room for a first frame, so a small buffer cannot stall a
//! link. A long encoded event is shared instead of copied, which ends the output.
//!
//! In this file, a *run* is one frame that carries several batch-signed events (WIRE.md section
//! 9.13). A run stays open while events can join it, and any other frame completes it first.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::NodeId;
use crate::base::time::{Duration, Now};
use crate::code::{ObjectFault, SkipReason};
use crate::link::flow::COPIED_BODY;
use crate::rules::credit::Credit;
use crate::rules::verifier::Verifier;
use crate::station::cursor::Cursor;
use crate::station::types::EventReader;
use crate::wire::{
    Checkpoint, EVENT_REST, EventStart, Frame, NUMBER_LIMIT, Outstanding, Position, Progress,
    RunWriter, Skipped, Via, event_head,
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
    /// The number of `skipped` frames for the holes that peers have left.
    pub(in crate::station) holes: u64,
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
    /// Whether batch-signed publications travel in runs.
    pub(super) has_runs: bool,
    bytes: &'a mut Vec<u8>,
    /// The unfinished frame at the end of `bytes`, with its subscription's id and its `via`.
    run_frame: Option<((u64, Via), RunWriter)>,
    /// No frame may be written after this is set.
    pub(in crate::station) shared: Option<Bytes>,
    pub(super) counts: &'a mut OutputCounts,
    /// For a log that verifies a publication when it first sends it.
    pub(super) verifier: &'a mut Verifier,
    /// Why such publications were invalid.
    pub(in crate::station) faults: Vec<ObjectFault>,
    /// The length of `bytes` before this output.
    initial_len: usize,
    /// The length up to which `bytes` should be filled.
    end: usize,
}

impl<'a> Output<'a> {
    /// Allows one frame, and as many more as `bytes` holds without growing.
    #[inline]
    pub(in crate::station) fn new(
        now: Now,
        reader: EventReader,
        bytes: &'a mut Vec<u8>,
        counts: &'a mut OutputCounts,
        verifier: &'a mut Verifier,
    ) -> Self {
        let initial_len = bytes.len();
        let room = bytes.capacity() - initial_len;
        Self {
            now,
            max_object: reader.max_object,
            has_runs: reader.has_runs,
            run_frame: None,
            is_alone: false,
            credit: Credit::UNLIMITED,
            bytes,
            shared: None,
            counts,
            verifier,
            faults: Vec::new(),
            initial_len,
            end: initial_len + room.min(MAX_BYTES),
        }
    }

    /// Whether the next frame must wait for the next call.
    #[inline]
    pub(in crate::station) fn is_full(&self) -> bool {
        let finished = self
            .run_frame
            .as_ref()
            .map_or(self.bytes.len(), |(_, run)| run.start());
        self.shared.is_some() || finished + MAX_COPIED > self.end && finished > self.initial_len
    }

    /// Whether the subscription whose turn it is may write another event.
    #[inline]
    pub(super) fn has_room(&self) -> bool {
        !self.is_full() && self.credit.is_left()
    }

    pub(super) fn fits(&self, bytes: usize) -> bool {
        self.shared.is_none() && self.bytes.len() + bytes <= self.end
    }

    /// Whether the last event has begun or continued a run that can take more.
    pub(in crate::station) fn is_in_run(&self) -> bool {
        self.run_frame.is_some()
    }

    /// Completes the current run. The caller must do that before it uses the bytes.
    #[inline]
    pub(in crate::station) fn end_run(&mut self) {
        if self.run_frame.is_some()
            && let Some((_, run)) = self.run_frame.take()
        {
            run.finish(self.bytes);
        }
    }

    /// The buffer, at the end of a frame.
    #[inline]
    pub(super) fn frames(&mut self) -> &mut Vec<u8> {
        self.end_run();
        self.bytes
    }

    /// Writes an event with a copy of `object`, which must be valid.
    pub(super) fn event(&mut self, cursor: &Cursor, via: Via, offset: u64, object: &[u8]) {
        self.count_events(1, object.len());
        let stream = (cursor.id, via);
        let run = self.run_frame.as_mut().filter(|(of, _)| *of == stream);
        if !run.is_some_and(|(_, run)| run.push(self.bytes, offset, object)) {
            self.end_run();
            let head = (cursor.id, via, offset);
            let begin = || RunWriter::events(self.bytes, head, object, self.max_object);
            self.run_frame = self.has_runs.then(begin).flatten().map(|run| (stream, run));
        }
        match &self.run_frame {
            Some((_, run)) if run.is_full(self.bytes) => self.end_run(),
            Some(_) => {}
            None => {
                event_head(self.bytes, cursor.id, via, offset, object.len());
                self.bytes.extend_from_slice(object);
            }
        }
    }

    /// Writes an event whose part after the id is already encoded. A long one is shared.
    /// `length` is that of its publication.
    #[inline(always)]
    pub(super) fn encoded_event(&mut self, start: &EventStart, rest: &Bytes, length: usize) {
        start.put(self.frames(), rest.len());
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
        Frame::Skipped(skipped).encode_framed(self.frames());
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
        Frame::Skipped(skipped).encode_framed(self.frames());
        self.counts.holes += 1;
    }

    /// Says that the subscriber has everything up to `offset`, and everything older than `behind`.
    #[cold]
    pub(super) fn progress(&mut self, cursor: &Cursor, offset: u64, behind: Duration) {
        let progress = Progress {
            id: cursor.id,
            offset,
            behind_ms: millis_rounded_up(behind),
        };
        Frame::Progress(progress).encode_framed(self.frames());
    }

    #[cold]
    pub(in crate::station) fn caught_up(&mut self, cursor: &Cursor) {
        Frame::CaughtUp(cursor.id).encode_framed(self.frames());
    }

    #[cold]
    pub(super) fn replayed(&mut self, cursor: &Cursor) {
        Frame::Replayed(cursor.id).encode_framed(self.frames());
    }

    #[cold]
    pub(super) fn outstanding(&mut self, cursor: &Cursor, peers: &[[u8; 32]]) {
        let id = cursor.id;
        Frame::Outstanding(Outstanding { id, peers }).encode_framed(self.frames());
    }

    #[cold]
    pub(super) fn log_end(&mut self, cursor: &Cursor) {
        Frame::LogEnd(cursor.id).encode_framed(self.frames());
    }

    pub(super) fn checkpoint(&mut self, cursor: &Cursor, position: Position) {
        let id = cursor.id;
        Frame::Checkpoint(Checkpoint { id, position }).encode_framed(self.frames());
    }
}

fn millis_rounded_up(age: Duration) -> u64 {
    u64::try_from(age.as_micros().div_ceil(1000)).unwrap_or(NUMBER_LIMIT - 1)
}
