//! Encodes and decodes a *tally* as CBOR. A tally is a publisher's signed list of what it has sent,
//! with which readers prove that they have missed nothing.
//!
//! The stored state of publishers and readers uses the same helpers for ids, numbers and times.

use alloc::vec::Vec;

use super::{Id, Range, Tally};
use crate::wire::NUMBER_LIMIT;
use crate::wire::cbor::{self, Reader, Value, Writer};
use crate::{WallMs, topic};

pub(super) type Out<'a> = Writer<'a, Vec<u8>>;

impl Tally {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let w = &mut Writer::new(&mut out);
        let optional = [self.prev.is_some(), self.is_early, self.is_closed];
        w.map(3 + optional.into_iter().filter(|is_set| *is_set).count());
        if let Some((epoch, seq)) = self.prev {
            w.text("prev").array(2).unsigned(epoch).unsigned(seq);
        }
        if self.is_early {
            w.text("early").unsigned(1);
        }
        w.text("every").unsigned(self.every);
        w.text("until").unsigned(self.until.as_millis());
        if self.is_closed {
            w.text("closed").unsigned(1);
        }
        w.text("ranges").array(self.ranges.len());
        self.ranges.iter().for_each(|range| range.write(w));
        out
    }

    /// Returns `None` if the payload breaks any rule.
    pub fn decode(payload: &[u8]) -> Option<Self> {
        cbor::check(payload, false).ok()?;
        let mut entries = Reader::new(payload).entries()?;
        let (mut prev, mut every, mut until, mut ranges) = (None, None, None, None);
        let (mut is_closed, mut is_early) = (false, false);
        while let Some(entry) = entries.next_entry() {
            match entry? {
                (b"prev", Value::Array(bytes)) => prev = Some(read_id(&mut Reader::new(bytes))??),
                (b"early", Value::Unsigned(1)) => is_early = true,
                (b"every", Value::Unsigned(ms @ 1..NUMBER_LIMIT)) => every = Some(ms),
                (b"until", Value::Unsigned(ms @ ..NUMBER_LIMIT)) => until = Some(WallMs::new(ms)),
                (b"closed", Value::Unsigned(1)) => is_closed = true,
                (b"ranges", Value::Array(bytes)) => {
                    ranges = Some(read_all(&mut Reader::new(bytes), Range::read)?);
                }
                _ => return None,
            }
        }
        let tally = Self {
            prev,
            every: every?,
            until: until?,
            is_closed,
            is_early,
            ranges: ranges?,
        };
        // Nobody judges the ranges of a first tally, so a proof from the beginning would lack them.
        (tally.prev.is_some() || tally.ranges.is_empty()).then_some(tally)
    }
}

impl Range {
    /// An upper bound on the size of its encoding.
    pub(super) fn bytes(&self) -> usize {
        self.topic.len() + 31
    }

    pub(super) fn write(&self, w: &mut Out<'_>) {
        w.array(4).text(&self.topic).unsigned(self.epoch);
        w.unsigned(self.first).unsigned(self.last);
    }

    pub(super) fn read(r: &mut Reader<'_>) -> Option<Self> {
        r.array().filter(|items| *items == 4)?;
        let range = Self {
            topic: r.text()?.into(),
            epoch: read_number(r)?,
            first: read_number(r)?,
            last: read_number(r)?,
        };
        (topic::check_topic(&range.topic).is_ok() && range.first <= range.last).then_some(range)
    }
}

fn read_number(r: &mut Reader<'_>) -> Option<u64> {
    r.unsigned().filter(|it| (1..NUMBER_LIMIT).contains(it))
}

/// An absent id is an empty array.
pub(super) fn write_id(w: &mut Out<'_>, id: Option<Id>) {
    match id {
        Some((epoch, seq)) => w.array(2).unsigned(epoch).unsigned(seq),
        None => w.array(0),
    };
}

pub(super) fn read_id(r: &mut Reader<'_>) -> Option<Option<Id>> {
    match r.array()? {
        0 => Some(None),
        2 => Some(Some((read_number(r)?, read_number(r)?))),
        _ => None,
    }
}

pub(super) fn read_time(r: &mut Reader<'_>) -> Option<WallMs> {
    r.unsigned().map(WallMs::new)
}

pub(super) fn read_flag(r: &mut Reader<'_>) -> Option<bool> {
    r.unsigned().filter(|it| *it <= 1).map(|it| it == 1)
}

pub(super) fn read_all<T, C: FromIterator<T>>(
    r: &mut Reader<'_>,
    read: impl Fn(&mut Reader<'_>) -> Option<T>,
) -> Option<C> {
    (0..r.array()?).map(|_| read(r)).collect()
}
