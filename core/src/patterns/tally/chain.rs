//! Proves that a reader has missed nothing from one publisher, by checking the publications
//! (*facts*) that it has had against that publisher's *tallies*.
//!
//! Each tally is a signed list of the sequence numbers that were sent, and names the tally before
//! it, so the tallies form a *chain*. The result is a `Proof`: the span of time in which the reader
//! has every fact. Tallies and facts may arrive in any order. Numbers or earlier tallies that a
//! tally names and the reader lacks are a *debt*, which is *paid* when they arrive. The proof
//! advances only without debts.
//!
//! The `Checker` reviews the chain, which gives its debts up at the second review or at a final
//! one. The start of the proof then moves to the date of the debt's tally. The reader gets
//! `Skipped` or `Unproven`, except for numbers that have been reported already or may precede the
//! reader's start. If the tallies stop although the publisher has not closed, the reader gets
//! `Overdue`.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::replace;

use super::codec::{Out, read_all, read_flag, read_id, read_time, write_id};
use super::{Id, Proof, Range, Signed, patience};
use crate::code::UnprovenReason;
use crate::wire::cbor::Reader;
use crate::{NodeId, Notice, SequenceId, WallMs};

/// The facts that a reader has had.
pub trait Received {
    /// The first and last of the lowest consecutive numbers in `range` that the reader lacks.
    fn lacking(&self, publisher: NodeId, range: &Range) -> Option<(u64, u64)>;

    /// What it knows of numbers that it lacks.
    fn fate(&self, publisher: NodeId, range: &Range) -> Fate;

    /// The publishers of its facts.
    fn publishers(&self) -> Vec<NodeId>;
}

/// What a reader knows of numbers that it lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a reader makes every case")]
pub enum Fate {
    /// It may have had them, but has reached a limit since.
    Forgotten,
    /// They have not arrived.
    Missing,
    /// Another notice has reported them.
    Reported,
}

/// Listed numbers of which the reader lacks some.
#[derive(Clone, Debug, PartialEq, Eq)]
struct MissingNumbers {
    range: Range,
    date: WallMs,
    /// Whether they may have come before the reader began.
    is_excused: bool,
}

/// The tally of `date` names `wanted` as its `prev`, but the last one before it is `have`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MissingTallies {
    have: Id,
    wanted: Option<Id>,
    date: WallMs,
}

/// What the tally with the greatest id says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Head {
    id: Id,
    every: u64,
    until: WallMs,
    is_closed: bool,
}

/// How near the debts are to being given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Age {
    New,
    Reviewed,
    Due,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Overdue {
    No,
    Due,
    Told,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Chain {
    proof: Proof,
    head: Head,
    /// Whether later tallies may still list facts from before the reader's first tally.
    is_young: bool,
    holes: Vec<MissingTallies>,
    numbers: VecDeque<MissingNumbers>,
    age: Age,
    /// Whether the reader has had the notice for `head`.
    is_told: bool,
    overdue: Overdue,
}

impl Chain {
    /// Starts at the first tally that the reader gets. Its ranges are not checked, because their
    /// facts may precede the subscription.
    pub(super) fn new(first: &Signed) -> Self {
        let proof = Proof {
            publisher: first.publisher,
            from: first.tally.prev.map(|_| first.date),
            until: WallMs::new(0),
            is_closed: false,
        };
        Self::with(proof, Head::of(first), true)
    }

    fn with(proof: Proof, head: Head, is_young: bool) -> Self {
        Self {
            proof,
            head,
            is_young,
            holes: Vec::new(),
            numbers: VecDeque::new(),
            age: Age::New,
            is_told: false,
            overdue: Overdue::No,
        }
    }

    pub(super) fn proof(&self) -> Proof {
        self.proof
    }

    pub(super) fn debts(&self) -> usize {
        self.holes.len() + self.numbers.len()
    }

    /// Whether a tally is neither a copy, nor from before the start of the proof.
    pub(super) fn wants(&self, id: Id) -> bool {
        id > self.head.id || self.holes.iter().any(|hole| hole.spans(id))
    }

    /// Adds a tally that the chain [wants](Self::wants). `lacking` has those of its ranges in which
    /// the reader lacks numbers.
    pub(super) fn add(&mut self, signed: &Signed, lacking: impl Iterator<Item = Range>) {
        let Signed { id, date, .. } = *signed;
        if self.debts() == 0 {
            self.age = Age::New;
        }
        let (have, above) = match self.holes.iter().position(|hole| hole.spans(id)) {
            Some(at) => {
                let hole = self.holes.remove(at);
                (hole.have, Some(MissingTallies { have: id, ..hole }))
            }
            None => (replace(&mut self.head, Head::of(signed)).id, None),
        };
        let wanted = signed.tally.prev;
        let holes = [Some(MissingTallies { have, wanted, date }), above].into_iter();
        let is_open = |hole: &MissingTallies| hole.wanted != Some(hole.have);
        self.holes.extend(holes.flatten().filter(is_open));
        self.is_young &= signed.tally.is_early;
        let is_excused = self.is_young;
        self.numbers.extend(lacking.map(|range| MissingNumbers {
            range,
            date,
            is_excused,
        }));
        self.is_told = false;
    }

    /// Whether the reader now has all numbers of the oldest debt.
    pub(super) fn can_pay(&self, received: &dyn Received) -> bool {
        let first = self.numbers.front();
        first.is_some_and(|debt| {
            received
                .lacking(self.proof.publisher, &debt.range)
                .is_none()
        })
    }

    /// Drops every debt whose numbers have arrived.
    pub(super) fn pay_all(&mut self, received: &dyn Received) {
        let publisher = self.proof.publisher;
        self.numbers
            .retain(|debt| received.lacking(publisher, &debt.range).is_some());
    }

    /// Gives up the debts that an earlier review has found too, or with `is_final` any.
    pub(super) fn review(&mut self, is_final: bool) {
        self.age = match is_final || self.age != Age::New {
            true => Age::Due,
            false => Age::Reviewed,
        };
    }

    /// How long the next tally may take, in ms.
    pub(super) fn patience(&self) -> u64 {
        patience(self.head.every)
    }

    /// When the proof becomes overdue, unless it is already or the publisher has closed.
    pub(super) fn overdue_at(&self) -> Option<WallMs> {
        let is_watched = self.overdue == Overdue::No && !self.head.is_closed;
        let until = self.proof.until.max(self.head.until);
        // A proof that starts after its end is empty, and has only just begun.
        let since = until.max(self.proof.from.unwrap_or_default());
        is_watched.then(|| since.saturating_add(self.patience() + 1))
    }

    pub(super) fn handle_overdue(&mut self) {
        self.overdue = Overdue::Due;
    }

    /// Returns the next notice. Each call changes only what that notice reports, so a position
    /// between two notices loses neither.
    pub(super) fn poll(&mut self, received: &dyn Received) -> Option<Notice> {
        while self.can_pay(received) {
            self.numbers.pop_front();
        }
        if self.age == Age::Due
            && let Some(loss) = self.give_up(received)
        {
            return Some(loss);
        }
        if self.debts() > 0 {
            return None;
        }
        if !replace(&mut self.is_told, true) {
            // Free the empty lists. With many publishers, their spare capacity would take more
            // memory than the chains themselves.
            (self.holes, self.numbers) = Default::default();
            if self.head.until > self.proof.until && self.overdue == Overdue::Told {
                self.overdue = Overdue::No;
            }
            self.proof.until = self.proof.until.max(self.head.until);
            self.proof.is_closed = self.head.is_closed;
            return Some(Notice::Tally { proof: self.proof });
        }
        (self.overdue == Overdue::Due).then(|| {
            self.overdue = Overdue::Told;
            Notice::Overdue { proof: self.proof }
        })
    }

    /// Gives up debts until one of them needs a notice.
    fn give_up(&mut self, received: &dyn Received) -> Option<Notice> {
        let (publisher, proof) = (self.proof.publisher, Some(self.proof));
        let unproven = |reason| Notice::Unproven {
            publisher,
            reason,
            proof,
        };
        if let Some(hole) = self.holes.pop() {
            self.restart(hole.date);
            return Some(unproven(UnprovenReason::BrokenChain));
        }
        while let Some(mut debt) = self.numbers.pop_front() {
            let Some((first, last)) = received.lacking(publisher, &debt.range) else {
                continue;
            };
            self.restart(debt.date);
            let mut lacking = debt.range.clone();
            (lacking.first, lacking.last) = (first, last);
            let fate = match received.fate(publisher, &lacking) {
                _ if debt.is_excused => continue,
                Fate::Forgotten => return Some(unproven(UnprovenReason::Forgotten)),
                fate => fate,
            };
            if last < debt.range.last {
                debt.range.first = last + 1;
                self.numbers.push_front(debt);
            }
            if fate == Fate::Missing {
                let of = SequenceId {
                    publisher,
                    topic: lacking.topic,
                    epoch: lacking.epoch,
                };
                return Some(Notice::Skipped { of, first, last });
            }
        }
        None
    }

    fn restart(&mut self, date: WallMs) {
        self.proof.from = self.proof.from.max(Some(date));
    }

    pub(super) fn memory(&self) -> usize {
        let topics = self.numbers.iter().map(|debt| debt.range.topic.len());
        2 * size_of::<Self>()
            + self.debts() * 2 * size_of::<MissingNumbers>()
            + topics.sum::<usize>()
    }

    /// Writes the chain for a position (WIRE.md section 15.5).
    pub(super) fn write(&self, w: &mut Out<'_>) {
        let (proof, head) = (&self.proof, &self.head);
        w.array(11).bytes(proof.publisher.as_bytes());
        w.unsigned(proof.from.map_or(0, |from| from.as_millis().max(1)));
        w.unsigned(proof.until.as_millis());
        w.unsigned(proof.is_closed.into());
        write_id(w, Some(head.id));
        w.unsigned(head.every).unsigned(head.until.as_millis());
        w.unsigned(head.is_closed.into());
        w.unsigned(self.is_young.into()).array(self.holes.len());
        for hole in &self.holes {
            write_id(w.array(3), Some(hole.have));
            write_id(w, hole.wanted);
            w.unsigned(hole.date.as_millis());
        }
        w.array(self.numbers.len());
        for debt in &self.numbers {
            debt.range.write(w.array(3));
            w.unsigned(debt.date.as_millis());
            w.unsigned(debt.is_excused.into());
        }
    }

    pub(super) fn read(r: &mut Reader<'_>) -> Option<Self> {
        r.array().filter(|items| *items == 11)?;
        let proof = Proof {
            publisher: NodeId::new(r.bytes()?.try_into().ok()?),
            from: Some(read_time(r)?).filter(|from| from.as_millis() > 0),
            until: read_time(r)?,
            is_closed: read_flag(r)?,
        };
        let head = Head {
            id: read_id(r)??,
            every: r.unsigned().filter(|every| *every < 1 << 53)?,
            until: read_time(r)?,
            is_closed: read_flag(r)?,
        };
        let mut chain = Self::with(proof, head, read_flag(r)?);
        chain.holes = read_all(r, |r| {
            r.array().filter(|items| *items == 3)?;
            Some(MissingTallies {
                have: read_id(r)??,
                wanted: read_id(r)?,
                date: read_time(r)?,
            })
        })?;
        chain.numbers = read_all(r, |r| {
            r.array().filter(|items| *items == 3)?;
            Some(MissingNumbers {
                range: Range::read(r)?,
                date: read_time(r)?,
                is_excused: read_flag(r)?,
            })
        })?;
        Some(chain)
    }
}

impl Head {
    fn of(signed: &Signed) -> Self {
        let tally = &signed.tally;
        Self {
            id: signed.id,
            every: tally.every,
            // An `until` after the date of the signature proves nothing, because the publisher's
            // clock was ahead when it stored the tally.
            until: match tally.until <= signed.date {
                true => tally.until,
                false => WallMs::new(0),
            },
            is_closed: tally.is_closed,
        }
    }
}

impl MissingTallies {
    fn spans(&self, id: Id) -> bool {
        self.have < id && Some(id) <= self.wanted
    }
}
