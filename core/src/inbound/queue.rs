//! The bounded queue between a subscription and its reader.
//!
//! With [`OnFull::Lag`], an overflow replaces the oldest items by one leading [`Lagged`] that
//! counts them exactly. Neither that notice nor the end takes a slot.
//!
//! An overflow right after the reader took a `Lagged` evicts a quarter of the queue. A reader that
//! is always too slow thus sees one `Lagged` per quarter instead of one per message.
//!
//! The other policies of [`OnFull`] end the queue, or ask the caller to pause its input. With each
//! of them, the reader gets every accepted item in order, or a `Lagged` in its place.

use crate::base::time::WallMs;
use crate::code::EndReason;
use crate::ring::{self, Ring};

/// One slot of a queue's storage.
pub type QueueSlot<T> = ring::RingSlot<T>;

/// A queue on the heap.
#[cfg(feature = "alloc")]
pub type HeapQueue<T> = ReaderQueue<T, alloc::vec::Vec<QueueSlot<T>>>;

/// The properties by which a queue accounts for an item that it evicts.
pub trait QueueItem {
    /// The identity of a fact, such as its publisher, topic, epoch and number.
    type First;

    /// The publications that this item stands for: 1 for a fact, or the count in a notice.
    fn missed(&self) -> u64;

    /// The notices that this item stands for: 0 for a fact, 1 for a notice, or the count in a
    /// `Lagged`.
    fn notices(&self) -> u64;

    /// The item's size in bytes.
    fn bytes(&self) -> usize;

    /// The wall-clock interval that the item covers. Both ends are equal for a fact.
    fn window(&self) -> (WallMs, WallMs);

    /// The identity of the first fact that this item stands for, if known.
    fn first(&self) -> Option<Self::First>;
}

/// A summary of the items that a slow reader missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lagged<F> {
    /// The evicted facts, plus the publications that evicted notices had counted.
    pub missed: u64,
    /// The number of evicted notices.
    pub notices: u64,
    /// The first evicted fact, if any.
    pub first: Option<F>,
    /// The earliest wall time of the evicted items.
    pub from: WallMs,
    /// The latest wall time of the evicted items.
    pub to: WallMs,
}

impl<F> Lagged<F> {
    /// Merges a later summary into this one.
    fn merge(self, after: Self) -> Self {
        Self {
            missed: self.missed.saturating_add(after.missed),
            notices: self.notices.saturating_add(after.notices),
            first: self.first.or(after.first),
            from: self.from.min(after.from),
            to: self.to.max(after.to),
        }
    }
}

/// The overflow policy of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnFull {
    /// Keep the queued items, count all later ones in one [`Lagged`], and end after that notice.
    Disconnect,
    /// Evict the oldest items and count them in one leading [`Lagged`].
    Lag,
    /// Report [`is_full`](ReaderQueue::is_full), so that the node withholds credit. A link whose
    /// station lacks credit pauses instead.
    ///
    /// Items caused by timeouts, closed links and answers go to a reserve. If the reserve is full
    /// too, the queue evicts as with `Lag`.
    #[default]
    Pause,
}

/// An output of a [`ReaderQueue`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Queued<T, F> {
    /// The queue has ended. Nothing follows.
    Ended(EndReason),
    /// An item.
    Item(T),
    /// Items were evicted at this position.
    Lagged(Lagged<F>),
}

/// The limits of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueBounds {
    /// The maximum number of items.
    pub items: usize,
    /// Further items that only [`OnFull::Pause`] uses.
    pub reserve: usize,
    /// The maximum total size in bytes. A single item may exceed it.
    pub bytes: usize,
}

/// A bounded queue with one reader. See the [module documentation](self).
#[derive(Debug)]
pub struct ReaderQueue<T: QueueItem, S> {
    ring: Ring<T, S>,
    bounds: QueueBounds,
    on_full: OnFull,
    /// Whether items may go to the reserve. That is always so with [`OnFull::Pause`].
    uses_reserve: bool,
    lagged: Option<Lagged<T::First>>,
    /// The reader took a `Lagged`, and the queue has stayed above its low mark since.
    lagging: bool,
    end: Option<EndReason>,
    end_delivered: bool,
    signalled: bool,
}

#[cfg(feature = "alloc")]
impl<T: QueueItem> HeapQueue<T> {
    /// Creates a queue whose storage grows and shrinks with its contents. Every policy has the
    /// reserve, and can use it while it is paced.
    pub(crate) fn with_reserve(bounds: QueueBounds, on_full: OnFull) -> Self {
        let ring = Ring::with_capacity(bounds.items.saturating_add(bounds.reserve), usize::MAX);
        Self::build(ring, bounds, on_full)
    }

    pub(crate) fn set_paced(&mut self, is_paced: bool) {
        self.uses_reserve = is_paced || self.on_full == OnFull::Pause;
    }
}

impl<T: QueueItem, S: AsRef<[QueueSlot<T>]> + AsMut<[QueueSlot<T>]>> ReaderQueue<T, S> {
    /// Creates a queue of at most `bytes` on the caller's slots. With [`OnFull::Pause`], `reserve`
    /// of the slots form the reserve.
    pub fn new(slots: S, reserve: usize, bytes: usize, on_full: OnFull) -> Self {
        let ring = Ring::new(slots, usize::MAX);
        let reserve = match on_full {
            OnFull::Pause => reserve.min(ring.capacity()),
            OnFull::Disconnect | OnFull::Lag => 0,
        };
        let items = ring.capacity() - reserve;
        let bounds = QueueBounds {
            items,
            reserve,
            bytes,
        };
        Self::build(ring, bounds, on_full)
    }

    fn build(ring: Ring<T, S>, bounds: QueueBounds, on_full: OnFull) -> Self {
        Self {
            ring,
            bounds,
            on_full,
            uses_reserve: on_full == OnFull::Pause,
            lagged: None,
            lagging: false,
            end: None,
            end_delivered: false,
            signalled: false,
        }
    }

    /// Appends an item. A full queue applies its [`OnFull`] policy and counts every loss.
    ///
    /// # Errors
    /// Returns the item if the queue has ended.
    pub fn push(&mut self, item: T) -> Result<(), T> {
        if self.on_full == OnFull::Disconnect && self.lagged.is_some() {
            self.count_lost(&item);
            return Ok(());
        }
        if self.end.is_some() {
            return Err(item);
        }
        let bytes = item.bytes();
        if self.overflows(bytes, self.hard_items(), self.hard_bytes()) {
            if self.on_full == OnFull::Disconnect {
                self.end = Some(EndReason::LaggedOut);
                self.count_lost(&item);
                return Ok(());
            }
            let (items, total) = if self.lagging {
                (low_mark(self.hard_items()), low_mark(self.hard_bytes()))
            } else {
                (self.hard_items(), self.hard_bytes())
            };
            while self.overflows(bytes, items, total) && self.evict_oldest() {}
        }
        if self.hard_items() == 0 {
            self.count_lost(&item);
        } else {
            self.ring.push(item, bytes);
        }
        Ok(())
    }

    /// Ends the queue. The reader gets the queued items and then [`Queued::Ended`]. The first
    /// reason is kept.
    pub fn end(&mut self, reason: EndReason) {
        self.end.get_or_insert(reason);
    }

    /// Evicts the oldest item to free a budget that several queues share. Returns whether there was
    /// an item.
    ///
    /// With [`OnFull::Disconnect`], this evicts every item and ends the queue.
    pub fn collapse_oldest(&mut self) -> bool {
        if self.on_full != OnFull::Disconnect {
            return self.evict_oldest();
        }
        // The items counted so far came after the queued ones.
        let after = self.lagged.take();
        let any = !self.ring.is_empty();
        while self.evict_oldest() {}
        if any {
            self.end.get_or_insert(EndReason::LaggedOut);
        }
        self.lagged = match (self.lagged.take(), after) {
            (Some(before), Some(after)) => Some(before.merge(after)),
            (before, after) => before.or(after),
        };
        any
    }

    /// Returns the next output.
    pub fn poll(&mut self) -> Option<Queued<T, T::First>> {
        let next = self.take_next();
        if !self.is_readable() {
            self.signalled = false;
        }
        next
    }

    /// Whether to wake the reader. Returns `true` once, and again only after the reader has emptied
    /// the queue.
    pub fn take_ready(&mut self) -> bool {
        let raise = !self.signalled && self.is_readable();
        self.signalled |= raise;
        raise
    }

    /// The item that [`poll`](Self::poll) returns next, unless a [`Lagged`] comes first.
    pub fn peek(&self) -> Option<&T> {
        if self.lagged.is_some() && self.on_full != OnFull::Disconnect {
            return None;
        }
        self.ring.get(self.ring.start())
    }

    /// Whether there is anything to read: an item, a [`Lagged`], or the end.
    pub fn is_readable(&self) -> bool {
        !self.ring.is_empty()
            || self.lagged.is_some()
            || (self.end.is_some() && !self.end_delivered)
    }

    /// Whether the links that feed this queue must pause until the reader catches up. Only
    /// [`OnFull::Pause`] asks for that.
    pub fn is_full(&self) -> bool {
        self.on_full == OnFull::Pause
            && (self.ring.len() >= self.bounds.items || self.ring.bytes() >= self.bounds.bytes)
    }

    /// Whether `poll` has returned [`Queued::Ended`].
    pub fn is_over(&self) -> bool {
        self.end_delivered
    }

    /// Whether the queue has stopped storing new items.
    pub fn is_ended(&self) -> bool {
        self.end.is_some()
    }

    /// The number of queued items, excluding a [`Lagged`] and the end.
    pub fn len(&self) -> usize {
        self.ring.len()
    }

    /// The absolute positions of the queued items.
    pub fn places(&self) -> core::ops::Range<u64> {
        self.ring.start()..self.ring.end()
    }

    /// The items held, oldest first.
    pub fn held(&self) -> impl Iterator<Item = &T> {
        self.places().filter_map(|place| self.ring.get(place))
    }

    /// Whether a [`Lagged`] is waiting for the reader.
    pub fn is_lagged(&self) -> bool {
        self.lagged.is_some()
    }

    /// Whether no item is held.
    pub fn is_empty(&self) -> bool {
        self.ring.is_empty()
    }

    /// The total size of the queued items in bytes.
    pub fn bytes(&self) -> usize {
        self.ring.bytes()
    }

    /// The queue's limits.
    pub fn bounds(&self) -> QueueBounds {
        self.bounds
    }

    /// The size of the slots in bytes, excluding heap memory that items own.
    pub fn memory(&self) -> usize {
        self.ring.memory()
    }

    fn take_next(&mut self) -> Option<Queued<T, T::First>> {
        if self.on_full != OnFull::Disconnect
            && let Some(lagged) = self.take_lagged()
        {
            return Some(lagged);
        }
        if let Some(item) = self.ring.take_oldest() {
            if self.ring.len() <= low_mark(self.hard_items()) {
                self.lagging = false;
            }
            return Some(Queued::Item(item));
        }
        if let Some(lagged) = self.take_lagged() {
            return Some(lagged);
        }
        let reason = self.end.filter(|_| !self.end_delivered)?;
        self.end_delivered = true;
        Some(Queued::Ended(reason))
    }

    fn take_lagged(&mut self) -> Option<Queued<T, T::First>> {
        let lagged = self.lagged.take()?;
        self.lagging = self.ring.len() > low_mark(self.hard_items());
        Some(Queued::Lagged(lagged))
    }

    /// Whether another item would exceed the limits. An empty queue accepts an item of any size.
    fn overflows(&self, bytes: usize, items: usize, total: usize) -> bool {
        let held = self.ring.len();
        held >= items || (held > 0 && self.ring.bytes().saturating_add(bytes) > total)
    }

    fn evict_oldest(&mut self) -> bool {
        let Some((_, item, _)) = self.ring.give_up_oldest() else {
            return false;
        };
        self.count_lost(&item);
        true
    }

    fn count_lost(&mut self, item: &T) {
        let (from, to) = item.window();
        let before = self.lagged.take();
        let known = before.as_ref().is_some_and(|lagged| lagged.first.is_some());
        let lost = Lagged {
            missed: item.missed(),
            notices: item.notices(),
            first: if known { None } else { item.first() },
            from,
            to,
        };
        self.lagged = Some(match before {
            Some(before) => before.merge(lost),
            None => lost,
        });
    }

    fn hard_items(&self) -> usize {
        match self.uses_reserve {
            true => self.ring.capacity(),
            false => self.bounds.items,
        }
    }

    /// [`OnFull::Pause`] allows twice the limit, for data in flight when the links paused.
    fn hard_bytes(&self) -> usize {
        match self.on_full {
            OnFull::Pause => self.bounds.bytes.saturating_mul(2),
            OnFull::Disconnect | OnFull::Lag => self.bounds.bytes,
        }
    }
}

/// The fill level below which the reader has caught up.
fn low_mark(bound: usize) -> usize {
    bound - bound / 4
}

#[cfg(test)]
mod tests;
