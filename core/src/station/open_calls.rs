//! Counts the calls (requests that await a reply) that each link has open, so that the operator can
//! find a caller that floods a target. Nothing is refused on this count.
//!
//! A call is open from its request until its answer passes this station, its time to live runs out,
//! or its link ends. There is no timer: `count` ignores expired calls, and later requests remove
//! them. The station warns at `MANY_CALLS`, and does not count a link's calls beyond `MAX_COUNTED`.

use crate::LinkId;
use crate::base::time::{Duration, Instant};
use crate::call::{MAX_TIMEOUT, Message, MessageId};
use crate::collections::btree::BTreeMap;
use crate::wire::{Body, Publication};

/// The most calls that are counted for one link. A client opens no more.
const MAX_COUNTED: usize = 1024;
/// The station warns of a caller with this many open calls.
const MANY_CALLS: usize = MAX_COUNTED / 10 * 9;

#[derive(Debug, Default)]
pub(super) struct OpenCalls {
    /// The deadline of each request whose answer has not passed this station.
    links: BTreeMap<LinkId, BTreeMap<MessageId, Instant>>,
}

impl OpenCalls {
    /// Counts a call message from a link. Returns whether that link now has many open calls.
    pub(super) fn handle_sent(
        &mut self,
        now: Instant,
        link: LinkId,
        sent: &Publication<'_>,
    ) -> bool {
        let Some(Message::KeyRequest { id, .. } | Message::Request { id, .. }) = message(sent)
        else {
            return false;
        };
        let calls = self.links.entry(link).or_default();
        // Below the warning, expired calls are dropped only each time that the count has doubled.
        if calls.len().is_power_of_two() || calls.len() + 1 >= MANY_CALLS {
            calls.retain(|_, deadline| now < *deadline);
        }
        if calls.len() < MAX_COUNTED {
            let ttl = Duration::from_millis(sent.ttl_ms.unwrap_or(0).into());
            calls.insert(*id, now.saturating_add(ttl.min(MAX_TIMEOUT)));
        }
        calls.len() >= MANY_CALLS
    }

    /// Ends the call that a message to a link answers, if there is one.
    pub(super) fn handle_delivered(&mut self, link: LinkId, delivered: &Publication<'_>) {
        if let Some(calls) = self.links.get_mut(&link)
            && let Some(Message::Key { id, .. } | Message::Reply { id, .. }) = message(delivered)
            && calls.remove(id).is_some()
            && calls.is_empty()
        {
            self.links.remove(&link);
        }
    }

    pub(super) fn count(&self, now: Instant, link: LinkId) -> usize {
        let deadlines = self.links.get(&link).into_iter().flat_map(BTreeMap::values);
        deadlines.filter(|deadline| now < **deadline).count()
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    pub(super) fn memory(&self) -> usize {
        self.links
            .values()
            .map(|calls| 320 + calls.len() * 48)
            .sum()
    }
}

fn message<'a>(publication: &Publication<'a>) -> Option<Message<'a>> {
    match publication.body {
        Body::Payload(payload) => Message::decode(payload),
        _ => None,
    }
}
