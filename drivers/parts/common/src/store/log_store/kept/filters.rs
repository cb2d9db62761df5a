//! Adds and removes the topic filters that select which last values (each topic's newest message) a
//! log preserves beyond its retention. It also reports those values to the station, which limits
//! their number and size.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings::internal::kept_values::{declare, is_kept, publisher_and_size};
use tidings::store::{Event, KeptValues, Read, Request};
use tidings::topic;

use super::Changes;
use super::layout::Summary;
use crate::store::log_store::commit::Plan;
use crate::store::log_store::file::PLAIN_FORMAT;
use crate::store::log_store::tables::{KEEPING_LAYOUT, Need};
use crate::store::log_store::{LogStore, LogStoreError};
use crate::store::sqlite::rows::Write;

/// A station compares every publication with each filter.
const MAX_FILTERS: usize = 64;
const READ_BYTES: usize = 1 << 20;

impl LogStore {
    /// Keeps the last value of each topic that matches `filter` after the retention has removed it,
    /// unless that value has a time to live. The log remembers the filter until
    /// [`forget_last`](Self::forget_last).
    ///
    /// Such values may fill a quarter of the log's size, on up to 500,000 topics. Beyond that, the
    /// station refuses new topics as `not_stored`.
    ///
    /// # Errors
    /// The filter is invalid, the log has 64 filters already, or it cannot be written.
    pub fn keep_last(&mut self, filter: &str) -> Result<(), LogStoreError> {
        let refuse = |why| Err(LogStoreError::unusable_filter(self.rows.path(), why));
        if self.kept_filters().any(|old| old == filter) {
            return Ok(());
        }
        if topic::check_filter(filter).is_err() || topic::is_system(filter) {
            return refuse("it is invalid or starts with _. write one like demo/settings/**");
        }
        if self.kept_filters().len() >= MAX_FILTERS {
            return refuse("the log has 64 already. replace some by a wider one");
        }
        self.change_summary(|summary| summary.filters.push(filter.into()))
    }

    /// Removes one of the [`kept_filters`](Self::kept_filters), and **deletes** the values beyond
    /// the log that no other filter matches. Any other filter changes nothing.
    ///
    /// # Errors
    /// The log cannot be written.
    pub fn forget_last(&mut self, filter: &str) -> Result<(), LogStoreError> {
        if !self.kept_filters().any(|old| old == filter) {
            return Ok(());
        }
        self.change_summary(|summary| summary.filters.retain(|old| **old != *filter))
    }

    /// Returns the filters that the log remembers from [`keep_last`](Self::keep_last).
    pub fn kept_filters(&self) -> impl ExactSizeIterator<Item = &str> {
        self.log.kept.filters().iter().map(|filter| &**filter)
    }

    /// Returns the argument of `StationConfig::keep_last`, for a driver of your own. It reads the
    /// matching last values of the log, and up to 64 MiB of entries to restore the quotas.
    pub fn kept_values(&mut self) -> KeptValues {
        let filters = self.log.kept.filters().to_vec();
        let listings = self.log.kept.by_topic.iter();
        let topics = listings.map(|(topic, it)| (Arc::clone(topic), (it.number, it.size.into())));
        let mut topics = BTreeMap::from_iter(topics);
        for filter in &filters {
            let mut read = Read {
                after: self.log.disk.meta.removed,
                until: self.log.disk.meta.last,
                filter: Some(Arc::clone(filter)),
                last_values: true,
                max_bytes: READ_BYTES,
            };
            // A read that fails is logged. The quota then counts too little, but no value is lost.
            while read.after < read.until
                && let Event::Read(page) = self.handle(Request::Read(read.clone()))
            {
                read.after = page.through;
                for entry in page.entries {
                    if let Some((_, size)) = publisher_and_size(&entry) {
                        topics.insert(entry.topic, (entry.number, size));
                    }
                }
            }
        }
        self.add_usage(declare(filters, topics))
    }

    pub(crate) fn values_beyond_log(&self) -> u64 {
        self.log.kept.by_topic.len() as u64
    }

    pub(crate) fn has_lost_topics(&self) -> bool {
        self.log.kept.has_lost_topics()
    }

    pub(crate) fn forget_lost_topics(&mut self) -> Result<(), LogStoreError> {
        if !self.has_lost_topics() {
            return Ok(());
        }
        self.change_summary(|summary| summary.has_lost_topics = false)
    }

    /// The first filter adds the tables and raises the format. Removing the last one undoes both.
    fn change_summary(&mut self, change: impl FnOnce(&mut Summary)) -> Result<(), LogStoreError> {
        let (kept, disk) = (&mut self.log.kept, self.log.disk);
        let mut summary = kept.summary.clone();
        change(&mut summary);
        let is_ending = summary.filters.is_empty();
        summary.has_lost_topics &= !is_ending;
        let mut changes = Changes::default();
        for topic in kept.by_topic.keys() {
            if !is_kept(&summary.filters, topic) {
                changes.delete(kept, topic);
            }
        }
        changes.summary = Some(summary);

        let mut plan = Plan::starting(disk, disk.meta);
        let tables = KEEPING_LAYOUT.tables.iter().copied();
        if is_ending {
            plan.add(Need::Required, tables.map(Write::Drop));
            plan.add(Need::Required, [Summary::DELETION]);
            plan.set_format(PLAIN_FORMAT);
        } else {
            if disk.format < KEEPING_LAYOUT.format {
                plan.add(Need::Required, tables.map(Write::Create));
                plan.set_format(KEEPING_LAYOUT.format);
            }
            plan.add_changes(kept, &changes);
        }
        let written = plan.write(&self.rows);
        self.log.disk = written.map_err(|it| LogStoreError::new(self.rows.path(), it.into()))?;
        changes.apply(kept);
        Ok(())
    }
}
