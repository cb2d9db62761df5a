//! Tracks which stations of a mesh (cluster) may still have publications that a subscription lacks
//! (WIRE.md section 9.12).
//!
//! In a kept (persistent) realm, the stations copy each other's publications, and each station
//! tells its subscribers which peers it has not fully copied yet. Such a peer's part is
//! *outstanding*, unless the subscription also uses that peer, or another station that has its
//! part.
//!
//! A history without that part would be incomplete, so `has_served` holds `CaughtUp` back until it
//! has arrived. The wait has no timeout here. After `REPORT_AFTER`, the readers get an
//! `Outstanding` notice, which repeats while `CaughtUp` waits, so that the application can decide
//! to give up.

use alloc::vec::Vec;

use super::request::Request;
use super::{Timer, Upstream, UpstreamEvent, UpstreamSubscription};
use crate::api::notice::Notice;
use crate::base::time::{Duration, Instant, Now};
use crate::client::types::UpstreamId;
use crate::collections::btree::BTreeMap;
use crate::rules::patience::{PATIENCE, PEER_PATIENCE};
use crate::wire::{History, Outstanding};
use crate::{LinkId, NodeId, SubscriptionId};

/// A shorter wait is not reported. Every request for history waits a round trip between stations.
const REPORT_AFTER: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
struct Wait {
    since: Instant,
    /// When the readers get the next notice.
    due: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct AwaitedPeers {
    waits: BTreeMap<NodeId, Wait>,
    pub(super) timer: Option<Instant>,
}

impl Request {
    /// Whether this station has the part of a peer that `other` lacks.
    fn stands_in(&self, peer: NodeId, other: &Self) -> bool {
        let has_part =
            |named: &Vec<_>| named.len() < Outstanding::MAX_PEERS && !named.contains(&peer);
        // A full list may omit peers, so nothing but a shorter one settles it.
        let is_named = other.outstanding.as_ref().map_or(0, Vec::len) < Outstanding::MAX_PEERS;
        is_named && self.station == peer
            || self.mesh == other.mesh && self.outstanding.as_ref().is_some_and(has_part)
    }
}

impl UpstreamSubscription {
    /// The peers that `request` names as outstanding, and whose part no other station supplies.
    /// `counts` selects the requests that may supply one.
    fn lacks<'a>(
        &'a self,
        request: &'a Request,
        counts: fn(&Request) -> bool,
    ) -> impl Iterator<Item = NodeId> + 'a {
        let named = request.outstanding.iter().flatten().copied();
        named.filter(move |peer| {
            let mut others = self.requests.values();
            !others.any(|other| counts(other) && other.stands_in(*peer, request))
        })
    }

    /// Whether the subscription has had all the history that a request asks for.
    pub(super) fn has_served(&self, request: &Request) -> bool {
        // A view shows one station, and must become live there while a peer is down.
        if self.view_link.is_some() {
            return request.is_replayed;
        }
        let is_empty = request.history.is_some_and(|of| of.start == History::Now);
        let mut lacking = self.lacks(request, |other| other.is_replayed);
        let mut accepted = self.requests.values().filter(|of| of.pending.is_none());
        let is_covered = !request.has_skipped || accepted.all(|other| other.is_replayed);
        // A full list may hide a peer that the other stations lack too.
        let is_named = request.outstanding.as_ref().map_or(0, Vec::len) < Outstanding::MAX_PEERS;
        request.is_replayed && (is_empty || is_covered && is_named && lacking.next().is_none())
    }

    pub(super) fn peers_memory(&self) -> usize {
        let lists = self.requests.values().flat_map(|of| &of.outstanding);
        let named: usize = lists.map(Vec::capacity).sum();
        (named + 4 * self.awaited.waits.len()) * size_of::<NodeId>()
    }
}

impl Upstream {
    /// The number of stations whose part a reader lacks.
    pub(crate) fn outstanding(&self, reader: SubscriptionId) -> usize {
        self.of_reader(reader).map_or(0, |s| s.awaited.waits.len())
    }

    pub(super) fn handle_outstanding(
        &mut self,
        now: Now,
        id: UpstreamId,
        link: LinkId,
        frame: &Outstanding<'_>,
    ) -> Option<()> {
        let request = self.subscriptions.get_mut(id)?.requests.get_mut(&link);
        let request = request.filter(|request| request.pending.is_none())?;
        request.outstanding = Some(frame.peers.iter().copied().map(NodeId::new).collect());
        self.review_peers(now, id);
        self.review_history(now, id);
        Some(())
    }

    /// Starts and ends the waits after a request has changed.
    pub(super) fn review_peers(&mut self, now: Now, id: UpstreamId) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        let new = Wait {
            since: now.mono,
            due: Some(now.mono.saturating_add(REPORT_AFTER)),
        };
        let requests = subscription.requests.values();
        let peers = requests.flat_map(|of| subscription.lacks(of, |other| other.pending.is_none()));
        let wait = |peer| (peer, *subscription.awaited.waits.get(&peer).unwrap_or(&new));
        subscription.awaited.waits = peers.map(wait).collect();
        self.report_peers(now, id)
    }

    /// Issues the notices that are due. They repeat only while `CaughtUp` waits.
    pub(super) fn report_peers(&mut self, now: Now, id: UpstreamId) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        let repeats = subscription
            .history
            .as_ref()
            .is_some_and(|of| of.is_reading());
        let AwaitedPeers { waits, timer } = &mut subscription.awaited;
        for (&peer, wait) in waits.iter_mut() {
            if wait.due.take_if(|due| *due <= now.mono).is_none() {
                continue;
            }
            // The station's next list may be waiting for credit.
            if subscription.pacing.is_starved {
                wait.due = Some(now.mono.saturating_add(REPORT_AFTER));
                continue;
            }
            let waited = now.mono.saturating_since(wait.since);
            let notice = Notice::Outstanding { peer, waited };
            self.events.push_back((id, UpstreamEvent::Notice(notice)));
            wait.due = repeats.then(|| match waited < PEER_PATIENCE {
                true => wait.since.saturating_add(PEER_PATIENCE),
                false => now.mono.saturating_add(PATIENCE),
            });
        }
        let next = waits.values().filter_map(|wait| wait.due).min();
        self.timers.set(Timer::Peers(id), timer, next);
        Some(())
    }
}
