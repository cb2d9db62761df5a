//! Saves how many bytes each publisher has stored today in a kept (persistent) log, and restores
//! those counts at a start, so that a restart does not reset the daily quotas.
//!
//! The entries already say who has stored what, so most commits (writes to the disk) need no
//! counts. Now and then, one carries a *snapshot* of the counts. A start reads that, and counts the
//! entries after it. A snapshot is due when those would take long to read, or when the log has
//! removed one of them. A crash right after that removal forgets the bytes of the entries that it
//! has removed.
//!
//! If the snapshot is missing or damaged, a start counts the entries of the log's last day, up to
//! `MAX_RECOUNT`. Whatever it cannot read only makes the counts too low.
//!
//! ```text
//! snapshot = number of the last counted entry (8) ‖ { publisher (32) ‖ day (4) ‖ bytes (8) }
//! ```
//!
//! Numbers are big-endian, and days count from 1970 in UTC.

use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes};

use super::format::{Content, Kind, State};
use super::timeline::Times;
use crate::station::logs::usage::{Charge, DAY_MS, Usage, day_of};
use crate::store::kept_values::SavedUsage;
use crate::store::{Contents, Entry, Event, Extent, KeptValues, Locate, Read, Request};
use crate::wire::Via;
use crate::{NodeId, WallMs};

const RECORD_BYTES: usize = 44;
/// A snapshot takes at most one part in this many of the log's size. The entries that make the next
/// one due are also this many times as large.
const SHARE: usize = 16;
/// The fewest bytes of entries that make a snapshot due.
const MIN_INTERVAL: usize = 8 << 20;
/// The most bytes of entries that a start reads. This exceeds the longest interval.
const MAX_RECOUNT: usize = 64 << 20;
const PAGE_BYTES: usize = 256 << 10;

/// Decides which commits carry a snapshot.
#[derive(Debug)]
pub(super) struct Snapshots {
    /// The last entry that the latest snapshot counts.
    through: u64,
    /// The size of the later entries.
    unsaved_bytes: usize,
    max_records: usize,
}

impl Snapshots {
    /// Adds the saved counts to `usage`. The log's size limit is `log_bytes`.
    pub(super) fn restore(saved: &SavedUsage, log_bytes: u64, usage: &mut Usage) -> Self {
        decode(&saved.snapshot, u64::MAX, usage);
        Self {
            through: saved.through,
            unsaved_bytes: saved.unsaved_bytes,
            max_records: usize::try_from(log_bytes).unwrap_or(usize::MAX) / SHARE / RECORD_BYTES,
        }
    }

    /// Whether the log has removed entries that no snapshot counts.
    pub(super) fn is_behind(&self, extent: &Extent) -> bool {
        extent.removed > self.through
    }

    /// Returns the snapshot for a commit that appends `entries` to `extent`, if one is due. `usage`
    /// must count those entries, and no later ones.
    pub(super) fn begin_commit<'a>(
        &mut self,
        now: WallMs,
        extent: &Extent,
        entries: impl ExactSizeIterator<Item = &'a Entry>,
        usage: &Usage,
    ) -> Option<Bytes> {
        let last = extent.last + entries.len() as u64;
        self.unsaved_bytes += entries.map(|entry| entry.bytes.len()).sum::<usize>();
        let interval = MIN_INTERVAL.max(SHARE * RECORD_BYTES * usage.publishers());
        (self.is_behind(extent) || self.unsaved_bytes >= interval).then(|| {
            (self.through, self.unsaved_bytes) = (last, 0);
            encode(last, usage.charges(day_of(now), self.max_records))
        })
    }

    /// Makes a snapshot due, because a commit that may have carried one has failed.
    pub(super) fn abandon(&mut self) {
        self.unsaved_bytes = MAX_RECOUNT;
    }
}

impl KeptValues {
    /// Adds the publishers' daily counts, and declares that the store takes
    /// `Commit::usage`. `snapshot` is the latest one that it has, or empty. `serve`
    /// carries out a few reads.
    #[doc(hidden)]
    #[must_use]
    pub fn with_usage(
        mut self,
        contents: &Contents,
        snapshot: &[u8],
        serve: &mut dyn FnMut(Request) -> Event,
    ) -> Self {
        let (mut usage, last) = (Usage::new(None), contents.extent.last);
        let through = decode(snapshot, last, &mut usage).unwrap_or(0);
        let unsaved_bytes = recount(contents, through, serve, &mut usage);
        self.usage = Some(SavedUsage {
            snapshot: encode(last, usage.charges(0, usize::MAX)),
            through,
            unsaved_bytes,
        });
        self
    }
}

/// Counts the entries of the log's last day that follow `through`, and returns their size.
fn recount(
    contents: &Contents,
    through: u64,
    serve: &mut dyn FnMut(Request) -> Event,
    usage: &mut Usage,
) -> usize {
    let extent = contents.extent;
    let times = State::parse(&contents.state)
        .unwrap_or_default()
        .notes
        .times;
    // The newest entries may be dated by a clock that was ahead.
    let latest = times.known.unwrap_or_else(|| times.wall_of(extent.last_at));
    let locate = Locate {
        after: through.max(extent.removed),
        since: times.stored_of(latest.saturating_sub(latest.as_millis() % DAY_MS)),
        filter: None,
    };
    let Event::Located(located) = serve(Request::Locate(locate)) else {
        return 0;
    };
    let mut read = Read {
        after: located.after,
        until: extent.last,
        filter: None,
        last_values: false,
        max_bytes: PAGE_BYTES,
    };
    let mut bytes = 0;
    while read.after < read.until
        && bytes < MAX_RECOUNT
        && let Event::Read(page) = serve(Request::Read(read.clone()))
    {
        read.after = page.through;
        for entry in &page.entries {
            bytes += entry.bytes.len();
            if let Some(charge) = charge_of(entry, &times) {
                usage.restore(charge);
            }
        }
    }
    bytes
}

/// What an entry has used of its publisher's quota, if anything.
pub(super) fn charge_of(entry: &Entry, times: &Times) -> Option<Charge> {
    let Kind::Publication(stored) = Content::parse(&entry.bytes)?.kind else {
        return None;
    };
    let (publication, stored_at) = (entry.publication()?, times.wall_of(entry.stored_at));
    let day = match stored.via {
        // Stored times do not follow a clock that goes back, but nothing is admitted once expired.
        Via::Direct => day_of(stored_at.min(stored.expires_at)),
        _ if day_of(publication.published_at) < day_of(stored_at) => return None,
        _ => day_of(stored_at),
    };
    Some(Charge {
        publisher: publication.publisher,
        day,
        bytes: stored.object.len() as u64,
    })
}

fn encode(through: u64, charges: impl Iterator<Item = Charge>) -> Bytes {
    let mut bytes = Vec::new();
    bytes.put_u64(through);
    for charge in charges {
        bytes.put_slice(charge.publisher.as_bytes());
        bytes.put_u32(charge.day);
        bytes.put_u64(charge.bytes);
    }
    bytes.into_boxed_slice().into()
}

/// Adds the counts of a snapshot to `usage`, and returns the number of its last entry. Adds nothing
/// if the snapshot is malformed, or counts entries beyond `last`.
fn decode(mut snapshot: &[u8], last: u64, usage: &mut Usage) -> Option<u64> {
    let through = snapshot.try_get_u64().ok()?;
    if through > last || !snapshot.len().is_multiple_of(RECORD_BYTES) {
        return None;
    }
    for record in snapshot.chunks(RECORD_BYTES) {
        let (publisher, mut rest) = record.split_first_chunk()?;
        usage.restore(Charge {
            publisher: NodeId::new(*publisher),
            day: rest.try_get_u32().ok()?,
            bytes: rest.try_get_u64().ok()?,
        });
    }
    Some(through)
}
