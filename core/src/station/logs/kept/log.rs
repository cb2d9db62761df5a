//! A kept log as a [`Log`]: how publications and cursors enter it.

use alloc::vec::Vec;

use super::KeptLog;
use super::start::Start;
use crate::RealmId;
use crate::code::PublishRefusal;
use crate::station::cursor::Cursor;
use crate::station::logs::interface::{Log, NewEntry, Slot, Written};
use crate::station::logs::output::Output;
use crate::station::status::TopicInfo;
use crate::station::types::{
    Attached, CursorId, Origin, RealmIndex, Recording, Rejection, TopicId,
};
use crate::time::Now;
use crate::wire::{Position, Publication};

impl KeptLog {
    /// Like [`Log::attach`]. A kept log needs no recording, so a peer's cursor can use this too.
    pub(in crate::station) fn place(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &Cursor,
        resume: Option<Position>,
    ) -> Option<Attached> {
        let (readers, log) = self.readers();
        readers.insert(now.wall, id, Start::new(cursor, resume), log)
    }
}

impl Log for KeptLog {
    /// A store that cannot write still serves its readers.
    fn is_available(&self) -> bool {
        true
    }

    fn refusal(&self, publication: &Publication<'_>) -> Option<Rejection<PublishRefusal>> {
        (!self.is_writable() && !publication.one).then(|| PublishRefusal::NotStored.into())
    }

    fn has_history(&self) -> bool {
        true
    }

    fn is_full(&self) -> bool {
        self.appends.open_bytes() > self.max_commit
    }

    fn is_shared(&self) -> bool {
        false
    }

    fn locate(&self, _: &NewEntry<'_>, _: &dyn RealmIndex) -> Option<Slot> {
        Some(Slot::default())
    }

    /// The cursors wake, and the publisher gets its answer, after the commit.
    fn append(
        &mut self,
        now: Now,
        entry: &NewEntry<'_>,
        _: &Slot,
        _: &mut dyn RealmIndex,
        _: &mut dyn FnMut(CursorId),
    ) -> Option<TopicId> {
        self.appends.push(now.wall, self.horizon(now.wall), entry);
        None
    }

    fn delay_copy(&mut self, origin: Origin) -> bool {
        self.appends.push_copy(origin)
    }

    fn attach(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &Cursor,
        _: &Recording,
        resume: Option<Position>,
    ) -> Option<Attached> {
        self.place(now, id, cursor, resume)
    }

    /// No cursor of this log slows a publisher down.
    fn hold(&mut self, _: CursorId) {}

    fn start(
        &mut self,
        _: Now,
        id: CursorId,
        cursor: &mut Cursor,
        _: &mut Attached,
        _: &dyn RealmIndex,
    ) -> bool {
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

    fn detach(&mut self, id: CursorId) -> Vec<TopicId> {
        self.readers.remove(id);
        Vec::new()
    }

    fn describe(&self, _: &RealmId, _: &dyn RealmIndex, topics: &mut [TopicInfo]) {
        self.readers.describe(topics);
    }
}
