//! Holds the models of what a client's program does beside subscribing and publishing, and shows
//! them the client's frames and actions.

use tidings::call::Message;
use tidings::internal::fakes::FAKE_PROFILE;
use tidings::wire::{Body, Frame, Publication};
use tidings::{Client, Now, Ready};

use crate::models::caller::Caller;
use crate::models::line::Line;
use crate::models::mailboxes::Mailboxes;
use crate::models::presence::Presence;
use crate::models::reads::Reads;
use crate::models::restored_gaps::Restores;
use crate::models::service::Service;
use crate::models::views::Views;

/// The models of one run of the client.
#[derive(Debug, Default)]
pub struct Application {
    pub caller: Caller,
    pub line: Line,
    pub mailboxes: Mailboxes,
    pub presence: Presence,
    pub reads: Reads,
    pub restores: Restores,
    pub service: Service,
    pub views: Views,
}

impl Application {
    /// Records a frame from a station.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>) {
        self.mailboxes.arrived(at, frame);
        self.restores.arrived(at, frame);
        self.views.arrived(frame);
    }

    /// Checks a frame of the client. Returns whether it has a publication of a call or of the line.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) -> bool {
        self.mailboxes.wrote(at, frame);
        self.presence.wrote(at, frame);
        self.restores.wrote(at, frame);
        let Frame::Publish(publish) = frame else {
            return false;
        };
        let publication = Publication::parse(publish.publication, FAKE_PROFILE).expect("its own");
        if !publication.topic.starts_with("_call/") {
            return self.line.wrote(&publication);
        }
        let Body::Payload(payload) = publication.body else {
            panic!("a group has sealed the message of a call");
        };
        let message = Message::decode(payload).expect("its own");
        self.mailboxes.last_message[at] = Some(publish.id);
        self.caller.wrote(&publication, message);
        self.service.wrote(&publication, message);
        true
    }

    /// Takes what the client announces. It polls nothing else, so a missing `Ready` shows.
    pub fn handle_ready(&mut self, client: &mut Client, ready: Ready, now: Now) {
        match ready {
            Ready::Call(id) => self.caller.handle_ready(client, id, now),
            Ready::Line => self.line.handle_ready(client),
            Ready::Presence(id) => self.presence.handle_ready(client, id),
            Ready::View(id) => self.views.handle_ready(client, id, now),
            _ => {}
        }
    }

    /// A link ended.
    pub fn ended(&mut self, at: usize) {
        self.mailboxes.ended(at);
        self.presence.ended(at);
        self.restores.ended(at);
        self.views.ended(at);
    }

    /// Checks a client whose timers have run, and whose output is drained.
    pub fn balance(&mut self, client: &Client, now: Now) {
        self.caller.balance(now);
        self.presence.balance(client);
        self.views.balance(client, now);
    }
}
