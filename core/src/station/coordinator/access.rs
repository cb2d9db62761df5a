//! Enforces who may publish and who may stay subscribed at a station, and lets the operator replace
//! the access rules while it runs. `Records` makes the decisions.
//!
//! A subscription can lose its permission when the rules, a membership or a *pass* change. A pass
//! is a short-lived permission to read, which a member (the *inviter*) signs for a non-member. The
//! station then *reviews* it: it checks the access again, and sends `refused` if the check fails. A
//! *holder* is a link that has shown a pass. Peer stations exchange a digest of their rules, but
//! only so that the status can show a difference.

use alloc::vec::Vec;

use super::Station;
use super::submission::Checked;
use crate::base::time::Now;
use crate::code::{DiagnosticCode, PublishRefusal};
use crate::station::records::{AccessRules, Wanted};
use crate::wire::{Frame, Publication, capability};
use crate::{ConfigError, LinkId, NodeId};

impl Station {
    /// Replaces the access rules, and withdraws the subscriptions that they do not allow. Returns
    /// the number of those.
    ///
    /// Publications that the station has already admitted are still delivered.
    ///
    /// # Errors
    /// Those of [`AccessRules::check`], or the station could not have
    /// [started](crate::StationConfig::listen_on) with these rules. The old ones then stay.
    pub fn set_rules(&mut self, now: Now, rules: AccessRules) -> Result<usize, ConfigError> {
        let now = self.advance_clock(now);
        let rules = self.config.hosting().apply(rules)?;
        self.records.set_rules(now, rules);
        self.list_all_members(now);
        for link in self.links.ids() {
            self.review_watcher(now, link);
        }
        for (_, link) in self.mesh.linked().collect::<Vec<_>>() {
            self.send_rules(link);
        }
        Ok(self.review(now, Vec::from_iter(self.subscriptions.select(|_, _| true))))
    }

    pub(super) fn handle_pass(&mut self, now: Now, link: LinkId, node: NodeId, pass: &[u8]) {
        if let Err(reason) = self.records.show_pass(now, (link, node), pass) {
            self.report_refusal(now, link, DiagnosticCode::RegistrationRefused, reason);
        }
        self.review_holders(now);
    }

    /// Reviews the subscriptions of the holders whose pass or inviter may have changed.
    pub(super) fn review_holders(&mut self, now: Now) {
        while let Some(link) = self.records.next_due_holder(now.mono) {
            let cursors = self.links.cursors(link);
            let ids = cursors.filter_map(|id| Some((link, self.subscriptions.get(id)?.id)));
            self.review(now, Vec::from_iter(ids));
            self.review_watcher(now, link);
        }
    }

    /// Checks a publication that `sender` has submitted to this station.
    #[inline]
    pub(super) fn check_access(
        &mut self,
        now: Now,
        (link, sender): (LinkId, NodeId),
        publication: &Publication<'_>,
    ) -> Checked<()> {
        let checked = self.records.check_publish(now, (link, sender), publication);
        self.links
            .set_shut_out(link, checked == Err(PublishRefusal::NotAllowed));
        checked.map_err(|reason| {
            self.reports.name_topic(Some(publication.topic));
            reason.into()
        })
    }

    /// Withdraws those of the subscriptions that are no longer allowed, and counts them.
    pub(super) fn review(&mut self, now: Now, subscriptions: Vec<(LinkId, u64)>) -> usize {
        let mut withdrawn = 0;
        for (link, id) in subscriptions {
            if let Some(cursor) = self.links.cursor(link, id)
                && let Some(cursor) = self.subscriptions.get(cursor)
                && let Err(reason) = self.records.review(
                    now,
                    (link, cursor.node),
                    Wanted {
                        realm: *cursor.realm(),
                        filter: cursor.filter(),
                        has_tallies: cursor.support.has_tallies,
                    },
                )
            {
                let (_, filter) = cursor.key.clone();
                self.handle_unsubscribe(now, link, id);
                self.refuse_subscription(now, (link, id), &filter, reason.into());
                withdrawn += 1;
            }
        }
        withdrawn
    }

    /// Tells a peer the digest of this station's rules.
    pub(super) fn send_rules(&mut self, link: LinkId) {
        if self.links.connections.supports(link, capability::RULES) {
            self.links
                .answer(link, &Frame::Rules(self.records.rules_digest()));
        }
    }
}
