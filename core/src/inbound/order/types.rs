//! The configuration, results and storage slots of an `Order`, which puts a
//! publisher's messages back in sequence.
//!
//! The caller supplies the slots, so that ordering works without an allocator.

use core::fmt;

use crate::base::time::Duration;
#[cfg(feature = "alloc")]
use crate::collections::list::HeapList;
use crate::collections::list::List;
use crate::inbound::ledger::{Ledger, Span};
use crate::wire::MAX_UNREPORTED;

/// The storage for waiting facts. It also decides where a lane keeps its ledgers.
pub trait Slots<T>: AsRef<[Option<OrderSlot<T>>]> + AsMut<[Option<OrderSlot<T>>]> {
    /// The open ranges of one ledger.
    type Spans: List<Span>;
    /// The ledgers of one lane.
    type Ledgers: List<Ledger<Self::Spans>>;
}

/// Without a heap, a lane remembers three epochs, each with as many open ranges as a checkpoint.
impl<T, const N: usize> Slots<T> for [Option<OrderSlot<T>>; N] {
    type Spans = heapless::Vec<Span, { MAX_UNREPORTED + 1 }>;
    type Ledgers = heapless::Vec<Ledger<Self::Spans>, 3>;
}

#[cfg(feature = "alloc")]
impl<T> Slots<T> for alloc::vec::Vec<Option<OrderSlot<T>>> {
    type Spans = HeapList<Span>;
    type Ledgers = HeapList<Ledger<Self::Spans>>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrderConfig {
    /// How long to wait for a missing number, counted from the arrival of the first fact behind the
    /// gap.
    pub(crate) timeout: Duration,
    /// The number of held facts at which the first gap is skipped early. It is clamped to at least
    /// 1, and to what leaves room for one more fact.
    pub(crate) max_held: usize,
    /// Release facts on arrival. Gaps are still tracked and reported.
    pub(crate) as_arrives: bool,
    /// The sequence numbers are not contiguous. Facts are sorted within the timeout, and gaps are
    /// not reported.
    pub(crate) sparse: bool,
}

/// The result of offering a fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
#[non_exhaustive]
pub enum OfferResult<T> {
    /// The buffer is full and nothing has changed. Poll and offer again, or call `give_up`.
    Busy(T),
    /// A different fact with this number was delivered or is held. This fact is not delivered.
    Conflict(T),
    /// A copy of a fact that was delivered.
    Duplicate(T),
    /// A newer fact was already delivered (`latest_only`).
    Superseded(T),
    /// The fact is held or ready for `poll`.
    Taken,
}

/// An output of an `Order`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release<T> {
    /// A fact, in order or `late`.
    Fact {
        /// The epoch it was offered under.
        epoch: u64,
        /// The sequence number.
        seq: u64,
        /// The number was already skipped, or a newer epoch is known.
        late: bool,
        /// The offered item.
        item: T,
    },
    /// `first..=last` did not arrive in time.
    Skipped {
        /// The epoch of the numbers.
        epoch: u64,
        /// The lowest missing number.
        first: u64,
        /// The highest missing number.
        last: u64,
    },
}

/// The fact that `poll` returns next.
#[derive(Debug)]
#[non_exhaustive]
pub struct Front<'a, T> {
    /// The epoch of the fact.
    pub epoch: u64,
    /// The sequence number.
    pub seq: u64,
    /// Whether the fact is marked late.
    pub late: bool,
    /// The item. The caller may change it in place, for example to decrypt it.
    pub item: &'a mut T,
}

/// One slot of an `Order`'s storage, such as `[const { None }; N]`. It takes 48
/// bytes plus the item.
pub struct OrderSlot<T> {
    pub(super) epoch: u64,
    pub(super) seq: u64,
    /// While held: the earliest arrival of this and all higher entries, in µs. Once ready: the
    /// rank.
    pub(super) stamp: u64,
    /// The gap to report before this entry.
    pub(super) skipped: Gap,
    pub(super) body: Body<T>,
}

const _: () = assert!(size_of::<Option<OrderSlot<u64>>>() <= 56);

/// The sequence numbers `first..=last`. The gap is empty if `first > last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) first: u64,
    pub(super) last: u64,
}

impl Gap {
    pub(super) const NONE: Self = Self { first: 1, last: 0 };

    /// The numbers strictly between `edge` and `next`.
    pub(super) fn between(edge: u64, next: u64) -> Self {
        match edge.checked_add(1) {
            Some(first) if first < next => Self {
                first,
                last: next - 1,
            },
            _ => Self::NONE,
        }
    }

    pub(super) fn is_none(self) -> bool {
        self.first > self.last
    }
}

pub(super) enum Body<T> {
    Fact {
        item: T,
        late: bool,
    },
    /// The fact was delivered on arrival, or has expired.
    Had,
    /// The caller refused or dropped the fact and reports that itself. Its number stays open.
    Closed,
}

impl<T> fmt::Debug for OrderSlot<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OrderSlot")
            .field("seq", &self.seq)
            .finish_non_exhaustive()
    }
}
