//! An order together with the record that a lane would lend it.

use super::*;

pub(super) const CONFIG: OrderConfig = OrderConfig {
    timeout: Duration::from_millis(250),
    max_held: 1024,
    as_arrives: false,
    sparse: false,
};

pub(super) struct Sequence<S: Slots<u32>> {
    pub(super) order: Order<u32, S>,
    pub(super) record: Record<S::Spans>,
}

impl Sequence<Vec<Option<OrderSlot<u32>>>> {
    pub(super) fn growing(config: OrderConfig) -> Self {
        let (order, record) = (Order::growing(config), Record::new(0));
        Self { order, record }
    }
}

impl<const N: usize> Sequence<[Option<OrderSlot<u32>>; N]> {
    pub(super) fn fixed(slots: [Option<OrderSlot<u32>>; N], config: OrderConfig) -> Self {
        let order = Order::new([slots, [const { None }; N]], config);
        let record = Record::new(0);
        Self { order, record }
    }
}

impl<S: Slots<u32>> Sequence<S> {
    pub(super) fn begin(&mut self, epoch: u64, at_one: bool) -> bool {
        if !self.order.can_switch() {
            return false;
        }
        self.order.flush(&mut self.record);
        (self.order.epoch, self.record) = (epoch, Record::new(epoch));
        if at_one {
            self.record.join_at(1);
        }
        true
    }

    /// Returns every repeat as a `Duplicate`.
    pub(super) fn offer(&mut self, now: Instant, seq: u64, item: u32) -> OfferResult<u32> {
        self.handle_timeout(now);
        match self.record.has_had(seq) || self.order.holds(seq) {
            true => OfferResult::Duplicate(item),
            false => self.order.offer(&mut self.record, now, seq, item),
        }
    }

    pub(super) fn close(&mut self, now: Instant, seq: u64) -> bool {
        self.order.close(&mut self.record, now, seq, false)
    }

    pub(super) fn give_up(&mut self, now: Instant, seq: u64) -> bool {
        self.order.give_up(&mut self.record, now, seq)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.order.handle_timeout(&mut self.record, now);
    }

    pub(super) fn edge(&self) -> Option<u64> {
        self.record.edge()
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
