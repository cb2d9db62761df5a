//! The reorder buffer (*lane*) of a `Client`, which allocates on demand. It has a ledger for every
//! epoch (run) of its publisher, and adds orders while several epochs have facts that wait.

use alloc::vec::Vec;

use super::{
    Beginning, Knowledge, Lane, LaneConfig, Mode, NOTICES_PER_CALL, OfferResult, Order, OrderSlot,
};
use crate::base::time::Now;

impl<T> Lane<T, Vec<Option<OrderSlot<T>>>> {
    /// Creates a lane that allocates slots once a second fact has to wait.
    pub fn growing(config: LaneConfig) -> Self {
        let order = config.order();
        Self::build([Order::growing(order), Order::growing(order)], config)
    }

    /// Prepares for a fact of a stated `epoch`. The lane adds an order rather than skip the gaps of
    /// another epoch, until it has `max_orders`.
    ///
    /// Returns `false` if the epoch is new, and the caller must poll before it can begin.
    pub(crate) fn follow(
        &mut self,
        now: Now,
        epoch: u64,
        max_orders: usize,
        beginning: Beginning,
    ) -> bool {
        let is_latest = self.config.mode == Mode::LatestOnly;
        if !is_latest && self.index_of(epoch).is_none() && self.orders.len() < max_orders {
            self.advance(now.mono);
            let is_taken = self.vacancy().is_none_or(|at| self.orders[at].held() > 0);
            if is_taken && self.has_notice_room(NOTICES_PER_CALL) {
                self.orders.push(self.orders[0].empty_like());
            }
            self.refresh();
        }
        if self.ledgers.get(epoch).is_some() {
            return true;
        }
        self.advance(now.mono);
        self.knowledge.beginning = Some(beginning);
        if !is_latest {
            self.track(epoch);
        } else if self.latest_has_room(epoch) {
            self.begin(epoch, None);
        }
        self.knowledge = Knowledge::default();
        self.refresh();
        self.ledgers.get(epoch).is_some()
    }

    /// The edge of `epoch`, if the lane knows which number comes next.
    pub(crate) fn edge_of(&self, epoch: u64) -> Option<u64> {
        self.ledgers.get(epoch)?.edge()
    }

    /// Whether facts of `epoch` wait for an earlier number. Without an epoch, any fact counts.
    pub(crate) fn holds(&self, epoch: u64) -> bool {
        match epoch {
            0 => self.due.is_some(),
            _ => (self.index_of(epoch)).is_some_and(|index| self.orders[index].held() > 0),
        }
    }

    /// Whether a fact with this number, if the lane has taken one, still waits behind a gap.
    pub(crate) fn is_behind_gap(&self, epoch: u64, seq: u64) -> bool {
        self.config.mode == Mode::Ordered && !self.covers(epoch, seq) && self.holds(epoch)
    }

    /// Queues a repeat behind all ready items. Returns `false` if the caller must poll first.
    #[must_use]
    pub(crate) fn queue_repeat(&mut self, epoch: u64, seq: u64, item: T) -> bool {
        let result = self.bypass(epoch, seq, item);
        self.refresh_front();
        matches!(result, OfferResult::Taken)
    }

    /// Counts a conflict that the caller found after `poll`. Returns `false` if there is no room.
    #[must_use]
    pub(crate) fn add_conflict(&mut self, now: Now, epoch: u64, seq: u64) -> bool {
        self.advance(now.mono);
        let has_room = self.can_report_conflict(epoch);
        if has_room {
            self.record_conflict(epoch, seq);
        }
        self.refresh();
        has_room
    }

    /// Joins each new sequence at its first fact, without waiting for earlier ones.
    pub(crate) fn join(&mut self) {
        for index in 0..self.orders.len() {
            if self.edge_of(self.orders[index].epoch).is_none() {
                self.with_order(index, Order::flush);
            }
        }
        self.refresh();
    }

    /// Reports every gap without waiting for its timeout.
    pub(crate) fn skip_gaps(&mut self) {
        for index in 0..self.orders.len() {
            self.with_order(index, Order::flush);
        }
        self.refresh();
    }

    /// Whether any epoch waits for an earlier number.
    pub(crate) fn is_waiting(&self) -> bool {
        self.due.is_some() && self.orders.iter().any(|order| order.held() > 0)
    }

    /// The number of facts that wait for `poll`.
    pub(crate) fn ready(&self) -> usize {
        self.orders.iter().map(Order::ready).sum()
    }

    /// Lets at least this many facts per epoch wait for `poll`. Each may begin an epoch, so the
    /// notices get as much room.
    pub(crate) fn raise_capacity(&mut self, facts: usize) {
        self.notices
            .allow_overflow(2 * facts.max(self.config.order_max_buffer));
        for index in 0..self.orders.len() {
            self.orders[index].raise_capacity(facts);
        }
    }

    /// Resets a lane that has nothing pending, so that it can serve another publisher.
    pub(crate) fn renew(&mut self, config: LaneConfig) {
        debug_assert!(self.front.is_none() && self.due.is_none());
        let mut lane = Self::growing(config);
        for index in 0..lane.orders.len() {
            lane.orders[index].reuse_storage(&mut self.orders[index]);
        }
        *self = lane;
    }
}
