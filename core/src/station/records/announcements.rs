//! Decides when a station tells nodes that the distributors (key services) have changed, so that
//! publishers need not keep looking them up (WIRE.md section 13.4).
//!
//! Distributors store *advertisements*, and renew them every minute. A link that has looked them up
//! is owed one `advertised` as soon as another lookup could give a different list: an advertisement
//! is new, has a new version or expires, or its organisation has a new key. A mere renewal is no
//! change.
//!
//! A missing frame could leave a publisher with a replaced key, while a needless one costs only a
//! lookup. Each link therefore has a fixed filter of the keys that it has asked for, which may
//! match other keys too. The record table limits the number of advertisements.

use alloc::vec::Vec;

use super::table::instant_of;
use crate::LinkId;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Instant, Now};
use crate::collections::btree::BTreeMap;
use crate::record::{Record, RecordKey, RecordSlot, Statement};

/// An advertisement that has not expired.
#[derive(Debug)]
struct Live {
    key: RecordKey,
    version: u64,
    ends_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Announcements {
    live: BTreeMap<RecordSlot, Live>,
    expiries: Deadlines<RecordSlot>,
    /// For each link that awaits a change, the `filter_bit` of each key that it has asked for.
    awaiting: BTreeMap<LinkId, u64>,
    /// The links that must get the frame now.
    due: Vec<LinkId>,
}

impl Announcements {
    /// Follows the answer to a link's lookup, which had the records `found`.
    pub(super) fn handle_lookup<'a>(
        &mut self,
        link: LinkId,
        key: &RecordKey,
        mut found: impl Iterator<Item = &'a Record>,
    ) {
        match found.find(|record| !self.live.contains_key(&record.slot())) {
            // An empty answer counts, because the first advertisement may follow.
            None => *self.awaiting.entry(link).or_default() |= filter_bit(key),
            // A node whose clock is behind may still take it for valid, so it must keep asking.
            Some(expired) if is_advertisement(expired) => {
                self.awaiting.remove(&link);
                self.due.push(link);
            }
            Some(_) => {}
        }
    }

    /// Follows a record into the table. `replaced` is the one that has held its slot.
    pub(super) fn handle_stored(&mut self, now: Now, record: &Record, replaced: Option<&Record>) {
        if is_advertisement(record) {
            self.handle_advertisement(now, record);
        } else if let Some(old) = replaced.filter(|old| old.org_key() != record.org_key())
            && let Some(key) = old.advertisements_key()
        {
            self.handle_change(&key);
        }
    }

    fn handle_advertisement(&mut self, now: Now, record: &Record) {
        let (slot, key, version) = (record.slot(), record.key(), record.version());
        // A station whose clock is behind must not prolong the advertisement.
        let life_ms = record.expires_at().since(record.issued_at()).unsigned_abs();
        let ends_at =
            instant_of(now, record.expires_at()).min(now.mono.saturating_add_millis(life_ms));
        let live = Live {
            key,
            version,
            ends_at,
        };
        let earlier = self.live.insert(slot, live);
        self.expiries
            .cancel(earlier.as_ref().map(|it| it.ends_at), slot);
        self.expiries.insert(ends_at, slot);
        if earlier.is_none_or(|earlier| earlier.version != version) {
            self.handle_change(&key);
        }
    }

    fn handle_change(&mut self, key: &RecordKey) {
        let bit = filter_bit(key);
        let matching = self.awaiting.extract_if(.., |_, keys| *keys & bit != 0);
        self.due.extend(matching.map(|(link, _)| link));
    }

    /// Tells every link to ask again, because the store may have missed a change or may now do so.
    pub(super) fn tell_all(&mut self) {
        let awaiting = self.awaiting.extract_if(.., |_, _| true);
        self.due.extend(awaiting.map(|(link, _)| link));
    }

    /// Returns a link that must get `advertised`.
    pub(super) fn poll_due(&mut self) -> Option<LinkId> {
        self.due.pop()
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.awaiting.remove(&link);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.expiries.next()
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if let Some(slot) = self.expiries.pop_due(now)
            && let Some(expired) = self.live.remove(&slot)
        {
            self.handle_change(&expired.key);
        }
    }
}

/// A key is a hash, so any of its bytes serves.
fn filter_bit(key: &RecordKey) -> u64 {
    1 << (key[0] % 64)
}

fn is_advertisement(record: &Record) -> bool {
    matches!(record.statement(), Statement::Advertisement { .. })
}
