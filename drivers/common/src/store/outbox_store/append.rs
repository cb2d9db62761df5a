//! Numbers a fact and stores it, within the outbox's limits.

use std::time::{Duration, Instant};

use bytes::BufMut;
use bytesize::ByteSize;
use tidings::WallMs;
use tidings::outbox::{Fact, QueueId};

use super::header::{self, Busy, apply};
use super::layout::{MAX_QUEUES, NAMES, QueueRow, Totals, fact_row, name_key};
use super::{Cause, OutboxStore};
use crate::store::sqlite::rows::{Rows, Write};

/// A connection measures the free room again after it has appended this many bytes.
const MEASURE_EVERY: u64 = 64 << 10;
/// What a fact takes beside its payload, roughly.
const ROW_BYTES: u64 = 64;
/// The pause between two attempts to write the spare file.
const SPARE_PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Appended {
    Stored,
    /// The topic needs an epoch above this one.
    NeedsEpoch(u64),
    /// The text names the limit and the next step.
    Full(String),
}

impl OutboxStore {
    /// Stores a fact so that it survives this process. It takes `epoch` if its topic needs a new
    /// one. The database may have `limit` bytes in use.
    pub(crate) fn append(
        &mut self,
        (fact, at): (&Fact<'_>, WallMs),
        epoch: Option<u64>,
        limit: u64,
    ) -> Result<Appended, Cause> {
        let bytes = fact.payload.len() as u64 + ROW_BYTES;
        let mut attempt = || {
            if self.headroom < bytes {
                self.headroom = self.measure(limit)?.min(bytes + MEASURE_EVERY);
            }
            let Some(left) = self.headroom.checked_sub(bytes) else {
                let limit = ByteSize(limit);
                let why = format!("it has reached its limit of {limit}. raise node.outbox_bytes");
                return Ok(Appended::Full(why));
            };
            self.headroom = left;
            self.write(|rows| append(rows, fact, at, epoch))
        };
        match attempt() {
            Err(Cause::Full(_)) => {
                let why = "its disk is full, or has less than 16 MiB free. free some space";
                Ok(Appended::Full(why.into()))
            }
            result => result,
        }
    }

    /// Returns the bytes that are left below `limit`. Fails while the disk lacks room for the spare
    /// file, because new facts would take the room that draining needs.
    fn measure(&mut self, limit: u64) -> Result<u64, Cause> {
        if !self.folder.spare().is_present() {
            if self
                .lacked_space_at
                .is_some_and(|at| at.elapsed() < SPARE_PAUSE)
            {
                return Err(Cause::Full(String::new()));
            }
            // The write lock keeps two processes from writing the file at once.
            let restored = self.write(|_| match self.folder.spare() {
                spare if spare.is_present() => Ok(()),
                mut spare => Ok(spare.restore()?),
            });
            self.lacked_space_at = matches!(restored, Err(Cause::Full(_))).then(Instant::now);
            restored?;
        }
        Ok(limit.saturating_sub(self.read(|rows| Ok(rows.used_bytes()?))?))
    }
}

fn append(rows: &Rows, fact: &Fact<'_>, at: WallMs, epoch: Option<u64>) -> Result<Appended, Cause> {
    let (mut totals, mut writes) = (header::totals(rows)?, Vec::with_capacity(3));
    let (id, mut queue) = match find(rows, fact, &totals)? {
        Some(found) => found,
        None => match add_queue(rows, fact, &mut totals, &mut writes)? {
            Some(added) => added,
            None => {
                return Ok(Appended::Full(format!(
                    "{MAX_QUEUES} topics wait in it. use fewer"
                )));
            }
        },
    };
    // A folder may have been restored, or cut back by a power cut, while nobody had it open.
    if queue.run != totals.run {
        let Some(epoch) = epoch.filter(|epoch| *epoch > queue.epoch) else {
            return Ok(Appended::NeedsEpoch(queue.epoch));
        };
        (queue.run, queue.epoch, queue.seq) = (totals.run, epoch, 0);
    }
    if queue.rows.is_empty() {
        let mut busy = Busy::read(rows)?;
        busy.set(id, true);
        writes.push(busy.row());
    }
    queue.seq += 1;
    writes.push(fact_row(id, &queue, fact, at));
    queue.rows.end += 1;
    totals.stored += 1;
    writes.extend([queue.row(id), totals.row()]);
    writes.iter().try_for_each(|write| apply(rows, write))?;
    Ok(Appended::Stored)
}

fn find(
    rows: &Rows,
    fact: &Fact<'_>,
    totals: &Totals,
) -> Result<Option<(QueueId, QueueRow)>, Cause> {
    let name = name_key(fact.realm, fact.topic);
    let id = rows.first(NAMES, name, |key, body| {
        Some(QueueId::from_be_bytes(body.try_into().ok()?)).filter(|_| key == name)
    })?;
    let Some(id) = id.filter(|id| (1..=totals.queues).contains(id)) else {
        return Ok(None);
    };
    let queue = header::queue(rows, id)?;
    Ok((queue.realm == fact.realm && queue.topic == fact.topic).then_some((id, queue)))
}

/// Gives a topic a new queue, or else an empty one of another topic.
fn add_queue(
    rows: &Rows,
    fact: &Fact<'_>,
    totals: &mut Totals,
    writes: &mut Vec<Write>,
) -> Result<Option<(QueueId, QueueRow)>, Cause> {
    let (id, index) = if totals.queues < MAX_QUEUES {
        totals.queues += 1;
        (totals.queues, 0)
    } else {
        let (busy, start) = (Busy::read(rows)?, totals.stored as QueueId % MAX_QUEUES);
        let mut ids = (start + 1..=MAX_QUEUES).chain(1..=start);
        let Some(id) = ids.find(|id| !busy.contains(*id)) else {
            return Ok(None);
        };
        let old = header::queue(rows, id)?;
        let name = name_key(old.realm, &old.topic);
        writes.push(Write::Delete(NAMES, name..=name));
        (id, old.rows.end)
    };
    let name = name_key(fact.realm, fact.topic);
    writes.push(Write::put(NAMES, name, |body| body.put_u32(id)));
    Ok(Some((id, QueueRow::new(fact, index))))
}
