//! The reader's only memory of which messages (*facts*) it has had.
//!
//! A publisher numbers its facts on each topic, and starts again under a new *epoch* when it
//! restarts. Each such *sequence* has one [`Ledger`]. A number lies above the ledger's *edge*, or
//! is *open*, or has been *had*. The reader delivers a fact only if its number has not been had, so
//! no other table can cause a repeat. The edge and the open ranges are also the `seq` and `untold`
//! of a saved position.
//!
//! A ledger that has too many open ranges gives some up, which then count as had. It begins with
//! those that have had their notice, so that no loss is silent.

mod spans;

pub use spans::Span;
pub(crate) use spans::Spans;

use crate::base::time::WallMs;
use crate::collections::list::{Keyed, List};
use crate::rules::twins::may_replace;

/// Which numbers of one sequence are still to be delivered. `L` stores the open ranges.
#[derive(Clone, Debug)]
pub struct Ledger<L> {
    pub(crate) epoch: u64,
    /// Every number up to this one is open or had.
    edge: u64,
    /// The open numbers from this one on have had their notice. The others precede the point at
    /// which the reader joined. It is 0 until then.
    ///
    /// In `latest_only`, no number is open, and those from this one on were delivered.
    told_from: u64,
    open: L,
    /// Without a digest, a repeat up to this number is a copy, and not a conflict.
    copies_to: u64,
    /// When the last of its publications expires, repeats aside. `lane/latest.rs` differs.
    pub(crate) until: WallMs,
}

impl<L: List<Span>> Keyed for Ledger<L> {
    /// The greatest epoch comes first.
    fn key(&self) -> u64 {
        !self.epoch
    }
}

impl<L: List<Span>> Ledger<L> {
    /// The most open ranges. A change may add one before the ledger gives another up.
    const MAX_OPEN: usize = L::CAPACITY - 1;

    /// A ledger that joins its sequence at the first number that it passes.
    pub(crate) fn new(epoch: u64) -> Self {
        Self {
            epoch,
            edge: 0,
            told_from: 0,
            open: L::default(),
            copies_to: 0,
            until: WallMs::new(0),
        }
    }

    /// The ledger of an earlier run, which has had all numbers up to `edge` except for `open`.
    pub(crate) fn resumed(epoch: u64, edge: u64, open: &[Span], until: WallMs) -> Self {
        let mut ledger = Self {
            edge,
            told_from: edge.saturating_add(1),
            copies_to: edge,
            until,
            ..Self::new(epoch)
        };
        for &(first, last) in open.iter().take(Self::MAX_OPEN) {
            ledger.open.include(first, last);
        }
        ledger
    }

    /// Expects `seq` next. The numbers before it are open, and get no notice.
    pub(crate) fn join_at(&mut self, seq: u64) {
        (self.edge, self.told_from) = (seq.saturating_sub(1), seq.max(1));
        self.open.include(1, self.edge);
    }

    /// `None` until the reader has joined the sequence.
    #[inline]
    pub(crate) fn edge(&self) -> Option<u64> {
        (self.told_from > 0).then_some(self.edge)
    }

    /// Whether `seq` is at or below the edge.
    #[inline]
    pub(crate) fn covers(&self, seq: u64) -> bool {
        Some(seq) <= self.edge()
    }

    /// Whether `seq` has nothing to wait for.
    #[inline]
    pub(crate) fn is_next(&self, seq: u64) -> bool {
        (self.edge()).map_or(seq <= 1, |edge| edge.checked_add(1) == Some(seq))
    }

    #[inline]
    pub(crate) fn has_had(&self, seq: u64) -> bool {
        self.covers(seq) && self.open.around(seq).is_none()
    }

    /// Whether the reader has had either the fact or a notice of its loss.
    #[cfg(feature = "alloc")]
    pub(crate) fn is_reported(&self, seq: u64) -> bool {
        self.has_had(seq) || self.covers(seq) && seq >= self.told_from
    }

    /// Moves the edge to `seq`, which is then had. The numbers on the way become open.
    #[inline]
    pub(crate) fn advance_to(&mut self, seq: u64) {
        match self.edge() {
            None => self.join_at(seq),
            Some(edge) if edge + 1 < seq => self.reopen(edge + 1, seq - 1),
            Some(_) => {}
        }
        self.edge = seq;
    }

    /// Opens numbers that the edge has passed, and whose loss is reported.
    pub(crate) fn reopen(&mut self, first: u64, last: u64) {
        self.open.include(first, last);
        self.give_up(Self::MAX_OPEN);
    }

    /// Counts an open number as had. Check [`would_forget`](Self::would_forget) first.
    pub(crate) fn fill(&mut self, seq: u64) {
        self.open.exclude(seq);
        self.give_up(Self::MAX_OPEN);
    }

    /// Whether filling `seq` would give up numbers that have had no notice.
    pub(crate) fn would_forget(&self, seq: u64) -> bool {
        let splits = |(first, last): Span| first < seq && seq < last;
        self.open.count() == Self::MAX_OPEN
            && self.open.around(seq).is_some_and(splits)
            && self.lowest_told().is_none()
            && seq + 1 < self.told_from
    }

    /// Counts open ranges as had until at most `keep` remain. Returns whether one of them has had
    /// no notice, so that the reader needs `Resynced`.
    pub(crate) fn give_up(&mut self, mut keep: usize) -> bool {
        let mut is_untold = false;
        while self.open.count() > keep {
            let told = self.lowest_told();
            if told.is_none() && !core::mem::replace(&mut is_untold, true) {
                // Otherwise each further late fact would cause another notice.
                keep = keep.div_ceil(2);
            }
            let Some((_, last)) = told.or_else(|| self.open.spans().next()) else {
                break;
            };
            self.open.delete(last);
            self.copies_to = self.copies_to.max(last);
        }
        is_untold
    }

    fn lowest_told(&self) -> Option<Span> {
        let mut later = self.open.iter_from(self.told_from).copied();
        later.find(|span| span.0 >= self.told_from)
    }

    /// The open ranges that have had no notice, and with `with_told` also the others.
    pub(crate) fn open(&self, with_told: bool) -> impl Iterator<Item = Span> + Clone {
        let end = match with_told {
            true => u64::MAX,
            false => self.told_from.saturating_sub(1),
        };
        (self.open.spans())
            .map_while(move |(first, last)| (first <= end).then(|| (first, last.min(end))))
    }

    /// The open ranges beyond the one that needs no allocation.
    #[inline]
    pub(crate) fn extra_ranges(&self) -> usize {
        self.open.count().saturating_sub(1)
    }

    /// Notes the date and the expiry of a fact that is about to be judged. If none of the earlier
    /// facts could be sent by that date, a repeat of any of their numbers is a copy from now on.
    #[inline]
    pub(crate) fn handle_dates(&mut self, date: Option<WallMs>, until: WallMs) {
        if date.is_some_and(|date| may_replace(self.until, date)) {
            self.copies_to = self.edge;
        }
        self.until = self.until.max(until);
    }

    pub(crate) fn takes_for_copy(&self, seq: u64) -> bool {
        self.copies_to > 0 && seq <= self.copies_to
    }

    /// Moves the edge to `seq` in `latest_only`, where an older fact is of no use.
    pub(crate) fn jump_to(&mut self, seq: u64, is_delivered: bool) {
        if !is_delivered || self.edge().is_none() || !self.is_next(seq) {
            self.told_from = seq.saturating_add((!is_delivered).into()).max(1);
        }
        self.edge = seq;
    }

    /// Whether `latest_only` has delivered `seq`, and every number since.
    pub(crate) fn is_among_latest(&self, seq: u64) -> bool {
        self.covers(seq) && seq >= self.told_from
    }

    #[cfg(feature = "alloc")]
    pub(crate) fn memory(&self) -> usize {
        self.open.memory()
    }
}

/// The ledgers of one publisher on one topic, which `R` stores.
#[derive(Debug, Default)]
pub(crate) struct Ledgers<R> {
    pub(crate) list: R,
    /// The epoch whose facts are not late, or 0. In `latest_only`, it has delivered last.
    pub(crate) leader: u64,
}

impl<R> Ledgers<R> {
    #[inline]
    pub(crate) fn get<L: List<Span>>(&self, epoch: u64) -> Option<&Ledger<L>>
    where
        R: List<Ledger<L>>,
    {
        (self.list.first_from(!epoch)).filter(|ledger| ledger.epoch == epoch)
    }

    /// Adds the ledger of an earlier run, as [`Ledger::resumed`] takes it.
    pub(crate) fn resume<L: List<Span>>(
        &mut self,
        epoch: u64,
        edge: u64,
        open: &[Span],
        until: WallMs,
    ) where
        R: List<Ledger<L>>,
    {
        self.list.add(Ledger::resumed(epoch, edge, open, until));
        self.leader = self.leader.max(epoch);
    }

    /// The ledgers of the epochs up to `greatest`, in descending order.
    pub(crate) fn up_to<'a, L: List<Span> + 'a>(
        &'a self,
        greatest: u64,
    ) -> impl Iterator<Item = &'a Ledger<L>> + Clone
    where
        R: List<Ledger<L>>,
    {
        self.list.iter_from(!greatest)
    }

    /// Removes a ledger, and returns its extra ranges. The greatest epoch follows a leader.
    pub(crate) fn remove<L: List<Span>>(&mut self, epoch: u64) -> usize
    where
        R: List<Ledger<L>>,
    {
        let ranges = self.get(epoch).map_or(0, Ledger::extra_ranges);
        self.list.delete(!epoch);
        if self.leader == epoch {
            self.leader = self.list.first_from(0).map_or(0, |ledger| ledger.epoch);
        }
        ranges
    }
}
