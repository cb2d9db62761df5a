//! Judges how a driver serves its outbox in flash: that it answers each request, and that its store
//! returns what it has called `done`.
//!
//! The audit does not see the store. It keeps a model of what the store must have, through all runs
//! of the node, and compares that with the slots of each start and with each answer to `Next`. A
//! request that has failed, or that a power cut has left open, may have had any effect. The outbox
//! is built for damage and for updates, so neither is a breach.

mod records;
mod slots;

use sha2::{Digest, Sha256};

use self::records::Records;
use self::slots::Slots;
use super::duties::{Breach, Debt};
use crate::Instant;
use crate::endpoint::driver_log::{OutboxCall, StoreAnswer, StoreRequest};

type Fingerprint = [u8; 32];

#[derive(Debug, Default)]
pub(super) struct Outbox {
    records: Records,
    slots: Slots,
    /// The open request, and when it was made.
    open: Option<(StoreRequest, Instant)>,
    /// Whether stored facts wait, because a slot was lost.
    is_quiet: bool,
}

impl Outbox {
    pub(super) fn begin_run(&mut self) {
        (self.open, self.is_quiet) = (None, false);
    }

    pub(super) fn handle_call(&mut self, call: OutboxCall, now: Instant) -> Result<(), Breach> {
        match call {
            OutboxCall::Opened { slots, is_foreign } => {
                // Another node has used the store, and may have changed anything.
                if is_foreign {
                    *self = Self::default();
                }
                self.records.handle_start();
                self.slots.check_start(&slots)
            }
            OutboxCall::Asked(request) => {
                match &request {
                    StoreRequest::Append(key, bytes) => {
                        self.records.begin_append(*key, fingerprint(bytes));
                    }
                    StoreRequest::Next(_) => {}
                    StoreRequest::Put(slot, bytes) => self.slots.begin_put(*slot, bytes),
                    StoreRequest::Remove(key) => self.records.begin_removal(*key),
                }
                self.open = Some((request, now));
                Ok(())
            }
            OutboxCall::Polled { answer, is_quiet } => {
                self.is_quiet = is_quiet;
                answer.map_or(Ok(()), |answer| self.handle_answer(answer))?;
                // Only a poll shows whether there was an answer, so only a poll finds it overdue.
                match self.debt() {
                    Some((debt, since)) if now.saturating_since(since) > debt.limit() => {
                        Err(Breach::Overdue(debt))
                    }
                    _ => Ok(()),
                }
            }
        }
    }

    fn handle_answer(&mut self, answer: StoreAnswer) -> Result<(), Breach> {
        let Some((request, _)) = self.open.take() else {
            return Ok(());
        };
        match (request, answer) {
            (StoreRequest::Append(key, _), StoreAnswer::Done) => self.records.end_append(key),
            (StoreRequest::Append(..), StoreAnswer::Full) => self.records.handle_full(),
            (StoreRequest::Next(after), StoreAnswer::Loaded(None)) => {
                return self.records.check_end(after);
            }
            (StoreRequest::Next(after), StoreAnswer::Loaded(Some((key, bytes)))) => {
                return self.records.check_next(after, key, fingerprint(&bytes));
            }
            (StoreRequest::Put(slot, _), StoreAnswer::Done) => self.slots.end_put(slot),
            (StoreRequest::Remove(key), StoreAnswer::Done) => self.records.end_removal(key),
            // The request comes again.
            _ => {}
        }
        Ok(())
    }

    pub(super) fn debt(&self) -> Option<(Debt, Instant)> {
        self.open.as_ref().map(|(_, since)| (Debt::Request, *since))
    }

    /// Says why the bed has not settled, if a lost slot is the reason.
    pub(super) fn doubt(&self) -> Option<&'static str> {
        self.is_quiet.then_some(
            "has not passed every slot as its outbox had written it, so the stored facts wait ten \
             minutes",
        )
    }
}

fn fingerprint(bytes: &[u8]) -> Fingerprint {
    Sha256::digest(bytes).into()
}
