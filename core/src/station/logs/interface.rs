//! The operations that a station needs from the log of a realm.

use alloc::vec::Vec;

use super::output::Output;
use crate::RealmId;
use crate::code::PublishRefusal;
use crate::station::cursor::Cursor;
use crate::station::status::TopicInfo;
use crate::station::types::{
    Attached, CursorId, Origin, RealmIndex, Recording, Rejection, TopicId,
};
use crate::time::Now;
use crate::wire::{Position, Publication, Via};

/// Stores admitted publications, and keeps the place at which each cursor reads them.
pub(in crate::station) trait Log {
    /// Whether the log takes publications and cursors at present.
    fn is_available(&self) -> bool;

    /// Why the log refuses a publication at present, if it does.
    fn refusal(&self, _: &Publication<'_>) -> Option<Rejection<PublishRefusal>> {
        (!self.is_available()).then(|| PublishRefusal::Draining.into())
    }

    /// Whether a subscription may ask for history.
    fn has_history(&self) -> bool {
        false
    }

    /// Whether a publication must wait until earlier ones are stored.
    fn is_full(&self) -> bool;

    /// Whether other stations append to the same log.
    ///
    /// Only the log can then recognise copies. It holds each publication in the form that the first
    /// station has received, and a publisher can resend at any of the stations.
    fn is_shared(&self) -> bool;

    /// Finds the place for a publication. `None` if the log does not keep its topic.
    fn locate(&self, entry: &NewEntry<'_>, realms: &dyn RealmIndex) -> Option<Slot>;

    /// Appends a publication, and calls `wake` with each cursor that gains output.
    ///
    /// Returns the ring whose readers can slow the publisher down, if there is one.
    fn append(
        &mut self,
        now: Now,
        entry: &NewEntry<'_>,
        slot: &Slot,
        realms: &mut dyn RealmIndex,
        wake: &mut dyn FnMut(CursorId),
    ) -> Option<TopicId>;

    /// Takes over the answer to a copy if the original may not be stored yet. Returns whether it
    /// did.
    fn delay_copy(&mut self, _: Origin) -> bool {
        false
    }

    /// Places a new cursor after `resume` if the replay would be complete, or else at the end.
    /// A paced cursor then starts before what the log still has instead.
    ///
    /// `None` means that the log must be read first, and reports the result later.
    fn attach(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &Cursor,
        recording: &Recording,
        resume: Option<Position>,
    ) -> Option<Attached>;

    /// Keeps a new cursor from slowing publishers down while its answer waits for the peers.
    ///
    /// The cursor cannot read yet. It would otherwise pause the links that it waits for.
    fn hold(&mut self, id: CursorId);

    /// Lets an attached cursor read, and returns whether it has output.
    ///
    /// If a held cursor would begin with a loss, it moves to the end of the log with `attached`.
    fn start(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &mut Cursor,
        attached: &mut Attached,
        realms: &dyn RealmIndex,
    ) -> bool;

    /// Writes the next frames of a cursor, as far as its credit allows.
    fn write(
        &mut self,
        id: CursorId,
        cursor: &mut Cursor,
        realms: &dyn RealmIndex,
        out: &mut Output<'_>,
    ) -> Written;

    /// Removes a cursor. Returns the rings in which it may have slowed publishers down.
    fn detach(&mut self, id: CursorId) -> Vec<TopicId>;

    /// Fills in how much was published and how far the cursors lag. `topics` is sorted by name.
    fn describe(&self, realm: &RealmId, realms: &dyn RealmIndex, topics: &mut [TopicInfo]);
}

/// A verified publication.
pub(in crate::station) struct NewEntry<'a> {
    pub(in crate::station) publication: &'a Publication<'a>,
    pub(in crate::station) via: Via,
    /// The ring of its topic, if one is open.
    pub(in crate::station) topic: Option<TopicId>,
    /// The `publish` to answer.
    pub(in crate::station) origin: Option<Origin>,
}

/// The place for a publication in a log.
#[derive(Default)]
pub(in crate::station) struct Slot {
    /// The number of cursors that get the publication. `None` if the log reports it later, when the
    /// publication is stored.
    pub(in crate::station) readers: Option<u64>,
    /// The readers of a new ring, for which the station must first make room.
    pub(in crate::station) new_ring: Option<Vec<CursorId>>,
}

/// The result of a cursor's turn on its link.
#[derive(Default)]
pub(in crate::station) struct Written {
    /// Whether the log has further entries ready for the cursor.
    pub(in crate::station) has_more: bool,
    /// Whether the cursor has reached the end of the log.
    pub(in crate::station) is_caught_up: bool,
    /// The ring in which the cursor has advanced.
    pub(in crate::station) ring: Option<TopicId>,
}
