//! Numbers the facts that an application has submitted, and keeps them until the store has them.
//!
//! Each topic gets a new *epoch* in each run, and counts from 1 in it. So no number depends on what
//! the store has kept, and a torn write cannot make two facts share one. Only the oldest fact has
//! its number and its key, which stay the same while its `Append` is repeated. A power cut can
//! therefore cost a run its last number, but leaves no hole before a stored fact.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use super::format::Record;
use super::requests::Backoff;
use crate::endpoint::epochs::Epochs;
use crate::endpoint::links::Links;
use crate::outbox::{self, Row};
use crate::{Client, Instant, Now, Publish, RealmId, Refusal};

/// Beyond this many topics in a run, the one that was used least recently starts a new epoch.
const MAX_TOPICS: usize = 32;

/// Names one call of [`Outbox::submit`](super::Outbox::submit) within a run. A later call gets a
/// greater value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FactId(u64);

#[derive(Debug)]
pub(super) struct Intake {
    waiting: VecDeque<Record>,
    capacity: usize,
    /// The id of the first waiting fact.
    first_id: u64,
    /// Whether that fact has its number, and `last_key` as its key.
    is_numbered: bool,
    /// The latest epoch in the upper half, and a count in the lower one.
    last_key: u128,
    /// The most recently used one comes last.
    sequences: Vec<Sequence>,
    /// Paces the requests for an epoch while the driver cannot store it.
    epoch_backoff: Backoff,
    /// Why no epoch can be had, if waiting does not help.
    refusal: Option<Refusal>,
    /// The fact whose `Work::Stored` is due.
    stored: Option<(FactId, u128)>,
}

#[derive(Debug)]
struct Sequence {
    realm: RealmId,
    topic: String,
    epoch: u64,
    last: u64,
}

/// Checks a request, and returns its record, which has no number yet.
pub(super) fn admit(client: &Client, now: Now, request: Publish) -> Result<Record, Refusal> {
    let request = request.covering_group();
    let row = Row {
        epoch: 0,
        seq: 0,
        stored_at: now.wall,
        group_len: outbox::admit(client, &request)?.group_len,
        ttl_ms: outbox::ttl_left_ms(&request, now)?,
        payload: request.payload,
        signatures: Vec::new(),
    };
    let (realm, topic) = (request.realm, request.topic);
    Ok(Record { realm, topic, row })
}

impl Intake {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            waiting: VecDeque::new(),
            capacity,
            first_id: 0,
            is_numbered: false,
            last_key: 0,
            sequences: Vec::new(),
            epoch_backoff: Backoff::default(),
            refusal: None,
            stored: None,
        }
    }

    pub(super) fn push(&mut self, record: Record) -> Result<FactId, Refusal> {
        if self.waiting.len() >= self.capacity {
            return Err(self.refusal.unwrap_or(Refusal::WouldBlock));
        }
        let id = FactId(self.first_id + self.waiting.len() as u64);
        self.waiting.push_back(record);
        Ok(id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Numbers the oldest fact, or else has the endpoint ask its driver to store an epoch.
    pub(super) fn number(&mut self, links: &mut Links, now: Now) {
        let Some(record) = self.waiting.front_mut().filter(|_| !self.is_numbered) else {
            return;
        };
        let is_its = |it: &Sequence| it.realm == record.realm && it.topic == record.topic;
        let mut sequence = match self.sequences.iter().position(is_its) {
            Some(at) => self.sequences.remove(at),
            None => match outbox::new_epoch(links.pump.client_mut(), now, 0) {
                Ok(epoch) => {
                    (self.last_key, self.refusal) = (u128::from(epoch) << 64, None);
                    self.epoch_backoff = Backoff::default();
                    Sequence {
                        realm: record.realm,
                        topic: record.topic.clone(),
                        epoch,
                        last: 0,
                    }
                }
                Err(refusal) => return self.handle_no_epoch(links, now, refusal),
            },
        };
        sequence.last += 1;
        (record.row.epoch, record.row.seq) = (sequence.epoch, sequence.last);
        (self.last_key, self.is_numbered) = (self.last_key + 1, true);
        if self.sequences.len() == MAX_TOPICS {
            self.sequences.remove(0);
        }
        self.sequences.push(sequence);
    }

    fn handle_no_epoch(&mut self, links: &mut Links, now: Now, refusal: Refusal) {
        let Refusal::EpochNotKept { epoch } = refusal else {
            self.refusal = Some(refusal);
            return;
        };
        if links.epochs == Epochs::Idle && self.epoch_backoff.until <= now.mono {
            links.want_epoch(now, epoch);
            self.epoch_backoff.pause(now.mono);
        }
    }

    /// The fact to append, and its key.
    pub(super) fn numbered(&self) -> Option<(u128, &Record)> {
        let record = self.waiting.front().filter(|_| self.is_numbered)?;
        Some((self.last_key, record))
    }

    pub(super) fn handle_stored(&mut self) {
        self.waiting.pop_front();
        self.stored = Some((FactId(self.first_id), self.last_key));
        (self.first_id, self.is_numbered) = (self.first_id + 1, false);
    }

    pub(super) fn take_stored(&mut self) -> Option<(FactId, u128)> {
        self.stored.take()
    }

    /// When `number` may ask for an epoch again. That can be in the past.
    pub(super) fn deadline(&self) -> Instant {
        self.epoch_backoff.until
    }
}
