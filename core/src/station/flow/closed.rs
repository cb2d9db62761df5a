//! Remembers the subscriptions that the targets of calls have ended, until the requests that a
//! station has already answered `routed` have reached them (WIRE.md section 13.1).
//!
//! A *closed mailbox* takes no request from a node, so callers get `no_subscriber`. Within its
//! remaining credit, it still gets what was held for it, and what a peer forwards before that peer
//! has learnt of the `unsubscribe`. Until the peers have, the `pong` for the link's next `ping`
//! waits, so that the target knows how long to listen.
//!
//! A mailbox is forgotten once nothing more can reach it, and after `LIFE` at the latest. Beyond
//! the limits it is not remembered at all. The station then drops and counts its requests.

use alloc::vec::Vec;

use super::requests::{HeldRequests, Inbox};
use crate::base::time::{Duration, Instant};
use crate::rules::credit::Credit;
use crate::station::cursor::Cursor;
use crate::station::types::FilterKey;
use crate::wire::{CreditLimits, Publication};
use crate::{LinkId, NodeId, RealmId};

/// How long a mailbox and its `pong` wait for the peers.
const PEER_WAIT: Duration = Duration::from_secs(1);
const LIFE: Duration = Duration::from_secs(60);
const MAX_MAILBOXES: usize = 1024;
/// A node has at most this many mailboxes, so it can close all of them at once.
const MAX_PER_LINK: usize = 256;

type Nonce = [u8; 16];

#[derive(Debug)]
struct Mailbox {
    inbox: Inbox,
    node: NodeId,
    key: FilterKey,
    credit: Credit,
    closed_at: Instant,
    awaits_peers: bool,
    pong: Option<Nonce>,
}

impl Mailbox {
    fn deadline(&self) -> Instant {
        let wait = if self.awaits_peers { PEER_WAIT } else { LIFE };
        self.closed_at.saturating_add(wait)
    }
}

/// In the order in which they have closed.
#[derive(Debug, Default)]
pub(in crate::station) struct ClosedMailboxes(Vec<Mailbox>);

impl ClosedMailboxes {
    /// Remembers a subscription that is about to end, if there is room.
    pub(in crate::station) fn insert(&mut self, now: Instant, cursor: &Cursor) {
        let on_link = self.0.iter().filter(|it| it.inbox.0 == cursor.link);
        if self.0.len() < MAX_MAILBOXES && on_link.count() < MAX_PER_LINK {
            self.0.push(Mailbox {
                inbox: (cursor.link, cursor.id),
                node: cursor.node,
                key: cursor.key.clone(),
                credit: cursor.credit,
                closed_at: now,
                awaits_peers: true,
                pong: None,
            });
        }
    }

    /// The remaining credit of a subscription, if it is a closed mailbox.
    pub(in crate::station) fn credit(&mut self, inbox: Inbox) -> Option<&mut Credit> {
        Some(&mut self.0.iter_mut().find(|it| it.inbox == inbox)?.credit)
    }

    /// The mailbox that takes a request from a peer, if the request has no subscriber.
    pub(in crate::station) fn find(&self, request: &Publication<'_>) -> Option<Inbox> {
        let is_its = |it: &&Mailbox| it.key.0 == request.realm && *it.key.1 == *request.topic;
        Some(self.0.iter().rfind(is_its)?.inbox)
    }

    /// Returns whether the answer to a `ping` must wait, and keeps it if so.
    pub(in crate::station) fn hold_pong(&mut self, link: LinkId, nonce: &Nonce) -> bool {
        let waits = |it: &&mut Mailbox| it.inbox.0 == link && it.awaits_peers && it.pong.is_none();
        let mailbox = self.0.iter_mut().rfind(waits);
        mailbox.map(|it| it.pong = Some(*nonce)).is_some()
    }

    /// Forgets the mailboxes that nothing can reach, and returns the pongs that are due. `has_told`
    /// says whether the peers have stopped forwarding a filter.
    pub(in crate::station) fn update(
        &mut self,
        now: Instant,
        requests: &mut HeldRequests,
        has_told: impl Fn(&FilterKey) -> bool,
    ) -> Vec<(LinkId, Nonce)> {
        let mut pongs = Vec::new();
        self.0.retain_mut(|mailbox| {
            if mailbox.awaits_peers && (mailbox.deadline() <= now || has_told(&mailbox.key)) {
                mailbox.awaits_peers = false;
                pongs.extend(mailbox.pong.take().map(|nonce| (mailbox.inbox.0, nonce)));
            }
            let has_requests = mailbox.credit.is_left() && requests.contains(mailbox.inbox);
            let is_needed = mailbox.awaits_peers || has_requests && now < mailbox.deadline();
            if !is_needed {
                requests.remove(mailbox.inbox);
            }
            is_needed
        });
        pongs
    }

    /// Lets the selected mailboxes take nothing more, because they have lost their link or their
    /// access. Their requests are dropped at the next `update`.
    pub(in crate::station) fn withdraw(
        &mut self,
        mut select: impl FnMut(LinkId, NodeId, RealmId) -> bool,
    ) {
        for mailbox in &mut self.0 {
            if select(mailbox.inbox.0, mailbox.node, mailbox.key.0) {
                mailbox.credit = Credit::new(CreditLimits { items: 0, bytes: 0 });
            }
        }
    }

    pub(in crate::station) fn poll_timeout(&self) -> Option<Instant> {
        self.0.iter().map(Mailbox::deadline).min()
    }

    #[inline]
    pub(in crate::station) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
