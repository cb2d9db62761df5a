//! Collects what one transaction of a message log changes among its kept values, so that the disk
//! and the memory stay in step.
//!
//! A *kept value* is a topic's last value (newest message) that a `keep_last` filter preserves
//! after the retention has removed it from the log. Its *listing* is its row in an index that is
//! also in memory. While a commit is planned, `rescue` collects the values that are about to leave
//! the log, and `delete` the kept ones that are replaced or no longer wanted. `writes` adds them to
//! the transaction, and `apply` updates the memory only after that has succeeded. A damaged value
//! leaves a listing or a flag behind, so that readers learn of the loss.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use rusqlite::Result;
use tidings::internal::kept_values::publisher_and_size;
use tidings::store::Entry;

use super::Kept;
use super::layout::{Listing, Summary};
use crate::log_store::last_values::LastValues;
use crate::log_store::meta::Meta;
use crate::log_store::tables::{LISTINGS, Need, VALUES};
use crate::log_store::{entries, spans};
use crate::sqlite::rows::{Rows, Write};

/// What becomes of a topic. In each case, the value that it had goes.
#[derive(Debug)]
enum Fate {
    Deleted,
    Moved(Listing, Entry),
    /// Its last value was damaged in the log. A listing without a value tells its readers so.
    Damaged(Listing),
}

impl Fate {
    fn listing(&self) -> Option<&Listing> {
        match self {
            Self::Deleted => None,
            Self::Moved(listing, _) | Self::Damaged(listing) => Some(listing),
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::log_store) struct Changes {
    topics: BTreeMap<Arc<str>, Fate>,
    /// The new summary, if more than its total changes.
    pub(super) summary: Option<Summary>,
    /// The appended entries that match a filter, but have not become last values.
    pub(in crate::log_store) late: Vec<u64>,
}

impl Changes {
    /// Deletes a topic's value, if it has one.
    pub(in crate::log_store) fn delete(&mut self, kept: &Kept, topic: &Arc<str>) {
        if kept.by_topic.contains_key(topic) {
            self.topics.insert(Arc::clone(topic), Fate::Deleted);
        }
    }

    /// Takes note of an appended entry that has not become a last value.
    pub(in crate::log_store) fn add_late(&mut self, kept: &Kept, entry: &Entry) {
        if kept.wants(&entry.topic) {
            self.late.push(entry.number);
        }
    }

    /// Takes the matching last values out of the entries that are about to go, which are those
    /// above `meta.removed` and up to `through`.
    pub(in crate::log_store) fn rescue(
        &mut self,
        (rows, meta): (&Rows, &mut Meta),
        kept: &Kept,
        last_values: &mut LastValues,
        through: u64,
    ) -> Result<()> {
        if kept.filters().is_empty() {
            return Ok(());
        }
        let mut candidates = Vec::new();
        entries::walk(rows, meta.removed + 1..=through, |number, entry| {
            if entry.is_none_or(|entry| kept.wants(entry.topic)) {
                candidates.push((number, entry.map(|entry| entry.to_entry(number))));
            }
            ControlFlow::Continue(())
        })?;
        for (number, entry) in candidates {
            let topic = match &entry {
                Some(entry) => Some(Arc::clone(&entry.topic)),
                None => spans::topic_of(rows, meta, number)?,
            };
            let Some(topic) = topic else {
                if last_values.may_be_marked(rows, number)? {
                    let summary = self.summary.get_or_insert_with(|| kept.summary.clone());
                    summary.has_lost_topics = true;
                }
                continue;
            };
            if kept.wants(&topic) && last_values.is_last(rows, meta, &topic, number)? {
                let fate = fate_of((rows, meta), last_values, number, entry)?;
                self.topics.insert(topic, fate);
            }
        }
        Ok(())
    }

    /// Returns the writes that make the changes durable.
    pub(in crate::log_store) fn writes(&self, kept: &Kept) -> Vec<(Need, Write)> {
        let Some(summary) = self.new_summary(kept) else {
            return Vec::new();
        };
        let mut writes = vec![(Need::Required, summary.row())];
        for old in self.topics.keys().filter_map(|it| kept.by_topic.get(it)) {
            let key = old.number..=old.number;
            writes.push((Need::Required, Write::Delete(LISTINGS, key.clone())));
            // Nobody reads a value without a listing, so a damaged one can still be replaced.
            writes.push((Need::Optional, Write::Delete(VALUES, key)));
        }
        // SQLite fills its pages only with rows that come in order.
        let mut in_order = Vec::from_iter(&self.topics);
        in_order.sort_by_key(|(_, fate)| fate.listing().map(|listing| listing.number));
        for (topic, fate) in in_order {
            writes.extend(fate.listing().map(|it| (Need::Required, it.row(topic))));
            if let Fate::Moved(listing, entry) = fate {
                writes.push((Need::Required, listing.value_row(entry)));
            }
        }
        writes
    }

    /// Changes the listings in memory, once those writes are committed.
    pub(in crate::log_store) fn apply(&self, kept: &mut Kept) {
        if let Some(summary) = self.new_summary(kept) {
            kept.summary = summary;
        }
        for (topic, fate) in &self.topics {
            if let Some(old) = kept.by_topic.remove(topic) {
                kept.by_number.remove(&old.number);
            }
            if let Some(new) = fate.listing() {
                kept.by_topic.insert(Arc::clone(topic), *new);
                kept.by_number.insert(new.number, Arc::clone(topic));
            }
        }
    }

    /// `None` if nothing changes.
    fn new_summary(&self, kept: &Kept) -> Option<Summary> {
        if self.topics.is_empty() {
            return self.summary.clone();
        }
        let mut summary = self.summary.as_ref().unwrap_or(&kept.summary).clone();
        for (topic, fate) in &self.topics {
            if let Some(old) = kept.by_topic.get(topic) {
                summary.total.remove(old);
            }
            if let Some(new) = fate.listing() {
                summary.total.add(new);
            }
        }
        Some(summary)
    }
}

/// Decides on a last value that leaves the log. `entry` is `None` if it is damaged.
fn fate_of(
    (rows, meta): (&Rows, &mut Meta),
    last_values: &mut LastValues,
    number: u64,
    entry: Option<Entry>,
) -> Result<Fate> {
    let Some(entry) = entry else {
        return Ok(Fate::Damaged(Listing {
            number,
            // Any size makes the topic a known one, which can get a new value at the quota.
            size: 1,
            ranked: None,
        }));
    };
    let Some((publisher, size)) = publisher_and_size(&entry) else {
        return Ok(Fate::Deleted);
    };
    let record = last_values.record(rows, meta, &entry.topic, Some(publisher))?;
    let listing = Listing {
        number,
        size: u32::try_from(size).unwrap_or(u32::MAX),
        ranked: record.map(|record| (record.hash, record.rank)),
    };
    Ok(Fate::Moved(listing, entry))
}
