//! The client's methods for presence, by which an application watches which members of a realm are
//! connected.
//!
//! Each such watch is a *view*, whose rules are in `crate::presence`. This file opens and closes
//! the views, sends their requests to the stations, and passes the answers back.

use alloc::vec::Vec;

use super::Client;
use crate::client::status::{LinkState, LinkStatus};
use crate::code::SubscribeRefusal;
use crate::presence::{Change, PresenceId, Reach, View};
use crate::wire::{FindPresence, Frame, PresencePage, capability};
use crate::{Action, LinkId, Now, Ready, RealmId, Refusal};

impl Client {
    /// Opens a [view](crate::presence) of which members of a realm are connected.
    ///
    /// It counts as a subscription, and a station serves at most 16 of them on one link.
    ///
    /// # Errors
    /// [`Refusal::Closed`] or [`Refusal::TooManySubscriptions`].
    pub fn open_presence(&mut self, now: Now, realm: RealmId) -> Result<PresenceId, Refusal> {
        let now = self.advance_clock(now);
        self.check_open()?;
        self.check_room_to_subscribe()?;
        self.views.opened += 1;
        let id = PresenceId(self.views.opened);
        (self.presence).push(View::new(now, id, realm, self.config.limits.lanes));
        self.update_presence();
        Ok(id)
    }

    /// The members and the status of a view. `None` after [`close_presence`](Self::close_presence).
    pub fn presence(&self, id: PresenceId) -> Option<&View> {
        self.presence.iter().find(|view| view.id == id)
    }

    /// Returns the next change of a view. [`Ready::Presence`] announces that there are some.
    pub fn poll_presence(&mut self, id: PresenceId) -> Option<Change> {
        let view = self.presence.iter_mut().find(|view| view.id == id)?;
        view.poll_change()
    }

    /// Ends a view and frees its members, unless it is already closed.
    pub fn close_presence(&mut self, now: Now, id: PresenceId) {
        self.advance_clock(now);
        if let Some(index) = self.presence.iter().position(|view| view.id == id) {
            for (link, request) in self.presence.remove(index).requests() {
                (self.links).send_frame(link, &Frame::Unsubscribe(request), &mut self.actions);
            }
        }
    }

    /// Passes an answer to the view that has asked, and returns whether there is one.
    pub(super) fn handle_presence(
        &mut self,
        request: (LinkId, u64),
        answer: Result<&PresencePage<'_>, SubscribeRefusal>,
    ) -> bool {
        let mut views = self.presence.iter_mut();
        let was_asked = views.any(|view| view.handle_answer(self.now, request, answer));
        self.update_presence();
        was_asked
    }

    pub(super) fn update_presence(&mut self) {
        if self.presence.is_empty() {
            return;
        }
        let stations = Vec::from_iter(self.links.status().map(|status| self.reach(&status)));
        for view in &mut self.presence {
            let realm = view.realm;
            view.update(self.now, &stations, |link, cursor| {
                let id = self.links.next_id(link)?;
                let frame = Frame::FindPresence(FindPresence { id, realm, cursor });
                // Only a first request is answered at once, so only its silence calls for a probe.
                match cursor {
                    [] => (self.links).send_request(self.now.mono, link, &frame, &mut self.actions),
                    _ => self.links.send_frame(link, &frame, &mut self.actions),
                }
                Some(id)
            });
            if view.take_ready() {
                (self.actions).push_back(Action::Ready(Ready::Presence(view.id)));
            }
        }
    }

    fn reach(&self, status: &LinkStatus) -> Reach {
        let has_presence = |link| self.links.connections.supports(link, capability::PRESENCE);
        match (status.state, status.link) {
            (LinkState::Up, Some(link)) if has_presence(link) => Reach::Linked(link),
            (LinkState::Up, _) => Reach::Unsupported,
            (LinkState::Waiting { .. }, _) => Reach::Away,
            _ => Reach::Dialling,
        }
    }
}
