//! Groups the tallies of an export by the outbox that made them, and checks each group.
//!
//! A *tally* is a publisher's signed list of what it has sent, and names the tally before it in
//! `prev`. A *piece* is an unbroken series of tallies, and a *chain* consists of the pieces of one
//! outbox. A piece without `prev` begins a new chain. Any other piece follows a missing tally or a
//! fork. It continues the preceding chain, whose checker then reports the loss. If the two overlap
//! in time, however, they come from different outboxes, and are checked separately.
//!
//! Only later tallies show where a piece ends, so the sorted tallies are read twice.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;

use tidings::tally::{Checker, Demand, Id, Proof, Received, Signed};
use tidings::{NodeId, WallMs};

use super::error::VerifyError;
use super::findings::{Fault, Faults};
use super::tallies::Sorted;

/// The most pieces in one file, and of one publisher.
const MAX_PIECES: usize = 1 << 20;
const MAX_PIECES_EACH: usize = 1 << 16;

/// What the tallies of one outbox prove.
pub(super) struct Chain {
    pub(super) proof: Proof,
    /// Whether its first tally has no `prev`.
    pub(super) has_beginning: bool,
    /// The dates of its first and of its latest tally.
    pub(super) began: WallMs,
    pub(super) ended: WallMs,
    /// How long the tally after its last one may take, in ms.
    pub(super) tally_timeout: u64,
    /// Whether it reveals a loss before the demanded time.
    pub(super) has_earlier_loss: bool,
}

impl Chain {
    /// The dates of the facts whose tally may still be to come, so that they are not overdue.
    pub(super) fn pending(&self) -> RangeInclusive<WallMs> {
        let start = self
            .proof
            .until
            .as_millis()
            .saturating_sub(self.tally_timeout);
        // If the proof has no end yet, the range must not extend back to the beginning of time.
        let start = start.max(self.began.as_millis().saturating_sub(self.tally_timeout));
        WallMs::new(start)..=self.ended.saturating_add(self.tally_timeout)
    }
}

struct Piece {
    publisher: NodeId,
    first: Id,
    last: Id,
    has_prev: bool,
    began: WallMs,
    ended: WallMs,
    /// The index of its chain's first piece.
    chain: usize,
    /// Whether another piece continues its chain.
    is_continued: bool,
}

/// Assigns each tally to a piece. It numbers the pieces in the order of their first tallies.
#[derive(Default)]
struct Linker {
    publisher: Option<NodeId>,
    /// The last tally so far of each of that publisher's pieces.
    tips: BTreeMap<Id, usize>,
    pieces: usize,
}

impl Linker {
    fn piece_of(&mut self, signed: &Signed) -> usize {
        if self.publisher.replace(signed.publisher) != Some(signed.publisher) {
            self.tips.clear();
        }
        let continued = signed.tally.prev.and_then(|prev| self.tips.remove(&prev));
        let piece = continued.unwrap_or(self.pieces);
        self.pieces += usize::from(continued.is_none());
        self.tips.insert(signed.id, piece);
        piece
    }
}

/// The pieces of a file.
#[derive(Default)]
pub(super) struct Pieces {
    linker: Linker,
    pieces: Vec<Piece>,
}

impl Pieces {
    /// Adds the next tally during the first pass.
    pub(super) fn add(&mut self, signed: &Signed) -> Result<(), VerifyError> {
        let index = self.linker.piece_of(signed);
        if let Some(piece) = self.pieces.get_mut(index) {
            (piece.last, piece.ended) = (signed.id, piece.ended.max(signed.date));
            return Ok(());
        }
        if index == MAX_PIECES || self.linker.tips.len() > MAX_PIECES_EACH {
            let why =
                "the file has too many chains of tallies, or breaks in them. verify it in parts";
            return Err(VerifyError::at(0, why));
        }
        self.pieces.push(Piece {
            publisher: signed.publisher,
            first: signed.id,
            last: signed.id,
            has_prev: signed.tally.prev.is_some(),
            began: signed.date,
            ended: signed.date,
            chain: index,
            is_continued: false,
        });
        Ok(())
    }

    /// Makes the second pass, and returns each publisher's chains, sorted by their first dates.
    pub(super) fn check(
        mut self,
        mut tallies: Sorted<'_>,
        cx: &mut Context<'_>,
    ) -> io::Result<BTreeMap<NodeId, Vec<Chain>>> {
        self.join();
        let (mut linker, mut open) = (Linker::default(), BTreeMap::new());
        let mut chains = BTreeMap::<_, Vec<_>>::new();
        while let Some(signed) = tallies.read()? {
            let piece = self.pieces.get(linker.piece_of(&signed));
            let piece = piece.ok_or(io::ErrorKind::InvalidData)?;
            let mut check = open.remove(&piece.chain).unwrap_or_else(|| Check::new(cx));
            check.add(&signed, cx);
            if piece.is_continued || signed.id != piece.last {
                open.insert(piece.chain, check);
                continue;
            }
            check.give_up(cx);
            let first = &self.pieces[piece.chain];
            let chain = check.checker.proofs().map(|proof| Chain {
                proof,
                has_beginning: !first.has_prev,
                began: first.began,
                ended: piece.ended,
                tally_timeout: signed.tally.patience(),
                has_earlier_loss: check.has_earlier_loss,
            });
            chains.entry(piece.publisher).or_default().extend(chain);
        }
        for chains in chains.values_mut() {
            chains.sort_by_key(|chain| chain.began);
        }
        Ok(chains)
    }

    /// Joins each piece that has a `prev` to the chain with the next lower id, if that chain had
    /// ended before the piece began.
    fn join(&mut self) {
        let mut ends = BTreeMap::<_, usize>::new();
        for index in 0..self.pieces.len() {
            let Piece {
                publisher,
                first,
                last,
                has_prev,
                began,
                ..
            } = self.pieces[index];
            let mut lower = ends.range((publisher, (0, 0))..(publisher, first));
            if has_prev
                && let Some((&end, &before)) = lower.next_back()
                && self.pieces[before].ended <= began
            {
                ends.remove(&end);
                self.pieces[before].is_continued = true;
                self.pieces[index].chain = self.pieces[before].chain;
            }
            ends.insert((publisher, last), index);
        }
    }
}

/// What the checks of all chains share.
pub(super) struct Context<'a> {
    pub(super) filter: &'a str,
    pub(super) demand: Demand,
    pub(super) facts: &'a dyn Received,
    pub(super) faults: &'a mut Faults,
}

/// The check of one chain.
struct Check {
    checker: Checker,
    /// Whether the tallies that the checker is working on precede the required time. Their losses
    /// then do not fail the check.
    is_earlier: bool,
    has_earlier_loss: bool,
}

impl Check {
    fn new(cx: &Context<'_>) -> Self {
        Self {
            checker: Checker::new(cx.filter, 1),
            is_earlier: false,
            has_earlier_loss: false,
        }
    }

    fn add(&mut self, signed: &Signed, cx: &mut Context<'_>) {
        let is_earlier = cx.demand.starts_after(signed.date);
        if is_earlier != self.is_earlier {
            self.give_up(cx);
            self.is_earlier = is_earlier;
        }
        self.checker.handle_tally(signed, cx.facts);
        self.collect(cx);
    }

    /// Makes the checker report everything that is still missing as lost.
    fn give_up(&mut self, cx: &mut Context<'_>) {
        self.checker.review(true, None);
        self.collect(cx);
    }

    fn collect(&mut self, cx: &mut Context<'_>) {
        while let Some(notice) = self.checker.poll(cx.facts) {
            match (notice.is_loss(), self.is_earlier) {
                (true, true) => self.has_earlier_loss = true,
                (true, false) => cx.faults.push(Fault::Loss(notice)),
                (false, _) => {}
            }
        }
    }
}
