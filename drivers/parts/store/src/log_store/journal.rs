//! A journal of changes to the last values of a station's message log, so that a commit need not
//! rewrite their indexes on disk.
//!
//! A topic's *last value* is its newest entry, apart from those that arrived out of their
//! publisher's order. The *buckets* find it by topic, and the *marks* by number.
//!
//! Appending a change is much cheaper than rewriting the rows that it concerns. The most recent
//! changes share the page of the metadata, which every commit writes anyway.
//!
//! `replay` returns the changes when the store loads its last values. The rows cover consecutive
//! ranges of entries, so it notices a damaged or missing row, and reports that range as lost.

use std::ops::RangeInclusive;

use bytes::{Buf, BufMut};
use rusqlite::Result;

use super::buckets::Hash;
use super::meta::Meta;
use super::tables::{MARKS, META};
use crate::sqlite::rows::{Rows, Write};

const RECENT_KEY: u64 = 3;
/// The keys of the sealed rows lie above this one, and so above those of all marks.
const SEALED_KEYS: u64 = 1 << 62;
const CHANGE_BYTES: usize = 64;

/// Says that an entry has become the last value of its topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    pub(super) number: u64,
    /// The previous last value, or 0.
    pub(super) replaced: u64,
    pub(super) topic: Hash,
    /// The hash with the publisher, and that publisher's greatest rank on the topic.
    pub(super) ranked: Option<(Hash, (u64, u64))>,
}

/// Returns the row with the changes of the entries after `meta.sealed`.
pub(super) fn recent_row(meta: &Meta, changes: &[Change]) -> Write {
    Write::put(META, RECENT_KEY, |body| encode(body, meta, changes))
}

/// Moves the same changes to a row that no commit rewrites.
pub(super) fn seal(meta: &mut Meta, changes: &[Change]) -> [Write; 2] {
    let keys = SEALED_KEYS + meta.sealed + 1..=SEALED_KEYS + meta.last;
    let row = Write::put(MARKS, *keys.end(), |body| encode(body, meta, changes));
    meta.sealed = meta.last;
    // A torn copy may have rows that claim these numbers.
    [Write::Delete(MARKS, keys), row]
}

/// Returns the deletions of the rows that a commit has made needless.
pub(super) fn deletions(old: &Meta, new: &Meta) -> impl Iterator<Item = Write> + use<> {
    let keys = SEALED_KEYS + old.indexed + 1..=SEALED_KEYS + new.indexed.min(old.sealed);
    let sealed = (!keys.is_empty()).then_some(Write::Delete(MARKS, keys));
    let recent = (old.sealed < old.last && new.sealed == new.last)
        .then_some(Write::Delete(META, RECENT_KEY..=RECENT_KEY));
    sealed.into_iter().chain(recent)
}

/// What a replay of the journal finds next.
pub(super) enum Found {
    Change(Change),
    /// Damage has cost the changes of these entries.
    Lost(RangeInclusive<u64>),
}

/// Visits the journal in order.
pub(super) fn replay(
    rows: &Rows,
    meta: &Meta,
    mut visit: impl FnMut(Found) -> Result<()>,
) -> Result<()> {
    let mut reached = meta.indexed;
    while reached < meta.last {
        let (table, key, end) = match reached < meta.sealed {
            true => (MARKS, SEALED_KEYS + reached + 1, meta.sealed),
            false => (META, RECENT_KEY, meta.last),
        };
        let row = rows.first(table, key, |_, body| Row::decode(body))?;
        match row.filter(|row| reached <= row.after && row.through <= end) {
            Some(row) => {
                if reached < row.after {
                    visit(Found::Lost(reached + 1..=row.after))?;
                }
                for change in row.changes {
                    visit(Found::Change(change))?;
                }
                reached = row.through;
            }
            None => {
                visit(Found::Lost(reached + 1..=end))?;
                reached = end;
            }
        }
    }
    Ok(())
}

fn encode(body: &mut Vec<u8>, meta: &Meta, changes: &[Change]) {
    body.reserve(CHANGE_BYTES * (changes.len() + 1));
    body.put_u64(meta.sealed);
    body.put_u64(meta.last);
    for change in changes {
        let (hash, (epoch, seq)) = change.ranked.unwrap_or_default();
        body.put_u64(change.number);
        body.put_u64(change.replaced);
        body.put_slice(&change.topic);
        body.put_slice(&hash);
        body.put_u64(epoch);
        body.put_u64(seq);
    }
}

/// The changes of the entries above `after` and up to `through`.
struct Row {
    after: u64,
    through: u64,
    changes: Vec<Change>,
}

impl Row {
    fn decode(mut body: &[u8]) -> Option<Self> {
        let (after, through) = (body.try_get_u64().ok()?, body.try_get_u64().ok()?);
        let (changes, []) = body.as_chunks::<CHANGE_BYTES>() else {
            return None;
        };
        let changes = changes.iter().map(|bytes| {
            let mut bytes = &bytes[..];
            let (number, replaced) = (bytes.get_u64(), bytes.get_u64());
            let [topic, hash] = [(); 2].map(|()| bytes.get_u128().to_be_bytes());
            let rank = (bytes.get_u64(), bytes.get_u64());
            (replaced < number && after < number && number <= through).then_some(Change {
                number,
                replaced,
                topic,
                ranked: (hash != Hash::default()).then_some((hash, rank)),
            })
        });
        let changes = changes.collect::<Option<_>>()?;
        (after < through).then_some(Self {
            after,
            through,
            changes,
        })
    }
}
