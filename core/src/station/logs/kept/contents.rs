//! What a driver can learn from the bytes that a station has stored.

use alloc::vec::Vec;

use super::format::State;
use crate::WallMs;
use crate::store::{Commit, Contents, Retention};

impl Contents {
    /// The retention with which the log was last kept. `None` if the log does not say, as after
    /// release 0.1.2.
    pub fn retention(&self) -> Option<Retention> {
        State::parse(&self.state)?.notes.retention
    }

    /// [`Retention::default`], with each limit raised to that of [`retention`](Self::retention).
    pub fn default_retention(&self) -> Retention {
        let (default, last) = (Retention::default(), self.retention().unwrap_or_default());
        Retention {
            age: default.age.max(last.age),
            bytes: default.bytes.max(last.bytes),
        }
    }

    /// Returns the commit which records that the station is about to run without keeping this
    /// realm. When it keeps the realm again, readers get a gap. The commit removes nothing.
    ///
    /// `None` if the state is not one that this release has written or can read.
    pub fn mark_unkept(&self) -> Option<Commit> {
        let mut state = State::parse(&self.state)?;
        state.notes.was_unkept = true;
        Some(Commit {
            entries: Vec::new(),
            state: Some(state.encode()),
            remove_before: WallMs::new(0),
            max_bytes: u64::MAX,
        })
    }
}
