//! The *feed*: a ring buffer of the publications that this station forwards to one peer, which is
//! another station of the mesh. It retains them until the peer confirms them.
//!
//! The feed outlives its link, so that the peer can resume after a short outage. The publication at
//! ring position `n` has the offset `n + 1`, and a *run id* names this series of offsets. If the
//! peer's position is not in the series, the feed starts empty under a new run id. The peer
//! confirms an offset with `feed_sync`. The answer is a `progress`, which follows everything that
//! was queued before.
//!
//! The operator gets a warning when the unsent backlog reaches `WARN_PERCENT` of the ring. A full
//! ring evicts its oldest publications, and one that is too long for the peer is omitted. In both
//! cases, the peer sees the offsets jump and reports a gap to its subscribers.

use alloc::vec::Vec;

use bytes::Bytes;

use super::FEED_ID;
use crate::api::limits::StationLimits;
use crate::ring::HeapRing;
use crate::station::types::EventReader;
use crate::wire::{
    Frame, Position, Progress, ResumeOutcome, RunWriter, Subscribed, Via, event_head,
};
use crate::{LinkError, RunId};

/// The backlog at which the station warns, as a share of the ring. It leaves time to act. The
/// warning ends below half of this.
const WARN_PERCENT: u8 = 40;

#[derive(Debug)]
struct Entry {
    /// Shared with the feeds of other peers.
    object: Bytes,
    /// The value of `total_bytes` before this entry.
    bytes_before: u64,
}

/// The result of writing one frame of a feed.
#[derive(Debug, Default)]
pub(in crate::station) struct FeedWritten {
    /// The number of publications in the frame.
    pub(in crate::station) events: u64,
    /// The bytes that complete the frame, if only its head was written.
    pub(in crate::station) body: Option<Bytes>,
    pub(in crate::station) has_more: bool,
}

/// The state of the link that reads the feed.
#[derive(Debug)]
struct Sending {
    /// Whether the link has ever caught up. A replay slows no publisher down.
    live: bool,
    /// The offset after which a `feed_sync` is answered.
    sync_after: Option<u64>,
}

#[derive(Debug)]
pub(in crate::station) struct Feed {
    run_id: Option<RunId>,
    ring: HeapRing<Entry>,
    total_bytes: u64,
    /// The last offset that was sent or omitted.
    sent: u64,
    sending: Option<Sending>,
    congested_above: u64,
    /// The highest [`Self::fill`] since the warning began. Read it through [`Self::warning`].
    warning: Option<(u8, &'static str)>,
}

impl Feed {
    pub(super) fn new(limits: &StationLimits) -> Self {
        Self {
            run_id: None,
            ring: HeapRing::with_capacity(limits.peer_ring_items, limits.peer_ring_bytes),
            total_bytes: 0,
            sent: 0,
            sending: None,
            congested_above: limits.peer_ring_items.min(limits.ring_items) as u64 / 2,
            warning: None,
        }
    }

    /// Frees the publications and forgets the run id, so that no earlier position can resume.
    pub(super) fn discard(&mut self) {
        self.ring = HeapRing::with_capacity(self.ring.capacity(), self.ring.max_bytes());
        (self.run_id, self.sent) = (None, 0);
    }

    /// Starts sending after `resume`. If that is not a position of this feed, the feed starts empty
    /// under `new_run_id`.
    pub(super) fn open(&mut self, resume: Option<Position>, new_run_id: RunId) -> Subscribed {
        // Resending raises the backlog, which must not revive an ended warning.
        self.warning = self.warning();
        let known = resume.filter(|at| Some(at.run) == self.run_id && at.offset <= self.ring.end());
        match known {
            Some(position) => self.sent = position.offset,
            None => self.discard(),
        }
        let count = self.backlog();
        self.sending = Some(Sending {
            live: count == 0,
            sync_after: None,
        });
        Subscribed {
            id: FEED_ID,
            resume: known.map_or(ResumeOutcome::None, |_| ResumeOutcome::Resumed { count }),
            position: Position {
                run: *self.run_id.get_or_insert(new_run_id),
                offset: self.ring.end(),
            },
        }
    }

    pub(super) fn close(&mut self) {
        self.sending = None;
    }

    pub(super) fn is_open(&self) -> bool {
        self.sending.is_some()
    }

    /// Appends a publication. If that starts a warning about the backlog, returns the limit's name.
    pub(super) fn push(&mut self, object: Bytes) -> Option<&'static str> {
        let earlier = self.warning();
        let (length, bytes_before) = (object.len(), self.total_bytes);
        self.total_bytes += length as u64;
        self.ring.push(
            Entry {
                object,
                bytes_before,
            },
            length,
        );
        let reached = Some(self.fill()).filter(|(percent, _)| *percent >= WARN_PERCENT);
        self.warning = earlier.max(reached);
        reached
            .filter(|_| earlier.is_none())
            .map(|(_, limit)| limit)
    }

    /// The warning about the backlog, until the backlog has halved.
    pub(super) fn warning(&self) -> Option<(u8, &'static str)> {
        self.warning.filter(|_| self.fill().0 >= WARN_PERCENT / 2)
    }

    /// The backlog as a percentage of the limit that it is closest to, and that limit's name.
    fn fill(&self) -> (u8, &'static str) {
        let percent = |used: u64, limit: usize| {
            (used.saturating_mul(100) / limit.max(1) as u64).min(100) as u8
        };
        let items = percent(self.backlog(), self.ring.capacity());
        let bytes = percent(self.backlog_bytes(), self.ring.max_bytes());
        (items, "peer_ring_items").max((bytes, "peer_ring_bytes"))
    }

    /// Frees the publications up to `offset`, and queues the answer behind the others.
    pub(super) fn handle_sync(&mut self, offset: u64) -> Result<(), LinkError> {
        let sending = self
            .sending
            .as_mut()
            .filter(|link| link.sync_after.is_none());
        sending.ok_or(LinkError::UnexpectedFrame)?.sync_after = Some(self.ring.end());
        while self.ring.start() < offset.min(self.sent) {
            self.ring.give_up_oldest();
        }
        Ok(())
    }

    /// Writes the next frame: an event, a run frame of events, or the answer to a `feed_sync`.
    pub(super) fn write(&mut self, reader: EventReader, out: &mut Vec<u8>) -> FeedWritten {
        self.sent = self.sent.max(self.ring.start());
        while let Some(object) = self.next().cloned() {
            self.advance();
            if object.len() > reader.max_object {
                continue;
            }
            let (first, head) = (self.sent, (FEED_ID, Via::Mesh, self.sent));
            let begin = || RunWriter::events(out, head, &object, reader.max_object);
            let Some(mut run_frame) = reader.has_runs.then(begin).flatten() else {
                event_head(out, FEED_ID, Via::Mesh, self.sent, object.len());
                return self.written(1, Some(object));
            };
            while self
                .next()
                .is_some_and(|next| run_frame.push(out, self.sent + 1, next))
            {
                self.advance();
            }
            run_frame.finish(out);
            return self.written(self.sent + 1 - first, None);
        }
        let sync_after = self
            .sending
            .as_mut()
            .and_then(|link| link.sync_after.take());
        if sync_after.is_some() {
            let progress = Progress {
                id: FEED_ID,
                offset: self.sent,
                behind_ms: 0,
            };
            Frame::Progress(progress).encode_framed(out);
        }
        self.written(0, None)
    }

    fn written(&self, events: u64, body: Option<Bytes>) -> FeedWritten {
        FeedWritten {
            events,
            body,
            has_more: self.has_output(),
        }
    }

    /// The next publication to send, unless the answer to a `feed_sync` comes first.
    fn next(&self) -> Option<&Bytes> {
        let sync_after = self.sending.as_ref()?.sync_after;
        let entry = self.ring.get(self.sent)?;
        sync_after
            .is_none_or(|after| after > self.sent)
            .then_some(&entry.object)
    }

    fn advance(&mut self) {
        self.sent += 1;
        if let Some(sending) = &mut self.sending {
            sending.live |= self.sent == self.ring.end();
        }
    }

    pub(super) fn has_output(&self) -> bool {
        let sending = self.sending.as_ref();
        sending.is_some_and(|link| link.sync_after.is_some() || self.backlog() > 0)
    }

    pub(in crate::station) fn sent(&self) -> u64 {
        self.sent
    }

    /// The number of retained publications that have not been sent.
    pub(super) fn backlog(&self) -> u64 {
        self.ring.end() - self.sent.max(self.ring.start())
    }

    pub(super) fn backlog_bytes(&self) -> u64 {
        let first = self.ring.get(self.sent.max(self.ring.start()));
        first.map_or(0, |entry| self.total_bytes - entry.bytes_before)
    }

    pub(super) fn is_live(&self) -> bool {
        self.sending.as_ref().is_some_and(|link| link.live)
    }

    pub(in crate::station) fn is_congested(&self) -> bool {
        self.backlog() > self.congested_above
    }

    /// Whether pushing `length` bytes would evict an unsent publication.
    pub(in crate::station) fn would_overrun(&self, length: usize) -> bool {
        self.backlog() == self.ring.capacity() as u64
            || self.backlog_bytes() as usize + length > self.ring.max_bytes()
    }

    pub(super) fn bytes(&self) -> usize {
        self.ring.bytes()
    }

    pub(super) fn memory(&self) -> usize {
        self.ring.bytes() + self.ring.memory()
    }
}
