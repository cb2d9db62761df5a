//! Produces the bytes that a station sends on a link when the driver can write, and lets the link's
//! subscriptions take turns.
//!
//! Apart from anycast, which goes to only one subscriber, publications are not queued for a link. A
//! subscription with something to send is *woken*, which puts its *cursor*, the station's state for
//! it, into the link's round robin. In its turn, the cursor encodes frames directly from its log.
//! It leaves the round robin when it has nothing more, or no credit (flow control). On a link to
//! another station, the live feed of forwarded publications goes before the cursors. Once the
//! driver reports the write, the station retries the publishers that waited for these readers.

use alloc::vec::Vec;

use super::Station;
use crate::LinkId;
use crate::base::time::Now;
use crate::code::DiagnosticCode;
use crate::link::flow::Transmit;
use crate::station::links::Links;
use crate::station::logs::{INVALID_ENTRY, Output};
use crate::station::subscriptions::Subscriptions;
use crate::station::types::{CursorId, Queue};

impl Station {
    /// Appends the next bytes for a link to `out`. Returns `None` if there is nothing to send.
    ///
    /// Answers go first, then anycast publications, then the subscriptions in turn. One call
    /// appends several events if `out` has spare capacity.
    pub fn poll_transmit(&mut self, link: LinkId, out: &mut Vec<u8>) -> Option<Transmit> {
        let transmit = self.links.poll_transmit(link, out, |state, out| {
            let reader = state.reader();
            let mut on_read = |queue| {
                if self.flow.is_awaited(queue) && !state.queues_read.contains(&queue) {
                    state.queues_read.push(queue);
                }
            };
            if let Some(peer) = state.peer.filter(|_| state.feed_ready) {
                on_read(Queue::Feed(peer));
                let written = self.mesh.write(peer, reader, out);
                state.feed_ready = written.has_more;
                self.counts.peer_events_sent += written.events;
                return written.body;
            }
            let turns = &mut state.turns;
            let (counts, verifier) = (&mut self.counts.output, &mut self.verifier);
            let mut out = Output::new(self.now, reader, out, counts, verifier);
            while let Some(id) = turns.first().filter(|_| !out.is_full()) {
                let cursor = self.subscriptions.get_mut(id);
                let Some((log, cursor)) =
                    cursor.and_then(|cursor| Some((self.logs.get_mut(cursor.realm())?, cursor)))
                else {
                    turns.pop();
                    continue;
                };
                // A `progress` does not use up the turn.
                let keeps_turn = cursor.progress_due;
                if cursor.progress_due {
                    out.holes(cursor);
                }
                (out.is_alone, out.credit) = (turns.is_alone(), cursor.credit);
                let written = log.write(id, cursor, &self.realms, &mut out);
                cursor.credit = out.credit;
                if cursor.finish_turn(written.is_caught_up, keeps_turn) {
                    out.caught_up(cursor);
                }
                cursor.is_starved = written.has_more && !cursor.credit.is_left();
                if let Some(queue) = written.queue {
                    on_read(queue);
                }
                if (!written.has_more || cursor.is_starved) && !cursor.progress_due {
                    cursor.queued = false;
                    turns.pop();
                } else if !keeps_turn && !out.is_in_run() {
                    turns.rotate();
                }
            }
            out.end_run();
            for fault in out.faults {
                self.faults.add(fault);
                self.reports
                    .record(self.now, DiagnosticCode::DeliveryGap, INVALID_ENTRY);
            }
            out.shared
        });
        let peer = || self.links.remote_id(link);
        self.config.frames.sent(link, peer, out, transmit.as_ref());
        transmit
    }

    /// Gives a cursor that has output a turn on its link.
    pub(super) fn wake(&mut self, id: CursorId) {
        wake(&mut self.subscriptions, &mut self.links, id);
    }

    /// Reports that the transport accepted `bytes`. This can release waiting publishers.
    pub fn handle_written(&mut self, now: Now, link: LinkId, bytes: usize) {
        let now = self.advance_clock(now);
        for queue in self.links.handle_written(now, link, bytes) {
            self.release_queue(queue);
        }
        if bytes > 0 {
            self.retry_anycasts(link);
        }
        self.retry_parked(now);
        if self.draining {
            self.close_if_flushed(now, link);
        }
    }
}

/// [`Station::wake`], for a caller that has borrowed another part.
#[inline]
pub(super) fn wake(subscriptions: &mut Subscriptions, links: &mut Links, id: CursorId) {
    if let Some(link) = subscriptions.wake(id) {
        links.wake(link, id);
    }
}
