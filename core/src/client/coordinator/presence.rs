//! The client's methods for presence, by which an application watches which members of a realm are
//! connected.
//!
//! Each such watch is a *view*, whose rules are in `crate::presence`. This file opens and closes
//! the views, sends their requests to the stations, and passes the answers back.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::Client;
use crate::base::optional::Part;
use crate::client::links::Links;
use crate::client::status::{LinkState, LinkStatus};
use crate::client::types::Actions;
use crate::code::SubscribeRefusal;
use crate::presence::{Change, PresenceId, Reach, View};
use crate::wire::{FindPresence, Frame, PresencePage, capability};
use crate::{Action, Instant, LinkId, Now, Ready, RealmId, Refusal};

/// A station's page of members, or its refusal.
type Answer<'a> = Result<&'a PresencePage<'a>, SubscribeRefusal>;

/// What a client needs from presence, which is an [optional](crate::base::optional) part.
pub(super) trait Presence: Part<State = Vec<View>> {
    /// Sends the requests that are due, and announces changes.
    fn update(&mut self, now: Now, links: &mut Links, actions: &mut Actions);

    /// Passes an answer to the view that has asked, and returns whether there is one.
    fn handle_answer(&mut self, now: Now, request: (LinkId, u64), answer: Answer<'_>) -> bool;

    /// Learns that the client has a new pass.
    fn handle_pass(&mut self);

    fn poll_timeout(&self) -> Option<Instant>;
}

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
        let view = View::new(now, id, realm, self.config.limits.lanes);
        self.presence.start(|| Box::new(Vec::new())).push(view);
        self.update_presence();
        Ok(id)
    }

    /// The members and the status of a view. `None` after [`close_presence`](Self::close_presence).
    pub fn presence(&self, id: PresenceId) -> Option<&View> {
        self.presence.items().iter().find(|view| view.id == id)
    }

    /// Returns the next change of a view. [`Ready::Presence`] announces that there are some.
    pub fn poll_presence(&mut self, id: PresenceId) -> Option<Change> {
        self.presence.find_mut(|view| view.id == id)?.poll_change()
    }

    /// Ends a view and frees its members, unless it is already closed.
    pub fn close_presence(&mut self, now: Now, id: PresenceId) {
        self.advance_clock(now);
        if let Some(view) = self.presence.remove(|view| view.id == id) {
            for (link, request) in view.requests() {
                (self.links).send_frame(link, &Frame::Unsubscribe(request), &mut self.actions);
            }
        }
    }

    /// Passes an answer to the view that has asked, and returns whether there is one.
    pub(super) fn handle_presence(&mut self, request: (LinkId, u64), answer: Answer<'_>) -> bool {
        let presence = self.presence.get_mut();
        let was_asked = presence.is_some_and(|it| it.handle_answer(self.now, request, answer));
        self.update_presence();
        was_asked
    }

    pub(super) fn update_presence(&mut self) {
        if let Some(presence) = self.presence.get_mut() {
            presence.update(self.now, &mut self.links, &mut self.actions);
        }
    }
}

impl Presence for Vec<View> {
    fn update(&mut self, now: Now, links: &mut Links, actions: &mut Actions) {
        if self.is_empty() {
            return;
        }
        let stations = Vec::from_iter(links.status().map(|status| reach(links, &status)));
        for view in self {
            let realm = view.realm;
            view.update(now, &stations, |link, cursor| {
                let id = links.next_id(link)?;
                let frame = Frame::FindPresence(FindPresence { id, realm, cursor });
                // Only a first request is answered at once, so only its silence calls for a probe.
                match cursor {
                    [] => links.send_request(now.mono, link, &frame, actions),
                    _ => links.send_frame(link, &frame, actions),
                }
                Some(id)
            });
            if view.take_ready() {
                actions.push_back(Action::Ready(Ready::Presence(view.id)));
            }
        }
    }

    fn handle_answer(&mut self, now: Now, request: (LinkId, u64), answer: Answer<'_>) -> bool {
        self.iter_mut()
            .any(|view| view.handle_answer(now, request, answer))
    }

    fn handle_pass(&mut self) {
        self.iter_mut().for_each(View::handle_pass);
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.iter().filter_map(View::poll_timeout).min()
    }
}

fn reach(links: &Links, status: &LinkStatus) -> Reach {
    let has_presence = |link| links.connections.supports(link, capability::PRESENCE);
    match (status.state, status.link) {
        (LinkState::Up, Some(link)) if has_presence(link) => Reach::Linked(link),
        (LinkState::Up, _) => Reach::Unsupported,
        (LinkState::Waiting { .. }, _) => Reach::Away,
        _ => Reach::Dialling,
    }
}
