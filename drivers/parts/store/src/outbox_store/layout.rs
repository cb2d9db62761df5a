//! The SQLite tables of an outbox, a publisher's send queue on disk, and the encodings of their
//! rows.
//!
//! Each topic has a *queue* of facts that wait for a station. A fact's *index* is its place in that
//! queue, and differs from its sequence number, which starts again in each epoch. A fact that can
//! never be sent is *set aside*. A *book* collects the numbers for a realm's next *tally*, the
//! signed list of what was sent. `outbox_store.rs` specifies the bytes.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use sha2::{Digest, Sha256};
use tidings::outbox::{Fact, Queue, QueueId, Row, Signature, Unsendable};
use tidings::tally::Book;
use tidings::{NodeId, RealmId, WallMs};

use crate::sqlite::failure::Cause;
use crate::sqlite::file::Layout;
use crate::sqlite::rows::{Rows, Table, Write, put_topic, table, take_topic};

pub(super) const QUEUES: &Table = table!(1, "queues");
pub(super) const BUSY: &Table = table!(2, "busy");
pub(super) const NAMES: &Table = table!(3, "names");
pub(super) const FACTS: &Table = table!(4, "facts");
pub(super) const SIGNED: &Table = table!(5, "signed");
pub(super) const ASIDE: &Table = table!(6, "aside");
/// It is created when tallies are turned on.
pub(super) const BOOKS: &Table = table!(7, "books");

pub(super) const LAYOUT: Layout = Layout {
    application_id: *b"tdgo",
    format: 2,
    page_bytes: 1024,
    tables: &[QUEUES, BUSY, NAMES, FACTS, SIGNED, ASIDE],
};

/// The most topics that can have waiting facts. It equals the default of a client's `counters`.
pub(super) const MAX_QUEUES: QueueId = 1 << 17;
const INDEX_BITS: u32 = 40;
pub(super) const NO_TTL: u32 = u32::MAX;

/// The counts are of all facts since the outbox was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals {
    pub(super) node: NodeId,
    /// Counts how often the outbox was opened while nobody had it open.
    pub(super) run: u64,
    /// The greatest id of a queue (4 bytes).
    pub(super) queues: QueueId,
    pub stored: u64,
    /// The facts that have left their queues, for any reason.
    pub(super) removed: u64,
    pub set_aside: u64,
    /// The facts that were set aside and then dropped.
    pub(super) dropped: u64,
    /// The interval of tallies in ms. Without tallies it is 0, and the row ends before it.
    pub(super) tally_every: u64,
    /// When the first book is due.
    pub(super) tally_due: WallMs,
    /// The number of books (4 bytes).
    pub(super) books: u32,
}

impl Totals {
    pub(super) fn new(node: NodeId) -> Self {
        Self {
            node,
            run: 0,
            queues: 0,
            stored: 0,
            removed: 0,
            set_aside: 0,
            dropped: 0,
            tally_every: 0,
            tally_due: WallMs::new(0),
            books: 0,
        }
    }

    pub fn waiting(&self) -> u64 {
        self.stored.saturating_sub(self.removed)
    }

    /// The outbox's node, if it has neither facts nor tallies to send.
    pub fn owner_if_idle(&self) -> Option<NodeId> {
        (self.waiting() == 0 && self.tally_every == 0).then_some(self.node)
    }

    /// Whether a tally is due. `None` if the outbox makes none, or has had no fact since it does.
    pub fn is_tally_due(&self, now: WallMs) -> Option<bool> {
        (self.books > 0).then(|| Book::is_due(self.tally_due, now, self.tally_every))
    }

    pub(super) fn row(&self) -> Write {
        Write::put(QUEUES, 0, |body| {
            body.put_slice(self.node.as_bytes());
            body.put_u64(self.run);
            body.put_u32(self.queues);
            for count in [self.stored, self.removed, self.set_aside, self.dropped] {
                body.put_u64(count);
            }
            if self.tally_every > 0 {
                body.put_u64(self.tally_every);
                body.put_u64(self.tally_due.as_millis());
                body.put_u32(self.books);
            }
        })
    }

    pub(super) fn decode(mut body: &[u8]) -> Option<Self> {
        Some(Self {
            node: NodeId::new(take_id(&mut body)?),
            run: take_count(&mut body)?,
            queues: body.try_get_u32().ok()?,
            stored: take_count(&mut body)?,
            removed: take_count(&mut body)?,
            set_aside: take_count(&mut body)?,
            dropped: take_count(&mut body)?,
            tally_every: body.try_get_u64().unwrap_or(0),
            tally_due: WallMs::new(body.try_get_u64().unwrap_or(0)),
            books: body.try_get_u32().unwrap_or(0),
        })
    }
}

#[derive(Clone, Debug)]
pub(super) struct QueueRow {
    pub(super) realm: RealmId,
    pub(super) topic: String,
    /// The index of the oldest waiting fact, and that of the next one to be stored.
    pub(super) rows: Range<u64>,
    /// The run in which the topic took `epoch`.
    pub(super) run: u64,
    pub(super) epoch: u64,
    /// The number of its last fact.
    pub(super) seq: u64,
    pub(super) silent_until: WallMs,
    /// Why the oldest fact was not accepted. It is empty before the first attempt.
    pub(super) cause: String,
    /// How many links were lost within the oldest fact (1 byte). If none, the row ends before it.
    pub(super) cuts: u8,
}

impl QueueRow {
    /// A queue whose first fact will have this index.
    pub(super) fn new(fact: &Fact<'_>, index: u64) -> Self {
        Self {
            realm: fact.realm,
            topic: fact.topic.to_owned(),
            rows: index..index,
            run: 0,
            epoch: 0,
            seq: 0,
            silent_until: WallMs::new(0),
            cause: String::new(),
            cuts: 0,
        }
    }

    pub(super) fn waiting(&self) -> u64 {
        self.rows.end.saturating_sub(self.rows.start)
    }

    pub(super) fn into_queue(self, id: QueueId) -> Queue {
        Queue {
            id,
            realm: self.realm,
            topic: self.topic,
            rows: self.rows,
            silent_until: self.silent_until,
            cuts: self.cuts,
        }
    }

    pub(super) fn row(&self, id: QueueId) -> Write {
        Write::put(QUEUES, id.into(), |body| {
            body.put_slice(self.realm.as_bytes());
            put_topic(body, &self.topic);
            let Range { start, end } = self.rows;
            for number in [start, end, self.run, self.epoch, self.seq] {
                body.put_u64(number);
            }
            body.put_u64(self.silent_until.as_millis());
            put_topic(body, &self.cause);
            if self.cuts > 0 {
                body.put_u8(self.cuts);
            }
        })
    }

    pub(super) fn decode(mut body: &[u8]) -> Option<Self> {
        Some(Self {
            realm: RealmId::new(take_id(&mut body)?),
            topic: take_text(&mut body)?,
            rows: take_count(&mut body)?..take_count(&mut body)?,
            run: take_count(&mut body)?,
            epoch: body.try_get_u64().ok()?,
            seq: take_count(&mut body)?,
            silent_until: WallMs::new(body.try_get_u64().ok()?),
            cause: take_text(&mut body)?,
            cuts: body.try_get_u8().unwrap_or(0),
        })
    }
}

pub(super) fn name_key(realm: RealmId, topic: &str) -> u64 {
    let hash = Sha256::new_with_prefix(realm.as_bytes()).chain_update(topic);
    hash.finalize().as_slice().get_u64() >> 1
}

/// The key of a fact and of its signatures.
pub(super) fn key(queue: QueueId, index: u64) -> u64 {
    (u64::from(queue) << INDEX_BITS).wrapping_add(index)
}

/// The row of a fact that takes the queue's next index, and its last number.
pub(super) fn fact_row(id: QueueId, queue: &QueueRow, fact: &Fact<'_>, at: WallMs) -> Write {
    Write::put(FACTS, key(id, queue.rows.end), |body| {
        body.reserve(30 + fact.payload.len());
        for number in [queue.epoch, queue.seq, at.as_millis()] {
            body.put_u64(number);
        }
        body.put_u32(fact.ttl_ms.unwrap_or(NO_TTL));
        body.put_u16(fact.group_len);
        body.put_slice(fact.payload);
    })
}

pub(super) fn decode_fact(mut body: &[u8]) -> Option<Row> {
    Some(Row {
        epoch: body.try_get_u64().ok()?,
        seq: body.try_get_u64().ok()?,
        stored_at: WallMs::new(body.try_get_u64().ok()?),
        ttl_ms: Some(body.try_get_u32().ok()?).filter(|ttl| *ttl != NO_TTL),
        group_len: body.try_get_u16().ok()?,
        payload: Bytes::copy_from_slice(body),
        signatures: Vec::new(),
        queue_signed_at: WallMs::new(0),
    })
}

pub(super) fn signatures_row(key: u64, signatures: &[Signature]) -> Write {
    if signatures.is_empty() {
        return Write::Delete(SIGNED, key..=key);
    }
    Write::put(SIGNED, key, |body| {
        for signature in signatures {
            body.reserve(20 + signature.object.len());
            body.put_u64(signature.published_at.as_millis());
            body.put_u64(signature.expires_at.as_millis());
            body.put_u32(signature.object.len() as u32);
            body.put_slice(&signature.object);
        }
    })
}

pub(super) fn decode_signatures(mut body: &[u8]) -> Vec<Signature> {
    let next = || {
        let published_at = WallMs::new(body.try_get_u64().ok()?);
        let expires_at = WallMs::new(body.try_get_u64().ok()?);
        let length = body.try_get_u32().ok()?;
        Some(Signature {
            object: Bytes::copy_from_slice(body.split_off(..length as usize)?),
            published_at,
            expires_at,
        })
    };
    std::iter::from_fn(next).collect()
}

/// The row for `count` facts that are set aside. It also adds them to the totals.
pub(super) fn aside_row(totals: &mut Totals, count: u64, note: &str, value: &[u8]) -> Write {
    let key = totals.set_aside;
    totals.set_aside += count;
    note_row(key, count, note, value)
}

pub(super) fn note_row(key: u64, count: u64, note: &str, value: &[u8]) -> Write {
    Write::put(ASIDE, key, |body| {
        body.put_u64(count);
        put_topic(body, note);
        body.put_slice(value);
    })
}

pub(super) fn decode_note(body: &[u8]) -> Option<String> {
    decode_aside(body).map(|(note, _)| note)
}

/// Returns the note, and the body of the fact's row if there is one.
pub(super) fn decode_aside(mut body: &[u8]) -> Option<(String, &[u8])> {
    body.try_get_u64().ok()?;
    let note = take_text(&mut body)?;
    // The value begins with the checksum of the row that it came from.
    Some((note, body.get(size_of::<u32>()..).unwrap_or_default()))
}

/// The note for one fact. It is the only record of that fact's topic.
pub(super) fn fact_note(topic: &str, reason: Unsendable) -> String {
    format!("a fact of {topic:?}: {reason}")
}

/// Returns the topic and the reason of a [`fact_note`].
pub(super) fn split_note(note: &str) -> Option<(String, &str)> {
    let (mut rest, mut topic) = (note.strip_prefix("a fact of \"")?.chars(), String::new());
    loop {
        topic.push(match rest.next()? {
            '"' => return Some((topic, rest.as_str().strip_prefix(": ")?)),
            '\\' => match rest.next()? {
                '0' => '\0',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'u' => {
                    let (code, after) = rest.as_str().strip_prefix('{')?.split_once('}')?;
                    rest = after.chars();
                    char::from_u32(u32::from_str_radix(code, 16).ok()?)?
                }
                quoted => quoted,
            },
            plain => plain,
        });
    }
}

pub(super) fn take_id(body: &mut &[u8]) -> Option<[u8; 32]> {
    body.split_off(..32)?.try_into().ok()
}

/// No real count comes near this limit, which rules out overflows.
fn take_count(body: &mut &[u8]) -> Option<u64> {
    body.try_get_u64().ok().filter(|count| *count < 1 << 62)
}

fn take_text(body: &mut &[u8]) -> Option<String> {
    Some(str::from_utf8(take_topic(body)?).ok()?.to_owned())
}

pub(super) fn required<T>(
    rows: &Rows,
    table: &Table,
    key: u64,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<T, Cause> {
    let found = rows.first(table, key, |at, body| decode(body).filter(|_| at == key))?;
    found.ok_or_else(damaged)
}

pub(super) fn damaged() -> Cause {
    Cause::Damaged("its header is invalid".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_gives_back_any_topic() {
        let reason = Unsendable::TooLarge;
        for topic in [
            "demo/a",
            "é/\": x\\n'",
            "a/\0\n\r\t\u{1b}\u{202e}e\u{301}\\",
        ] {
            let note = fact_note(topic, reason);
            assert_eq!(
                split_note(&note),
                Some((topic.into(), &*reason.to_string()))
            );
        }
    }
}
