//! The copy of a view's contents that a journal holds.

use alloc::vec::Vec;

use super::items::Fact;
use crate::latest::{Status, View, ViewId};
use crate::{Notice, WallMs};

/// A copy takes time for each value, so a larger view is copied only while no facts arrive.
const SMALL_VIEW: usize = 256;

/// What a view has at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewState {
    /// The view.
    pub id: ViewId,
    /// The wall time by which it lets values expire.
    pub clock: WallMs,
    /// Whether it claims to be up to date.
    pub is_live: bool,
    /// Whether it has told its application that changes wait.
    pub has_changes: bool,
    /// In the order of their topics.
    pub values: Vec<Fact>,
    /// The losses that the application has not taken.
    pub losses: Vec<Notice>,
}

impl ViewState {
    pub(crate) fn of(view: &View, clock: WallMs) -> Self {
        let (values, losses) = view.peek();
        Self {
            id: view.id,
            clock,
            is_live: view.status() == Status::Live,
            has_changes: view.is_announced,
            values: values.map(Fact::of).collect(),
            losses: losses.cloned().collect(),
        }
    }

    /// Returns `None` for a large view that `is_busy` with arriving facts.
    pub(crate) fn sample(view: &View, clock: WallMs, is_busy: bool) -> Option<Self> {
        let is_large = view.peek().0.nth(SMALL_VIEW).is_some();
        (!is_busy || !is_large).then(|| Self::of(view, clock))
    }
}
