//! Preserves the last values (newest messages) of selected topics after the log's retention has
//! removed their entries, so that a rarely changed setting stays readable.
//!
//! The transaction that removes such a value from the log also stores it here, and the one that
//! appends its replacement deletes it. So a crash leaves each topic with exactly one last value. A
//! kept value retains its entry's number, which lets a reader pass from these values to the log
//! without missing one that moves meanwhile.
//!
//! A value's *listing* is its row in an index, with its topic. All listings are in memory, and
//! change only after a commit has succeeded. Each is on disk twice, so the store knows the topic of
//! a damaged value. Only the readers of that topic get a notice, until it has a new value. If the
//! topic is lost too, all readers get one.

mod changes;
mod filters;
mod layout;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::Vacant;
use std::ops::Bound::{Included, Unbounded};
use std::ops::ControlFlow;
use std::sync::Arc;

use rusqlite::Result;
use tidings::internal::kept_values::is_kept;
use tidings::store::{Entry, Page, Read};

pub(super) use self::changes::Changes;
use self::layout::{Listing, Summary, Total};
use super::buckets::{Hash, Record};
use super::meta::Meta;
use super::spans::Filter;
use super::tables::{KEEPING_LAYOUT, LISTINGS, VALUES};
use crate::sqlite::failure::Cause;
use crate::sqlite::rows::{Rows, Table, Write};

/// The most listings that one read examines.
const MAX_EXAMINED: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Kept {
    summary: Summary,
    by_topic: BTreeMap<Arc<str>, Listing>,
    by_number: BTreeMap<u64, Arc<str>>,
}

impl Kept {
    /// Reads the listings. Also returns the writes that would replace the damaged ones.
    pub(super) fn load(rows: &Rows, meta: &Meta) -> Result<(Self, Vec<Write>), Cause> {
        let (mut kept, mut repairs) = (Self::default(), Vec::new());
        if rows.pragma("PRAGMA user_version")? < KEEPING_LAYOUT.format {
            return Ok((kept, repairs));
        }
        KEEPING_LAYOUT.check(rows)?;
        let unreadable = || Cause::Damaged("its filters of kept values are unreadable".into());
        kept.summary = Summary::load(rows)?.ok_or_else(unreadable)?;
        kept.by_topic = read_listings(rows, meta, LISTINGS)?;
        if Total::of(kept.by_topic.values()) != kept.summary.total {
            rows.warn(&"the list of kept values is incomplete");
            for (topic, listing) in read_listings(rows, meta, VALUES)? {
                if let Vacant(place) = kept.by_topic.entry(topic) {
                    repairs.push(listing.row(place.key()));
                    place.insert(listing);
                }
            }
            let found = Total::of(kept.by_topic.values());
            kept.summary.has_lost_topics |= found != kept.summary.total;
            kept.summary.total = found;
            repairs.push(kept.summary.row());
        }
        let numbered = kept.by_topic.iter();
        let numbered = numbered.map(|(topic, listing)| (listing.number, Arc::clone(topic)));
        kept.by_number = numbered.collect();
        Ok((kept, repairs))
    }

    pub(super) fn filters(&self) -> &[Arc<str>] {
        &self.summary.filters
    }

    /// Whether damage has cost values whose topics are unknown.
    pub(super) fn has_lost_topics(&self) -> bool {
        self.summary.has_lost_topics
    }

    /// Whether a filter matches the topic.
    fn wants(&self, topic: &str) -> bool {
        is_kept(self.filters(), topic)
    }

    /// The number and the topic of each value, oldest first.
    #[cfg(feature = "data")]
    pub(super) fn topics(&self) -> &BTreeMap<u64, Arc<str>> {
        &self.by_number
    }

    /// Returns the record that the buckets had for a topic's value, if that has this `hash` of its
    /// topic and its publisher.
    pub(super) fn record(&self, topic: &str, hash: Hash) -> Option<Record> {
        let listing = self.by_topic.get(topic)?;
        let (_, rank) = listing.ranked.filter(|(own, _)| *own == hash)?;
        Some(Record {
            hash,
            number: listing.number,
            rank,
        })
    }

    pub(super) fn number_of(&self, topic: &str) -> Option<u64> {
        Some(self.by_topic.get(topic)?.number)
    }

    /// Returns a value that must exist, or `None` if it is damaged.
    pub(super) fn get(rows: &Rows, number: u64) -> Result<Option<Entry>> {
        rows.get(VALUES, number, |body| layout::decode_value(number, body))
    }

    /// Answers a read of last values that starts below `meta.removed`.
    pub(super) fn page(&self, rows: &Rows, meta: &Meta, read: &Read) -> Result<Page> {
        let (numbers, through) = self.select(read, read.until.min(meta.removed));
        let mut page = Page {
            entries: Vec::new(),
            through,
            is_damaged: self.has_lost_topics() && read.after == 0,
        };
        let mut bytes = 0;
        for number in numbers {
            match Self::get(rows, number)? {
                Some(entry) => bytes += page.entries.push_mut(entry).bytes.len(),
                None if page.entries.is_empty() => page.is_damaged = true,
                // Only the start of a page can report damage.
                None => {
                    page.through = number - 1;
                    break;
                }
            }
            if bytes >= read.max_bytes {
                page.through = number;
                break;
            }
        }
        Ok(page)
    }

    /// Returns the first matching numbers in order, and the number up to which those are all.
    fn select(&self, read: &Read, until: u64) -> (Vec<u64>, u64) {
        let range = read.after + 1..=until;
        if range.is_empty() {
            return (Vec::new(), until);
        }
        let text = read.filter.as_deref();
        let filter = text.map(Filter::new);
        let matches = |topic: &str| filter.is_none_or(|filter| filter.matches(topic.as_bytes()));

        // A device that asks for its own settings must not pay for those of the whole fleet.
        let prefix = text.and_then(|text| text.split('*').next()).unwrap_or("");
        let near = self.by_topic.range::<str, _>((Included(prefix), Unbounded));
        let near = near.take_while(|(topic, _)| match filter {
            Some(Filter::Topic(_)) => matches(topic),
            _ => topic.starts_with(prefix),
        });
        if near.clone().nth(MAX_EXAMINED).is_none() {
            let wanted = near.filter(|(topic, it)| range.contains(&it.number) && matches(topic));
            let mut numbers = Vec::from_iter(wanted.map(|(_, listing)| listing.number));
            numbers.sort_unstable();
            return (numbers, until);
        }

        let mut later = self.by_number.range(range);
        let examined = later.by_ref().take(MAX_EXAMINED);
        let wanted = examined.filter_map(|(number, topic)| matches(topic).then_some(*number));
        let numbers = wanted.collect();
        (numbers, later.next().map_or(until, |(next, _)| next - 1))
    }
}

/// Returns the newest undamaged listing of each topic in one of the two tables.
fn read_listings(rows: &Rows, meta: &Meta, table: &Table) -> Result<BTreeMap<Arc<str>, Listing>> {
    let mut listings = BTreeMap::new();
    rows.scan(table, 1, |number, mut body| {
        // Only a torn copy has a value that its log has not removed.
        listings.extend(Listing::decode(number, &mut body).filter(|_| number <= meta.removed));
        ControlFlow::Continue(())
    })?;
    Ok(listings)
}
