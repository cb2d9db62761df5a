//! Makes a publisher's *tallies*: signed lists of the sequence numbers that it has sent, with which
//! readers prove that they have missed nothing.
//!
//! A *book* collects the numbers that have left the outbox (the publisher's queue on disk) and that
//! no tally has listed yet. When the interval has passed, the list has reached `RANGE_BYTES` or the
//! outbox closes, `cut` turns them into tallies, each of which names the one before it. An outbox
//! stores a book for each realm. It changes the book in the transaction that removes a message,
//! signs one or stores a tally, so the book is right after any crash.
//!
//! A loss at the publisher must fail the readers' proofs too. So the book also lists messages that
//! left the outbox unsent. If their numbers are unknown, it names a message or a tally that does
//! not exist, which readers then report as missing.

use alloc::string::String;
use alloc::vec::Vec;
use core::mem::replace;

use super::codec::{read_all, read_flag, read_id, read_time, write_id};
use super::{Id, Range, Tally};
use crate::WallMs;
use crate::collections::btree::BTreeMap;
use crate::inbound::epoch_guess::FIRST_REAL_EPOCH;
use crate::wire::SKEW_MS;
use crate::wire::cbor::{Reader, Writer};

/// A tally is due once the ranges have this size, and lists no more.
const RANGE_BYTES: usize = 32 << 10;

/// The state of an outbox at the moment of a tally.
#[derive(Clone, Copy, Debug)]
pub struct Occasion {
    /// A time from before the transaction began.
    pub now: WallMs,
    /// The interval, in ms.
    pub every: u64,
    /// When the oldest waiting fact of the realm was stored.
    pub oldest: Option<WallMs>,
    /// Whether a station may have got a waiting fact.
    pub has_signed: bool,
    /// Whether an earlier tally still waits for a station.
    pub is_held: bool,
    /// Whether the last process is closing the outbox.
    pub is_closing: bool,
}

impl Occasion {
    /// Notes when the first waiting fact of a topic was stored, if its row is readable.
    pub fn add_waiting(&mut self, stored_at: Option<WallMs>) {
        // A fact that was stored while the clock was ahead may be of any age too.
        let known = stored_at.filter(|at| *at <= self.now.saturating_add(SKEW_MS));
        self.oldest = (self.oldest.into_iter().chain([known.unwrap_or_default()])).min();
    }
}

/// What the next tally of a chain will say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Book {
    prev: Option<Id>,
    /// When the interval began. It is 0 if a tally is owed at once.
    since: WallMs,
    /// The `until` of the last tally.
    until: WallMs,
    is_closed: bool,
    /// Whether an unlisted fact may reach a station before the last tally.
    is_overtaken: bool,
    /// The last number of each range, by its topic, its epoch and its first number.
    ranges: BTreeMap<(String, u64, u64), u64>,
    bytes: usize,
}

impl Book {
    /// Records facts that have left the outbox, for any reason.
    pub fn add(&mut self, range: Range) {
        let (bytes, key) = (range.bytes(), (range.topic, range.epoch, range.first));
        let before = self.ranges.range_mut(..=&key).next_back();
        match before {
            Some(((topic, epoch, _), last))
                if (topic, *epoch) == (&key.0, key.1) && key.2 <= *last + 1 =>
            {
                *last = range.last.max(*last);
            }
            _ => {
                self.ranges.insert(key, range.last);
                self.bytes += bytes;
            }
        }
    }

    /// Records a fact whose number is unknown, because its row is damaged. No fact has the epoch 1,
    /// so every reader of the topic misses this one.
    pub fn add_unknown(&mut self, topic: &str) {
        self.add(Range {
            topic: topic.into(),
            epoch: 1,
            first: 1,
            last: 1,
        });
    }

    /// Records that facts of unknown topics are lost. The next tally names a `prev` that does not
    /// exist, which ends every proof.
    pub fn handle_loss(&mut self) {
        (self.prev, self.since) = (Some((1, 1)), WallMs::new(0));
    }

    /// Records that a fact was signed while a tally still waited.
    pub fn handle_overtaken(&mut self) {
        self.is_overtaken = true;
    }

    /// Records that a process stores facts after the chain was closed. A tally says so at once.
    pub fn handle_opened(&mut self) {
        self.since = WallMs::new(0);
    }

    /// Whether the last tally has closed the chain.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// When the next tally is due, with an interval of `every` ms.
    pub fn due_at(&self, every: u64) -> WallMs {
        match self.since.as_millis() == 0 || self.bytes >= RANGE_BYTES {
            true => WallMs::new(0),
            false => self.since.saturating_add(every),
        }
    }

    /// Whether a tally that is due at `due_at` is due now. The clock may have been set back.
    pub fn is_due(due_at: WallMs, now: WallMs, every: u64) -> bool {
        !(1..=every).contains(&due_at.as_millis().saturating_sub(now.as_millis()))
    }

    /// The epoch for a queue of tallies that needs a new one. No other process uses their topic.
    pub fn new_epoch(&self, now: WallMs) -> u64 {
        let after = self.prev.map_or(FIRST_REAL_EPOCH, |(epoch, _)| epoch);
        now.as_millis().saturating_mul(1000).max(after + 1)
    }

    /// Returns the payloads of the tallies that are due. The store gives them the epoch of `next`,
    /// and the numbers from there on.
    pub fn cut(&mut self, at: &Occasion, mut next: Id) -> Vec<Vec<u8>> {
        let closes = at.is_closing && at.oldest.is_none();
        let is_owed = at.is_closing && (closes != self.is_closed || !self.ranges.is_empty());
        if !is_owed && !Self::is_due(self.due_at(at.every), at.now, at.every) {
            return Vec::new();
        }
        // Skip a routine tally while an earlier one is unsent. Otherwise tallies would pile up for
        // as long as a station refuses them.
        let may_wait = at.is_held && !is_owed && self.due_at(at.every).as_millis() > 0;
        self.since = at.now;
        if may_wait {
            return Vec::new();
        }
        let mut payloads = Vec::new();
        loop {
            let ranges = self.prev.map_or_else(Vec::new, |_| self.take_ranges());
            let is_last = self.ranges.is_empty();
            if is_last {
                // What the last tally has said still holds, unless the clock was ahead then.
                let earlier = Some(self.until).filter(|until| *until <= at.now);
                let until = at.oldest.map_or(at.now, |oldest| oldest.min(at.now));
                self.until = until.max(earlier.unwrap_or_default());
            }
            self.is_closed = is_last && closes;
            // Facts can overtake both this tally and one that still waits.
            let may_be_early = at.has_signed || at.is_held;
            let is_overtaken = at.has_signed || !is_last;
            let tally = Tally {
                prev: self.prev.replace(next),
                every: at.every,
                until: self.until,
                is_closed: self.is_closed,
                is_early: replace(&mut self.is_overtaken, is_overtaken) || may_be_early,
                ranges,
            };
            payloads.push(tally.encode());
            if is_last {
                return payloads;
            }
            next.1 += 1;
        }
    }

    /// Takes as many ranges as fit into one tally.
    fn take_ranges(&mut self) -> Vec<Range> {
        let (before, mut ranges) = (self.bytes, Vec::new());
        while before - self.bytes < RANGE_BYTES
            && let Some(entry) = self.ranges.pop_first()
        {
            let range = range_of(entry);
            self.bytes -= range.bytes();
            ranges.push(range);
        }
        ranges
    }

    /// A series of CBOR values: `prev` as an array that may be empty, `since`, `until`, the two
    /// flags as numbers, and the ranges as in a tally.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let w = &mut Writer::new(out);
        write_id(w, self.prev);
        w.unsigned(self.since.as_millis());
        w.unsigned(self.until.as_millis());
        w.unsigned(self.is_closed.into());
        w.unsigned(self.is_overtaken.into());
        w.array(self.ranges.len());
        for (key, last) in &self.ranges {
            range_of((key.clone(), *last)).write(w);
        }
    }

    /// Reads what [`encode`](Self::encode) has written.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let r = &mut Reader::new(bytes);
        let mut book = Self {
            prev: read_id(r)?,
            since: read_time(r)?,
            until: read_time(r)?,
            is_closed: read_flag(r)?,
            is_overtaken: read_flag(r)?,
            ..Self::default()
        };
        let ranges: Vec<_> = read_all(r, Range::read)?;
        ranges.into_iter().for_each(|range| book.add(range));
        Some(book)
    }
}

fn range_of(((topic, epoch, first), last): ((String, u64, u64), u64)) -> Range {
    Range {
        topic,
        epoch,
        first,
        last,
    }
}
