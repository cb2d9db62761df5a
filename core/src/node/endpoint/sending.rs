//! Lets `Endpoint::submit` accept a publication without blocking, even if the client cannot send it
//! yet. Such a *submission* waits in a short queue here.
//!
//! The client may lack encryption keys, room or a stored *epoch*, the number that tells its runs
//! apart. A driver's `submit` blocks until it has those, which a caller inside its own event loop
//! cannot do. The queue waits in its place, by the same rules. Submissions reach the client in
//! order, and each gets exactly one result. A full queue refuses the call, and a submission fails
//! when its wait runs out.

use alloc::collections::VecDeque;

use super::epochs::Epochs;
use super::links::Links;
use super::step::Submission;
use super::waits::{KeyWait, Lack, patience, waiting};
use crate::collections::btree::BTreeMap;
use crate::journal::record;
use crate::{Instant, Now, Publish, Refusal, Ticket, outbox};

/// The queue takes no further submission once it has this many, or this many bytes of payload.
const MAX_WAITING: usize = 256;
const MAX_WAITING_BYTES: usize = 256 * 1024;

#[derive(Debug, Default)]
pub(super) struct Sending {
    count: u64,
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
    /// When the client last took a submission. No wait runs out while the queue advances.
    advanced_at: Option<Instant>,
    /// The submissions that the client has.
    sent: BTreeMap<Ticket, Submission>,
}

#[derive(Debug)]
struct Waiting {
    id: Submission,
    request: Publish,
    bytes: usize,
    since: Instant,
    keys: KeyWait,
}

impl Sending {
    pub(super) fn submit(
        &mut self,
        links: &mut Links,
        now: Now,
        request: Publish,
    ) -> Result<Submission, Refusal> {
        let mut request = waiting(request.covering_group());
        let id = Submission(self.count);
        if self.waiting.is_empty() {
            request = match links.publish(now, request) {
                Ok(ticket) => {
                    self.count += 1;
                    record!(links.pump.client_mut(), Entry::passed(id.0, ticket));
                    self.sent.insert(ticket, id);
                    return Ok(id);
                }
                Err(refused) => {
                    Lack::of(links.pump.client(), refused.reason).ok_or(refused.reason)?;
                    refused.request
                }
            };
        }
        request.date_call(now);
        let bytes = outbox::admit(links.pump.client(), &request)?.payload.len();
        if self.waiting.len() >= MAX_WAITING || self.waiting_bytes >= MAX_WAITING_BYTES {
            return Err(Refusal::WouldBlock);
        }
        self.count += 1;
        self.waiting_bytes += bytes;
        self.waiting.push_back(Waiting {
            id,
            request,
            bytes,
            since: now.mono,
            keys: KeyWait::default(),
        });
        Ok(id)
    }

    /// Passes submissions to the client until one must wait, or fails and is returned.
    pub(super) fn retry(&mut self, links: &mut Links, now: Now) -> Option<(Submission, Refusal)> {
        loop {
            let first = self.waiting.front_mut()?;
            first.since = first.since.max(self.advanced_at.unwrap_or(Instant::ORIGIN));
            let result = match links.publish(now, first.request.clone()) {
                Ok(ticket) => Ok(ticket),
                Err(refused) => Err(first.failure(links, now, refused.reason)?),
            };
            let Waiting { id, bytes, .. } = self.waiting.pop_front()?;
            self.waiting_bytes -= bytes;
            let ticket = match result {
                Ok(ticket) => ticket,
                Err(refusal) => return Some((id, refusal)),
            };
            record!(links.pump.client_mut(), Entry::passed(id.0, ticket));
            self.sent.insert(ticket, id);
            self.advanced_at = Some(now.mono);
        }
    }

    /// Returns `None` for a ticket that the application has from the client itself.
    pub(super) fn settle(&mut self, ticket: Ticket) -> Option<Submission> {
        self.sent.remove(&ticket)
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn has_sent(&self) -> bool {
        !self.sent.is_empty()
    }
}

impl Waiting {
    /// Returns `None` while the refusal may pass.
    fn failure(&mut self, links: &mut Links, now: Now, refusal: Refusal) -> Option<Refusal> {
        let client = links.pump.client();
        let (waited, limit) = (now.mono.saturating_since(self.since), patience(client));
        let is_over = match (Lack::of(client, refusal), links.epochs) {
            (Some(Lack::Keys(group, failed)), _) => {
                return self.keys.check(client, group, failed, waited, limit).err();
            }
            (Some(Lack::Room(limit)), _) => waited >= limit,
            (Some(Lack::Epoch(epoch)), Epochs::Idle) => {
                links.want_epoch(now, epoch);
                false
            }
            (Some(Lack::Epoch(_)), Epochs::Failed) => {
                links.epochs = Epochs::Idle;
                true
            }
            (Some(Lack::Epoch(_)), _) => waited >= limit,
            (None, _) => true,
        };
        is_over.then_some(refusal)
    }
}
