//! Indexes the history in a *backbone's* log, which is an external log that stations share. It
//! reads the log once from its start, and then follows the new entries.
//!
//! A backbone has no index by topic, so the station builds two in memory: the table of last values
//! (each topic's newest publication), and the cache's summary of which topics lie where. `Scan`
//! adds each entry to both, once and in order. It requests pages until it reaches the newest
//! entries in the cache, and subscribers that want last values wait until then.
//!
//! If one of its reads brings nothing new, the scan jumps to the next cached entry instead of
//! retrying. It marks the last values as incomplete, so that their subscribers get a gap. If the
//! log has changed, `ExternalLog` restarts the scan.

use super::cache::Cache;
use super::entry::ParsedEntry;
use super::last_values::LastValues;
use super::summary::Summary;
use crate::base::time::Duration;

#[derive(Debug)]
pub(in crate::station::logs) struct Scan {
    pub(super) last_values: LastValues,
    /// The scan has passed all entries below this number.
    pub(super) next: u64,
}

impl Scan {
    /// The log keeps its entries for `age`, and its last values may use `last_value_bytes`.
    pub(in crate::station::logs) fn new(age: Duration, last_value_bytes: usize) -> Self {
        Self {
            last_values: LastValues::new(age, last_value_bytes),
            next: 1,
        }
    }

    pub(super) fn restart(&mut self) {
        self.last_values.clear();
        self.next = 1;
    }

    /// Starts again if the log now keeps its entries for longer, because the scan may have dropped
    /// values that the log still has.
    pub(super) fn follow_age(&mut self, age: Duration, cache: &mut Cache) {
        if age > self.last_values.age {
            self.last_values.age = age;
            self.restart();
            cache.clear_summary();
        }
    }

    /// The number from which to read, unless the scan has reached the end of the log.
    pub(super) fn next_read(&self, cache: &Cache) -> Option<u64> {
        // A driver can continue its previous read from that read's last entry.
        (self.next <= cache.end()?.sequence).then(|| (self.next - 1).max(1))
    }

    /// Takes the answer to a read from the number `from`, which may have been for a subscriber.
    pub(super) fn handle_page(&mut self, from: u64, page: &[ParsedEntry], cache: &mut Cache) {
        if from > self.next || self.next_read(cache).is_none() {
            return;
        }
        let is_own_read = self.next_read(cache) == Some(from);
        let next = self.next;
        for entry in page {
            match entry.sequence < next {
                true => cache.summary.compare(entry),
                false => self.add(entry, &mut cache.summary),
            }
        }
        if is_own_read
            && self.next == next
            && let Some(first) = cache.first_after(next)
        {
            self.next = first.sequence;
            self.last_values.add_unread(first.stored_at);
        }
        self.follow(cache);
    }

    /// Takes the entries of the tail, once the scan has got there.
    pub(super) fn follow(&mut self, cache: &mut Cache) {
        for entry in cache.tail.starting_with(self.next) {
            self.add(entry, &mut cache.summary);
        }
    }

    fn add(&mut self, entry: &ParsedEntry, summary: &mut Summary) {
        self.next = entry.sequence + 1;
        self.last_values.add_entry(entry);
        summary.add(entry);
        summary.remove_before(self.last_values.oldest(entry.stored_at));
    }

    pub(super) fn memory(&self) -> usize {
        self.last_values.memory()
    }
}
