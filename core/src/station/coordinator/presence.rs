//! Tells the nodes that watch a realm's *presence*, and the operator, which members are connected
//! to this station. It updates the table `Presence` when links or membership records change.
//!
//! The station checks a watcher's access when a request arrives, before it sends a page, and
//! whenever it reviews that node's subscriptions. A watcher that has lost its access therefore does
//! not even learn that nothing has changed.

use alloc::string::String;
use alloc::vec::Vec;

use super::Station;
use crate::base::time::Now;
use crate::code::SubscribeRefusal;
use crate::link::connection::Ending;
use crate::station::presence::{Bookmark, Request, Row};
use crate::station::status::{MemberConnection, MemberConnections, MemberStatus};
use crate::station::types::{PeerLinks, Rejection};
use crate::wire::{Absence, FindPresence, Frame, PresencePage, Publication, capability};
use crate::{LinkId, NodeId, RealmId, call, topic};

/// The most bytes of rows in one page. A link with that much unsent gets no further page.
const MAX_PAGE: usize = 64 * 1024;

impl Station {
    /// Describes the members of the [trusted](crate::StationConfig::trust) realms for the operator.
    ///
    /// To read them in pages, pass 0 as `from`, and then the [`place`](MemberStatus::place) of the
    /// first member that you have not taken.
    pub fn members(&self, now: Now, from: u64) -> impl Iterator<Item = MemberStatus> {
        let rosters = (0_u64..)
            .zip(&self.presence.rosters)
            .skip((from >> 32) as usize);
        rosters.flat_map(move |(index, (realm, roster))| {
            let base = index << 32;
            let rows = roster.rows(from.saturating_sub(base) as u32);
            rows.map(move |(slot, row)| {
                self.describe_member(now, base + u64::from(slot), *realm, row)
            })
        })
    }

    /// Returns the members that have connected or disconnected since the last call, for the
    /// operator's log. A member's further links beside its first one are no change.
    pub fn take_member_connections(&mut self) -> MemberConnections {
        let mut taken = self.presence.connection_log.take();
        // A term can arrive just after its member record, so the names are looked up only now.
        for change in &mut taken.listed {
            let name = self.records.name_of(change.realm, change.id);
            change.name = name.map(String::from);
        }
        taken
    }

    fn describe_member(&self, now: Now, place: u64, realm: RealmId, row: &Row) -> MemberStatus {
        let links = || self.links.of_node(row.node);
        let lags = links()
            .flat_map(|link| self.links.cursors(link))
            .filter_map(|id| {
                (*self.subscriptions.get(id)?.realm() == realm).then_some(())?;
                self.logs.get(&realm)?.lag(id)
            });
        let newest = links().filter_map(|link| self.links.connections.get(link));
        let newest = newest.max_by_key(|connection| connection.since().mono);
        let age = now.mono.saturating_since(row.since);
        let (activity, ago) = (row.activity.describe(now), |ms| now.wall.saturating_sub(ms));
        MemberStatus {
            place,
            realm,
            id: row.node,
            name: self.records.name_of(realm, row.node).map(String::from),
            links: links().count(),
            since: ago(age.as_millis() as u64),
            reason: row.absence,
            address: newest.map_or_else(|| row.address.map(Into::into), |it| it.state.address),
            stored_today: self.logs.stored_today(now.wall, &realm, &row.node),
            has_published: activity.has_published,
            silent_since: ago(activity.silence_ms),
            clock_offset_ms: activity.clock_offset_ms,
            last_refusal: (activity.refusal.map(|(age, _)| ago(age))).zip(row.activity.refusal()),
            refused_topic: activity.refused_topic.map(String::from),
            lag: lags.max().unwrap_or(0),
        }
    }

    pub(super) fn handle_find_presence(&mut self, now: Now, link: LinkId, find: &FindPresence<'_>) {
        let (id, realm, bookmark) = (find.id, find.realm, Bookmark::decode(find.cursor));
        let is_due = bookmark.is_none_or(|bookmark| bookmark.has_more);
        self.serve_watcher(
            now,
            Request {
                link,
                id,
                realm,
                bookmark,
            },
            is_due,
        );
    }

    pub(super) fn presence_timeout(&mut self, now: Now) {
        if let Some(member) = self.presence.next_started(now.mono) {
            return self.list_member(now, member);
        }
        for request in self.presence.handle_timeout(now.mono) {
            self.serve_watcher(now, request, true);
        }
    }

    /// Refuses the held requests of a link that are no longer allowed.
    pub(super) fn review_watcher(&mut self, now: Now, link: LinkId) {
        for request in self.presence.held_for(link) {
            self.presence.cancel(link, request.id);
            self.serve_watcher(now, request, false);
        }
    }

    fn serve_watcher(&mut self, now: Now, request: Request, is_due: bool) {
        if let Err(rejection) = self.answer_or_hold(now, request, is_due) {
            self.counts.subscriptions_refused += 1;
            self.refuse_subscription(now, (request.link, request.id), topic::PRESENCE, rejection);
        }
    }

    fn answer_or_hold(
        &mut self,
        now: Now,
        request: Request,
        is_due: bool,
    ) -> Result<(), Rejection<SubscribeRefusal>> {
        let Request {
            link,
            id,
            realm,
            bookmark,
        } = request;
        let connection = self.links.connections.get(link).filter(|_| !self.draining);
        let connection = connection.ok_or(SubscribeRefusal::Draining)?;
        let peer = connection.peer().ok_or(SubscribeRefusal::Draining)?;
        self.records.check_presence(now, (link, peer), realm)?;
        let roster = self.presence.rosters.entry(realm).or_default();
        if !is_due || connection.unsent_answer_bytes() >= MAX_PAGE {
            return self.presence.hold(now.mono, request);
        }
        let max_len = connection.state.max_object.min(MAX_PAGE);
        let name_of = |node| self.records.name_of(realm, node);
        let supports = |bit| self.links.connections.supports(link, bit);
        let shows_activity =
            supports(capability::ACTIVITY) && self.records.is_operator((link, peer), realm);
        let shows = (shows_activity, supports(capability::REFUSED_TOPICS));
        let page = roster.page(now, bookmark, shows, max_len, name_of);
        let page = PresencePage {
            id,
            more: page.next.has_more,
            rows: &page.rows,
            reset: page.is_first,
            cursor: &page.next.encode(),
        };
        self.links.answer(link, &Frame::Presence(page));
        Ok(())
    }

    /// Notes a publication of one of this station's nodes. Calls and tallies are no facts.
    #[inline]
    pub(super) fn note_accepted(&mut self, now: Now, publication: &Publication<'_>) {
        if !call::is_call_topic(publication.topic) && !topic::is_tally(publication.topic) {
            let (node, date) = (publication.publisher, publication.published_at);
            self.presence
                .handle_fact(now, &publication.realm, node, date);
        }
    }

    pub(super) fn note_link_established(&mut self, now: Now, link: LinkId) {
        if let Some(node) = self.links.add_to_node(link)
            && let Some(realm) = self.presence.handle_first_link(now.mono, node)
        {
            self.log_connection((realm, node), link, None);
        }
    }

    pub(super) fn note_link_ended(&mut self, now: Now, link: LinkId, ending: Ending) {
        self.presence.remove_link(link);
        if let Some(node) = self.links.remove_from_node(link) {
            let address = self.link_address(link);
            let was_silent = self.links.silence(now.mono, link) >= self.config.probe_every;
            let ended =
                (self.presence).handle_last_link_ended(now.mono, node, ending, was_silent, address);
            if let Some((realm, end)) = ended {
                self.log_connection((realm, node), link, Some(end));
            }
        }
    }

    fn log_connection(
        &mut self,
        (realm, id): (RealmId, NodeId),
        link: LinkId,
        end: Option<Absence>,
    ) {
        if !self.records.is_nameless_service(realm, id) {
            let address = self.link_address(link);
            self.presence.connection_log.add(MemberConnection {
                realm,
                id,
                name: None,
                address,
                end,
            });
        }
    }

    /// Compares every row with the records, because the trusted keys or the date may have changed.
    pub(super) fn list_all_members(&mut self, now: Now) {
        let mut members = Vec::from_iter(self.records.members());
        for (realm, roster) in &self.presence.rosters {
            members.extend(roster.rows(0).map(|(_, row)| (*realm, row.node)));
        }
        members.sort_unstable();
        members.dedup();
        for member in members {
            self.list_member(now, member);
        }
    }

    pub(super) fn list_member(&mut self, now: Now, (realm, node): (RealmId, NodeId)) {
        let expires = self.records.member_until(now, realm, node);
        let link = self.links.of_node(node).next();
        let is_news = (self.presence).set_member(now.mono, (realm, node), expires, link.is_some());
        if let Some(link) = link.filter(|_| is_news && expires.is_some()) {
            self.note_early_link(now, (realm, node), link);
        }
        let start = self.records.member_from(now, realm, node);
        self.presence.set_start((realm, node), start);
    }

    /// Catches up on a link that a node had before the station learned of its membership.
    fn note_early_link(&mut self, now: Now, (realm, node): (RealmId, NodeId), link: LinkId) {
        self.log_connection((realm, node), link, None);
        let connection = self.links.connections.get(link);
        if let Some(stated) = connection.and_then(|it| it.state.stated_clock) {
            let age = now.mono.saturating_since(stated.mono).as_millis() as u64;
            self.presence
                .handle_clock(now, node, stated.wall.saturating_add(age));
        }
    }
}
