//! Follows an embedded node's publications to their outcomes, and keeps their bytes for resending.
//!
//! Each publication gets exactly one `Event::Settled`, in the order of publishing. It takes one of
//! the `WINDOW` places until the application has polled that event. With `resend_for`, it is sent
//! again after a lost link or a transient refusal, until its time is up.
//!
//! A publication whose link ended before the answer is *in doubt*, because the station may have
//! routed it. Unless a later attempt is accepted, its outcome is `Unknown`, and never `Refused`. If
//! the oldest request stays unanswered until its deadline, the node ends the link.

use heapless::Vec;

use super::connection::Deadline;
use super::{Event, Refusal, Ticket};
use crate::code::{OutcomeCode, PublishRefusal};
use crate::link::answer_timer::ReadClock;
use crate::rules::resend::{self, RETRY_AFTER};
use crate::wire::Published;
use crate::{Duration, Instant};

/// The number of publications that can be unsettled.
const WINDOW: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The publication waits for its turn on a link.
    Waiting,
    /// The station owes the answer to the request with this id.
    Sent(u64),
    Settled(OutcomeCode),
}

struct Pending {
    ticket: Ticket,
    state: State,
    /// The reason in the station's last answer.
    refusal: Option<PublishRefusal>,
    /// Whether the station may have admitted the publication without an answer.
    is_in_doubt: bool,
    /// The length of its copy in the buffer.
    len: usize,
    resend_until: Instant,
}

impl Pending {
    fn new(ticket: Ticket, state: State, len: usize, resend_until: Instant) -> Self {
        Self {
            ticket,
            state,
            refusal: None,
            is_in_doubt: false,
            len,
            resend_until,
        }
    }

    fn request(&self) -> Option<u64> {
        match self.state {
            State::Sent(id) => Some(id),
            State::Waiting | State::Settled(_) => None,
        }
    }

    fn retry(&mut self, now: Instant) {
        match now < self.resend_until {
            true => self.state = State::Waiting,
            false => self.give_up(),
        }
    }

    fn give_up(&mut self) {
        // `refused` would deny that an unanswered attempt may have been routed.
        self.refusal.take_if(|_| self.is_in_doubt);
        self.state = State::Settled(match self.refusal {
            Some(_) => OutcomeCode::Refused,
            None => OutcomeCode::Unknown,
        });
    }
}

#[derive(Default)]
pub(super) struct Window<'a> {
    /// The unsettled publications, oldest first.
    pending: Vec<Pending, WINDOW>,
    /// The deadline of the oldest unanswered request.
    deadline: Option<Deadline>,
    resend_for: Option<Duration>,
    /// The bytes of `pending`, end to end.
    buffer: &'a mut [u8],
    /// The end of the pause after a transient refusal.
    retry_at: Option<Instant>,
}

impl<'a> Window<'a> {
    pub(super) fn resend_for(&mut self, duration: Duration, buffer: &'a mut [u8]) {
        if !self.resends() {
            (self.resend_for, self.buffer) = (Some(resend::duration(duration, None)), buffer);
        }
    }

    pub(super) fn resends(&self) -> bool {
        self.resend_for.is_some()
    }

    pub(super) fn is_full(&self) -> bool {
        self.pending.is_full()
    }

    /// The length of the longest publication that an empty window takes.
    pub(super) fn max_len(&self) -> usize {
        self.resend_for.map_or(usize::MAX, |_| self.buffer.len())
    }

    /// The length of the longest publication that the window takes now.
    pub(super) fn room(&self) -> usize {
        self.max_len() - self.offset(self.pending.len())
    }

    /// Records a publication that was sent once, with its ticket as the request id.
    pub(super) fn sent(&mut self, clock: ReadClock, ticket: Ticket) {
        let pending = Pending::new(ticket, State::Sent(ticket.0), 0, clock.now);
        let stored = self.pending.push(pending).is_ok();
        debug_assert!(stored, "the caller checks for room");
        self.deadline.get_or_insert_with(|| Deadline::start(clock));
    }

    /// Keeps a publication for [`poll_send`](Self::poll_send).
    pub(super) fn queue(
        &mut self,
        now: Instant,
        ticket: Ticket,
        object: &[u8],
    ) -> Result<(), Refusal> {
        let start = self.offset(self.pending.len());
        let room = self.buffer.get_mut(start..start + object.len());
        room.ok_or(Refusal::WouldBlock)?.copy_from_slice(object);
        let until = now.saturating_add(self.resend_for.unwrap_or_default());
        let pending = Pending::new(ticket, State::Waiting, object.len(), until);
        self.pending.push(pending).or(Err(Refusal::WouldBlock))
    }

    /// Where the bytes of the publication at `index` begin.
    fn offset(&self, index: usize) -> usize {
        self.pending.iter().take(index).map(|p| p.len).sum()
    }

    /// Returns the next publication to send as request `id`, to a station that reads `max_len`.
    pub(super) fn poll_send(&mut self, clock: ReadClock, id: u64, max_len: usize) -> Option<&[u8]> {
        for pending in &mut self.pending {
            if pending.state == State::Waiting && pending.len > max_len {
                pending.refusal = Some(PublishRefusal::TooLarge);
                pending.give_up();
            }
        }
        let index = self
            .pending
            .iter()
            .position(|p| p.state == State::Waiting)?;
        // If later publications are still unanswered, the station is about to refuse them too. Wait
        // for those answers, so that everything is sent again in order.
        let mut later = self.pending.iter().skip(index);
        if self.retry_at.is_some() || later.any(|pending| pending.request().is_some()) {
            return None;
        }
        let (start, pending) = (self.offset(index), self.pending.get_mut(index)?);
        pending.state = State::Sent(id);
        self.deadline.get_or_insert_with(|| Deadline::start(clock));
        self.buffer.get(start..start + pending.len)
    }

    pub(super) fn handle_answer(&mut self, clock: ReadClock, answer: &Published) {
        let (oldest, resends) = (self.oldest(), self.resends());
        let mut all = self.pending.iter_mut();
        let Some(pending) = all.find(|pending| pending.request() == Some(answer.id)) else {
            return;
        };
        pending.refusal = answer.reason;
        match answer.reason {
            Some(reason) if resends && resend::is_transient(reason, pending.is_in_doubt) => {
                pending.retry(clock.now);
                self.retry_at = Some(clock.now.saturating_add(RETRY_AFTER));
            }
            Some(_) => pending.give_up(),
            None => pending.state = State::Settled(answer.outcome),
        }
        if self.oldest() != oldest {
            self.deadline = self.oldest().map(|_| Deadline::start(clock));
        }
    }

    /// The id of the oldest unanswered request.
    fn oldest(&self) -> Option<u64> {
        self.pending.iter().find_map(Pending::request)
    }

    pub(super) fn handle_link_ended(&mut self, now: Instant) {
        (self.deadline, self.retry_at) = (None, None);
        for pending in &mut self.pending {
            if pending.request().is_some() {
                pending.is_in_doubt = true;
                pending.retry(now);
            }
        }
    }

    /// The error is the detail of the `goodbye` for a station that has missed its deadline.
    pub(super) fn handle_timeout(&mut self, clock: ReadClock) -> Result<(), &'static str> {
        self.retry_at.take_if(|at| *at <= clock.now);
        for pending in &mut self.pending {
            if pending.state == State::Waiting {
                pending.retry(clock.now);
            }
        }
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
        let waiting = self.pending.iter().filter(|p| p.state == State::Waiting);
        waiting
            .map(|pending| pending.resend_until)
            .chain(self.deadline.map(|deadline| deadline.at))
            .chain(self.retry_at)
            .min()
    }

    /// Returns outcomes in the order of publishing.
    pub(super) fn poll_event(&mut self) -> Option<Event<'static>> {
        let State::Settled(outcome) = self.pending.first()?.state else {
            return None;
        };
        let (end, settled) = (self.offset(WINDOW), self.pending.remove(0));
        self.buffer.copy_within(settled.len..end, 0);
        Some(Event::Settled {
            ticket: settled.ticket,
            outcome,
            refusal: settled.refusal,
        })
    }
}
