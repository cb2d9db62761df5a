//! Notes who waits for the outcome of a ticket, so that `finish` knows how long to wait for it, and
//! the client can warn of a `send` that has stalled.

use super::Publishing;
use super::unsettled::{Audience, Interest};
use crate::{Instant, Ticket};

/// The publications with [`Interest::Send`].
#[derive(Debug, Default)]
pub(super) struct Sends {
    count: usize,
    /// Since when there has always been one.
    since: Instant,
}

impl Sends {
    pub(super) fn remove(&mut self, interest: Interest) {
        self.count -= usize::from(interest == Interest::Send);
    }
}

impl Publishing {
    /// Applies to a publication that has just got its ticket.
    pub(crate) fn set_interest(&mut self, now: Instant, ticket: Ticket, interest: Interest) {
        if let Some(unsettled) = self.unsettled.get_mut(ticket) {
            unsettled.audience = Audience::Driver(interest);
            if self.sends.count == 0 {
                self.sends.since = now;
            }
            self.sends.count += usize::from(interest == Interest::Send);
        }
    }

    /// Makes a publication that has just got its ticket the submission with this number.
    pub(crate) fn leave_to_flush(&mut self, ticket: Ticket, number: u64) {
        if let Some(unsettled) = self.unsettled.get_mut(ticket) {
            unsettled.audience = Audience::Flush(number);
        }
    }

    /// Returns whether a `send` was still waiting for this outcome.
    pub(crate) fn abandon(&mut self, ticket: Ticket) -> bool {
        let unsettled = self.unsettled.get_mut(ticket);
        let Some(send) = unsettled.filter(|it| it.audience == Audience::Driver(Interest::Send))
        else {
            return false;
        };
        send.audience = Audience::Driver(Interest::Abandoned);
        self.sends.remove(Interest::Send);
        true
    }

    pub(crate) fn has(&self, interest: Interest) -> bool {
        (self.unsettled.iter()).any(|(_, it)| it.audience == Audience::Driver(interest))
    }

    /// Since when at least one `send` has been waiting for its outcome.
    #[inline]
    pub(crate) fn sends_waiting_since(&self) -> Option<Instant> {
        (self.sends.count > 0).then_some(self.sends.since)
    }
}
