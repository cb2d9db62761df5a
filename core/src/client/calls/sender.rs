//! Sends each request and reply of a call to every station (server), and retries while a station's
//! queue is full.
//!
//! A node does not know which station reaches the other end of a call, so each link gets its own
//! signed copy. At most `WINDOW` copies are unanswered on a link, and the others wait here. If a
//! station refuses a copy because a queue is full, it is sent again with a backoff, up to
//! `MAX_RETRIES` times. A request for group keys fails instead, because `groups` retries it. A copy
//! that may have arrived is never sent again.
//!
//! A copy fails if `MAX_QUEUED` others wait, if its link ends before it is sent, or if the station
//! refuses it or has no subscriber. The coordinator takes these failures from `poll_failure`. It
//! passes those of a *question*, which is a caller's message, to its call, and only counts those of
//! answers.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::task::Poll;

use super::types::{Envelope, FrameSink, MAX_OPEN};
use crate::call::{CallError, MessageId};
use crate::code::{OutcomeCode, PublishRefusal};
use crate::collections::btree::BTreeMap;
use crate::crypto::Signer;
use crate::wire::{Body, Draft, Frame, Publish, Published, Route};
use crate::{Duration, Instant, LinkId};

/// The most unanswered messages per link: half of a station's default anycast queue.
const WINDOW: usize = 32;
/// The most messages that wait for one link.
const MAX_QUEUED: usize = 2 * MAX_OPEN;
/// The wait before the first retry. It doubles with each further one.
const FIRST_RETRY: Duration = Duration::from_millis(10);
const MAX_RETRIES: u32 = 8;

#[derive(Debug)]
struct Queued {
    envelope: Envelope,
    retries: u32,
}

#[derive(Debug, Default)]
struct LinkQueue {
    /// The size of the largest publication that the station reads, in bytes.
    max_len: usize,
    waiting: VecDeque<Queued>,
    /// By request id.
    unanswered: BTreeMap<u64, Queued>,
    /// By the time of the retry, and the id of the refused request.
    delayed: BTreeMap<(Instant, u64), Queued>,
}

#[derive(Debug, Default)]
pub(in crate::client) struct Sender {
    links: BTreeMap<LinkId, LinkQueue>,
    /// Each copy has its own number. Meshed stations would drop each other's identical copies.
    last_seq: u64,
    /// The copies that did not reach their recipient, with the `question` of their envelope.
    failures: VecDeque<(Option<MessageId>, CallError)>,
}

impl Sender {
    pub(in crate::client) fn add_link(&mut self, link: LinkId, max_len: usize) {
        self.links.entry(link).or_default().max_len = max_len;
    }

    /// Fails the unsent messages of a link. The unanswered ones may have arrived.
    pub(in crate::client) fn remove_link(&mut self, link: LinkId) {
        let queue = self.links.remove(&link).unwrap_or_default();
        let unsent = queue.waiting.iter().chain(queue.delayed.values());
        self.failures
            .extend(unsent.map(|queued| (queued.envelope.question, CallError::NoStation)));
    }

    /// The established links whose stations support calls.
    pub(in crate::client) fn links(&self) -> impl ExactSizeIterator<Item = LinkId> + Clone {
        self.links.keys().copied()
    }

    pub(in crate::client) fn is_connected(&self) -> bool {
        !self.links.is_empty()
    }

    /// The number of messages that wait for room in the window of a link.
    pub(in crate::client) fn waiting(&self, link: LinkId) -> usize {
        self.links.get(&link).map_or(0, |queue| queue.waiting.len())
    }

    /// Queues one copy for each link.
    pub(in crate::client) fn push(&mut self, envelope: &Envelope) {
        for queue in self.links.values_mut() {
            if queue.waiting.len() + queue.delayed.len() < MAX_QUEUED {
                let envelope = envelope.clone();
                queue.waiting.push_back(Queued {
                    envelope,
                    retries: 0,
                });
            } else {
                self.failures
                    .push_back((envelope.question, CallError::Busy));
            }
        }
    }

    /// Signs and sends the messages that fit the windows. `check` can hold a message or fail it.
    pub(in crate::client) fn flush(
        &mut self,
        now: Instant,
        signer: &dyn Signer,
        sink: &mut impl FrameSink,
        check: impl Fn(LinkId, &Envelope) -> Poll<Result<(), CallError>>,
    ) {
        for (&link, queue) in &mut self.links {
            while let Some(due) = queue.delayed.first_entry().filter(|due| due.key().0 <= now) {
                queue.waiting.push_back(due.remove());
            }
            let mut held = Vec::new();
            while queue.unanswered.len() < WINDOW
                && let Some(queued) = queue.waiting.pop_front()
            {
                if is_expired_answer(&queued.envelope, now) {
                    self.failures.push_back((None, CallError::TimedOut));
                    continue;
                }
                let Poll::Ready(checked) = check(link, &queued.envelope) else {
                    held.push(queued);
                    continue;
                };
                self.last_seq += 1;
                let sent = checked.and_then(|()| {
                    let publication =
                        &sign(&queued.envelope, self.last_seq, signer, queue.max_len)?;
                    let (id, route) = (sink.next_id(link).ok_or(CallError::NoStation)?, Route::One);
                    sink.send(
                        link,
                        &Frame::Publish(Publish {
                            id,
                            route,
                            publication,
                        }),
                    );
                    Ok(id)
                });
                match sent {
                    Ok(id) => drop(queue.unanswered.insert(id, queued)),
                    Err(error) => self.failures.push_back((queued.envelope.question, error)),
                }
            }
            for queued in held.into_iter().rev() {
                queue.waiting.push_front(queued);
            }
        }
    }

    /// Records a station's answer. Returns `None` if it is not about a call message.
    ///
    /// A full queue fails a question at once if its caller `retries_itself`.
    pub(in crate::client) fn handle_answer(
        &mut self,
        now: Instant,
        link: LinkId,
        answer: &Published,
        retries_itself: impl FnOnce(&MessageId) -> bool,
    ) -> Option<()> {
        use PublishRefusal::{QueueFull, WindowFull};
        let queue = self.links.get_mut(&link)?;
        let mut queued = queue.unanswered.remove(&answer.id)?;
        let may_retry = queued.retries < MAX_RETRIES
            && !queued
                .envelope
                .question
                .as_ref()
                .is_some_and(retries_itself);
        match answer.reason {
            None if answer.outcome == OutcomeCode::Routed => {}
            Some(QueueFull | WindowFull) if may_retry => {
                let at = now.saturating_add(FIRST_RETRY * (1 << queued.retries));
                queued.retries += 1;
                queue.delayed.insert((at, answer.id), queued);
            }
            reason => {
                let error = reason.map_or(CallError::NoResponder, CallError::PublishRefused);
                self.failures.push_back((queued.envelope.question, error));
            }
        }
        Some(())
    }

    pub(in crate::client) fn poll_failure(&mut self) -> Option<(Option<MessageId>, CallError)> {
        self.failures.pop_front()
    }

    pub(in crate::client) fn poll_timeout(&self) -> Option<Instant> {
        let retries = self
            .links
            .values()
            .filter_map(|queue| queue.delayed.keys().next());
        retries.map(|(at, _)| *at).min()
    }

    pub(in crate::client) fn memory(&self) -> usize {
        let all = self.links.values().flat_map(|queue| {
            queue
                .waiting
                .iter()
                .chain(queue.unanswered.values())
                .chain(queue.delayed.values())
        });
        all.map(|queued| 384 + queued.envelope.payload.len()).sum()
    }
}

/// Whether the caller has stopped waiting for this answer, so that a signature would be wasted.
fn is_expired_answer(envelope: &Envelope, now: Instant) -> bool {
    let age = now.saturating_since(envelope.created.mono);
    envelope.question.is_none() && age > Duration::from_millis(envelope.ttl_ms.into())
}

fn sign(
    envelope: &Envelope,
    seq: u64,
    signer: &dyn Signer,
    max_len: usize,
) -> Result<Vec<u8>, CallError> {
    let draft = Draft {
        realm: envelope.realm,
        topic: &envelope.topic,
        publisher: signer.node_id(),
        epoch: None,
        seq,
        published_at: envelope.created.wall,
        ttl_ms: Some(envelope.ttl_ms),
        one: true,
        body: Body::Payload(&envelope.payload),
    };
    let len = draft.object_len(signer.profile());
    if len > max_len {
        return Err(CallError::TooLarge);
    }
    let mut object = Vec::with_capacity(len);
    draft.sign(signer, &mut object).or(Err(CallError::Signer))?;
    Ok(object)
}
