//! Numbers and signs outgoing publications, and tracks their outcomes.

use heapless::{LinearMap, Vec};

use super::connection::Deadline;
use super::{Event, Refusal, Ticket};
use crate::code::{OutcomeCode, PublishRefusal};
use crate::crypto::{Seal, Signer};
use crate::link::answer_timer::ReadClock;
use crate::wire::cbor::SliceSink;
use crate::wire::object::{PUBLICATION_LABEL, sign_tbs, write_object};
use crate::wire::{Draft, NUMBER_LIMIT, Published};
use crate::{Instant, RealmId, WallMs};

/// The number of publications that can be unsettled.
const WINDOW: usize = 4;

type Topic<'a> = (RealmId, &'a str);

struct Pending {
    ticket: Ticket,
    outcome: Option<(OutcomeCode, Option<PublishRefusal>)>,
}

pub(super) struct Outbox<'a, const TOPICS: usize> {
    /// The last `(epoch, seq)` of each topic.
    sequences: LinearMap<Topic<'a>, (u64, u64), TOPICS>,
    last_epoch: u64,
    /// The greatest epoch that the device has stored.
    kept: u64,
    window: Vec<Pending, WINDOW>,
    /// The deadline of the oldest unanswered publication.
    deadline: Option<Deadline>,
}

impl<'a, const TOPICS: usize> Outbox<'a, TOPICS> {
    pub(super) fn new(stored_epoch: Option<u64>) -> Self {
        Self {
            sequences: LinearMap::new(),
            last_epoch: stored_epoch.unwrap_or(0),
            kept: stored_epoch.unwrap_or(u64::MAX),
            window: Vec::new(),
            deadline: None,
        }
    }

    pub(super) fn keep(&mut self, epoch: u64) {
        self.kept = self.kept.max(epoch);
    }

    /// The `(epoch, seq)` of the next publication on `topic`.
    pub(super) fn next_number(
        &self,
        wall: WallMs,
        topic: Topic<'a>,
    ) -> Result<(u64, u64), Refusal> {
        if self.window.is_full() {
            return Err(Refusal::WouldBlock);
        }
        if let Some((epoch, seq)) = self.sequences.get(&topic) {
            return Ok((*epoch, seq + 1));
        }
        let clock = wall.as_millis().saturating_mul(1000);
        match clock.max(self.last_epoch.saturating_add(1)) {
            _ if self.sequences.is_full() => Err(Refusal::TooManyTopics),
            NUMBER_LIMIT.. => Err(Refusal::EpochsExhausted),
            epoch if self.kept <= self.last_epoch => Err(Refusal::EpochNotKept(epoch)),
            // The clock has advanced while the device stored the epoch.
            epoch => Ok((epoch.min(self.kept), 1)),
        }
    }

    /// Records that the publication with the `number` from `next_number` was sent.
    pub(super) fn commit(
        &mut self,
        clock: ReadClock,
        topic: Topic<'a>,
        number: (u64, u64),
        ticket: Ticket,
    ) {
        let outcome = None;
        let stored = self.sequences.insert(topic, number).is_ok()
            && self.window.push(Pending { ticket, outcome }).is_ok();
        debug_assert!(stored, "next_number checks for room");
        self.last_epoch = self.last_epoch.max(number.0);
        self.deadline.get_or_insert_with(|| Deadline::start(clock));
    }

    pub(super) fn handle_answer(&mut self, clock: ReadClock, answer: &Published) {
        let oldest = self.oldest();
        if let Some(pending) = self
            .window
            .iter_mut()
            .find(|pending| pending.ticket.0 == answer.id)
        {
            pending
                .outcome
                .get_or_insert((answer.outcome, answer.reason));
        }
        if self.oldest() != oldest {
            self.deadline = self.oldest().map(|_| Deadline::start(clock));
        }
    }

    fn oldest(&self) -> Option<Ticket> {
        let unanswered = self.window.iter().find(|pending| pending.outcome.is_none());
        Some(unanswered?.ticket)
    }

    pub(super) fn handle_link_ended(&mut self) {
        self.deadline = None;
        for pending in &mut self.window {
            pending.outcome.get_or_insert((OutcomeCode::Unknown, None));
        }
    }

    /// The error is the detail of the `goodbye` for a station that has missed its deadline.
    pub(super) fn handle_timeout(&mut self, clock: ReadClock) -> Result<(), &'static str> {
        match self
            .deadline
            .as_mut()
            .map(|deadline| deadline.has_passed(clock))
        {
            Some(true) => Err("publish_unanswered"),
            _ => Ok(()),
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        Some(self.deadline?.at)
    }

    /// Returns outcomes in the order of publishing.
    pub(super) fn poll_event(&mut self) -> Option<Event<'static>> {
        let (outcome, refusal) = self.window.first()?.outcome?;
        let ticket = self.window.remove(0).ticket;
        Some(Event::Settled {
            ticket,
            outcome,
            refusal,
        })
    }
}

/// Writes the signed publication into `object`. `scratch` must be at least as long.
pub(super) fn sign<'o>(
    draft: &Draft<'_>,
    seal: Option<&Seal<'_>>,
    signer: &dyn Signer,
    scratch: &mut [u8],
    object: &'o mut [u8],
) -> Result<&'o [u8], Refusal> {
    let (profile, key) = (signer.profile(), signer.public_key());
    let len = match seal {
        Some(_) => draft.sealed_object_len(profile),
        None => draft.object_len(profile),
    };
    let excess = len.saturating_sub(object.len());
    let too_large = Refusal::TooLarge { excess };
    let object = object.get_mut(..len).ok_or(too_large)?;
    let mut sink = SliceSink::new(scratch);
    match seal {
        Some(seal) => draft
            .encode_sealed_tbs(profile, seal, &mut sink)
            .or(Err(too_large))?,
        None => draft.encode_tbs(profile, &mut sink),
    }
    let tbs_len = sink.finish().or(Err(too_large))?;
    let tbs = &scratch[..tbs_len];
    let signature = sign_tbs(signer, &key, PUBLICATION_LABEL, tbs).or(Err(Refusal::Signer))?;
    write_object(&mut SliceSink::new(object), &key, tbs, &signature);
    Ok(object)
}
