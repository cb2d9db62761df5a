//! Encodes and loads the two database rows that describe a message log: `Meta`, and the station's
//! state, which is opaque to the store.
//!
//! `Meta` says which rows the other tables must have, which lets the store recognise a missing one
//! as damage. The log has the entries above `removed` and up to `last`. `log_store.rs` explains
//! spans, buckets, marks and the journal.

use std::io;

use bytes::{Buf, BufMut, Bytes};
use tidings::store::Extent;
use tidings::{RealmId, RunId, WallMs};

use super::tables;
use crate::sqlite::rows::{Rows, Write};

const META_KEY: u64 = 1;
const STATE_KEY: u64 = 2;

/// What the other tables must contain. Every commit rewrites it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Meta {
    pub(super) realm: RealmId,
    pub(super) id: RunId,
    /// Keeps publishers from choosing topics that share a bucket.
    pub(super) salt: [u8; 16],
    pub(super) removed: u64,
    pub(super) removed_at: WallMs,
    /// Has no meaning if the log is empty.
    pub(super) oldest_at: WallMs,
    pub(super) last: u64,
    pub(super) last_at: WallMs,
    /// The number at which the newest span ends.
    pub(super) spanned: u64,
    /// The size of the entries after that span.
    pub(super) unspanned_bytes: u64,
    /// The number of buckets, at least 1.
    pub(super) buckets: u64,
    /// Damage may have erased the records of entries up to this number.
    pub(super) lost: u64,
    /// The marks up to this number may be wrong, because they were set without those records.
    pub(super) doubtful: u64,
    /// The buckets and the marks have all changes up to this number. The journal has the others.
    pub(super) indexed: u64,
    /// The sealed rows of the journal end at this number, and its recent row has the rest.
    pub(super) sealed: u64,
}

impl Meta {
    pub(super) fn new(realm: RealmId) -> io::Result<Self> {
        let (mut id, mut salt) = ([0; 8], [0; 16]);
        getrandom::fill(&mut id)
            .and_then(|()| getrandom::fill(&mut salt))
            .map_err(|error| io::Error::other(error.to_string()))?;
        Ok(Self {
            realm,
            id: RunId::new(id),
            salt,
            removed: 0,
            removed_at: WallMs::new(0),
            oldest_at: WallMs::new(0),
            last: 0,
            last_at: WallMs::new(0),
            spanned: 0,
            unspanned_bytes: 0,
            buckets: 1,
            lost: 0,
            doubtful: 0,
            indexed: 0,
            sealed: 0,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.removed == self.last
    }

    pub(super) fn has_journal(&self) -> bool {
        self.indexed < self.last
    }

    /// Records that damage has cost changes of the last values.
    pub(super) fn doubt_last_values(&mut self) {
        (self.lost, self.doubtful) = (self.last, self.last);
    }

    pub(super) fn extent(&self, bytes: u64) -> Extent {
        Extent {
            removed: self.removed,
            removed_at: self.removed_at,
            oldest_at: (!self.is_empty()).then_some(self.oldest_at),
            last: self.last,
            last_at: self.last_at,
            bytes,
        }
    }

    pub(super) fn row(&self) -> Write {
        Write::put(tables::META, META_KEY, |body| {
            body.put_slice(self.realm.as_bytes());
            body.put_slice(self.id.as_bytes());
            body.put_slice(&self.salt);
            for integer in [
                self.removed,
                self.removed_at.as_millis(),
                self.oldest_at.as_millis(),
                self.last,
                self.last_at.as_millis(),
                self.spanned,
                self.unspanned_bytes,
                self.buckets,
                self.lost,
                self.doubtful,
            ] {
                body.put_u64(integer);
            }
            if self.has_journal() {
                body.put_u64(self.indexed);
                body.put_u64(self.sealed);
            }
        })
    }

    fn decode(body: &[u8]) -> Option<Self> {
        let (realm, body) = body.split_first_chunk()?;
        let (id, body) = body.split_first_chunk()?;
        let (salt, mut body) = body.split_first_chunk()?;
        let mut integer = || body.try_get_u64().ok();
        let mut meta = Self {
            realm: RealmId::new(*realm),
            id: RunId::new(*id),
            salt: *salt,
            removed: integer()?,
            removed_at: WallMs::new(integer()?),
            oldest_at: WallMs::new(integer()?),
            last: integer()?,
            last_at: WallMs::new(integer()?),
            spanned: integer()?,
            unspanned_bytes: integer()?,
            buckets: integer()?,
            lost: integer()?,
            doubtful: integer()?,
            indexed: 0,
            sealed: 0,
        };
        (meta.indexed, meta.sealed) = match integer() {
            Some(indexed) => (indexed, integer()?),
            None => (meta.last, meta.last),
        };
        // No real count comes near this limit, which rules out overflows.
        let is_small = meta.last.max(meta.buckets).max(meta.unspanned_bytes) < 1 << 62;
        let is_ordered = meta.removed.max(meta.spanned) <= meta.last
            && [meta.indexed, meta.sealed, meta.last].is_sorted();
        (is_small && is_ordered && meta.buckets > 0).then_some(meta)
    }
}

pub(super) fn state_row(state: &[u8]) -> Write {
    Write::put(tables::META, STATE_KEY, |body| body.put_slice(state))
}

/// Returns the metadata and the station's state, or `None` if either is damaged.
pub(super) fn load(rows: &Rows) -> rusqlite::Result<Option<(Meta, Bytes)>> {
    let meta = rows.first(tables::META, META_KEY, |key, body| {
        Meta::decode(body).filter(|_| key == META_KEY)
    })?;
    let state = rows.first(tables::META, STATE_KEY, |key, body| {
        (key == STATE_KEY).then(|| Bytes::copy_from_slice(body))
    })?;
    Ok(meta.zip(state))
}
