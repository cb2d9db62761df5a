//! Lets the parts behind calls and services send frames, without knowing the client.

use crate::client::calls::FrameSink;
use crate::client::links::Links;
use crate::client::types::Actions;
use crate::wire::Frame;
use crate::{Duration, Instant, LinkId};

/// Gives the parts access to the client's links.
pub(super) struct LinkSink<'a> {
    now: Instant,
    links: &'a mut Links,
    pub(super) actions: &'a mut Actions,
}

impl<'a> LinkSink<'a> {
    pub(super) fn new(now: Instant, links: &'a mut Links, actions: &'a mut Actions) -> Self {
        Self {
            now,
            links,
            actions,
        }
    }
}

impl FrameSink for LinkSink<'_> {
    fn next_id(&mut self, link: LinkId) -> Option<u64> {
        self.links.next_id(link)
    }

    fn send(&mut self, link: LinkId, frame: &Frame<'_>) {
        self.links.send_request(self.now, link, frame, self.actions);
    }

    fn reserve(&mut self, link: LinkId, id: u64) {
        self.links.reserve(self.now, link, id, self.actions);
    }

    fn timing(&self, link: LinkId) -> Option<(Instant, Duration)> {
        let connection = self.links.connections.get(link)?;
        let heard = connection.last_received()?.mono;
        Some((
            heard.max(connection.last_arrival()),
            connection.round_trip(),
        ))
    }
}
