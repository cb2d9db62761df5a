//! Checks a client's view of presence.
//!
//! It shows only members that a station has listed, under that name, and as online only if a
//! station has seen them. Its changes add up to its members.

use std::collections::{BTreeMap, BTreeSet};

use tidings::presence::{Change, Member, PresenceId};
use tidings::wire::Frame;
use tidings::{Client, NodeId, Now};

use crate::harness::peer::LINKS;
use crate::input::draft::realm;

#[derive(Debug, Default)]
pub struct Presence {
    open: Option<PresenceId>,
    members: BTreeMap<NodeId, Member>,
    /// Each member that a row has named, with its name.
    listed: BTreeSet<(NodeId, String)>,
    /// The members that a row has called connected, now or earlier.
    seen: BTreeSet<NodeId>,
    /// The id of the last `find_presence` on each link.
    pub requests: [Option<u64>; LINKS],
}

impl Presence {
    /// Opens the view, or closes it if it is open.
    pub fn toggle(&mut self, client: &mut Client, now: Now) {
        match self.open.take() {
            Some(id) => client.close_presence(now, id),
            None => self.open = client.open_presence(now, realm()).ok(),
        }
        self.members.clear();
    }

    /// Encodes a row of a page. The state 0 ends a membership, and 2 stands for `not_seen`.
    pub fn row(&mut self, id: NodeId, name: &str, state: u8, age_ms: u64) -> Vec<u8> {
        if state != 0 {
            self.listed.insert((id, name.into()));
            self.seen.extend((state != 2).then_some(id));
        }
        let (age, len) = (age_ms.to_be_bytes(), name.len() as u8);
        [id.as_bytes(), &[state][..], &age, &[len], name.as_bytes()].concat()
    }

    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        if let Frame::FindPresence(request) = frame {
            self.requests[at] = Some(request.id);
        }
    }

    pub fn ended(&mut self, at: usize) {
        self.requests[at] = None;
    }

    pub fn handle_ready(&mut self, client: &mut Client, id: PresenceId) {
        while let Some(change) = client.poll_presence(id) {
            match change {
                Change::Set(member) => {
                    let named = (member.id, member.name.clone().unwrap_or_default());
                    assert!(self.listed.contains(&named), "nobody has listed {member:?}");
                    let is_founded = !member.is_online() || self.seen.contains(&member.id);
                    assert!(is_founded, "nobody has seen {member:?}");
                    self.members.insert(member.id, member);
                }
                Change::Removed(member) => _ = self.members.remove(&member.id),
                _ => {}
            }
        }
    }

    pub fn balance(&self, client: &Client) {
        if let Some(id) = self.open {
            let members = client.presence(id).expect("it is open").members();
            let members = BTreeMap::from_iter(members.map(|it| (it.id, it.clone())));
            assert_eq!(members, self.members, "the changes do not add up");
        }
    }
}
