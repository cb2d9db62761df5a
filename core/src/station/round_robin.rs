//! The queue in which the subscriptions of one connection take turns to send, so that a long replay
//! to one of them cannot starve the others.
//!
//! When the connection can take output, the station lets the first subscription write, and then
//! moves it to the back or removes it. The queue does not check for duplicates, because the flag
//! `Cursor::queued` in each subscription's state keeps it from being added twice.

use alloc::collections::VecDeque;

use super::types::CursorId;

/// A queue of subscriptions with output. The usual case of one subscription needs no allocation.
#[derive(Debug, Default)]
pub(super) struct RoundRobin {
    first: Option<CursorId>,
    /// Empty if `first` is `None`.
    others: VecDeque<CursorId>,
}

impl RoundRobin {
    pub(super) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// Whether at most one subscription is queued.
    pub(super) fn is_alone(&self) -> bool {
        self.others.is_empty()
    }

    pub(super) fn first(&self) -> Option<CursorId> {
        self.first
    }

    pub(super) fn push(&mut self, cursor: CursorId) {
        match self.first {
            None => self.first = Some(cursor),
            Some(_) => self.others.push_back(cursor),
        }
    }

    /// Removes the first subscription.
    pub(super) fn pop(&mut self) {
        self.first = self.others.pop_front();
    }

    /// Moves the first subscription to the back.
    pub(super) fn rotate(&mut self) {
        if let Some(next) = self.others.pop_front()
            && let Some(first) = self.first.replace(next)
        {
            self.others.push_back(first);
        }
    }

    pub(super) fn remove(&mut self, cursor: CursorId) {
        if self.first == Some(cursor) {
            self.pop();
        } else {
            self.others.retain(|other| *other != cursor);
        }
    }

    pub(super) fn clear(&mut self) {
        self.first = None;
        self.others.clear();
    }

    #[cfg(test)]
    fn iter(&self) -> impl Iterator<Item = CursorId> + '_ {
        self.first.into_iter().chain(self.others.iter().copied())
    }

    pub(super) fn memory(&self) -> usize {
        self.others.capacity() * size_of::<CursorId>()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::collections::arena::Handle;

    fn round(of: core::ops::Range<u32>) -> (RoundRobin, Vec<CursorId>) {
        let ids: Vec<CursorId> = of.map(|n| CursorId::from_parts(n, 0)).collect();
        let mut round = RoundRobin::default();
        for id in &ids {
            round.push(*id);
        }
        (round, ids)
    }

    #[test]
    fn each_has_its_turn_before_any_has_another() {
        let (mut round, ids) = round(0..3);
        for _ in 0..2 {
            for id in &ids {
                assert_eq!(round.first(), Some(*id));
                round.rotate();
            }
        }
        let (mut alone, ids) = self::round(0..1);
        alone.rotate();
        assert_eq!(alone.first(), Some(ids[0]));
    }

    #[test]
    fn the_others_stay_in_order_when_one_leaves() {
        for gone in 0..3 {
            let (mut round, mut ids) = round(0..3);
            round.remove(ids.remove(gone));
            assert_eq!(round.iter().collect::<Vec<_>>(), ids);
            round.pop();
            assert_eq!(round.iter().collect::<Vec<_>>(), ids[1..]);
            round.pop();
            assert!(round.is_empty());
        }
        let (mut round, ids) = round(0..2);
        round.clear();
        assert!(round.is_empty());
        round.push(ids[1]);
        assert_eq!(round.iter().collect::<Vec<_>>(), ids[1..]);
    }
}
