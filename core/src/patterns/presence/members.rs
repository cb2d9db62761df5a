//! The table of members in a presence view, which shows who is connected, and the changes to it
//! that the application has yet to take.
//!
//! A changed member is only marked, so an application that takes no changes costs no memory beyond
//! the members. Removals come first, so that a program which lists members by name never removes a
//! device's successor.

use alloc::collections::VecDeque;
use alloc::string::String;

use super::types::{Change, Member, State};
use crate::NodeId;
use crate::collections::btree::{BTreeMap, BTreeSet};

/// The most removals that wait for members which no change has shown yet.
const MAX_UNANNOUNCED: usize = 1024;
/// Two pages date the same event this differently at most, because their transit takes time.
const DATE_TOLERANCE_MS: u64 = 2_000;

#[derive(Debug)]
struct Entry {
    member: Member,
    was_announced: bool,
}

#[derive(Debug, Default)]
pub(super) struct Members {
    entries: BTreeMap<NodeId, Entry>,
    names: BTreeSet<(Option<String>, NodeId)>,
    changed: BTreeSet<NodeId>,
    removed: VecDeque<Member>,
}

impl Members {
    pub(super) fn get(&self, id: &NodeId) -> Option<&Member> {
        Some(&self.entries.get(id)?.member)
    }

    pub(super) fn named(&self, name: &str) -> impl Iterator<Item = &Member> {
        let bound = |byte| (Some(String::from(name)), NodeId::new([byte; 32]));
        (self.names.range(bound(0)..=bound(0xff))).filter_map(|(_, id)| self.get(id))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Member> {
        self.names.iter().filter_map(|(_, id)| self.get(id))
    }

    pub(super) fn set(&mut self, mut member: Member) {
        let (id, mut was_announced) = (member.id, false);
        if let Some(entry) = self.entries.get(&id) {
            let old = &entry.member;
            let is_same_time = member.since.since(old.since).unsigned_abs() <= DATE_TOLERANCE_MS;
            // A member that stays online keeps its date, whichever links it has had meanwhile.
            if old.state == member.state && (old.state != State::Offline || is_same_time) {
                member.since = old.since;
            }
            if *old == member {
                return;
            }
            was_announced = entry.was_announced;
            self.names.remove(&(old.name.clone(), id));
        }
        self.names.insert((member.name.clone(), id));
        self.changed.insert(id);
        self.entries.insert(
            id,
            Entry {
                member,
                was_announced,
            },
        );
    }

    pub(super) fn remove(&mut self, id: NodeId) {
        if let Some(entry) = self.entries.remove(&id) {
            self.names.remove(&(entry.member.name.clone(), id));
            self.changed.remove(&id);
            if entry.was_announced || self.removed.len() < MAX_UNANNOUNCED {
                self.removed.push_back(entry.member);
            }
        }
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty() || !self.removed.is_empty()
    }

    pub(super) fn poll_change(&mut self) -> Option<Change> {
        if let Some(member) = self.removed.pop_front() {
            return Some(Change::Removed(member));
        }
        let entry = self.entries.get_mut(&self.changed.pop_first()?)?;
        entry.was_announced = true;
        Some(Change::Set(entry.member.clone()))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len() + self.removed.len()
    }
}
