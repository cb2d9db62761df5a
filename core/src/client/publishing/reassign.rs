//! Finds another link (a connection to a station) for each outgoing publication that has lost its
//! link, was refused on it, or never had one, so that it still gets through.
//!
//! They wait in `needs_link`, and `reassign` runs whenever a link may have gained room. A
//! publication is *ordered* if the client resends and it is no anycast (a publication for a single
//! subscriber). It then goes to every *carrier*, which is one of the `replication_factor` preferred
//! links, so that none of them gets a newer one first. Any other publication gets one link for each
//! that it has lost.
//!
//! A publication that must be resent and is on no link is *stranded*, and holds back the rest of
//! its sequence. It waits until its deadline, or is refused as `TooLarge` if it is too long for
//! every link.

use super::pauses::Pauses;
use super::unsettled::Unsettled;
use super::{Publishing, SendContext};
use crate::Ticket;
use crate::api::action::Outcome;
use crate::client::types::LinkLoad;
use crate::code::PublishRefusal;
use crate::collections::btree::BTreeSet;
use crate::collections::sort;

impl Publishing {
    /// Queues a publication for one more link. An ordered one is queued at most once.
    pub(super) fn request_link(&mut self, ticket: Ticket) {
        let Some(rank) = self
            .unsettled
            .get_mut(ticket)
            .and_then(Unsettled::need_link)
        else {
            return;
        };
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

    /// Chooses the carriers again, and sends the publications that need a link.
    pub(crate) fn reassign(&mut self, cx: &mut SendContext<'_>) {
        if cx.config.resend_for.is_some() {
            self.review_carriers(cx);
        }
        self.send_waiting(cx);
    }

    /// Queues every ordered publication if there is a new carrier.
    fn review_carriers(&mut self, cx: &SendContext<'_>) {
        cx.links.by_load(&mut self.loads);
        let (now, copies) = (cx.now.mono, cx.config.replication_factor);
        if !self
            .carriers
            .review(now, &mut self.loads, &self.pauses, copies)
        {
            return;
        }
        for (ticket, unsettled) in self.unsettled.iter_mut() {
            if unsettled.is_ordered()
                && let Some(rank) = unsettled.need_link()
            {
                self.needs_link.push_back((rank, ticket));
            }
        }
        let waiting = self.needs_link.make_contiguous();
        sort::by_key(waiting, |(rank, _)| *rank);
    }

    /// Sends the publications that need a link, as far as the links have room now.
    fn send_waiting(&mut self, cx: &mut SendContext<'_>) {
        if self.needs_link.is_empty() {
            return;
        }
        if self.clock.poll_timeout().is_some() {
            // Their epochs can still change.
            return;
        }
        self.sign_batch(cx);
        cx.links.by_load(&mut self.loads);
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
            let is_served = if unsettled.is_ordered() {
                self.carriers.sort(&mut self.loads);
                send_to_carriers(cx, (ticket, unsettled), &mut self.loads, &self.pauses)
            } else {
                cx.links.by_load(&mut self.loads);
                self.pauses.sort(&mut self.loads);
                let mut loads = self.loads.iter_mut();
                loads.any(|load| offer(cx, (ticket, unsettled), load, &self.pauses))
            };
            if is_served {
                unsettled.links_needed -= 1;
            } else if unsettled.is_stranded() && fits_no_link(unsettled, &self.loads) {
                // The next timeout settles it, because settling here would change `needs_link`.
                unsettled.decide(Outcome::Refused(PublishRefusal::TooLarge));
                self.timers.cancel(unsettled.deadline, ticket);
                unsettled.deadline = cx.now.mono;
                self.timers.insert(unsettled.deadline, ticket);
            } else if unsettled.is_stranded() {
                blocked.insert(epoch);
            }
            !is_served
        });
    }
}

/// Offers an ordered publication to each carrier that lacks it. Returns whether none needs it any
/// more. If a carrier cannot read a publication of this length, the next link replaces it.
fn send_to_carriers(
    cx: &mut SendContext<'_>,
    (ticket, unsettled): (Ticket, &mut Unsettled),
    ranked: &mut [LinkLoad],
    pauses: &Pauses,
) -> bool {
    if !unsettled.is_resending() {
        return true;
    }
    let len = unsettled.outgoing.single_len;
    let fitting = ranked.iter_mut().filter(|load| len <= load.max_len);
    let mut all_have_it = true;
    for load in fitting.take(cx.config.replication_factor) {
        all_have_it &=
            unsettled.has_tried(load.link) || offer(cx, (ticket, unsettled), load, pauses);
    }
    all_have_it && !unsettled.is_stranded()
}

/// Sends a waiting publication if the link can take it, and signs it singly if the link needs that.
pub(super) fn offer(
    cx: &mut SendContext<'_>,
    (ticket, unsettled): (Ticket, &mut Unsettled),
    load: &mut LinkLoad,
    pauses: &Pauses,
) -> bool {
    let (len, signer) = (unsettled.outgoing.single_len, &*cx.config.signer.0);
    let can_take = load.unanswered < cx.config.limits.publish_window
        && len <= load.max_len
        && !unsettled.has_tried(load.link)
        && !pauses.contains(load.link, unsettled.outgoing.epoch)
        && (load.fits_batched(len) || unsettled.outgoing.sign_singly(signer).is_ok())
        && unsettled.outgoing.signed().is_some();
    if can_take {
        load.unanswered += 1;
        unsettled.add_link(load.link);
        cx.send(load.link, ticket, unsettled);
    }
    can_take
}

/// Whether there are links, and the publication is too long for all of them.
fn fits_no_link(unsettled: &Unsettled, loads: &[LinkLoad]) -> bool {
    let longest = loads.iter().map(|load| load.max_len).max();
    longest.is_some_and(|longest| longest < unsettled.outgoing.single_len)
}
