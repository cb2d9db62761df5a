//! The core's ordering types behind a publisher index, as the client uses them.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use tidings::collections::{HashIndex, TableKey};
use tidings::inbound::lane::{self, Lane, LaneConfig, LaneItem, Offer};
use tidings::inbound::order::{OfferResult, Order, OrderConfig, OrderSlot, Release};
use tidings::{Instant, NodeId, Now, Seed, WallMs};

/// The gap timeout.
pub(crate) const TIMEOUT: Duration = Duration::from_millis(250);
/// An epoch far in the past, as a late joiner sees it.
const EPOCH: u64 = 1_780_000_000_000_000;

/// Totals of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Delivered {
    /// Facts.
    pub(crate) facts: u64,
    /// A checksum of the delivered items.
    pub(crate) sum: u64,
    /// Skipped ranges.
    pub(crate) skipped: u64,
}

impl Delivered {
    /// Records a fact.
    #[inline]
    pub(crate) fn fact(&mut self, item: u64) {
        self.facts += 1;
        self.sum = self.sum.wrapping_add(item);
    }
}

/// Orders facts per publisher.
pub(crate) trait Ordering: fmt::Debug {
    /// Registers a publisher.
    fn register(&mut self, publisher: &NodeId);

    /// Offers a fact, fires due timers and drains the output.
    fn offer(
        &mut self,
        now: Instant,
        publisher: &NodeId,
        seq: u64,
        item: u64,
        taken: &mut Delivered,
    );
}

/// One publisher's ordering state.
pub(crate) trait Machine: fmt::Debug {
    /// Creates a state that expects number 1.
    fn new() -> Self;

    /// Offers a fact and drains the output.
    fn offer(&mut self, now: Instant, seq: u64, item: u64, taken: &mut Delivered);

    /// Fires due timers.
    fn timeout(&mut self, now: Instant, taken: &mut Delivered);

    /// Returns the next deadline.
    fn due(&self) -> Option<Instant>;
}

/// The order of one epoch.
pub(crate) type PlainOrder = Order<u64, Vec<Option<OrderSlot<u64>>>>;
/// The client's state per publisher and topic.
pub(crate) type PlainLane = Lane<u64, Vec<Option<lane::OrderSlot<u64>>>>;

impl Machine for PlainOrder {
    fn new() -> Self {
        let mut order = Self::growing(OrderConfig::default());
        assert!(order.begin(EPOCH, true), "a new order");
        order
    }

    #[inline]
    fn offer(&mut self, now: Instant, seq: u64, item: u64, taken: &mut Delivered) {
        let admit = self.offer(now, seq, false, item);
        assert!(matches!(admit, OfferResult::Taken), "a new fact, and room");
        while let Some(release) = self.poll() {
            note(release, taken);
        }
    }

    fn timeout(&mut self, now: Instant, taken: &mut Delivered) {
        self.handle_timeout(now);
        while let Some(release) = self.poll() {
            note(release, taken);
        }
    }

    #[inline]
    fn due(&self) -> Option<Instant> {
        self.poll_timeout()
    }
}

#[inline]
fn note(release: Release<u64>, taken: &mut Delivered) {
    match release {
        Release::Fact { item, .. } => taken.fact(item),
        _ => taken.skipped += 1,
    }
}

impl Machine for PlainLane {
    fn new() -> Self {
        Self::growing(LaneConfig {
            order_timeout: TIMEOUT,
            ..LaneConfig::default()
        })
    }

    #[inline]
    fn offer(&mut self, now: Instant, seq: u64, item: u64, taken: &mut Delivered) {
        let offer = Offer {
            epoch: EPOCH,
            seq,
            until: WallMs::new(EPOCH / 1000),
            replayed: false,
            anycast: false,
            copy_possible: false,
        };
        let admit = self.offer(at(now), offer, item);
        assert!(matches!(admit, OfferResult::Taken), "a new fact, and room");
        while let Some(item) = self.poll() {
            note_lane(&item, taken);
        }
    }

    fn timeout(&mut self, now: Instant, taken: &mut Delivered) {
        self.handle_timeout(at(now));
        while let Some(item) = self.poll() {
            note_lane(&item, taken);
        }
    }

    #[inline]
    fn due(&self) -> Option<Instant> {
        self.poll_timeout()
    }
}

fn at(mono: Instant) -> Now {
    Now::new(mono, WallMs::new(EPOCH / 1000))
}

#[inline]
fn note_lane(item: &LaneItem<u64>, taken: &mut Delivered) {
    match item {
        LaneItem::Fact { item, .. } => taken.fact(*item),
        _ => taken.skipped += 1,
    }
}

/// Laid out so that an in-order fact touches one cache line.
#[derive(Debug)]
#[repr(C, align(64))]
struct PublisherEntry<M> {
    machine: M,
    armed: Option<Instant>,
    publisher: NodeId,
}

/// Ordering states by publisher, with an index of their deadlines.
#[derive(Debug)]
pub(crate) struct PublisherTable<M> {
    index: HashIndex,
    places: Vec<PublisherEntry<M>>,
    deadlines: BTreeSet<(Instant, u32)>,
}

impl<M: Machine> PublisherTable<M> {
    /// Creates an empty table.
    pub(crate) fn new() -> Self {
        Self {
            index: HashIndex::new(1 << 20, &mut Seed::new([8; 32]).fork("order")),
            places: Vec::new(),
            deadlines: BTreeSet::new(),
        }
    }

    /// Fires the earliest timer.
    #[inline(never)]
    fn pass(&mut self, now: Instant, taken: &mut Delivered) {
        let Some((_, at)) = self.deadlines.pop_first() else {
            return;
        };
        let place = &mut self.places[at as usize];
        place.armed = None;
        place.machine.timeout(now, taken);
        let due = place.machine.due();
        self.arm(at, due);
    }

    /// A postponed deadline keeps its index entry and fires early.
    #[inline]
    fn arm(&mut self, at: u32, due: Option<Instant>) {
        if let Some(due) = due {
            self.arm_at(at, due);
        }
    }

    fn arm_at(&mut self, at: u32, due: Instant) {
        let armed = &mut self.places[at as usize].armed;
        if armed.is_none_or(|armed| due < armed) {
            if let Some(armed) = armed.replace(due) {
                self.deadlines.remove(&(armed, at));
            }
            self.deadlines.insert((due, at));
        }
    }
}

impl<M: Machine> Default for PublisherTable<M> {
    fn default() -> Self {
        Self::new()
    }
}

impl<M: Machine> Ordering for PublisherTable<M> {
    fn register(&mut self, publisher: &NodeId) {
        let number = self.places.len() as u32;
        self.places.push(PublisherEntry {
            machine: M::new(),
            publisher: *publisher,
            armed: None,
        });
        let places = &self.places;
        self.index.insert(publisher.prefix(), number, |number| {
            places[number as usize].publisher.prefix()
        });
    }

    #[inline]
    fn offer(
        &mut self,
        now: Instant,
        publisher: &NodeId,
        seq: u64,
        item: u64,
        taken: &mut Delivered,
    ) {
        while self.deadlines.first().is_some_and(|(at, _)| *at <= now) {
            self.pass(now, taken);
        }
        let places = &self.places;
        let is_it = |number: u32| places[number as usize].publisher == *publisher;
        let at = self.index.find(publisher.prefix(), is_it);
        let at = at.expect("a publisher it has met");
        let machine = &mut self.places[at as usize].machine;
        machine.offer(now, seq, item, taken);
        let due = machine.due();
        self.arm(at, due);
    }
}
