//! Finds links for the publications that have lost one, were refused by one, or never had one.

use alloc::collections::BTreeSet;

use super::pauses::Pauses;
use super::unsettled::Unsettled;
use super::{Outbox, SendContext};
use crate::action::Outcome;
use crate::client::config::ClientConfig;
use crate::client::types::LinkLoad;
use crate::code::PublishRefusal;
use crate::{LinkId, Ticket};

impl Outbox {
    /// Queues a publication for one more link.
    pub(super) fn request_link(&mut self, ticket: Ticket) {
        let Some(unsettled) = self.unsettled.get_mut(ticket) else {
            return;
        };
        unsettled.links_needed += 1;
        let rank = unsettled.resend.map_or(0, |resend| resend.rank);
        let index = self.needs_link.partition_point(|(other, _)| *other <= rank);
        self.needs_link.insert(index, (rank, ticket));
    }

    /// Whether a new publication of this sequence would overtake one that waits to be resent.
    pub(super) fn would_overtake(&self, epoch: u64) -> bool {
        let waiting = self.needs_link.iter();
        waiting
            .filter_map(|(_, ticket)| self.unsettled.get(*ticket))
            .any(|unsettled| unsettled.outgoing.epoch == epoch && unsettled.is_stranded())
    }

    /// Sends the publications that need a link on any link that has room now.
    pub(crate) fn reassign(&mut self, cx: &mut SendContext<'_>) {
        if self.needs_link.is_empty() {
            return;
        }
        self.sign_batch(cx);
        cx.links.by_load(&mut self.loads);
        self.pauses.sort(&mut self.loads);
        // The sequences in which an older publication has found no link.
        let mut blocked = BTreeSet::new();
        self.needs_link.retain(|&(_, ticket)| {
            let Some(unsettled) = self.unsettled.get_mut(ticket) else {
                return false;
            };
            let epoch = unsettled.outgoing.epoch;
            if blocked.contains(&epoch) {
                return true;
            }
            let Some(link) = replacement(unsettled, &self.loads, &self.pauses, cx.config) else {
                if unsettled.is_stranded() && fits_no_link(unsettled, &self.loads) {
                    unsettled.decide(Outcome::Refused(PublishRefusal::TooLarge));
                    self.timers.cancel(unsettled.deadline, ticket);
                    unsettled.deadline = cx.now.mono;
                    self.timers.insert(unsettled.deadline, ticket);
                } else if unsettled.is_stranded() {
                    blocked.insert(epoch);
                }
                return true;
            };
            unsettled.links_needed -= 1;
            unsettled.add_link(link);
            cx.links.send(cx.now.mono, link, ticket, cx.actions);
            cx.links.by_load(&mut self.loads);
            self.pauses.sort(&mut self.loads);
            false
        });
    }
}

/// Chooses a link for a waiting publication, and signs it singly if that link needs it.
fn replacement(
    unsettled: &mut Unsettled,
    loads: &[LinkLoad],
    pauses: &Pauses,
    config: &ClientConfig,
) -> Option<LinkId> {
    let len = unsettled.outgoing.single_len;
    let load = loads.iter().find(|load| {
        load.unanswered < config.limits.publish_window
            && len <= load.max_len
            && !unsettled.has_tried(load.link)
            && !pauses.contains(load.link, unsettled.outgoing.epoch)
    })?;
    if !load.fits_batched(len) {
        unsettled.outgoing.sign_singly(&*config.signer.0).ok()?;
    }
    unsettled.outgoing.signed().map(|_| load.link)
}

/// Whether there are links, and the publication is too long for all of them.
fn fits_no_link(unsettled: &Unsettled, loads: &[LinkLoad]) -> bool {
    let longest = loads.iter().map(|load| load.max_len).max();
    longest.is_some_and(|longest| longest < unsettled.outgoing.single_len)
}
