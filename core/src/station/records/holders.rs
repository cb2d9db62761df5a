//! Tracks the links (connections) that have shown a *pass*, a short-lived permission to read, and
//! when to check each one again.
//!
//! With a pass, a member called the *inviter* lets a node read without a membership. The
//! subscriptions of such a *holder* must end when its pass no longer counts. A link's check is
//! therefore due when it gets a pass, when the inviter's records change, when the pass expires, and
//! every `CHECK_INTERVAL_MS` until then. This table only schedules the checks. The station takes
//! each due link, and withdraws the subscriptions that `Access` no longer allows.

use super::admission::CHECK_INTERVAL_MS;
use super::table::instant_of;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Instant, Now};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::pass::Pass;
use crate::{LinkId, NodeId};

/// A pass for the node of a link.
#[derive(Debug)]
pub(super) struct HeldPass {
    pub(super) pass: Pass,
    /// Its end on the monotonic clock.
    pub(super) ends: Instant,
}

impl HeldPass {
    pub(super) fn new(now: Now, pass: Pass) -> Self {
        let ends = instant_of(now, pass.contents().expires_at);
        Self { pass, ends }
    }
}

/// A link stays a holder's link until it ends, also if its pass is useless.
#[derive(Debug, Default)]
pub(super) struct Holder {
    pub(super) held: Option<HeldPass>,
    next_check: Option<Instant>,
}

/// Has at most one entry for each link.
#[derive(Debug, Default)]
pub(super) struct Holders {
    links: BTreeMap<LinkId, Holder>,
    by_inviter: BTreeMap<NodeId, BTreeSet<LinkId>>,
    checks: Deadlines<LinkId>,
}

impl Holders {
    #[inline]
    pub(super) fn get(&self, link: LinkId) -> Option<&Holder> {
        self.links.get(&link)
    }

    /// Makes a link a holder's link with this pass. Its check is due at once.
    pub(super) fn insert(&mut self, now: Instant, link: LinkId, held: Option<HeldPass>) {
        self.remove(link);
        if let Some(held) = &held {
            let links = self.by_inviter.entry(held.pass.inviter()).or_default();
            links.insert(link);
        }
        self.checks.insert(now, link);
        let next_check = Some(now);
        self.links.insert(link, Holder { held, next_check });
    }

    pub(super) fn remove(&mut self, link: LinkId) {
        let Some(holder) = self.links.remove(&link) else {
            return;
        };
        self.checks.cancel(holder.next_check, link);
        if let Some(inviter) = holder.held.map(|held| held.pass.inviter())
            && let Some(links) = self.by_inviter.get_mut(&inviter)
            && links.remove(&link)
            && links.is_empty()
        {
            self.by_inviter.remove(&inviter);
        }
    }

    /// Makes the checks due of the passes that a node has signed.
    pub(super) fn recheck(&mut self, now: Instant, inviter: NodeId) {
        for link in self.by_inviter.get(&inviter).into_iter().flatten() {
            if let Some(holder) = self.links.get_mut(link) {
                self.checks
                    .advance(*link, &mut holder.next_check, Some(now));
            }
        }
    }

    /// Returns a link whose check is due, and schedules its next one.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<LinkId> {
        let link = self.checks.pop_due(now)?;
        let holder = self.links.get_mut(&link)?;
        let ends = holder.held.as_ref().map(|held| held.ends);
        let latest = now.saturating_add_millis(CHECK_INTERVAL_MS);
        holder.next_check = ends.filter(|ends| now < *ends).map(|ends| ends.min(latest));
        if let Some(at) = holder.next_check {
            self.checks.insert(at, link);
        }
        Some(link)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.checks.next()
    }
}
