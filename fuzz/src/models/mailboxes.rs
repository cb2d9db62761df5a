//! Follows the subscriptions through which a client gets the messages of calls.

use std::collections::BTreeMap;

use tidings::wire::{Frame, SubscribePaced};

use crate::harness::peer::LINKS;

#[derive(Clone, Debug)]
pub struct Mailbox {
    pub id: u64,
    pub topic: String,
}

#[derive(Debug, Default)]
pub struct Mailboxes {
    /// The topic of each subscription, by link and id.
    open: [BTreeMap<u64, String>; LINKS],
    /// The id of the last `publish` with a call's message on each link.
    pub last_message: [Option<u64>; LINKS],
}

impl Mailboxes {
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        match frame {
            Frame::Subscribe(subscribe)
            | Frame::SubscribePaced(SubscribePaced { subscribe, .. })
                if subscribe.filter.starts_with("_call/") =>
            {
                self.open[at].insert(subscribe.id, subscribe.filter.into());
            }
            Frame::Unsubscribe(id) => _ = self.open[at].remove(id),
            _ => {}
        }
    }

    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>) {
        if let Frame::Refused(refused) = frame {
            self.open[at].remove(&refused.id);
        }
    }

    pub fn ended(&mut self, at: usize) {
        self.open[at].clear();
        self.last_message[at] = None;
    }

    /// A link's newest mailbox for answers, or else for requests.
    pub fn find(&self, at: usize, for_answers: bool) -> Option<Mailbox> {
        let is_wanted = |topic: &str| (topic.split('/').count() == 3) == for_answers;
        let (&id, topic) = self.open[at].iter().rfind(|(_, it)| is_wanted(it))?;
        let topic = topic.clone();
        Some(Mailbox { id, topic })
    }
}
