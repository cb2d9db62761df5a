//! Encodes and decodes the database rows of a message log's kept values. `log_store.rs` specifies
//! their bytes.
//!
//! A *kept value* is a topic's last value (newest message) that a filter preserves after it has
//! left the log. Its `Listing` is stored twice, in an index and in front of the value, so that
//! damage to one leaves the topic known. The `Summary` lets the store notice a missing listing.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use tidings::WallMs;
use tidings::store::Entry;

use crate::log_store::buckets::Hash;
use crate::log_store::tables::{LISTINGS, META, VALUES};
use crate::sqlite::rows::{Rows, Write, put_topic, take_topic};

const SUMMARY_KEY: u64 = 4;

/// What the log keeps, and what the two tables must contain.
#[derive(Clone, Debug, Default)]
pub(super) struct Summary {
    pub(super) filters: Vec<Arc<str>>,
    pub(super) total: Total,
    pub(super) has_lost_topics: bool,
}

impl Summary {
    pub(super) const DELETION: Write = Write::Delete(META, SUMMARY_KEY..=SUMMARY_KEY);

    pub(super) fn load(rows: &Rows) -> rusqlite::Result<Option<Self>> {
        rows.get(META, SUMMARY_KEY, |mut body| {
            let mut summary = Self {
                total: Total {
                    count: body.try_get_u64().ok()?,
                    sum: body.try_get_u64().ok()?,
                },
                has_lost_topics: body.try_get_u8().ok()? != 0,
                filters: Vec::new(),
            };
            while !body.is_empty() {
                summary.filters.push(take_text(&mut body)?);
            }
            Some(summary)
        })
    }

    pub(super) fn row(&self) -> Write {
        Write::put(META, SUMMARY_KEY, |body| {
            body.put_u64(self.total.count);
            body.put_u64(self.total.sum);
            body.put_u8(self.has_lost_topics.into());
            for filter in &self.filters {
                put_topic(body, filter);
            }
        })
    }
}

/// How many values there are, and the sum of their numbers. The sum reveals a replaced value that
/// stands in for its successor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Total {
    count: u64,
    sum: u64,
}

impl Total {
    pub(super) fn of<'a>(listings: impl Iterator<Item = &'a Listing>) -> Self {
        let mut total = Self::default();
        listings.for_each(|listing| total.add(listing));
        total
    }

    pub(super) fn add(&mut self, listing: &Listing) {
        (self.count, self.sum) = (self.count + 1, self.sum.wrapping_add(listing.number));
    }

    pub(super) fn remove(&mut self, listing: &Listing) {
        (self.count, self.sum) = (self.count - 1, self.sum.wrapping_sub(listing.number));
    }
}

/// What the store knows of a value without reading it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Listing {
    pub(super) number: u64,
    /// The room that the station counts for it.
    pub(super) size: u32,
    /// The hash with the publisher, and that publisher's greatest rank on the topic.
    pub(super) ranked: Option<(Hash, (u64, u64))>,
}

impl Listing {
    pub(super) fn decode(number: u64, body: &mut &[u8]) -> Option<(Arc<str>, Self)> {
        let (topic, size) = (take_text(body)?, body.try_get_u32().ok()?);
        let hash = body.try_get_u128().ok()?.to_be_bytes();
        let rank = (body.try_get_u64().ok()?, body.try_get_u64().ok()?);
        let listing = Self {
            number,
            size,
            ranked: (hash != Hash::default()).then_some((hash, rank)),
        };
        Some((topic, listing))
    }

    pub(super) fn row(&self, topic: &str) -> Write {
        Write::put(LISTINGS, self.number, |body| self.encode(body, topic))
    }

    pub(super) fn value_row(&self, entry: &Entry) -> Write {
        Write::put(VALUES, self.number, |body| {
            self.encode(body, &entry.topic);
            body.put_u64(entry.stored_at.as_millis());
            body.put_slice(&entry.bytes);
        })
    }

    fn encode(&self, body: &mut Vec<u8>, topic: &str) {
        let (hash, (epoch, seq)) = self.ranked.unwrap_or_default();
        put_topic(body, topic);
        body.put_u32(self.size);
        body.put_slice(&hash);
        body.put_u64(epoch);
        body.put_u64(seq);
    }
}

pub(super) fn decode_value(number: u64, mut body: &[u8]) -> Option<Entry> {
    let (topic, _) = Listing::decode(number, &mut body)?;
    Some(Entry {
        number,
        topic,
        stored_at: WallMs::new(body.try_get_u64().ok()?),
        bytes: Bytes::copy_from_slice(body),
    })
}

fn take_text(body: &mut &[u8]) -> Option<Arc<str>> {
    str::from_utf8(take_topic(body)?).ok().map(Arc::from)
}
