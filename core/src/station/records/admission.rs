//! The members that a station has admitted, and when to check each of them again.

use alloc::collections::BTreeMap;

use crate::deadlines::Deadlines;
use crate::time::{Instant, Now, WallMs};
use crate::{NodeId, RealmId};

/// The longest time between two checks. It limits how long a jump of the wall clock goes unnoticed.
const CHECK_INTERVAL_MS: u64 = 60_000;

type Member = (RealmId, NodeId);

#[derive(Debug)]
struct Entry {
    expires_at: WallMs,
    next_check: Option<Instant>,
}

/// Has at most one entry for each stored endorsement.
#[derive(Debug, Default)]
pub(super) struct ActiveMembers {
    entries: BTreeMap<Member, Entry>,
    checks: Deadlines<Member>,
}

impl ActiveMembers {
    /// Whether the last check of this member still holds.
    pub(super) fn is_current(&self, now: Now, member: Member) -> bool {
        let entry = self.entries.get(&member);
        entry.is_some_and(|entry| now.wall < entry.expires_at && Some(now.mono) < entry.next_check)
    }

    /// Records a membership that ends when either clock reaches `end`.
    pub(super) fn insert(&mut self, now: Instant, member: Member, end: Now) {
        let next_check = end.mono.min(now.saturating_add_millis(CHECK_INTERVAL_MS));
        let entry = Entry {
            expires_at: end.wall,
            next_check: Some(next_check),
        };
        if let Some(previous) = self.entries.insert(member, entry) {
            self.checks.cancel(previous.next_check, member);
        }
        self.checks.insert(next_check, member);
    }

    /// Makes a member's check due, because its record has changed.
    pub(super) fn recheck(&mut self, now: Instant, member: Member) {
        if let Some(entry) = self.entries.get_mut(&member) {
            self.checks
                .advance(member, &mut entry.next_check, Some(now));
        }
    }

    /// Removes a member whose check is due.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<Member> {
        let member = self.checks.pop_due(now)?;
        self.entries.remove(&member);
        Some(member)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.checks.next()
    }
}
