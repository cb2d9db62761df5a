//! An order together with the ledger that a lane would lend it.

use super::*;

pub(super) const CONFIG: OrderConfig = OrderConfig {
    timeout: Duration::from_millis(250),
    max_held: 1024,
    as_arrives: false,
    sparse: false,
};

pub(super) struct Sequence<S: Slots<u32>> {
    pub(super) order: Order<u32, S>,
    pub(super) ledger: Ledger<S::Spans>,
}

impl Sequence<Vec<Option<OrderSlot<u32>>>> {
    pub(super) fn growing(config: OrderConfig) -> Self {
        let (order, ledger) = (Order::growing(config), Ledger::new(0));
        Self { order, ledger }
    }
}

impl<const N: usize> Sequence<[Option<OrderSlot<u32>>; N]> {
    pub(super) fn fixed(slots: [Option<OrderSlot<u32>>; N], config: OrderConfig) -> Self {
        let order = Order::new([slots, [const { None }; N]], config);
        let ledger = Ledger::new(0);
        Self { order, ledger }
    }
}

impl<S: Slots<u32>> Sequence<S> {
    pub(super) fn begin(&mut self, epoch: u64, at_one: bool) -> bool {
        if !self.order.can_switch() {
            return false;
        }
        self.order.flush(&mut self.ledger);
        (self.order.epoch, self.ledger) = (epoch, Ledger::new(epoch));
        if at_one {
            self.ledger.join_at(1);
        }
        true
    }

    /// Returns every repeat as a `Duplicate`.
    pub(super) fn offer(&mut self, now: Instant, seq: u64, item: u32) -> OfferResult<u32> {
        self.handle_timeout(now);
        match self.ledger.has_had(seq) || self.order.holds(seq) {
            true => OfferResult::Duplicate(item),
            false => self.order.offer(&mut self.ledger, now, seq, item),
        }
    }

    pub(super) fn close(&mut self, now: Instant, seq: u64) -> bool {
        self.order.close(&mut self.ledger, now, seq, false)
    }

    pub(super) fn give_up(&mut self, now: Instant, seq: u64) -> bool {
        self.order.give_up(&mut self.ledger, now, seq)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.order.handle_timeout(&mut self.ledger, now);
    }

    pub(super) fn edge(&self) -> Option<u64> {
        self.ledger.edge()
    }
}

impl<S: Slots<u32>> core::ops::Deref for Sequence<S> {
    type Target = Order<u32, S>;

    fn deref(&self) -> &Self::Target {
        &self.order
    }
}

impl<S: Slots<u32>> core::ops::DerefMut for Sequence<S> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.order
    }
}
