//! Reads the facts of an outbox, a publisher's send queue on disk, for `tidings outbox print`.
//!
//! A listing reads one page at a time, and holds no lock between pages. Its output can therefore
//! go to a slow pipe, or to a publisher that uses the same outbox. It ends with the facts that the
//! outbox had at its start, and leaves out those that leave their queue before it reaches them.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use tidings::outbox::{Load, QueueId, Row, Unsendable};
use tidings::{WallMs, topic};

use super::header::{self, Busy};
use super::layout::{ASIDE, decode_aside, decode_fact, fact_note, split_note};
use super::{Cause, OutboxStore};

/// A page ends once it has this many bytes of payloads, or this many facts.
const PAGE_BYTES: usize = 1 << 20;
const PAGE_FACTS: u64 = 16_384;

/// A fact in an outbox.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StoredFact {
    /// Its topic.
    pub topic: String,
    /// When it was stored.
    pub stored_at: WallMs,
    /// The time to live that it was given, in milliseconds.
    pub ttl_ms: Option<u32>,
    /// Why it was set aside. `None` while it waits.
    pub set_aside: Option<String>,
    /// Whether it waits although it was signed, so that readers may already have it.
    pub may_have_arrived: bool,
    /// Its payload as CBOR, unencrypted.
    pub payload: Bytes,
}

/// A fact, or why some are damaged or have been deleted.
pub type Listed = Result<StoredFact, String>;

/// What is still to be read. The facts that were set aside come first, because they are older than
/// those that wait on their topics.
#[derive(Debug)]
pub struct Listing {
    topic: Option<String>,
    aside: Range<u64>,
    queues: VecDeque<(QueueId, String, Range<u64>)>,
}

impl Listing {
    /// Begins to list one topic, or all. Tallies are no facts.
    pub fn new(store: &OutboxStore, topic: Option<&str>) -> Result<Self, Cause> {
        store.read(|rows| {
            let totals = header::totals(rows)?;
            let mut listing = Self {
                topic: topic.map(str::to_owned),
                aside: totals.dropped..totals.set_aside,
                queues: VecDeque::new(),
            };
            for id in Busy::read(rows)?.starting_at(0) {
                let queue = header::queue(rows, id)?;
                if listing.wants(&queue.topic) {
                    listing.queues.push_back((id, queue.topic, queue.rows));
                }
            }
            Ok(listing)
        })
    }

    pub fn is_over(&self) -> bool {
        self.aside.is_empty() && self.queues.is_empty()
    }

    /// Reads the next page, which can be empty. A failure changes nothing.
    pub fn next_page(&mut self, store: &OutboxStore) -> Result<Vec<Listed>, Cause> {
        if !self.aside.is_empty() {
            return self.next_set_aside(store);
        }
        let (mut page, mut bytes) = (Vec::new(), 0);
        // The queues that this page completes, and where it ends in the next one.
        let (mut completed, mut next) = (0, None);
        for (id, topic, rows) in &self.queues {
            let oldest = store.read(|it| Ok(header::queue(it, *id)?.rows.start))?;
            let start = rows.start.max(oldest);
            let loaded = store.load(&Load {
                queue: *id,
                rows: start..rows.end.min(start + PAGE_FACTS - page.len() as u64),
                bytes: PAGE_BYTES.saturating_sub(bytes),
            })?;
            let end = start + loaded.len() as u64;
            for row in loaded {
                bytes += row.as_ref().map_or(0, |row| row.payload.len());
                let fact = row.map(|row| StoredFact::new(topic.clone(), row, None));
                page.push(fact.ok_or_else(|| fact_note(topic, Unsendable::Damaged)));
            }
            if end < rows.end {
                next = Some(end);
                break;
            }
            completed += 1;
        }
        self.queues.drain(..completed);
        if let Some((next, (.., rows))) = next.zip(self.queues.front_mut()) {
            rows.start = next;
        }
        Ok(page)
    }

    fn next_set_aside(&mut self, store: &OutboxStore) -> Result<Vec<Listed>, Cause> {
        let (mut page, mut bytes, mut next) = (Vec::new(), 0, self.aside.end);
        store.read(|rows| {
            Ok(rows.scan(ASIDE, self.aside.start, |at, body| {
                if at >= self.aside.end || bytes >= PAGE_BYTES {
                    next = at;
                    return ControlFlow::Break(());
                }
                bytes += body.len();
                page.extend(self.read_set_aside(body));
                ControlFlow::Continue(())
            })?)
        })?;
        self.aside.start = next;
        Ok(page)
    }

    /// Returns `None` for a fact of another topic.
    fn read_set_aside(&self, body: &[u8]) -> Option<Listed> {
        let (note, value) = decode_aside(body)?;
        let Some((topic, reason)) = split_note(&note) else {
            return Some(Err(note));
        };
        let (is_intact, reason) = (reason != Unsendable::Damaged.to_string(), reason.into());
        self.wants(&topic).then(|| {
            let row = decode_fact(value).filter(|_| is_intact);
            row.map(|row| StoredFact::new(topic, row, Some(reason)))
                .ok_or(note)
        })
    }

    fn wants(&self, name: &str) -> bool {
        !topic::is_tally(name) && self.topic.as_ref().is_none_or(|topic| topic == name)
    }
}

impl StoredFact {
    fn new(topic: String, row: Row, set_aside: Option<String>) -> Self {
        Self {
            topic,
            stored_at: row.stored_at,
            ttl_ms: row.ttl_ms,
            set_aside,
            may_have_arrived: !row.signatures.is_empty(),
            payload: row.payload,
        }
    }
}
