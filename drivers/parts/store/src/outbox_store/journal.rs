//! Lets a burst of facts (messages) share one transaction in an outbox, a publisher's send queue on
//! disk, and still survive a crash of their process.
//!
//! A commit costs several times as much as the fact itself. So a connection that appends in quick
//! succession keeps its transaction open, and also writes each fact to `outbox.journal`. If that
//! transaction never commits, the next writer appends the same facts again before anything else.
//! The database is then as it was, so they get the same numbers.
//!
//! Only the holder of the write lock writes the file. It is never synced, because a sync commits.

use std::fs::File;
use std::io::{self, Read, Seek, Write};

use bytes::{Buf, BufMut};
use tidings::outbox::Fact;
use tidings::{RealmId, WallMs};

use super::layout::{NO_TTL, Totals, take_id};
use crate::sqlite::rows::{put_topic, take_topic};

/// The arguments of one append.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    pub fact: Fact<'a>,
    pub stored_at: WallMs,
    /// The epoch to take, if the fact's topic needs a new one.
    pub epoch: Option<u64>,
}

/// The state of the database to which a record applies: its run, and its count of stored facts.
fn place(totals: &Totals, offset: u64) -> [u8; 16] {
    (u128::from(totals.run) << 64 | u128::from(totals.stored + offset)).to_be_bytes()
}

#[derive(Debug)]
pub(super) struct Journal(pub(super) File);

impl Journal {
    /// Overwrites the records of the last transaction from now on.
    pub(super) fn restart(&self) -> io::Result<()> {
        (&self.0).rewind()
    }

    /// Records an entry that was appended to a database with these totals.
    pub(super) fn write(&self, before: &Totals, entry: &Entry<'_>) -> io::Result<()> {
        let Entry { fact, .. } = entry;
        let mut record = Vec::with_capacity(100 + fact.topic.len() + fact.payload.len());
        record.put_slice(&place(before, 0));
        record.put_u32(fact.payload.len() as u32);
        record.put_u64(entry.epoch.unwrap_or(0));
        record.put_u64(entry.stored_at.as_millis());
        record.put_slice(fact.realm.as_bytes());
        put_topic(&mut record, fact.topic);
        record.put_u32(fact.ttl_ms.unwrap_or(NO_TTL));
        record.put_u16(fact.group_len);
        record.put_slice(fact.payload);
        record.put_u32(crc32fast::hash(&record));
        (&self.0).write_all(&record)
    }

    /// Returns the file's content, if it may have entries that a database with these totals lacks.
    pub(super) fn read(&self, totals: &Totals) -> io::Result<Option<Vec<u8>>> {
        let mut content = Vec::with_capacity(32);
        self.restart()?;
        (&self.0).take(16).read_to_end(&mut content)?;
        if content != place(totals, 0) {
            return Ok(None);
        }
        (&self.0).read_to_end(&mut content)?;
        Ok(Some(content))
    }
}

/// The entries of a content. The first record of an earlier transaction ends them.
pub(super) fn entries(mut content: &[u8], totals: Totals) -> impl Iterator<Item = Entry<'_>> {
    (0..).map_while(move |offset| {
        let record = content;
        content = content.strip_prefix(&place(&totals, offset))?;
        let length = content.try_get_u32().ok()?;
        let entry = Entry {
            epoch: Some(content.try_get_u64().ok()?).filter(|epoch| *epoch > 0),
            stored_at: WallMs::new(content.try_get_u64().ok()?),
            fact: Fact {
                realm: RealmId::new(take_id(&mut content)?),
                topic: str::from_utf8(take_topic(&mut content)?).ok()?,
                ttl_ms: Some(content.try_get_u32().ok()?).filter(|ttl| *ttl != NO_TTL),
                group_len: content.try_get_u16().ok()?,
                payload: content.split_off(..length as usize)?,
            },
        };
        let checksum = crc32fast::hash(&record[..record.len() - content.len()]);
        (content.try_get_u32().ok()? == checksum).then_some(entry)
    })
}
