//! Packs the entries of a message log into database rows, and unpacks them. To save disk space, a
//! row stores once what its consecutive entries have in common.
//!
//! The publications of one batch repeat their publisher's key and their signature. A commit
//! therefore puts consecutive entries of a log into one row, called a *pack*. Each entry in it is a
//! *member*, whose bytes are cut into `PARTS` *parts*. A member stores only the fields that differ
//! from the previous one, and its *mask* says which those are. An entry that is alone or too large
//! gets a plain row. `log_store.rs` specifies the bytes.

use std::ops::ControlFlow;

use bytes::{Buf, BufMut};
use tidings::WallMs;
use tidings::store::{Entry, Rank};
use tidings::wire::Cuts;

use super::tables;
use crate::sqlite::rows::{Write, put_topic, take_topic};

/// The number of parts into which the contents of an entry are cut.
const PARTS: usize = 22;
/// The bits of a member's mask. Each says that the member carries that field.
const TIME: u32 = 1;
const TOPIC: u32 = 1 << 1;
const FIRST_PART: u32 = 1 << 2;
const MASK_BYTES: usize = 3;
/// In place of a topic's length, this marks a pack. In place of a part's, it means the topic.
const SPECIAL: u16 = u16::MAX;
/// The first time, the mark and the count.
const HEAD_BYTES: usize = 11;

/// The longest body that SQLite keeps within one page. A pack of several topics is no longer, so a
/// replay reads only pages that have entries of its own.
const ONE_PAGE: usize = 4053;
/// A pack of one topic may also fill an overflow page. A damaged bit costs the whole pack.
const TWO_PAGES: usize = ONE_PAGE + 4092;
const MAX_MEMBERS: usize = 128;
/// The least that a row needs on disk beside its body.
const ROW_BYTES: u64 = 10;

/// An entry that borrows from its row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored<'a> {
    pub(super) at: WallMs,
    pub(super) topic: &'a str,
    parts: &'a [&'a [u8]],
    /// The length of the contents.
    length: usize,
    /// A lower bound of the entry's share of the disk.
    pub(super) disk_bytes: u64,
}

impl Stored<'_> {
    pub(super) fn to_entry(self, number: u64) -> Entry {
        Entry {
            number,
            stored_at: self.at,
            topic: self.topic.into(),
            bytes: self.parts.concat().into(),
        }
    }

    /// Returns the size that the entry would have in a row of its own.
    pub(super) fn size(self) -> u64 {
        size_alone(self.topic, self.length)
    }
}

/// Returns the size that an entry would have in a row of its own.
pub(super) fn size(entry: &Entry) -> u64 {
    size_alone(&entry.topic, entry.bytes.len())
}

fn size_alone(topic: &str, length: usize) -> u64 {
    (10 + topic.len() + length) as u64 + ROW_BYTES
}

/// Returns the rows of consecutive entries, and a lower bound of their size on disk.
pub(super) fn pack(mut entries: &[(Entry, Option<Rank>)]) -> (Vec<Write>, u64) {
    let (mut rows, mut disk_bytes, mut body) = (Vec::new(), 0, Vec::new());
    while let Some((first, _)) = entries.first() {
        let count = match entries.len() {
            1 => 1,
            _ => fill(&mut body, entries.iter().map(|(entry, _)| entry)).max(1),
        };
        let key = first.number + (count as u64 - 1);
        rows.push(Write::put(tables::ENTRIES, key, |row| {
            if count > 1 {
                disk_bytes += body.len() as u64 + ROW_BYTES;
                return row.put_slice(&body);
            }
            disk_bytes += size(first);
            row.reserve(size(first) as usize);
            row.put_u64(first.stored_at.as_millis());
            put_topic(row, &first.topic);
            row.put_slice(&first.bytes);
        }));
        entries = &entries[count..];
    }
    (rows, disk_bytes)
}

/// Replaces `body` by a pack of as many entries as fit, and returns their number.
fn fill<'a>(body: &mut Vec<u8>, entries: impl Iterator<Item = &'a Entry>) -> usize {
    body.clear();
    let (mut previous, mut count, mut limit) = (Fields::default(), 0, TWO_PAGES);
    let fits = |entry: &&Entry| size(entry) < TWO_PAGES as u64;
    for entry in entries.take(MAX_MEMBERS).take_while(fits) {
        if count == 0 {
            previous.at = entry.stored_at;
            body.put_u64(entry.stored_at.as_millis());
            body.put_u16(SPECIAL);
            body.put_u8(0);
        } else if *entry.topic != *previous.topic {
            limit = ONE_PAGE;
        }
        let end = body.len();
        previous.write(body, entry);
        if body.len() > limit {
            body.truncate(end);
            break;
        }
        count += 1;
        body[HEAD_BYTES - 1] = count as u8;
    }
    count
}

/// Visits the entries of the row `key` in order, from the number `from` on.
///
/// It visits none if the row lacks that number, and stops before a member that is malformed.
pub(super) fn unpack(
    key: u64,
    body: &[u8],
    from: u64,
    mut visit: impl FnMut(Stored<'_>) -> ControlFlow<()>,
) -> Option<()> {
    let mut rest = body;
    let at = WallMs::new(rest.try_get_u64().ok()?);
    let mut contents = rest;
    // A pack is too short to have a topic of the length that marks it.
    if let Some(topic) = take_topic(&mut contents) {
        let entry = Stored {
            at,
            topic: str::from_utf8(topic).ok()?,
            parts: &[contents],
            length: contents.len(),
            disk_bytes: body.len() as u64 + ROW_BYTES,
        };
        return (key == from).then(|| visit(entry)).map(drop);
    }
    rest.try_get_u16().ok().filter(|mark| *mark == SPECIAL)?;
    let others = rest.try_get_u8().ok()?.checked_sub(1)?;
    let first = key.checked_sub(others.into()).filter(|at| *at <= from)?;
    let mut fields = Fields {
        at,
        ..Fields::default()
    };
    let mut before = body.len() + ROW_BYTES as usize;
    for number in first..=key {
        fields.read(&mut rest)?;
        let entry = Stored {
            at: fields.at,
            topic: fields.topic,
            parts: &fields.parts,
            length: fields.length,
            disk_bytes: (before - rest.len()) as u64,
        };
        before = rest.len();
        if number >= from && visit(entry).is_break() {
            break;
        }
    }
    Some(())
}

/// The fields of a pack's latest member. The next member carries only those that differ.
#[derive(Debug, Default)]
struct Fields<'a> {
    at: WallMs,
    topic: &'a str,
    parts: [&'a [u8]; PARTS],
    /// The length of all parts. Only reading keeps it.
    length: usize,
    /// Only writing keeps them.
    cuts: Cuts,
}

impl<'a> Fields<'a> {
    /// Appends a member, whose parts are all shorter than a pack.
    fn write(&mut self, body: &mut Vec<u8>, entry: &'a Entry) {
        let (start, mut mask) = (body.len(), 0);
        body.put_bytes(0, MASK_BYTES);
        if entry.stored_at != self.at {
            mask |= TIME;
            body.put_u64(entry.stored_at.as_millis());
        }
        if *entry.topic != *self.topic {
            mask |= TOPIC;
            put_topic(body, &entry.topic);
        }
        let parts = entry.parts(&mut self.cuts);
        for (index, (part, previous)) in parts.iter().zip(&self.parts).enumerate() {
            if part == previous {
                continue;
            }
            mask |= FIRST_PART << index;
            if *part == entry.topic.as_bytes() {
                body.put_u16(SPECIAL);
            } else {
                body.put_u16(part.len() as u16);
                body.extend_from_slice(part);
            }
        }
        body[start..start + MASK_BYTES].copy_from_slice(&mask.to_be_bytes()[1..]);
        (self.at, self.topic, self.parts) = (entry.stored_at, &entry.topic, parts);
    }

    fn read(&mut self, body: &mut &'a [u8]) -> Option<()> {
        let mask = body.try_get_uint(MASK_BYTES).ok()? as u32;
        if mask & TIME != 0 {
            self.at = WallMs::new(body.try_get_u64().ok()?);
        }
        if mask & TOPIC != 0 {
            self.topic = str::from_utf8(take_topic(body)?).ok()?;
        }
        let mut carried = mask / FIRST_PART;
        while carried != 0 {
            let part = self.parts.get_mut(carried.trailing_zeros() as usize)?;
            self.length -= part.len();
            *part = match body.try_get_u16().ok()? {
                SPECIAL => self.topic.as_bytes(),
                length => body.split_off(..usize::from(length))?,
            };
            self.length += part.len();
            carried &= carried - 1;
        }
        Some(())
    }
}
