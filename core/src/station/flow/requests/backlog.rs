//! The order in which one target gets the requests that a station holds for it.
//!
//! Callers take turns, so that neither a short timeout nor many calls let one shut the others out.
//! A call begins with a request for the target's key. So that it waits only once, a caller whose
//! turn has emptied its queue keeps its place for one more request.
//!
//! Among one caller's requests, the earliest deadline goes first. Under sustained overload, that
//! would spend the target's time on calls that are about to expire. A request that is close to its
//! deadline is therefore *late*, and goes after the caller's others. For the same reason, a caller
//! in a `CROWD` misses one turn if it has only late requests.

use alloc::collections::VecDeque;
use core::ops::RangeInclusive;

use super::Request;
use crate::NodeId;
use crate::base::time::Instant;
use crate::collections::btree::{BTreeMap, BTreeSet};

/// With more waiting callers, one grant of a target's credit does not reach them all.
const CROWD: usize = 32;
/// The most callers that keep a place while they have no request.
const MAX_PLACES: usize = 1024;

/// The deadline of a request, and its number in the order of arrival.
type Rank = (Instant, u64);

#[derive(Clone, Copy, Debug)]
struct Caller {
    /// Its key in `Backlog::turns`.
    turn: u64,
    requests: usize,
    /// Whether it has returned to the place of its last turn.
    has_returned: bool,
    /// Whether it has missed a turn since its last one.
    has_given_way: bool,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    requests: BTreeMap<Rank, Request>,
    timely: BTreeSet<(NodeId, Rank)>,
    late: BTreeSet<(NodeId, Rank)>,
    /// The callers that have requests.
    callers: BTreeMap<NodeId, Caller>,
    /// The same callers, in the order of their next turns.
    turns: BTreeMap<u64, NodeId>,
    /// The callers that keep the place of their last turn, oldest first.
    places: VecDeque<(NodeId, u64)>,
    /// Numbers the requests and the turns.
    count: u64,
}

impl Backlog {
    pub(super) fn push(&mut self, deadline: Instant, request: Request) {
        self.count += 1;
        let (id, rank) = (request.caller, (deadline, self.count));
        let caller = self.callers.entry(id).or_insert_with(|| {
            let kept = self.places.iter().position(|(own, _)| *own == id);
            let kept = kept.and_then(|at| self.places.remove(at));
            let turn = kept.map_or(self.count, |(_, turn)| turn);
            self.turns.insert(turn, id);
            Caller {
                turn,
                requests: 0,
                has_returned: kept.is_some(),
                has_given_way: false,
            }
        });
        caller.requests += 1;
        self.timely.insert((id, rank));
        self.requests.insert(rank, request);
    }

    pub(super) fn pop_expired(&mut self, now: Instant) -> Option<Request> {
        let (rank, _) = self.requests.first_key_value()?;
        self.remove(Some(*rank).filter(|rank| rank.0 <= now)?)
    }

    /// Returns the next request if `fits` accepts its length.
    pub(super) fn pop(
        &mut self,
        now: Instant,
        fits: impl FnOnce(usize) -> bool,
    ) -> Option<Request> {
        let (id, caller, rank) = loop {
            let id = *self.turns.first_key_value()?.1;
            let (caller, timely) = (*self.callers.get(&id)?, self.first_timely(now, id));
            if timely.is_some() || caller.has_given_way || self.callers.len() <= CROWD {
                // Among the late requests, the one with the most time left has the best chance.
                let late = || Some(self.late.range(ranks_of(id)).next_back()?.1);
                break (id, caller, timely.or_else(late)?);
            }
            self.end_turn(id, true);
        };
        if !fits(self.requests.get(&rank)?.object.len()) {
            return None;
        }
        if caller.requests > 1 {
            self.end_turn(id, false);
        } else if !caller.has_returned {
            if self.places.len() == MAX_PLACES {
                self.places.pop_front();
            }
            self.places.push_back((id, caller.turn));
        }
        self.remove(rank)
    }

    /// The caller's timely request with the earliest deadline. Those before it become late.
    fn first_timely(&mut self, now: Instant, id: NodeId) -> Option<Rank> {
        loop {
            let first @ (_, rank) = *self.timely.range(ranks_of(id)).next()?;
            if now < self.requests.get(&rank)?.late_at {
                return Some(rank);
            }
            self.timely.remove(&first);
            self.late.insert(first);
        }
    }

    /// Moves a caller behind all others.
    fn end_turn(&mut self, id: NodeId, has_given_way: bool) {
        if let Some(caller) = self.callers.get_mut(&id) {
            self.count += 1;
            self.turns.remove(&caller.turn);
            self.turns.insert(self.count, id);
            caller.turn = self.count;
            (caller.has_returned, caller.has_given_way) = (false, has_given_way);
        }
    }

    fn remove(&mut self, rank: Rank) -> Option<Request> {
        let request = self.requests.remove(&rank)?;
        let id = request.caller;
        self.timely.remove(&(id, rank));
        self.late.remove(&(id, rank));
        if let Some(caller) = self.callers.get_mut(&id) {
            caller.requests -= 1;
            if caller.requests == 0 {
                self.turns.remove(&caller.turn);
                self.callers.remove(&id);
            }
        }
        Some(request)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn requests(&self) -> impl Iterator<Item = &Request> {
        self.requests.values()
    }
}

fn ranks_of(caller: NodeId) -> RangeInclusive<(NodeId, Rank)> {
    let last = (Instant::from_millis(u64::MAX), u64::MAX);
    (caller, (Instant::ORIGIN, 0))..=(caller, last)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::wire::Via;

    fn at(seconds: u64) -> Instant {
        Instant::from_millis(1000 * seconds)
    }

    /// The request is late from half of its deadline on.
    fn push(backlog: &mut Backlog, caller: u8, deadline: u64) {
        let request = Request {
            object: [caller].into(),
            via: Via::Direct,
            caller: NodeId::new([caller; 32]),
            late_at: at(deadline / 2),
        };
        backlog.push(at(deadline), request);
    }

    /// The callers of the next requests.
    fn take(backlog: &mut Backlog, now: u64, count: usize) -> Vec<u8> {
        let next = || Some(backlog.pop(at(now), |_| true)?.object[0]);
        core::iter::from_fn(next).take(count).collect()
    }

    #[test]
    fn callers_take_turns_although_one_has_only_late_requests() {
        let mut backlog = Backlog::default();
        for (caller, deadline) in [(1, 20), (1, 20), (1, 20), (2, 300), (2, 300), (3, 2)] {
            push(&mut backlog, caller, deadline);
        }
        assert_eq!(take(&mut backlog, 1, 9), [1, 2, 3, 1, 2, 1]);
        assert!(backlog.callers.is_empty() && backlog.turns.is_empty());
    }

    #[test]
    fn a_caller_keeps_its_place_for_only_one_more_request() {
        let mut backlog = Backlog::default();
        (1..=4).for_each(|caller| push(&mut backlog, caller, 20));
        for next in [&[1][..], &[1], &[2, 3, 4, 1]] {
            assert_eq!(take(&mut backlog, 0, next.len()), next);
            push(&mut backlog, 1, 20);
        }
    }

    #[test]
    fn a_late_caller_in_a_crowd_misses_one_turn() {
        let mut backlog = Backlog::default();
        push(&mut backlog, 0, 2);
        for caller in (1..=40).chain(1..=40) {
            push(&mut backlog, caller, 20);
        }
        let order = Vec::from_iter((1..=40).chain(0..=40));
        assert_eq!(take(&mut backlog, 1, 99), order);
    }

    #[test]
    fn a_request_expires_before_its_callers_turn() {
        let mut backlog = Backlog::default();
        push(&mut backlog, 1, 20);
        push(&mut backlog, 2, 2);
        let expired = core::iter::from_fn(|| backlog.pop_expired(at(2)));
        assert_eq!(Vec::from_iter(expired.map(|it| it.object[0])), [2]);
        assert_eq!(take(&mut backlog, 2, 9), [1]);
    }
}
