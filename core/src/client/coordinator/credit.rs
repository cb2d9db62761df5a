//! Flow control: turns the free room of the readers (local subscriptions) into credit at the
//! stations, so that a slow reader's backlog stays there (WIRE.md section 9.10).
//!
//! Credit is the number of events and bytes that a station may still send for a subscription. This
//! file computes a reader's room from what all parts hold for it, and `upstream/pacing.rs` decides
//! when to grant that room. Credit is renewed after input, as readers take items, and on a timer.
//!
//! A publication uses credit while it waits for its signature check, a verdict on its publisher, a
//! key or the reader. A copy, or a publication behind a missing sequence number, takes no room and
//! so returns its credit at once.

use super::Client;
use crate::SubscriptionId;
use crate::client::types::{Backlog, Load, UpstreamId};
use crate::client::upstream::{Renewal, Room};
use crate::wire::Frame;

/// The most events that one station may have in flight for one subscription.
pub(super) const MAX_WINDOW: usize = 4096;
/// The readers renew their credit after this many items. A timer serves those that take longer.
const RENEW_EVERY: usize = 32;

impl Client {
    /// A reader of the subscription with this request id. Equal filters look alike on the wire.
    #[cfg(feature = "__sim")]
    pub(crate) fn reader_of(&self, link: crate::LinkId, request: u64) -> Option<SubscriptionId> {
        let id = self.upstream.find(link, request)?;
        self.upstream.readers(id).first().copied()
    }

    /// Lets each lane of a paced subscription keep what all stations may send within their credit.
    pub(super) fn fit_lanes(&mut self, id: UpstreamId, room: Room) {
        let in_flight = room.window.items * self.config.stations.len();
        let extra = in_flight + self.config.limits.order_max_buffer;
        for reader in self.upstream.readers(id) {
            self.subscriptions.fit_lanes(*reader, extra);
        }
    }

    /// Renews credit after some calls of `poll_item`: every `RENEW_EVERY` calls, and when the
    /// reader has found its queue empty, because it is then about to sleep.
    #[inline]
    pub(super) fn handle_taken(&mut self, reader: SubscriptionId, is_empty: bool) {
        self.taken = self.taken.wrapping_add(1);
        if (is_empty || self.taken.is_multiple_of(RENEW_EVERY))
            && let Some(id) = self.upstream.watched_for(reader)
        {
            self.renew_credit(id, Renewal::Taken);
        }
    }

    /// Grants the stations of a subscription the room of its readers.
    pub(super) fn renew_credit(&mut self, id: UpstreamId, cause: Renewal) {
        if !self.upstream.is_watched(id) {
            return;
        }
        self.announce_caught_up(id);
        self.update_paced(id);
        let room = self.room(id);
        self.upstream
            .renew(self.now, id, room, cause, |link, credit| {
                self.links
                    .send_urgent(link, &Frame::Credit(credit), &mut self.actions);
            });
        self.drain_upstream();
    }

    /// Queues each `CaughtUp` that is due, and reviews the workers. Call it after a link's end,
    /// keys, a verdict or a timer, or the reader's next poll decides where that notice stands.
    pub(super) fn review_waits(&mut self) {
        let mut last = None;
        while let Some(id) = self.upstream.watched_after(last) {
            self.announce_caught_up(id);
            last = Some(id);
        }
        self.review_workers();
    }

    /// Queues `CaughtUp` if the history has ended, and none of its facts still waits.
    pub(super) fn announce_caught_up(&mut self, id: UpstreamId) {
        if let Some(reader) = self.upstream.caught_up_reader(id)
            && self.upstream.unverified(id).items == 0
            && self.admission.deferred.load_of(reader).items == 0
            && self.with_subscriptions(|all, host| all.catch_up(host, reader))
        {
            self.upstream.mark_caught_up_announced(id);
        }
    }

    /// Tells the readers how far credit limits them.
    pub(super) fn update_paced(&mut self, id: UpstreamId) {
        let Some(paced) = self.upstream.paced(id) else {
            return;
        };
        for index in 0..self.upstream.readers(id).len() {
            if let Some(&reader) = self.upstream.readers(id).get(index) {
                self.with_subscriptions(|all, host| all.set_paced(host, reader, paced));
            }
        }
    }

    /// The room of the slowest reader. A stalled reader counts only if all are stalled.
    pub(super) fn room(&self, id: UpstreamId) -> Room {
        // The remaining quarter is for sealed facts, which take twice the bytes that they arrive
        // in.
        let share = self.config.limits.held_bytes / 4 * 3 / self.upstream.watched().max(1);
        let rooms = self.upstream.readers(id).iter().filter_map(|reader| {
            let mut backlog = self.subscriptions.backlog(self.now.mono, *reader)?;
            backlog.waiting += self.upstream.unverified(id);
            backlog.waiting += self
                .admission
                .charged_to(*reader, window(backlog.capacity, share));
            Some((backlog.is_stalled, room(backlog, share)))
        });
        let slowest = rooms
            .min_by_key(|(is_stalled, room)| (*is_stalled, room.free.bytes > 0, room.free.items));
        slowest.map(|(_, room)| room).unwrap_or_default()
    }
}

/// What one station may have in flight for a reader that may hold `share` bytes.
fn window(capacity: usize, share: usize) -> Load {
    Load {
        items: capacity.min(MAX_WINDOW),
        bytes: (share / 12).max(1),
    }
}

/// The room of one reader that may hold `share` bytes.
fn room(backlog: Backlog, share: usize) -> Room {
    let Backlog {
        capacity,
        queued,
        waiting,
        ..
    } = backlog;
    let window = window(capacity, share);
    let items = capacity.saturating_sub(queued.items + waiting.items);
    let bytes = share.max(1).saturating_sub(queued.bytes + waiting.bytes);
    let free = Load {
        items: items.min(window.items),
        bytes: bytes.min(window.bytes.saturating_sub(waiting.bytes)),
    };
    Room { free, window }
}
