//! The station's table of the subscriptions of all its links (connections), and the timers of their
//! `progress` frames.
//!
//! This table owns the state of each subscription, its `Cursor`, and the other parts refer to it by
//! `CursorId`. The station checks the limits before it inserts one. `wake` ensures that a cursor is
//! queued on its link at most once, and only after its `subscribed`.
//!
//! A `progress` tells a subscriber how far the station has served it, even if no publication has
//! come. Each cursor has one timer for that. The timer only sets a flag, so frames do not pile up
//! on a blocked link. An idle cursor sends `progress` less often if its node has chosen a long
//! keepalive interval.

use alloc::vec::Vec;

use super::cursor::{AnycastRole, CatchUp, Cursor, Pacing, Support};
use super::types::CursorId;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Duration, Instant};
use crate::collections::arena::Arena;
use crate::collections::btree::{BTreeSet, LargeSet};
use crate::link::PROBE_EVERY;
use crate::link::connection::Connection;
use crate::rules::credit::Credit;
use crate::wire::{EventStart, Subscribe, SubscribePaced};
use crate::{LinkId, NodeId, RealmId};

/// The longest interval between two `progress` frames of a subscription, unless it is idle and its
/// node probes seldom.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The interval on a link whose periodic frames share packets. Every third `progress` is then due
/// just before a probe, which then carries its acknowledgement or travels with it.
const SHARED_INTERVAL: Duration = Duration::from_millis(9_800);

#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    cursors: Arena<CursorId, Cursor>,
    progress: Deadlines<CursorId>,
    /// The link and the request id of each cursor, by its node. Peers are left out.
    by_node: LargeSet<(NodeId, Option<(LinkId, u64)>)>,
}

impl Subscriptions {
    pub(super) fn insert(
        &mut self,
        now: Instant,
        link: LinkId,
        node: NodeId,
        (request, paced): (&Subscribe<'_>, Option<&SubscribePaced<'_>>),
        support: Support,
    ) -> CursorId {
        let progress_at = now.saturating_add(PROGRESS_INTERVAL);
        let id = self.cursors.insert(Cursor {
            link,
            id: request.id,
            start: EventStart::new(request.id),
            node,
            key: (request.realm, request.filter.into()),
            support,
            pacing: paced.map(|paced| Pacing::new(paced, support)),
            credit: paced.map_or(Credit::UNLIMITED, |paced| Credit::new(paced.limits)),
            catch_up: paced.map_or(CatchUp::Done, |_| CatchUp::Behind),
            is_starved: false,
            is_accepted: false,
            owes_end: false,
            queued: false,
            progress_due: false,
            progress_at,
            quiet_until: now,
            began: None,
            holes: Vec::new(),
        });
        self.progress.insert(progress_at, id);
        if !support.is_peer {
            self.by_node.insert((node, Some((link, request.id))));
        }
        id
    }

    pub(super) fn remove(&mut self, id: CursorId) -> Option<Cursor> {
        let cursor = self.cursors.remove(id)?;
        self.progress.cancel(Some(cursor.progress_at), id);
        self.by_node
            .remove(&(cursor.node, Some((cursor.link, cursor.id))));
        Some(cursor)
    }

    pub(super) fn get(&self, id: CursorId) -> Option<&Cursor> {
        self.cursors.get(id)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: CursorId) -> Option<&mut Cursor> {
        self.cursors.get_mut(id)
    }

    /// Notes that a cursor has output. Returns the link on which the caller must then queue it.
    #[inline]
    pub(super) fn wake(&mut self, id: CursorId) -> Option<LinkId> {
        let cursor = self.get_mut(id).filter(|cursor| cursor.is_accepted)?;
        (!core::mem::replace(&mut cursor.queued, true)).then_some(cursor.link)
    }

    pub(super) fn is_accepted(&self, id: CursorId) -> bool {
        self.get(id).is_some_and(|cursor| cursor.is_accepted)
    }

    pub(super) fn role(&self, id: CursorId) -> Option<AnycastRole> {
        Some(self.get(id)?.support.role)
    }

    pub(super) fn needs_single(&self, id: CursorId) -> bool {
        self.get(id)
            .is_some_and(|cursor| cursor.support.needs_single)
    }

    /// The link and the request id of each subscription of a node, sorted.
    pub(super) fn of_node(&self, node: NodeId) -> impl Iterator<Item = (LinkId, u64)> {
        // No entry has `None`, which only serves as the lower bound.
        let from_node = self.by_node.range((node, None)..);
        from_node.map_while(move |(other, address)| address.filter(|_| *other == node))
    }

    /// The link and the request id of each subscription whose node and realm are selected. Those of
    /// peers are left out.
    pub(super) fn select(
        &self,
        mut select: impl FnMut(NodeId, RealmId) -> bool,
    ) -> BTreeSet<(LinkId, u64)> {
        let all = self.cursors.iter().map(|(_, cursor)| cursor);
        let selected =
            all.filter(|cursor| !cursor.support.is_peer && select(cursor.node, *cursor.realm()));
        selected.map(|cursor| (cursor.link, cursor.id)).collect()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.progress.next()
    }

    /// Handles one timer, and returns its cursor if a `progress` is now due.
    pub(super) fn handle_timeout<'a, S: 'a>(
        &mut self,
        now: Instant,
        connection_of: impl Fn(LinkId) -> Option<&'a Connection<S>>,
    ) -> Option<CursorId> {
        let id = self.progress.pop_due(now)?;
        let cursor = self.cursors.get_mut(id)?;
        let connection = connection_of(cursor.link);
        cursor.progress_at = now.saturating_add(match connection {
            Some(connection) if connection.shares_packets() => SHARED_INTERVAL,
            _ => PROGRESS_INTERVAL,
        });
        self.progress.insert(cursor.progress_at, id);
        if cursor.is_idle() && now <= cursor.quiet_until {
            return None;
        }
        // A node waits one probe interval for a `progress`. If its interval is longer than the
        // default, an idle cursor stays quiet for the difference. The node then has the same margin
        // as with the default.
        let interval = connection.and_then(Connection::node_interval);
        let interval = interval.unwrap_or(PROBE_EVERY);
        cursor.quiet_until = now.saturating_add(interval.saturating_sub(PROBE_EVERY));
        cursor.progress_due = true;
        Some(id)
    }

    pub(super) fn len(&self) -> usize {
        self.cursors.len()
    }

    pub(super) fn memory(&self) -> usize {
        let cursors: usize = self.cursors.iter().map(|(_, cursor)| cursor.memory()).sum();
        cursors + self.cursors.memory() + self.by_node.len() * 96
    }
}
