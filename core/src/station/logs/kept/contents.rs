//! Lets a driver or a tool read selected details from the bytes that a station has stored in a kept
//! (persistent) log.
//!
//! A kept log's entries and state are opaque to its store, and their layout is private to
//! `format.rs`. These methods of the public types in `store` decode the few things that a store or
//! a tool needs, such as the last retention and the order of two publications. Two methods also
//! build the writes which record that the log is a copy, or that the station runs without storing
//! this realm, so that later readers learn of the gap.

use alloc::vec::Vec;

use super::format::{Content, Kind, Notes, State};
use crate::WallMs;
use crate::crypto::Profile;
use crate::store::{Commit, Contents, DatedRank, Entry, Retention};
use crate::wire::Publication;

impl Contents {
    /// The retention with which the log was last kept. `None` if the log does not say, as after
    /// release 0.1.2.
    pub fn retention(&self) -> Option<Retention> {
        State::parse(&self.state)?.notes.retention
    }

    /// [`Retention::default`], with each limit raised to that of [`retention`](Self::retention).
    /// The log keeps the policy that it [states](Self::states_policy). Otherwise, it goes on
    /// evicting only if it is full already, because refusing would then stop its realm at once.
    pub fn default_retention(&self) -> Retention {
        let (default, last) = (Retention::default(), self.retention().unwrap_or_default());
        Retention {
            age: default.age.max(last.age),
            bytes: default.bytes.max(last.bytes),
            refuses_when_full: match self.states_policy() {
                true => last.refuses_when_full,
                false => !last.is_full_at(self.extent.bytes),
            },
        }
    }

    /// Whether the log says what it is to do when it is full. One that evicted under release 0.1.9
    /// or earlier does not, because that was the default.
    pub fn states_policy(&self) -> bool {
        let notes = State::parse(&self.state).unwrap_or_default().notes;
        notes.retention.is_some() && !notes.lacks_policy
    }

    /// Returns the wall time that a stored time means. They differ after a clock was far ahead.
    #[doc(hidden)]
    pub fn wall_time(&self, stored: WallMs) -> WallMs {
        State::parse(&self.state).map_or(stored, |state| state.notes.times.wall_of(stored))
    }

    /// Returns the commit which records that the station is about to run without keeping this
    /// realm. When it keeps the realm again, readers get a gap. The commit removes nothing.
    ///
    /// `None` if the state is not one that this release has written or can read.
    pub fn mark_unkept(&self) -> Option<Commit> {
        self.change_notes(|notes| notes.was_unkept = true)
    }

    /// Returns the commit which records that this log is a copy, and so may lack later entries.
    /// Apply it to a backup, never to the original. When a station starts on the copy, readers get
    /// a gap with the reason [`Restored`](crate::code::GapReason::Restored). The commit removes
    /// nothing.
    ///
    /// `None` if the state is not one that this release has written or can read.
    pub fn mark_copy(&self) -> Option<Commit> {
        self.change_notes(|notes| {
            let newest = (notes.times).earliest_from(self.extent.last, self.extent.last_at);
            notes.copied.get_or_insert(newest);
        })
    }

    fn change_notes(&self, change: impl FnOnce(&mut Notes)) -> Option<Commit> {
        let mut state = State::parse(&self.state)?;
        change(&mut state.notes);
        Some(Commit {
            entries: Vec::new(),
            state: Some(state.encode()),
            remove_before: WallMs::new(0),
            max_bytes: u64::MAX,
            usage: None,
        })
    }
}

impl Entry {
    /// Whether one publisher has published `earlier` before this entry: with a lower number in the
    /// same epoch, or with an earlier date in another. See [`Rank`](crate::store::Rank).
    pub fn follows(&self, earlier: &Self) -> bool {
        let both = || Some((self.dated_rank()?, earlier.dated_rank()?));
        both().is_some_and(|(own, earlier)| own.follows(&earlier))
    }

    /// Whether the station has copied this entry while it caught up with a peer. Only such an entry
    /// can [yield](Self::yields_to).
    pub fn is_backlog(&self) -> bool {
        let kind = Content::parse(&self.bytes).map(|content| content.kind);
        matches!(kind, Some(Kind::Publication(stored)) if stored.is_backlog)
    }

    /// Whether this new entry must leave `value` the last value of their topic, because it is
    /// backlog, and `value` has a later date and another publisher or epoch. See
    /// [`Rank`](crate::store::Rank).
    pub fn yields_to(&self, value: &Self) -> bool {
        let both = || self.publication().zip(value.publication());
        self.is_backlog()
            && both().is_some_and(|(own, value)| {
                let is_other = (own.publisher, own.epoch) != (value.publisher, value.epoch);
                is_other && own.published_at < value.published_at
            })
    }

    /// Returns the signed object, unless the entry is a marker or is invalid.
    #[doc(hidden)]
    pub fn signed_object(&self) -> Option<&[u8]> {
        match Content::parse(&self.bytes)?.kind {
            Kind::Publication(stored) => Some(stored.object),
            Kind::Hole(..) => None,
        }
    }

    fn dated_rank(&self) -> Option<DatedRank> {
        DatedRank::of(&self.publication()?)
    }

    pub(crate) fn publication(&self) -> Option<Publication<'_>> {
        let object = self.signed_object()?;
        let parse = |profile: &Profile| Publication::parse(object, *profile).ok();
        Profile::ALL.iter().find_map(parse)
    }
}
