//! A set of timers, ordered by their deadlines.
//!
//! A state machine gives its driver only one timeout. A part that times many objects keeps their
//! deadlines here, to find the earliest one and those that are due.

use crate::base::time::{Instant, soonest};
use crate::collections::btree::BTreeSet;

/// Deadlines, ordered by time and then by key.
#[derive(Debug)]
pub(crate) struct Deadlines<K>(BTreeSet<(Instant, K)>);

impl<K> Default for Deadlines<K> {
    fn default() -> Self {
        Self(BTreeSet::new())
    }
}

impl<K: Ord> Deadlines<K> {
    pub(crate) fn insert(&mut self, at: Instant, key: K) {
        self.0.insert((at, key));
    }

    /// Removes the deadline that was set for `key`, if there is one.
    pub(crate) fn cancel(&mut self, at: Option<Instant>, key: K) {
        if let Some(at) = at {
            self.0.remove(&(at, key));
        }
    }

    /// Replaces the deadline of `key`. The owner keeps the registered deadline in `current`.
    pub(crate) fn set(&mut self, key: K, current: &mut Option<Instant>, at: Option<Instant>)
    where
        K: Copy,
    {
        if *current != at {
            self.cancel(core::mem::replace(current, at), key);
            self.0.extend(at.map(|at| (at, key)));
        }
    }

    /// Like `set`, but only ever makes the deadline earlier.
    pub(crate) fn advance(&mut self, key: K, current: &mut Option<Instant>, at: Option<Instant>)
    where
        K: Copy,
    {
        self.set(key, current, soonest(*current, at));
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.0.first().map(|(at, _)| *at)
    }

    /// Removes the earliest deadline if it is due, and returns its key.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<K> {
        self.next().filter(|at| *at <= now)?;
        self.0.pop_first().map(|(_, key)| key)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}
