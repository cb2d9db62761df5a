//! Writes the client's journal, from which a test's [checker](crate::testing::checker) learns what happened.
//!
//! Nothing here changes what the client does, and only the feature `testbed` compiles it.

use alloc::boxed::Box;

use super::Client;
use crate::latest::View;
use crate::testing::checker::{Entry, Journal, Seen};
use crate::{Action, Item, Subscribe, SubscriptionId, WallMs};

impl Client {
    pub(crate) fn journal_mut(&mut self) -> &mut Journal {
        &mut self.journal
    }

    /// The open views, and the wall time by which they let values expire.
    pub(crate) fn open_views(&self) -> (WallMs, &[View]) {
        (self.now.wall, &self.views.open)
    }

    pub(super) fn note(&mut self, entry: impl FnOnce() -> Option<Entry>) {
        self.journal.write(self.now, entry);
    }

    /// Copies a request that the client is about to change or to keep.
    pub(super) fn copy_for_journal(&self, request: &Subscribe) -> Option<Box<Subscribe>> {
        self.journal.run.map(|_| Box::new(request.clone()))
    }

    pub(super) fn note_subscribed(&mut self, id: SubscriptionId, copy: Option<Box<Subscribe>>) {
        if let Some(request) = copy {
            self.note(|| Some(Entry::Subscribed(id, request)));
            // It shares a subscription that a station has already accepted.
            let is_accepted = self.upstream.carriers(id) > 0;
            self.note(|| is_accepted.then_some(Entry::Accepted(id)));
        }
    }

    pub(super) fn note_item(&mut self, id: SubscriptionId, item: &Item) {
        self.note(|| Some(Entry::Returned(id, Seen::of(item)?)));
    }

    /// Notes the result of a call that both commits and encodes the position.
    pub(super) fn note_commit(&mut self, id: SubscriptionId, position: &[u8]) {
        self.note(|| Some(Entry::Committed(id)));
        self.note(|| Some(Entry::Position(id, position.into())));
    }

    /// Notes the outcome that the driver is about to take, if the next action is one.
    pub(super) fn note_next_action(&mut self) {
        if let Some(&Action::Settle { ticket, outcome }) = self.actions.front() {
            self.note(|| Some(Entry::Settled(ticket, outcome.accepted().is_ok())));
        }
    }
}
