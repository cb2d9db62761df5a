//! Tracks the points of a replay at which the station must send a `progress` frame, so that the
//! subscriber learns how far the replay has come. The readers of logs on disk and in NATS JetStream
//! share this code.
//!
//! A `progress` tells a subscriber up to which offset and time it has everything. A replay needs
//! one after the events that `subscribed` has counted, one at the end of the requested history,
//! where `replayed` follows it, and one after every `PROGRESS_BYTES` of history. The reader sets
//! these milestones, and calls `reach` as it advances. Each end fires once, even if the reader
//! jumps over its offset because of a loss. Milestones that coincide share one `progress`.

use super::output::Output;
use crate::station::cursor::Cursor;

/// A replay sends a `progress` after this many bytes, so that the subscriber's floor rises.
const PROGRESS_BYTES: usize = 512 * 1024;

#[derive(Debug, Default)]
pub(super) struct Milestones {
    /// The offset of the last event that the answer to a resume has counted.
    pub(super) counted: Option<u64>,
    /// The offset after which `replayed` is due.
    pub(super) replay_end: Option<u64>,
    /// The bytes of history that were sent since the last `progress`.
    pub(super) unconfirmed: usize,
}

impl Milestones {
    /// Passes the milestones up to `offset`, and returns the frames that they need.
    #[inline]
    pub(super) fn reach(&mut self, offset: u64) -> Option<Milestone> {
        let is_counted = self.counted.take_if(|end| offset >= *end).is_some();
        let is_replayed = self.replay_end.take_if(|end| offset >= *end).is_some();
        (is_counted || is_replayed || self.unconfirmed >= PROGRESS_BYTES)
            .then_some(Milestone { is_replayed })
    }
}

#[must_use]
pub(super) struct Milestone {
    is_replayed: bool,
}

impl Milestone {
    /// Writes the frames. `progress` writes the reader's own `progress`.
    pub(super) fn write(
        self,
        to: &mut Cursor,
        out: &mut Output<'_>,
        progress: impl FnOnce(&mut Cursor, &mut Output<'_>),
    ) {
        // `progress` may clear the flag. If a `progress` was due, the turn must still end with one.
        let is_due = to.progress_due;
        progress(to, out);
        to.progress_due |= is_due;
        if self.is_replayed {
            out.replayed(to);
        }
    }
}
