//! Caches the nodes that signed records have shown to be members of a realm or delegates of an
//! organisation, and schedules when to check each again.
//!
//! This cache saves a lookup of records for each publication, and lets the station notice when a
//! silent subscriber's membership ends. An entry is valid until its records expire on either clock,
//! and for at most `CHECK_INTERVAL_MS`. A change of those records or of the rules makes its check
//! due at once. `pop_due` removes the entry, and `Access` inserts it again if the records still
//! endorse the node. Otherwise the station reviews that node's subscriptions.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::deadlines::Deadlines;
use crate::base::time::{Instant, Now, WallMs};
use crate::collections::btree::BTreeMap;
use crate::record::Subject;
use crate::{NodeId, RealmId};

/// The longest time between two checks. It limits how long a jump of the wall clock goes unnoticed.
pub(super) const CHECK_INTERVAL_MS: u64 = 60_000;

/// A member of a realm, or a delegate of the organisation `Org`.
type Member<Org> = (RealmId, Option<Org>, NodeId);
/// Names the organisation by its index, so that a lookup allocates nothing.
type Key = Member<usize>;

#[derive(Debug)]
struct Entry {
    expires_at: WallMs,
    next_check: Option<Instant>,
}

/// Has at most one entry for each stored endorsement or delegation.
#[derive(Debug, Default)]
pub(super) struct ActiveMembers {
    /// Only organisations that a rule has named.
    orgs: Vec<String>,
    entries: BTreeMap<Key, Entry>,
    checks: Deadlines<Key>,
}

impl ActiveMembers {
    fn org_index(&self, org: &str) -> Option<usize> {
        self.orgs.iter().position(|known| known == org)
    }

    fn key(&self, (realm, org, node): Member<&str>) -> Option<Key> {
        match org {
            Some(org) => Some((realm, Some(self.org_index(org)?), node)),
            None => Some((realm, None, node)),
        }
    }

    /// Whether the last check of this member still holds.
    pub(super) fn is_current(&self, now: Now, member: Member<&str>) -> bool {
        let entry = self.key(member).and_then(|key| self.entries.get(&key));
        entry.is_some_and(|entry| now.wall < entry.expires_at && Some(now.mono) < entry.next_check)
    }

    /// Records a membership that ends when either clock reaches `end`.
    pub(super) fn insert(&mut self, now: Instant, member: Member<&str>, end: Now) {
        let (realm, org, node) = member;
        let key = self.key(member).unwrap_or_else(|| {
            self.orgs.extend(org.map(String::from));
            (realm, Some(self.orgs.len() - 1), node)
        });
        let next_check = end.mono.min(now.saturating_add_millis(CHECK_INTERVAL_MS));
        let entry = Entry {
            expires_at: end.wall,
            next_check: Some(next_check),
        };
        if let Some(previous) = self.entries.insert(key, entry) {
            self.checks.cancel(previous.next_check, key);
        }
        self.checks.insert(next_check, key);
    }

    /// Makes the checks due that depend on a record which has changed.
    pub(super) fn recheck(&mut self, now: Instant, realm: RealmId, subject: &Subject) {
        let [first, last] = match subject {
            Subject::Member(node) | Subject::Delegation(_, node) => [*node; 2],
            Subject::Directory(_) => [0, 0xff].map(|byte| NodeId::new([byte; 32])),
            Subject::Advertisement(_) | Subject::Term(_) => return,
        };
        if let Some((_, org, _)) = self.key((realm, subject.org(), first)) {
            for (key, entry) in self
                .entries
                .range_mut((realm, org, first)..=(realm, org, last))
            {
                self.checks.advance(*key, &mut entry.next_check, Some(now));
            }
        }
    }

    pub(super) fn recheck_all(&mut self, now: Instant) {
        for (key, entry) in &mut self.entries {
            self.checks.advance(*key, &mut entry.next_check, Some(now));
        }
    }

    /// Removes a member whose check is due.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<Member<String>> {
        let key @ (realm, org, node) = self.checks.pop_due(now)?;
        self.entries.remove(&key);
        Some((realm, org.map(|index| self.orgs[index].clone()), node))
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.checks.next()
    }
}
