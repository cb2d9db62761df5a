//! `View`, which shows an application who is connected. Each station knows only its own links, so
//! the view combines what all of a node's stations report into one state for each member.
//!
//! A member is online while any station has a link of it, and during the grace period after that
//! link's end. It is unknown if a station that had it no longer answers, unless another station has
//! seen it leave since. Only otherwise is it offline.
//!
//! One station's list alone would show the members of the others as offline. So after the first
//! answer, the view waits for the stations that are still connecting or sending their lists. If
//! those make no progress, it goes on without them, and `missing_stations` counts them.

use alloc::vec::Vec;
use core::mem;

use super::members::Members;
use super::source::{Claim, Reach, Source};
use super::types::{Activity, Change, Member, Obstacle, PresenceId, State};
use crate::base::deadlines::Deadlines;
use crate::code::SubscribeRefusal;
use crate::latest::Status;
use crate::wire::PresencePage;
use crate::{Instant, LinkId, NodeId, Now, RealmId, soonest};

/// How long the view waits for a further station to connect, and for its next page.
const DIAL_WAIT_MS: u64 = 5_000;
const PAGE_WAIT_MS: u64 = 30_000;
/// The estimated memory for a claim or a member, with its name and its index entries.
const ENTRY_BYTES: usize = 256;

/// The members of a realm, each with its state. It keeps them in every [`Status`].
#[derive(Debug)]
pub struct View {
    pub(crate) id: PresenceId,
    pub(crate) realm: RealmId,
    max_members: usize,
    /// One for each configured station.
    sources: Vec<Source>,
    members: Members,
    /// When the members that are within a grace must be judged again.
    graces: Deadlines<NodeId>,
    /// When a station last made progress with its first answer.
    advanced_at: Instant,
    /// When the wait for further stations ends.
    waits_until: Option<Instant>,
    status: Status,
    /// The number of stations on whose lists `members` rests.
    current_sources: usize,
    announced_status: Option<Status>,
    /// Whether the driver has had a `Ready` since it last took all changes.
    is_ready: bool,
}

impl View {
    /// The member with this name. If several share it, one that is online comes first.
    pub fn get(&self, name: &str) -> Option<&Member> {
        (self.members.named(name)).min_by_key(|member| !member.is_online())
    }

    /// The member with this id.
    pub fn get_by_id(&self, id: NodeId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// All members, in the order of their names.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter()
    }

    /// What the stations had last seen of a member when they sent their lists. The view does not
    /// update it, so open a new one for newer details.
    ///
    /// Only a node with the realm's own key gets this, and only from stations with the capability
    /// `activity`. Of several stations, the one with the latest news decides each part.
    pub fn activity(&self, id: NodeId) -> Option<Activity> {
        let all = || (self.claims(id)).filter_map(|it| Some((it, it.activity.as_deref()?)));
        let (_, last_fact) = all().max_by_key(|(_, it)| (it.has_published, it.silent_since))?;
        let (_, last_link) =
            all().max_by_key(|(it, _)| (it.absence.is_none(), it.was_seen(), it.since.wall))?;
        let (_, last_refused) = all().max_by_key(|&(_, it)| &it.last_refusal)?;
        Some(Activity {
            clock_offset_ms: last_link.clock_offset_ms,
            last_refusal: last_refused.last_refusal.clone(),
            refused_topic: last_refused.refused_topic.clone(),
            ..*last_fact
        })
    }

    /// `Live` while the view follows at least one station, and `Offline` while it has no link.
    pub fn status(&self) -> Status {
        self.status
    }

    /// Why a linked station sends no list. If no station sends one, the status is `Refused`.
    pub fn obstacle(&self) -> Option<Obstacle> {
        self.sources.iter().find_map(|source| source.obstacle)
    }

    /// The number of the node's stations that the view does not follow. A member that shows as
    /// offline may have connected to one of those.
    pub fn missing_stations(&self) -> usize {
        self.sources.len() - self.current_sources
    }

    /// The number of rows that the view holds, which shows whether a load advances.
    #[doc(hidden)]
    pub fn rows(&self) -> usize {
        self.sources.iter().map(Source::len).sum()
    }

    pub(crate) fn new(now: Now, id: PresenceId, realm: RealmId, max_members: usize) -> Self {
        Self {
            id,
            realm,
            max_members,
            sources: Vec::new(),
            members: Members::default(),
            graces: Deadlines::default(),
            advanced_at: now.mono,
            waits_until: None,
            status: Status::Offline,
            current_sources: 0,
            announced_status: None,
            is_ready: false,
        }
    }

    /// Follows the links and the timers. `send` sends a request with a cursor, and returns its id.
    pub(crate) fn update(
        &mut self,
        now: Now,
        stations: &[Reach],
        mut send: impl FnMut(LinkId, &[u8]) -> Option<u64>,
    ) {
        self.sources.resize_with(stations.len(), Source::default);
        if !self.sources.iter().any(Source::has_answered) {
            self.advanced_at = now.mono;
        }
        for (source, reach) in self.sources.iter_mut().zip(stations) {
            source.set_reach(now.mono, *reach);
            source.ask(now.mono, &mut send);
        }
        self.settle(now, false);
        while let Some(id) = self.graces.pop_due(now.mono) {
            self.judge(now, id);
        }
    }

    /// Applies a station's answer, and returns whether it is for a request of this view.
    pub(crate) fn handle_answer(
        &mut self,
        now: Now,
        request: (LinkId, u64),
        answer: Result<&PresencePage<'_>, SubscribeRefusal>,
    ) -> bool {
        let asked = |source: &Source| source.request == Some(request);
        let Some(index) = self.sources.iter().position(asked) else {
            return false;
        };
        let rows = self.rows();
        let was_first = !self.sources[index].has_answered();
        let mut has_new_list = false;
        match answer {
            Ok(page) => {
                for row in page.rows() {
                    self.graces.cancel(self.grace_end(row.node), row.node);
                }
                has_new_list = self.sources[index].handle_page(now, page, self.max_members);
            }
            Err(reason) => self.sources[index].handle_obstacle(now.mono, Obstacle::Station(reason)),
        }
        if was_first && (self.rows() > rows || self.sources[index].has_answered()) {
            self.advanced_at = now.mono;
        }
        self.settle(now, has_new_list);
        for row in answer.iter().flat_map(|page| page.rows()) {
            self.judge(now, row.node);
        }
        true
    }

    /// Decides the status, and judges every member again if the lists that count have changed.
    fn settle(&mut self, now: Now, has_new_list: bool) {
        let any = |test: fn(&Source) -> bool| self.sources.iter().any(test);
        let status = if any(|source| source.is_current) {
            Status::Live
        } else if any(|source| source.obstacle.is_some_and(is_permanent)) {
            Status::Refused
        } else if any(|source| matches!(source.reach, Reach::Linked(_))) {
            Status::Loading
        } else {
            Status::Offline
        };
        let is_new_result =
            status != self.status && matches!(status, Status::Live | Status::Refused);
        self.waits_until = self
            .wait_end()
            .filter(|end| is_new_result && now.mono < *end);
        self.status = self.waits_until.map_or(status, |_| Status::Loading);

        let current = self.current().count();
        if mem::replace(&mut self.current_sources, current) != current || has_new_list {
            self.graces = Deadlines::default();
            let listed = self
                .current()
                .flat_map(|source| source.claims.keys().copied());
            let new = listed.filter(|id| self.members.get(id).is_none());
            for id in Vec::from_iter(new.chain(self.members().map(|member| member.id))) {
                self.judge(now, id);
            }
        }
    }

    /// Until when the stations that have not answered yet are worth waiting for.
    fn wait_end(&self) -> Option<Instant> {
        let silent = self.sources.iter().filter(|source| !source.has_answered());
        let waits = silent.filter_map(|source| match source.reach {
            Reach::Dialling => Some(DIAL_WAIT_MS),
            Reach::Linked(_) => Some(PAGE_WAIT_MS),
            Reach::Away | Reach::Unsupported => None,
        });
        Some(self.advanced_at.saturating_add_millis(waits.max()?))
    }

    /// The sources whose claims count at present.
    fn current(&self) -> impl Iterator<Item = &Source> {
        (self.sources.iter()).filter(|source| source.is_current && self.status == Status::Live)
    }

    fn claims(&self, id: NodeId) -> impl Iterator<Item = &Claim> {
        self.current()
            .filter_map(move |source| source.claims.get(&id))
    }

    fn judge(&mut self, now: Now, id: NodeId) {
        self.forget_outdated_links(id);
        let old = self.members.get(&id);
        let Some(claim) = self.claims(id).max_by_key(|claim| claim.rank(now.mono)) else {
            if self.status == Status::Live {
                self.members.remove(id);
            } else if let Some(old) = old.filter(|old| old.is_online()) {
                let (state, since) = (State::Unknown, now.wall);
                self.members.set(Member {
                    state,
                    since,
                    ..old.clone()
                });
            }
            return;
        };
        let may_return = self.grace_end(id) > Some(now.mono);
        let (state, since, reason) = if claim.is_linked(now.mono) {
            (State::Online, claim.since.wall, None)
        } else if may_return || self.sources.iter().any(|source| source.has_lost(&id)) {
            (State::Unknown, now.wall, None)
        } else {
            (State::Offline, claim.since.wall, claim.absence)
        };
        let name = self.claims(id).find_map(|claim| claim.name.clone());
        self.members.set(Member {
            id,
            name,
            state,
            since,
            reason,
        });
        if let Some(end) = self.grace_end(id).filter(|end| now.mono < *end) {
            self.graces.insert(end, id);
        }
    }

    /// Tells the sources that the view no longer follows how a member's other links have ended.
    fn forget_outdated_links(&mut self, id: NodeId) {
        if self.sources.iter().any(|source| source.has_lost(&id)) {
            let ends = self
                .claims(id)
                .filter_map(|it| Some((it.absence?, it.since)));
            for (absence, ended) in Vec::from_iter(ends) {
                for source in &mut self.sources {
                    source.handle_end_elsewhere(id, absence, ended);
                }
            }
        }
    }

    /// When the last grace of a member ends. A station that has not seen it counts only while its
    /// state is unknown, because that station may have had it before a restart.
    fn grace_end(&self, id: NodeId) -> Option<Instant> {
        let is_unknown = self.members.get(&id)?.state == State::Unknown;
        let claims = self
            .claims(id)
            .filter(|claim| claim.was_seen() || is_unknown);
        claims.map(|claim| claim.grace_ends).max()
    }

    /// Asks the refusing stations again at the next update, because the node has a new pass.
    pub(crate) fn handle_pass(&mut self) {
        for source in &mut self.sources {
            source.retry_at = None;
        }
    }

    pub(crate) fn requests(&self) -> impl Iterator<Item = (LinkId, u64)> {
        self.sources.iter().filter_map(|source| source.request)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let retries = self.sources.iter().map(|source| source.retry_at);
        retries.fold(soonest(self.waits_until, self.graces.next()), soonest)
    }

    /// Whether the driver must now learn that there are changes.
    pub(crate) fn take_ready(&mut self) -> bool {
        (self.members.has_changes() || self.announced_status != Some(self.status))
            && !mem::replace(&mut self.is_ready, true)
    }

    pub(crate) fn poll_change(&mut self) -> Option<Change> {
        let change = self.members.poll_change().or_else(|| {
            let is_new = self.announced_status.replace(self.status) != Some(self.status);
            is_new.then_some(Change::Status(self.status))
        });
        self.is_ready &= change.is_some();
        change
    }

    pub(crate) fn memory(&self) -> usize {
        (self.rows() + self.members.len()) * ENTRY_BYTES
    }
}

fn is_permanent(obstacle: Obstacle) -> bool {
    obstacle != Obstacle::Station(SubscribeRefusal::Draining)
}
