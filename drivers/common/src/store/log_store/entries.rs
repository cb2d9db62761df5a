//! The rows of entries, and a walk over them that omits no number.

use std::ops::{ControlFlow, RangeInclusive};

use bytes::{Buf, BufMut, Bytes};
use tidings::WallMs;
use tidings::store::Entry;

use super::rows::{Rows, Table, Write, put_topic, take_topic};

/// The least that a row needs on disk beside its topic and its contents.
const ROW_BYTES: u64 = 20;
/// Visiting a row takes about as long as reading this many bytes.
const ROW_WORK: u64 = 512;
/// The same for a search from the root of the table.
pub(super) const SEEK_WORK: u64 = 4096;

/// An entry that borrows from its row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored<'a> {
    pub(super) at: WallMs,
    pub(super) topic: &'a str,
    pub(super) bytes: &'a [u8],
}

impl<'a> Stored<'a> {
    pub(super) fn of(entry: &'a Entry) -> Self {
        Self {
            at: entry.stored_at,
            topic: &entry.topic,
            bytes: &entry.bytes,
        }
    }

    fn decode(mut body: &'a [u8]) -> Option<Self> {
        Some(Self {
            at: WallMs::new(body.try_get_u64().ok()?),
            topic: str::from_utf8(take_topic(&mut body)?).ok()?,
            bytes: body,
        })
    }

    pub(super) fn row(self, number: u64) -> Write {
        Write::put(Table::Entries, number, |body| {
            body.reserve(self.size() as usize);
            body.put_u64(self.at.as_millis());
            put_topic(body, self.topic);
            body.put_slice(self.bytes);
        })
    }

    pub(super) fn to_entry(self, number: u64) -> Entry {
        Entry {
            number,
            stored_at: self.at,
            topic: self.topic.into(),
            bytes: Bytes::copy_from_slice(self.bytes),
        }
    }

    /// Returns a lower bound of the size on disk.
    pub(super) fn size(self) -> u64 {
        (self.topic.len() + self.bytes.len()) as u64 + ROW_BYTES
    }
}

/// Returns the cost of one step of a [`walk`], in bytes read.
pub(super) fn work(entry: Option<Stored<'_>>) -> u64 {
    entry.map_or(SEEK_WORK, |entry| entry.size() + ROW_WORK)
}

/// Returns an entry that must exist, or `None` if it is damaged.
pub(super) fn get(rows: &Rows, number: u64) -> rusqlite::Result<Option<Entry>> {
    rows.get(Table::Entries, number, |body| {
        Some(Stored::decode(body)?.to_entry(number))
    })
}

/// Visits every number in order, until `visit` breaks. A damaged entry is `None`.
///
/// If the disk fails, the walk ends before the entry that it could not read.
pub(super) fn walk(
    rows: &Rows,
    numbers: RangeInclusive<u64>,
    mut visit: impl FnMut(u64, Option<Stored<'_>>) -> ControlFlow<()>,
) -> rusqlite::Result<()> {
    let (mut next, last) = numbers.into_inner();
    let mut is_done = next > last;
    while !is_done {
        let start = next;
        rows.scan(Table::Entries, start, |key, body| {
            let Some(entry) = Stored::decode(body).filter(|_| key == next) else {
                return ControlFlow::Break(());
            };
            is_done = visit(key, Some(entry)).is_break() || key == last;
            next += 1;
            break_if(is_done)
        })?;
        // A search from the root may find an entry that the scan could not step to.
        if next == start {
            rows.warn(&format_args!("entry {next} is unreadable"));
            is_done = visit(next, None).is_break() || next == last;
            next = next.saturating_add(1);
        }
    }
    Ok(())
}

pub(super) fn break_if(condition: bool) -> ControlFlow<()> {
    if condition {
        ControlFlow::Break(())
    } else {
        ControlFlow::Continue(())
    }
}
