//! Shows what waits in an outbox, a publisher's send queue on disk, and drops facts at an
//! operator's request.
//!
//! `tidings outbox` uses these calls, and a node's `drain` follows its progress with `ends` and
//! `waiting`. Each topic has a *queue*, which is *busy* while facts wait in it. A fact that can
//! never be sent is *set aside* with a note, and stays until the operator drops it.

use std::ops::ControlFlow;

use tidings::outbox::QueueId;
use tidings::{NodeId, WallMs, topic};

use super::header::{self, Busy, Changes};
use super::layout::{ASIDE, FACTS, decode_fact, decode_note, key};
use super::{Cause, OutboxStore};
use crate::sqlite::rows::Write;

/// A status explains this many of the facts that were set aside.
const NOTES: usize = 10;

/// What an outbox holds.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Status {
    /// The node that it belongs to.
    pub node: NodeId,
    /// The bytes that count towards `outbox_bytes`.
    pub bytes: u64,
    /// The topics that have waiting facts.
    pub topics: Vec<TopicStatus>,
    /// The facts that were set aside, and not dropped yet.
    pub set_aside: u64,
    /// Why the oldest of those were set aside.
    pub notes: Vec<String>,
}

/// The waiting facts of one topic.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TopicStatus {
    /// Its name.
    pub topic: String,
    /// Their number.
    pub waiting: u64,
    /// When its oldest readable fact was stored.
    pub oldest: Option<WallMs>,
    /// Why that fact was not accepted.
    pub cause: Option<String>,
}

impl OutboxStore {
    pub fn status(&self) -> Result<Status, Cause> {
        self.read(|rows| {
            let (totals, mut topics, mut notes) = (header::totals(rows)?, Vec::new(), Vec::new());
            for id in Busy::read(rows)?.starting_at(0) {
                let queue = header::queue(rows, id)?;
                let oldest = rows.first(FACTS, key(id, queue.rows.start), |at, body| {
                    decode_fact(body).filter(|_| at < key(id, queue.rows.end))
                })?;
                topics.push(TopicStatus {
                    waiting: queue.waiting(),
                    oldest: oldest.map(|row| row.stored_at),
                    cause: Some(queue.cause).filter(|cause| !cause.is_empty()),
                    topic: queue.topic,
                });
            }
            rows.scan(ASIDE, totals.dropped, |_, body| {
                notes.extend(decode_note(body));
                match notes.len() < NOTES {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                }
            })?;
            Ok(Status {
                node: totals.node,
                bytes: rows.used_bytes()?,
                topics,
                set_aside: totals.set_aside.saturating_sub(totals.dropped),
                notes,
            })
        })
    }

    /// Deletes the facts that were set aside, and returns their number.
    pub fn drop_set_aside(&self) -> Result<u64, Cause> {
        self.write_with_spare(|rows| {
            let mut totals = header::totals(rows)?;
            let count = totals.set_aside.saturating_sub(totals.dropped);
            rows.apply(&Write::Delete(ASIDE, 0..=totals.set_aside))?;
            totals.dropped = totals.set_aside;
            rows.apply(&totals.row())?;
            Ok(count)
        })
    }

    /// Deletes the waiting facts of a topic, and returns their number.
    pub fn drop_topic(&self, topic: &str) -> Result<u64, Cause> {
        self.write_with_spare(|rows| {
            let (mut changes, mut count) = (Changes::begin(rows)?, 0);
            for id in Busy::read(rows)?.starting_at(0) {
                let queue = header::queue(rows, id)?;
                if queue.topic == topic {
                    count += queue.waiting();
                    changes.remove(id, queue.rows.end, true)?;
                }
            }
            changes.finish().map(|()| count)
        })
    }

    /// For each queue with waiting facts, the index behind its last one. Tallies do not count.
    pub fn ends(&self) -> Result<Vec<(QueueId, u64)>, Cause> {
        self.read(|rows| {
            let mut ends = Vec::new();
            for id in Busy::read(rows)?.starting_at(0) {
                let queue = header::queue(rows, id)?;
                ends.extend((!topic::is_tally(&queue.topic)).then_some((id, queue.rows.end)));
            }
            Ok(ends)
        })
    }

    /// Counts the facts before `ends` that still wait, and names the first cause.
    pub fn waiting(&self, ends: &[(QueueId, u64)]) -> Result<(u64, Option<String>), Cause> {
        self.read(|rows| {
            let (mut count, mut cause) = (0, None);
            for (id, end) in ends {
                let queue = header::queue(rows, *id)?;
                let waiting = end.saturating_sub(queue.rows.start);
                count += waiting;
                if waiting > 0 && !queue.cause.is_empty() {
                    cause.get_or_insert_with(|| format!("on {:?}, {}", queue.topic, queue.cause));
                }
            }
            Ok((count, cause))
        })
    }
}
