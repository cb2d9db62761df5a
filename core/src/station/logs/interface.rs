//! The traits through which a station uses the log of a realm (a namespace of topics), so that it
//! needs no separate code for logs in memory, on its own disk (*kept*) and in a shared store
//! (*external*).
//!
//! All three kinds of log implement `Log`, the reading side. For each subscription, or *cursor*,
//! the station calls `attach` to get the answer to `subscribe`, then `start`, then `write` on each
//! of the cursor's turns on its link, and finally `detach`. Kept and external logs also implement
//! `DurableLog`, the writing side.

use super::output::Output;
use super::room::Room;
use super::usage::Usage;
use crate::RealmId;
use crate::base::time::Now;
use crate::code::PublishRefusal;
use crate::station::cursor::Cursor;
use crate::station::status::TopicInfo;
use crate::station::types::{Arrival, Attached, CursorId, Origin, Queue, RealmIndex, Rejection};
use crate::wire::{Position, Publication};

/// Keeps the place at which each cursor reads the publications of a realm.
pub(in crate::station) trait Log {
    /// Places a new cursor after `resume` if the replay would be complete, or else at the end. A
    /// request for history can start earlier without `resume`. If the resume of a cursor with
    /// credit (a *paced* one) fails, that cursor gets what the log still has instead.
    ///
    /// `None` means that the answer must wait for the driver. It then comes as `Effect::Attached`.
    fn attach(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &Cursor,
        resume: Option<Position>,
        realms: &dyn RealmIndex,
    ) -> Option<Attached>;

    /// Lets an attached cursor read, and returns whether it may have output.
    fn start(&mut self, id: CursorId, cursor: &mut Cursor, attached: &Attached) -> bool;

    /// Writes the next frames of a cursor, as far as its credit allows.
    fn write(
        &mut self,
        id: CursorId,
        cursor: &mut Cursor,
        realms: &dyn RealmIndex,
        out: &mut Output<'_>,
    ) -> Written;

    /// Removes a cursor.
    fn detach(&mut self, id: CursorId);

    /// The number of publications that a cursor has not been sent. `None` before it reads.
    fn lag(&self, id: CursorId) -> Option<u64>;

    /// Fills in how much was published and how far the cursors lag. `topics` is sorted by name.
    fn describe(&self, realm: &RealmId, realms: &dyn RealmIndex, topics: &mut [TopicInfo]);
}

/// A log that the driver stores. It takes every topic, and its readers never slow a publisher down.
pub(in crate::station) trait DurableLog {
    /// Whether the log takes cursors at present.
    fn is_available(&self) -> bool;

    /// Whether a subscription may ask for history.
    fn has_history(&self) -> bool;

    /// Whether a publication must wait until earlier ones are stored.
    fn is_full(&self) -> bool;

    /// Why the log refuses a publication at present, if it does.
    fn refusal(&self, publication: &Publication<'_>) -> Option<Rejection<PublishRefusal>>;

    /// Which of this station's nodes may add a publication of this length. Copies, and what peers
    /// have accepted, need no room.
    fn room_for(&mut self, length: usize) -> Room;

    /// Whether the quota for kept last values admits this publication, if it is such a value.
    fn has_room_for_value(&self, _: &Publication<'_>) -> bool {
        true
    }

    /// What each publisher has appended.
    fn usage(&mut self) -> &mut Usage;

    /// Appends a publication. Once it is stored, effects wake its cursors and answer `origin`.
    fn append(
        &mut self,
        now: Now,
        publication: &Publication<'_>,
        arrival: Arrival,
        origin: Option<Origin>,
    );

    /// Takes over the answer to a copy if the original may not be stored yet. Returns whether it
    /// did.
    fn delay_copy(&mut self, _: Origin) -> bool {
        false
    }
}

/// The result of a cursor's turn on its link.
#[derive(Default)]
pub(in crate::station) struct Written {
    /// Whether the log has further entries ready for the cursor.
    pub(in crate::station) has_more: bool,
    /// Whether the cursor has reached the end of the log.
    pub(in crate::station) is_caught_up: bool,
    /// The queue in which the cursor has advanced, if publishers can wait for it.
    pub(in crate::station) queue: Option<Queue>,
}
