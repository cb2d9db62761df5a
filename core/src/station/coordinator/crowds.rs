//! Keeps one user from taking all the subscriptions that a station allows for a filter
//! (`subscribers_per_topic`), by withdrawing one of them in favour of another user's.
//!
//! `subscribe.rs` calls `make_room_for_subscriber` before it checks that limit, and
//! `count_subscriber` after it has added a subscription. A *user* is a node, or all holders of
//! passes (short-lived permissions to read) with the same signer and name. The part `Crowds` keeps
//! the counts and chooses the subscription to withdraw.

use super::Station;
use crate::base::time::Now;
use crate::code::{DiagnosticCode, SubscribeRefusal};
use crate::station::crowds::{MANY_SUBSCRIPTIONS, user_of_pass};
use crate::station::types::{CursorId, Rejection};
use crate::wire::Subscribe;
use crate::{LinkId, NodeId};

impl Station {
    /// If a filter is full, withdraws one subscription of a user that has far more than this one.
    pub(super) fn make_room_for_subscriber(
        &mut self,
        now: Now,
        (link, node): (LinkId, NodeId),
        request: &Subscribe<'_>,
    ) {
        let limit = self.config.limits.subscribers_per_topic;
        if self.realms.subscriber_count(request) < limit {
            return;
        }
        let filter = (request.realm, request.filter.into());
        let displaced = self.crowds.giving_way(&filter, self.user(link, node));
        if let Some(cursor) = displaced.and_then(|id| self.subscriptions.get(id)) {
            let (link, id) = (cursor.link, cursor.id);
            let rejection = Rejection::at_limit(SubscribeRefusal::TooManySubscriptions, limit);
            self.handle_unsubscribe(now, link, id);
            self.refuse_subscription(now, (link, id), request.filter, rejection);
        }
    }

    /// Charges a new subscription to its user if its filter is crowded, and gives the warnings.
    pub(super) fn count_subscriber(&mut self, now: Now, id: CursorId, request: &Subscribe<'_>) {
        let used = self.realms.subscriber_count(request);
        let limit = self.config.limits.subscribers_per_topic;
        self.reports
            .check_usage(now, "subscribers_per_topic", used, limit);
        let Some(cursor) = self.subscriptions.get(id) else {
            return;
        };
        if self.crowds.contains(&cursor.key) {
            self.charge_subscriber(now, id);
        } else if used >= self.crowds.threshold() {
            for id in self.realms.subscribers_of(&cursor.key) {
                self.charge_subscriber(now, id);
            }
        }
    }

    fn charge_subscriber(&mut self, now: Now, id: CursorId) {
        let Some(cursor) = self.subscriptions.get(id) else {
            return;
        };
        let (link, user) = (cursor.link, self.user(cursor.link, cursor.node));
        let held = self.crowds.insert(&cursor.key, id, user);
        if held.is_multiple_of(MANY_SUBSCRIPTIONS) {
            self.reports.name_topic(Some(cursor.filter()));
            self.report_refusal(now, link, DiagnosticCode::NearLimit, "many_subscriptions");
        }
    }

    fn user(&self, link: LinkId, node: NodeId) -> NodeId {
        let named = self.records.named_holder(link);
        named.map_or(node, |(inviter, name)| user_of_pass(inviter, name))
    }
}
