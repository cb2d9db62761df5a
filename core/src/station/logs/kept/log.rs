//! Implements [`DurableLog`] and [`Log`] for a kept (persistent) log, so that the station can
//! append publications to it and serve subscriptions from it as with any other log.
//!
//! The station's coordinator calls these methods. `append` only queues a publication for the next
//! commit (write to the disk), which answers its publisher. Publishers wait while too much is
//! queued, and are refused while the store cannot write or has no room. `attach` passes a
//! subscription, or *cursor*, to `Readers`, and returns `None` if its answer must wait for the
//! store.

use core::mem::discriminant;

use super::KeptLog;
use super::format::LOST;
use super::start::Start;
use crate::base::time::Now;
use crate::code::PublishRefusal;
use crate::station::cursor::Cursor;
use crate::station::logs::interface::{DurableLog, Log, Written};
use crate::station::logs::output::Output;
use crate::station::logs::room::Room;
use crate::station::logs::usage::Usage;
use crate::station::status::TopicInfo;
use crate::station::types::{Arrival, Attached, CursorId, Origin, RealmIndex, Rejection};
use crate::wire::{Position, Publication};
use crate::{RealmId, WallMs};

impl DurableLog for KeptLog {
    /// A store that cannot write still serves its readers.
    fn is_available(&self) -> bool {
        true
    }

    fn refusal(&self, publication: &Publication<'_>) -> Option<Rejection<PublishRefusal>> {
        let limit = self.status.retention.max_publication();
        // An anycast is never stored, so the store's limits do not apply to it.
        if publication.one {
            None
        } else if publication.bytes.len() > limit {
            Some(Rejection::at_limit(PublishRefusal::TooLarge, limit))
        } else {
            (!self.is_writable()).then(|| PublishRefusal::NotStored.into())
        }
    }

    fn has_history(&self) -> bool {
        true
    }

    fn is_full(&self) -> bool {
        // Only the store knows how much room the waiting entries will take. If they might reach
        // the reserve or its end, further publications wait for the result of their commit.
        let room = |waiting| discriminant(&self.pruning.room(&self.extent, waiting));
        self.appends.open_bytes() > self.max_commit || room(self.appends.memory()) != room(0)
    }

    fn room_for(&mut self, _: usize) -> Room {
        self.pruning.room(&self.extent, self.appends.memory())
    }

    fn has_room_for_value(&self, publication: &Publication<'_>) -> bool {
        self.values.admits(publication)
    }

    fn usage(&mut self) -> &mut Usage {
        &mut self.usage
    }

    fn append(
        &mut self,
        now: Now,
        publication: &Publication<'_>,
        arrival: Arrival,
        origin: Option<Origin>,
    ) {
        let admitted_at = match arrival {
            Arrival::Direct => now.wall,
            _ => publication.published_at,
        };
        let (publisher, bytes) = (publication.publisher, publication.bytes.len());
        self.usage.add(now.wall, publisher, bytes, admitted_at);
        let horizon = self.horizon(now.wall);
        self.advance_clock(now);
        self.update_doubt(now.wall);
        let stamp = self.timeline.stamp(now.wall);
        self.appends
            .push(stamp, horizon, (publication, arrival), origin);
        self.values.reserve(self.appends.last(), publication);
        let entry = (self.appends.last(), self.appends.last_at());
        self.timeline
            .record(now.wall, entry, self.status.extent.removed);
    }

    fn delay_copy(&mut self, origin: Origin) -> bool {
        self.appends.push_copy(origin)
    }
}

impl Log for KeptLog {
    fn attach(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &Cursor,
        resume: Option<Position>,
        _: &dyn RealmIndex,
    ) -> Option<Attached> {
        let last = self.extent.last;
        let start = Start::new(cursor, resume, self.sources.round_for(cursor));
        // A log that was restored from a marked backup has its hole already.
        let may_reveal = cursor.support.is_peer && !self.is_restored;
        if may_reveal && resume.is_some_and(|at| self.run_ids.has_lost(at, last)) {
            // The peer has read entries that this log no longer has, and its position is the only
            // proof of that. The answer replaces that position, so it waits until a hole is stored.
            self.sources.holes.add(LOST, Some(WallMs::new(0)));
            self.readers.hold(id, start);
            return None;
        }
        // After a restore, or a run that did not keep this realm, the first commit stores a hole.
        // A cursor that caught up before then would take the history for complete.
        let must_wait = self.notes.was_unkept || self.is_restored && self.notes.copied.is_some();
        let (readers, log) = self.readers();
        readers.insert(now.wall, id, start, log, must_wait)
    }

    fn start(&mut self, id: CursorId, cursor: &mut Cursor, _: &Attached) -> bool {
        if let Some(reader) = self.readers.get_mut(id) {
            reader.join(self.appends.last());
        }
        // A node assumes that it is up to date at its acceptance. A `progress` gives it the
        // horizon.
        cursor.progress_due |= self.sources.horizon().is_some();
        true
    }

    fn write(
        &mut self,
        id: CursorId,
        cursor: &mut Cursor,
        _: &dyn RealmIndex,
        out: &mut Output<'_>,
    ) -> Written {
        let (readers, log) = self.readers();
        readers.write(id, cursor, log, out)
    }

    fn detach(&mut self, id: CursorId) {
        self.readers.remove(id);
    }

    fn lag(&self, id: CursorId) -> Option<u64> {
        self.readers.lag(id)
    }

    fn describe(&self, _: &RealmId, _: &dyn RealmIndex, topics: &mut [TopicInfo]) {
        self.readers.describe(topics);
    }
}
