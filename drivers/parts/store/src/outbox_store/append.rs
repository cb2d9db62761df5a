//! Stores a fact within the outbox's limits, by itself or as part of a burst.
//!
//! A fact normally has a transaction of its own. Facts that follow each other within `BURST_GAP`
//! can share one, called a *burst*. Each of them also goes into the journal file, so that it
//! survives if the process dies before the commit. At the outbox's size limit, or on a nearly full
//! disk, the result is `Appended::Full` with advice for the user. It deletes no fact.

use std::time::{Duration, Instant};

use bytesize::ByteSize;

use super::journal::Entry;
use super::number::{self, Appended};
use super::{Cause, OutboxStore, header};

/// A connection measures the free room again after it has appended this many bytes. That also ends
/// a burst's transaction, so that other processes get the write lock.
const MEASURE_EVERY: u64 = 64 << 10;
/// What a fact takes beside its payload, roughly.
const ROW_BYTES: u64 = 64;
/// The pause between two attempts to write the spare file.
const SPARE_PAUSE: Duration = Duration::from_secs(2);
/// A fact that follows another within this time is part of a burst.
const BURST_GAP: Duration = Duration::from_micros(500);

impl OutboxStore {
    /// Stores a fact so that it survives this process. The database may have `limit` bytes in use.
    ///
    /// With `may_burst`, the connection may keep the write lock, and nobody sees the fact until the
    /// caller [ends the burst](Self::end_burst).
    pub fn append(
        &mut self,
        entry: &Entry<'_>,
        limit: u64,
        may_burst: bool,
    ) -> Result<Appended, Cause> {
        let appended = self.try_append(entry, limit, may_burst && !self.has_paused());
        self.appended_at = Some(Instant::now());
        match appended {
            Err(Cause::Full(_)) => {
                let why = "its disk is full, or nearly so. free 16 MiB";
                Ok(Appended::Full(why.into()))
            }
            result => result,
        }
    }

    fn try_append(
        &mut self,
        entry: &Entry<'_>,
        limit: u64,
        bursts: bool,
    ) -> Result<Appended, Cause> {
        let bytes = entry.fact.payload.len() as u64 + ROW_BYTES;
        if self.headroom < bytes {
            self.end_burst()?;
            self.headroom = self.measure(limit)?.min(bytes + MEASURE_EVERY);
        }
        let Some(left) = self.headroom.checked_sub(bytes) else {
            let limit = ByteSize(limit);
            let why = format!("it has reached its limit of {limit}. raise node.outbox_bytes");
            return Ok(Appended::Full(why));
        };
        self.headroom = left;
        if self.is_bursting() || bursts && bytes < MEASURE_EVERY {
            return self.append_to_burst(entry).inspect_err(|_| {
                self.rows.roll_back();
                self.end_turn();
            });
        }
        self.write(|rows| number::append(rows, header::totals(rows)?, entry))
    }

    /// Writes the spare file if it is missing, so that the next append need not wait for its sync.
    pub fn prepare_append(&mut self, limit: u64) -> Result<(), Cause> {
        self.end_burst()?;
        self.measure(limit).map(drop)
    }

    fn append_to_burst(&mut self, entry: &Entry<'_>) -> Result<Appended, Cause> {
        // The journal must not be overwritten before its facts are committed.
        while !self.is_bursting() {
            self.in_turn(|| Ok(self.rows.execute("BEGIN IMMEDIATE")?))?;
            match self.replay()? {
                true => self.rows.execute("COMMIT")?,
                false => self.journal.restart()?,
            }
        }
        self.may_be_behind = true;
        let totals = header::totals(&self.rows)?;
        let appended = number::append(&self.rows, totals, entry)?;
        if appended == Appended::Stored {
            self.journal.write(&totals, entry)?;
        }
        Ok(appended)
    }

    /// Whether this connection holds the write lock for a burst.
    pub fn is_bursting(&self) -> bool {
        !self.rows.connection().is_autocommit()
    }

    /// Whether a fact would now be too late to continue a burst.
    pub fn has_paused(&self) -> bool {
        self.appended_at.is_none_or(|at| at.elapsed() >= BURST_GAP)
    }

    /// Makes sure that every fact of this connection is committed.
    pub fn end_burst(&mut self) -> Result<(), Cause> {
        if self.is_bursting() {
            self.may_be_behind = self.rows.execute("COMMIT").is_err();
            self.rows.roll_back();
        }
        self.end_turn();
        if self.may_be_behind {
            self.catch_up()?;
            self.may_be_behind = false;
        }
        Ok(())
    }

    /// Returns the bytes that are left below `limit`. Fails while the disk lacks room for the spare
    /// file, because new facts would take the room that draining needs.
    fn measure(&mut self, limit: u64) -> Result<u64, Cause> {
        if !self.folder.reserve().is_whole() {
            if self
                .lacked_space_at
                .is_some_and(|at| at.elapsed() < SPARE_PAUSE)
            {
                return Err(Cause::Full(String::new()));
            }
            // The write lock keeps two processes from writing the file at once.
            let restored = self.write(|_| self.folder.reserve().restore());
            self.lacked_space_at = matches!(restored, Err(Cause::Full(_))).then(Instant::now);
            restored?;
        }
        Ok(limit.saturating_sub(self.read(|rows| Ok(rows.used_bytes()?))?))
    }
}
