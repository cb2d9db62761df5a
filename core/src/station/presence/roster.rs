//! Lists the members of one realm, and whether each is connected to this station. A *watcher*, a
//! node that follows who is online, reads the list and then its changes in pages.
//!
//! Every change gives its row the next *serial* number, so the changes after a cursor are a range
//! of one index, and no watcher needs a queue. There is one row for each valid membership record,
//! so the record store's limit bounds the roster. The members' names stay in that store.
//!
//! A former member leaves only a note in a short list. A watcher that has missed a note which was
//! pushed out of that list gets all members again.

use alloc::vec::Vec;
use core::net::IpAddr;

use super::activity::Activity;
use crate::NodeId;
use crate::base::time::{Instant, Now, soonest};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::station::types::prefix;
use crate::wire::{Absence, PresenceRow};

/// The most former members that a roster remembers.
const MAX_DEPARTED: usize = 4096;
/// The estimated memory for a row's two index entries, and for a former member.
const INDEX_BYTES: usize = 56;
const DEPARTED_BYTES: usize = 80;

#[derive(Debug)]
pub(in crate::station) struct Row {
    pub(in crate::station) node: NodeId,
    /// `None` while the member has a link.
    pub(in crate::station) absence: Option<Absence>,
    pub(in crate::station) since: Instant,
    /// The host and the port of the last link that has ended. A `SocketAddr` would be larger.
    pub(in crate::station) address: Option<(IpAddr, u16)>,
    pub(in crate::station) activity: Activity,
    /// When the member record expires.
    expires: Instant,
    serial: u64,
}

/// How far a watcher has read. The watcher stores it.
#[derive(Clone, Copy, Debug)]
pub(in crate::station) struct Bookmark {
    /// The last serial when the list began. The watcher knows no member that had left by then.
    began: u64,
    after: u64,
    /// Whether the previous page was full.
    pub(in crate::station) has_more: bool,
    /// Whether the list of all members has ended, so that only changes follow.
    has_list: bool,
}

impl Bookmark {
    pub(in crate::station) fn encode(self) -> Vec<u8> {
        let (began, after) = (self.began.to_be_bytes(), self.after.to_be_bytes());
        let flags = u8::from(self.has_more) | u8::from(self.has_list) << 1;
        [&began[..], &after, &[flags]].concat()
    }

    pub(in crate::station) fn decode(cursor: &[u8]) -> Option<Self> {
        let (began, rest) = cursor.split_first_chunk()?;
        let (after, rest) = rest.split_first_chunk()?;
        Some(Self {
            began: u64::from_be_bytes(*began),
            after: u64::from_be_bytes(*after),
            has_more: matches!(rest, [1 | 3]),
            has_list: !matches!(rest, [1]),
        })
    }

    fn departed_after(self) -> u64 {
        self.began.max(self.after)
    }
}

pub(in crate::station) struct Page {
    pub(in crate::station) is_first: bool,
    pub(in crate::station) rows: Vec<u8>,
    pub(in crate::station) next: Bookmark,
}

#[derive(Debug, Default)]
pub(in crate::station) struct Roster {
    /// A row keeps its slot, by which the operator's pages continue.
    slots: Vec<Option<Row>>,
    free: Vec<u32>,
    by_node: BTreeSet<(u64, u32)>,
    by_serial: BTreeMap<u64, u32>,
    departed: BTreeMap<u64, NodeId>,
    /// The serial of the last note that was pushed out of `departed`.
    forgotten: u64,
    pub(super) last_serial: u64,
    /// No member record expires before this.
    pub(super) next_expiry: Option<Instant>,
}

impl Roster {
    fn row(&self, slot: u32) -> Option<&Row> {
        self.slots.get(slot as usize)?.as_ref()
    }

    fn slot_of(&self, node: NodeId) -> Option<u32> {
        let key = prefix(node.as_bytes());
        let mut slots = self
            .by_node
            .range((key, 0)..=(key, u32::MAX))
            .map(|(_, slot)| *slot);
        slots.find(|slot| self.row(*slot).is_some_and(|row| row.node == node))
    }

    pub(super) fn get_mut(&mut self, node: NodeId) -> Option<&mut Row> {
        let slot = self.slot_of(node)?;
        self.slots[slot as usize].as_mut()
    }

    /// The rows with their slots, from the slot `from` on.
    pub(in crate::station) fn rows(&self, from: u32) -> impl Iterator<Item = (u32, &Row)> {
        (from..self.slots.len() as u32).filter_map(|slot| Some((slot, self.row(slot)?)))
    }

    /// Adds a member, or notes its renewal, which is no change for a watcher.
    pub(super) fn admit(&mut self, now: Instant, node: NodeId, expires: Instant, has_link: bool) {
        self.next_expiry = soonest(self.next_expiry, Some(expires));
        if let Some(row) = self.get_mut(node) {
            row.expires = expires;
            return;
        }
        let slot = self.free.pop().unwrap_or_else(|| {
            // Doubling would leave up to half of a large table unused.
            if self.slots.len() == self.slots.capacity() {
                self.slots.reserve_exact(4 + self.slots.len() / 16);
            }
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        self.slots[slot as usize] = Some(Row {
            node,
            absence: (!has_link).then_some(Absence::NotSeen),
            since: now,
            address: None,
            activity: Activity::new(now),
            expires,
            serial: 0,
        });
        self.by_node.insert((prefix(node.as_bytes()), slot));
        self.change(node);
    }

    /// Marks a row as changed, and returns it.
    pub(super) fn change(&mut self, node: NodeId) -> Option<&mut Row> {
        let slot = self.slot_of(node)?;
        let row = self.slots[slot as usize].as_mut()?;
        self.by_serial.remove(&row.serial);
        self.last_serial += 1;
        row.serial = self.last_serial;
        self.by_serial.insert(row.serial, slot);
        Some(row)
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        if let Some(slot) = self.slot_of(node)
            && let Some(row) = self.slots[slot as usize].take()
        {
            self.free.push(slot);
            self.by_node.remove(&(prefix(node.as_bytes()), slot));
            self.by_serial.remove(&row.serial);
            self.last_serial += 1;
            self.departed.insert(self.last_serial, node);
            if self.departed.len() > MAX_DEPARTED
                && let Some((serial, _)) = self.departed.pop_first()
            {
                self.forgotten = serial;
            }
        }
    }

    /// Removes the members whose records have expired.
    pub(super) fn expire(&mut self, now: Instant) {
        if self.next_expiry.is_some_and(|at| at <= now) {
            let expired = self.rows(0).filter(|(_, row)| row.expires <= now);
            for node in Vec::from_iter(expired.map(|(_, row)| row.node)) {
                self.remove(node);
            }
            // This examines every row, so it runs at most once a second.
            let next = self.rows(0).map(|(_, row)| row.expires).min();
            self.next_expiry = next.map(|at| at.max(now.saturating_add_millis(1000)));
        }
    }

    pub(super) fn has_news(&self, bookmark: Option<Bookmark>) -> bool {
        bookmark.is_none_or(|bookmark| bookmark.after != self.last_serial)
    }

    /// Encodes the changes after a bookmark, in at most `max_len` bytes.
    ///
    /// With `shows_activity`, the rows of a list of all members have that too. Those of later
    /// changes never do. With `shows_topics`, the activity names the topic of a refusal.
    pub(in crate::station) fn page<'a>(
        &self,
        now: Now,
        bookmark: Option<Bookmark>,
        (shows_activity, shows_topics): (bool, bool),
        max_len: usize,
        name_of: impl Fn(NodeId) -> Option<&'a str>,
    ) -> Page {
        let usable = self.forgotten..=self.last_serial;
        let bookmark = bookmark.filter(|bookmark| usable.contains(&bookmark.departed_after()));
        let (began, after) = bookmark.map_or((self.last_serial, 0), |it| (it.began, it.after));
        let mut next = Bookmark {
            began,
            after,
            has_more: false,
            has_list: bookmark.is_some_and(|it| it.has_list),
        };
        let mut rows = Vec::new();
        while let Some((serial, mut row)) = self.next_change(now, next) {
            let len = rows.len();
            row.activity = row.activity.filter(|_| shows_activity && !next.has_list);
            if let Some(activity) = row.activity.as_mut().filter(|_| !shows_topics) {
                activity.refused_topic = None;
            }
            row.name = name_of(row.node).filter(|_| row.is_member);
            row.encode(&mut rows);
            if rows.len() > max_len {
                rows.truncate(len);
                next.has_more = true;
                break;
            }
            next.after = serial;
        }
        if !next.has_more {
            (next.after, next.has_list) = (self.last_serial, true);
        }
        Page {
            is_first: bookmark.is_none(),
            rows,
            next,
        }
    }

    /// The first change after a bookmark, with its serial and without a name.
    fn next_change(&self, now: Now, bookmark: Bookmark) -> Option<(u64, PresenceRow<'_>)> {
        let changed = self.by_serial.range(bookmark.after + 1..).next();
        let changed = changed.and_then(|(_, slot)| self.row(*slot));
        let departed = self.departed.range(bookmark.departed_after() + 1..).next();
        let (serial, node, row) = match departed {
            Some((&serial, &node)) if changed.is_none_or(|row| serial < row.serial) => {
                (serial, node, None)
            }
            _ => (changed?.serial, changed?.node, changed),
        };
        let row = PresenceRow {
            node,
            is_member: row.is_some(),
            absence: row.and_then(|row| row.absence),
            age_ms: row.map_or(0, |row| {
                now.mono.saturating_since(row.since).as_millis() as u64
            }),
            name: None,
            activity: row.map(|row| row.activity.describe(now)),
        };
        Some((serial, row))
    }

    pub(super) fn len(&self) -> usize {
        self.by_node.len()
    }

    pub(super) fn memory(&self) -> usize {
        self.slots.capacity() * size_of::<Option<Row>>()
            + self.len() * INDEX_BYTES
            + self.departed.len() * DEPARTED_BYTES
    }
}
