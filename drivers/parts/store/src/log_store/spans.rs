//! A message log's index from topics to entry numbers, with one row for each span of entries.
//!
//! A *span* is a range of consecutive entries of a log. The commit that fills one writes its row,
//! which lists the entries of each topic, so that a filtered read can skip the others. The newest
//! entries have no row yet, and a span with a damaged entry never gets one. Without a readable row,
//! `select` returns `None` and the caller walks the entries, which costs only time.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use tidings::store::Commit;
use tidings::topic;

use super::meta::Meta;
use super::tables;
use super::{entries, packing};
use crate::sqlite::rows::{Rows, Write, put_topic, take_topic};

const MAX_ENTRIES: u64 = 4096;
/// A span also ends at this size, because the commit that ends it reads its entries again.
const MAX_BYTES: u64 = 4 << 20;

/// A valid filter. It tests every topic of a span, so the common kinds have shortcuts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Filter<'a> {
    Topic(&'a str),
    /// Every topic with this prefix, which ends in a slash.
    Subtree(&'a str),
    Pattern(&'a str),
}

impl<'a> Filter<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        match text.strip_suffix("**") {
            Some(prefix) if !prefix.is_empty() && !topic::has_wildcard(prefix) => {
                Self::Subtree(prefix)
            }
            _ if topic::has_wildcard(text) => Self::Pattern(text),
            _ => Self::Topic(text),
        }
    }

    /// Whether the filter matches a publication's topic. It never matches a marker.
    pub(super) fn matches(self, topic: &[u8]) -> bool {
        match self {
            Self::Topic(text) => topic == text.as_bytes(),
            Self::Subtree(prefix) => topic.starts_with(prefix.as_bytes()),
            Self::Pattern(text) => str::from_utf8(topic)
                .is_ok_and(|topic| !topic.is_empty() && topic::matches(text, topic)),
        }
    }

    /// Returns the cost of testing one topic, in bytes read.
    fn work(self) -> u64 {
        if matches!(self, Self::Pattern(_)) {
            128
        } else {
            0
        }
    }
}

/// The matching entries from one number to the end of its span.
#[derive(Debug)]
pub(super) struct Selection {
    /// In no particular order.
    pub(super) numbers: Vec<u64>,
    pub(super) through: u64,
    /// The cost of the search, in bytes read.
    pub(super) work: u64,
}

/// Selects entries by their topic. Returns `None` if no undamaged span contains `from`.
pub(super) fn select(
    rows: &Rows,
    meta: &Meta,
    from: u64,
    filter: Filter<'_>,
    with_markers: bool,
) -> rusqlite::Result<Option<Selection>> {
    if from > meta.spanned {
        return Ok(None);
    }
    rows.first(tables::SPANS, from, |through, mut body| {
        let mut work = body.len() as u64 + entries::SEEK_WORK;
        let first = body.try_get_u64().ok().filter(|first| *first <= from)?;
        let mut numbers = Vec::new();
        while !body.is_empty() {
            let (topic, offsets) = take_offsets(&mut body)?;
            work += filter.work();
            if filter.matches(topic) || (with_markers && topic.is_empty()) {
                let number = |offset: &[u8; 2]| first + u64::from(u16::from_be_bytes(*offset));
                numbers.extend(offsets.iter().map(number).filter(|number| *number >= from));
            }
        }
        Some(Selection {
            numbers,
            through,
            work,
        })
    })
}

/// Returns the topic of an entry without reading it, if an undamaged span contains it.
pub(super) fn topic_of(
    rows: &Rows,
    meta: &Meta,
    number: u64,
) -> rusqlite::Result<Option<Arc<str>>> {
    if number > meta.spanned {
        return Ok(None);
    }
    rows.first(tables::SPANS, number, |_, mut body| {
        let offset = number.checked_sub(body.try_get_u64().ok()?)?;
        let offset = u16::try_from(offset).ok()?.to_be_bytes();
        let mut topics = std::iter::from_fn(|| take_offsets(&mut body));
        let (topic, _) = topics.find(|(_, offsets)| offsets.contains(&offset))?;
        str::from_utf8(topic).ok().map(Arc::from)
    })
}

/// Takes one topic and the offsets of its entries from the row of a span.
fn take_offsets<'a>(body: &mut &'a [u8]) -> Option<(&'a [u8], &'a [[u8; 2]])> {
    let topic = take_topic(body)?;
    let count = body.try_get_u16().ok()?;
    let (offsets, _) = body.split_off(..2 * usize::from(count))?.as_chunks();
    Some((topic, offsets))
}

/// Returns the rows of the spans that a commit ends. `meta.last` does not include the commit yet.
pub(super) fn append(
    rows: &Rows,
    meta: &mut Meta,
    commit: &Commit,
) -> rusqlite::Result<Vec<Write>> {
    let appended = commit.entries.iter();
    let appended = appended.map(|(entry, _)| (&*entry.topic, packing::size(entry)));
    let before = meta.spanned.max(meta.removed);
    meta.unspanned_bytes += appended.clone().map(|(_, size)| size).sum::<u64>();
    let count = meta.last - before + appended.len() as u64;
    if count < MAX_ENTRIES && meta.unspanned_bytes < MAX_BYTES {
        return Ok(Vec::new());
    }
    let mut builder = Builder {
        before,
        ..Builder::default()
    };
    entries::walk(rows, before + 1..=meta.last, |_, entry| {
        builder.push(entry.map(|entry| (entry.topic, entry.size())));
        ControlFlow::Continue(())
    })?;
    appended.for_each(|entry| builder.push(Some(entry)));
    meta.spanned = builder.before;
    meta.unspanned_bytes = builder.bytes;
    Ok(builder.finished)
}

#[derive(Debug, Default)]
struct Builder {
    /// The number before the unfinished span.
    before: u64,
    count: u64,
    bytes: u64,
    offsets: BTreeMap<String, Vec<u16>>,
    is_damaged: bool,
    finished: Vec<Write>,
}

impl Builder {
    /// Adds the topic and the size of an entry, or `None` for a damaged one.
    fn push(&mut self, entry: Option<(&str, u64)>) {
        if let Some((topic, size)) = entry {
            let offset = self.count as u16;
            match self.offsets.get_mut(topic) {
                Some(offsets) => offsets.push(offset),
                None => drop(self.offsets.insert(topic.into(), vec![offset])),
            }
            self.bytes += size;
        } else {
            self.is_damaged = true;
        }
        self.count += 1;
        if self.count == MAX_ENTRIES || self.bytes >= MAX_BYTES {
            self.finish();
        }
    }

    fn finish(&mut self) {
        let last = self.before + self.count;
        // Without a row, readers walk the span and meet the damage themselves.
        if !self.is_damaged {
            self.finished.push(Write::put(tables::SPANS, last, |body| {
                body.put_u64(self.before + 1);
                for (topic, offsets) in &self.offsets {
                    put_topic(body, topic);
                    body.put_u16(offsets.len() as u16);
                    offsets.iter().for_each(|offset| body.put_u16(*offset));
                }
            }));
        }
        *self = Self {
            before: last,
            finished: std::mem::take(&mut self.finished),
            ..Self::default()
        };
    }
}
