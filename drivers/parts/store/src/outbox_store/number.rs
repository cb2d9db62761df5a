//! Appends a fact (message) to its topic's queue in an outbox, where it waits on disk for a
//! station, and gives it a sequence number in the same transaction.
//!
//! An outbox has one queue for each topic, and numbers its facts from 1 within an *epoch*. A number
//! must never be used twice, even if the folder was restored from a copy. So a queue needs a higher
//! epoch in each *run* of the outbox, which lasts while any process has it open. The caller
//! supplies that epoch after `NeedsEpoch`. With `MAX_QUEUES` queues, a new topic takes over an
//! empty one, or is refused if there is none.

use bytes::BufMut;
use tidings::outbox::{Fact, QueueId};
use tidings::{RealmId, topic};

use super::Cause;
use super::books::{Books, MAX_BOOKS};
use super::header::{self, Busy};
use super::journal::Entry;
use super::layout::{MAX_QUEUES, NAMES, QueueRow, Totals, fact_row, name_key};
use crate::sqlite::rows::{Rows, Write};

#[derive(Debug, PartialEq, Eq)]
#[allow(
    clippy::exhaustive_enums,
    reason = "only tidings-common uses it, at the same version"
)]
pub enum Appended {
    Stored,
    /// The topic needs an epoch above this one.
    NeedsEpoch(u64),
    /// The text names the limit and the next step.
    Full(String),
    /// The fact has a time to live, but the outbox makes tallies.
    HasTtl,
}

/// Changes nothing unless the result is `Stored`. `totals` are those of the database.
pub(super) fn append(
    rows: &Rows,
    mut totals: Totals,
    entry: &Entry<'_>,
) -> Result<Appended, Cause> {
    let (fact, mut writes) = (&entry.fact, Vec::with_capacity(3));
    let is_tallied = totals.tally_every > 0 && !topic::is_tally(fact.topic);
    if is_tallied && fact.ttl_ms.is_some() {
        return Ok(Appended::HasTtl);
    }
    let (id, mut queue) = match find(rows, (fact.realm, fact.topic), &totals)? {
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
    let needs_epoch = queue.run != totals.run;
    if needs_epoch {
        let Some(epoch) = entry.epoch.filter(|epoch| *epoch > queue.epoch) else {
            return Ok(Appended::NeedsEpoch(queue.epoch));
        };
        (queue.run, queue.epoch, queue.seq) = (totals.run, epoch, 0);
    }
    if is_tallied && (needs_epoch || queue.rows.is_empty()) {
        let mut books = Books::read(rows, &totals)?;
        if !books.has_room_for(fact.realm) {
            let why =
                format!("it has tallies for {MAX_BOOKS} realms. use another key for this one");
            return Ok(Appended::Full(why));
        }
        books.handle_opened(fact.realm);
        books.finish(&mut totals)?;
    }
    if queue.rows.is_empty() {
        let mut busy = Busy::read(rows)?;
        busy.set(id, true);
        writes.push(busy.row());
    }
    queue.seq += 1;
    writes.push(fact_row(id, &queue, fact, entry.stored_at));
    queue.rows.end += 1;
    totals.stored += 1;
    writes.extend([queue.row(id), totals.row()]);
    writes.iter().try_for_each(|write| rows.apply(write))?;
    Ok(Appended::Stored)
}

pub(super) fn find(
    rows: &Rows,
    (realm, topic): (RealmId, &str),
    totals: &Totals,
) -> Result<Option<(QueueId, QueueRow)>, Cause> {
    let name = name_key(realm, topic);
    let id = rows.first(NAMES, name, |key, body| {
        Some(QueueId::from_be_bytes(body.try_into().ok()?)).filter(|_| key == name)
    })?;
    let Some(id) = id.filter(|id| (1..=totals.queues).contains(id)) else {
        return Ok(None);
    };
    let queue = header::queue(rows, id)?;
    Ok((queue.realm == realm && queue.topic == topic).then_some((id, queue)))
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
