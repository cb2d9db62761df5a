//! Decides whether a node (client) may publish or subscribe, from the operator's rules and the
//! signed membership records.
//!
//! The realm (namespace) must first admit the node, or the refusal is `NotAllowed`. If the realm
//! has permissions, one of them must also cover the topic or filter, or the refusal is
//! `NotPermitted`. Calls (requests and replies) need no permission. A rule can name the realm's
//! members or the nodes that speak for an organisation, its *delegates*. A node counts as either
//! only while valid records *endorse* it.
//!
//! `Access` caches each endorsement that it relies on in `ActiveMembers`, together with its next
//! check. `next_lapsed` returns the nodes that fail that check, so that the station can withdraw
//! their subscriptions.

mod passes;

use alloc::vec::Vec;

use super::admission::ActiveMembers;
use super::permissions::{Admission, Grantees, Permission, Permissions};
use super::rules::AccessRules;
use super::table::Table;
use crate::base::time::{Instant, Now};
use crate::code::{PublishRefusal, SubscribeRefusal};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::record::{self, Record, RecordSlot, Subject};
use crate::topic::filter_trie::FilterTrie;
use crate::wire::{Body, Publication};
use crate::{KeyId, NodeId, RealmId, call, topic};

/// What a subscription asks to read.
#[derive(Clone, Copy)]
pub(in crate::station) struct Wanted<'a> {
    pub(in crate::station) realm: RealmId,
    pub(in crate::station) filter: &'a str,
    pub(in crate::station) has_tallies: bool,
}

/// The records on which a decision rests.
pub(super) struct Evidence<'a> {
    pub(super) now: Now,
    /// `None` while the store may lack a tombstone. Only active members then pass.
    pub(super) table: Option<&'a Table>,
}

/// The rules that have filters, by realm.
#[derive(Debug)]
struct Index {
    publishers: BTreeMap<RealmId, Permissions>,
    subscribers: BTreeMap<RealmId, Permissions>,
    sealed: BTreeMap<RealmId, FilterTrie<()>>,
    wholly_sealed: BTreeSet<RealmId>,
}

impl Index {
    fn of(rules: &AccessRules) -> Self {
        let index =
            |(realm, all): (&RealmId, &Vec<Permission>)| (*realm, Permissions::new(*realm, all));
        let mut sealed = BTreeMap::<_, FilterTrie<()>>::new();
        for (realm, filters) in &rules.sealed {
            for filter in filters {
                sealed.entry(*realm).or_default().entry(filter);
            }
        }
        let realms = rules.sealed.keys().copied();
        Self {
            publishers: rules.publishers.iter().map(index).collect(),
            subscribers: rules.subscribers.iter().map(index).collect(),
            sealed,
            wholly_sealed: realms.filter(|realm| rules.seals_whole(*realm)).collect(),
        }
    }

    /// No valid filter of a rule matches the topics of calls, so those need no exemption.
    fn requires_seal(&self, realm: &RealmId, name: &str) -> bool {
        let can_be_sealed = || !topic::is_system(name) && !topic::ANNOUNCEMENTS.contains(&name);
        self.sealed.get(realm).is_some_and(|filters| {
            filters.matches(name) || self.wholly_sealed.contains(realm) && can_be_sealed()
        })
    }
}

#[derive(Debug)]
pub(super) struct Access {
    rules: AccessRules,
    index: Index,
    pub(super) digest: [u8; 32],
    pub(super) members: ActiveMembers,
}

impl Access {
    pub(super) fn new(rules: AccessRules) -> Self {
        Self {
            digest: rules.digest(),
            index: Index::of(&rules),
            rules,
            members: ActiveMembers::default(),
        }
    }

    /// Replaces the rules. A realm may have another key now, so every member's check becomes due.
    pub(super) fn set_rules(&mut self, now: Instant, rules: AccessRules) {
        (self.digest, self.index, self.rules) = (rules.digest(), Index::of(&rules), rules);
        self.members.recheck_all(now);
    }

    #[cfg(feature = "testbed")]
    pub(super) fn admits_only_members(&self, realm: RealmId) -> bool {
        *self.rules.admission(&realm) == Admission::Members
    }

    pub(super) fn has_realm_key(&self) -> bool {
        self.rules.has_realm_key()
    }

    pub(super) fn realm_keys(&self) -> impl Iterator<Item = (RealmId, KeyId)> {
        self.rules
            .realm_keys
            .iter()
            .map(|(realm, key)| (*realm, *key))
    }

    pub(super) fn realm_key(&self, realm: &RealmId) -> Option<KeyId> {
        self.rules.realm_keys.get(realm).copied()
    }

    #[inline]
    pub(super) fn check_publish(
        &mut self,
        evidence: &Evidence<'_>,
        sender: NodeId,
        publication: &Publication<'_>,
    ) -> Result<(), PublishRefusal> {
        let (realm, name, publisher) =
            (publication.realm, publication.topic, publication.publisher);
        let (rules, mut judge) = self.judge(evidence, realm);
        let (admission, index) = (rules.admission(&realm), judge.index);
        // A gateway cannot lend its admission to another publisher.
        if !judge.is_among(admission, sender)
            || sender != publisher && !judge.is_among(admission, publisher)
        {
            return Err(PublishRefusal::NotAllowed);
        }
        let permits = |permissions: &Permissions| match topic::is_tally(name) {
            // A tally lists what a node has published, so any permission to publish covers it.
            true => {
                let all = &permissions.of_any;
                judge.is_granted(all, publisher)
                    || all.has_own && judge.is_endorsed(None, publisher)
            }
            false => judge.permits(permissions, publisher, name, Own::Named),
        };
        if !call::is_call_topic(name) && !index.publishers.get(&realm).is_none_or(permits) {
            return Err(PublishRefusal::NotPermitted);
        }
        match publication.body {
            Body::Payload(_) if index.requires_seal(&realm, name) => Err(PublishRefusal::NotSealed),
            _ => Ok(()),
        }
    }

    pub(super) fn check_subscribe(
        &mut self,
        evidence: &Evidence<'_>,
        node: NodeId,
        wanted: Wanted<'_>,
    ) -> Result<(), SubscribeRefusal> {
        self.check_reader(evidence, node, wanted, Own::Named)
    }

    fn check_reader(
        &mut self,
        evidence: &Evidence<'_>,
        node: NodeId,
        wanted: Wanted<'_>,
        own: Own,
    ) -> Result<(), SubscribeRefusal> {
        let Wanted { realm, filter, .. } = wanted;
        let (rules, mut judge) = self.judge(evidence, realm);
        if !judge.is_among(rules.admission(&realm), node) {
            return Err(SubscribeRefusal::NotAllowed);
        }
        let is_permitted = judge
            .index
            .subscribers
            .get(&realm)
            .is_none_or(|permissions| {
                (call::is_call_topic(filter) || judge.permits(permissions, node, filter, own))
                    && (!wanted.has_tallies || judge.is_granted(&permissions.of_tallies, node))
            });
        is_permitted
            .then_some(())
            .ok_or(SubscribeRefusal::NotPermitted)
    }

    /// Checks that a node is an admitted member, and that a rule shows it the realm's presence.
    pub(super) fn check_presence(
        &mut self,
        evidence: &Evidence<'_>,
        node: NodeId,
        realm: RealmId,
    ) -> Result<(), SubscribeRefusal> {
        let (rules, mut judge) = self.judge(evidence, realm);
        if !judge.is_endorsed(None, node) || !judge.is_among(rules.admission(&realm), node) {
            return Err(SubscribeRefusal::NotAllowed);
        }
        let mut watchers = rules.watchers.get(&realm).into_iter().flatten();
        match watchers.any(|who| judge.is_among(who, node)) {
            true => Ok(()),
            false => Err(SubscribeRefusal::NotPermitted),
        }
    }

    /// Whether the right to subscribe or to watch presence can depend on a member's name.
    pub(super) fn has_readers_by_name(&self, realm: &RealmId) -> bool {
        let all = self.index.subscribers.get(realm).map(|it| &it.of_any);
        let mut watchers = self.rules.watchers.get(realm).into_iter().flatten();
        all.is_some_and(|all| all.has_own || !all.names.is_empty())
            || watchers.any(|who| matches!(who, Admission::Name(_)))
    }

    /// Whether a node may read a term. Its signer may, so that an issuer needs no membership.
    pub(super) fn may_read(
        &mut self,
        evidence: &Evidence<'_>,
        node: NodeId,
        term: &Record,
    ) -> bool {
        let (rules, mut judge) = self.judge(evidence, term.realm());
        node == term.signer_node() || judge.is_among(rules.admission(&term.realm()), node)
    }

    /// Returns a node whose membership or delegation has ended since the station relied on it.
    pub(super) fn next_lapsed(&mut self, now: Now, table: &Table) -> Option<(RealmId, NodeId)> {
        let table = Some(table);
        let evidence = Evidence { now, table };
        loop {
            let (realm, org, node) = self.members.pop_due(now.mono)?;
            let (_, mut judge) = self.judge(&evidence, realm);
            if !judge.is_endorsed(org.as_deref(), node) {
                return Some((realm, node));
            }
        }
    }

    #[inline]
    fn judge<'a>(
        &'a mut self,
        evidence: &'a Evidence<'a>,
        realm: RealmId,
    ) -> (&'a AccessRules, Judge<'a>) {
        let (rules, members) = (&self.rules, &mut self.members);
        let judge = Judge {
            evidence,
            realm,
            rules,
            index: &self.index,
            members,
        };
        (rules, judge)
    }
}

/// Whom a permission for `own` allows in one request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Own {
    /// The member whose name is in the topic or filter.
    Named,
    Nobody,
}

/// Finds out which nodes a rule of one realm stands for.
struct Judge<'a> {
    evidence: &'a Evidence<'a>,
    realm: RealmId,
    rules: &'a AccessRules,
    index: &'a Index,
    members: &'a mut ActiveMembers,
}

impl<'a> Judge<'a> {
    /// Whether a node has a permission that covers a topic or a filter.
    #[inline]
    fn permits(&mut self, permissions: &Permissions, node: NodeId, wanted: &str, own: Own) -> bool {
        permissions.any_covering(wanted, |rule, who| {
            self.is_granted(who, node)
                || who.has_own && own == Own::Named && self.owner(rule, wanted) == Some(node)
        })
    }

    /// Whether a node is among `who`, apart from `own`.
    #[inline]
    fn is_granted(&mut self, who: &Grantees, node: NodeId) -> bool {
        who.is_open
            || who.nodes.contains(&node)
            || who.has_members && self.is_endorsed(None, node)
            || who.orgs.iter().any(|org| self.is_endorsed(Some(org), node))
            || !who.names.is_empty()
                && self.name_of(node).is_some_and(|name| {
                    who.names.contains(name) && self.only_member(name) == Some(node)
                })
    }

    #[inline]
    fn is_among(&mut self, who: &Admission, node: NodeId) -> bool {
        match who {
            Admission::Open => true,
            Admission::Nodes(nodes) => nodes.contains(&node),
            Admission::Members => self.is_endorsed(None, node),
            Admission::Org(org) => self.is_endorsed(Some(org), node),
            Admission::Name(name) => self.only_member(name) == Some(node),
            Admission::Own => false,
        }
    }

    /// The only member whose name stands in `topic` where `filter` has its first `*`.
    fn owner(&mut self, filter: &str, topic: &str) -> Option<NodeId> {
        let mut segments = filter.split('/').zip(topic.split('/'));
        let (_, name) = segments.find(|(pattern, _)| *pattern == "*")?;
        self.only_member(name)
    }

    fn name_of(&self, node: NodeId) -> Option<&'a str> {
        let realm_key = *self.rules.realm_keys.get(&self.realm)?;
        let slot = self.slot(Subject::Term(node), realm_key);
        self.evidence.table?.get(&slot)?.term()?.name.as_deref()
    }

    /// The member with this name, unless another member has it too.
    fn only_member(&mut self, name: &str) -> Option<NodeId> {
        let (now, table) = (self.evidence.now, self.evidence.table?);
        let realm_key = *self.rules.realm_keys.get(&self.realm)?;
        let mut members = table
            .named(now.wall, self.realm, realm_key, name)
            .filter(|(_, term)| self.is_endorsed(None, term.node));
        let (record, term) = members.next()?;
        let is_valid = term.stolen_at.is_none() && table.valid_until(now, &record.slot()).is_some();
        (is_valid && members.next().is_none()).then_some(term.node)
    }

    /// Whether a node is a member, or a delegate of `org`. If so, its next check is scheduled.
    fn is_endorsed(&mut self, org: Option<&str>, node: NodeId) -> bool {
        let (now, member) = (self.evidence.now, (self.realm, org, node));
        self.members.is_current(now, member)
            || self
                .endorsed_until(org, node)
                .map(|end| self.members.insert(now.mono, member, end))
                .is_some()
    }

    fn endorsed_until(&self, org: Option<&str>, node: NodeId) -> Option<Now> {
        if let Some(org) = org {
            return Some(self.delegation(org, node)?.1);
        }
        let realm_key = *self.rules.realm_keys.get(&self.realm)?;
        let slot = self.slot(Subject::Member(node), realm_key);
        self.evidence.table?.valid_until(self.evidence.now, &slot)
    }

    /// A node's live delegation, and when that or the organisation's directory ends.
    fn delegation(&self, org: &str, node: NodeId) -> Option<(&Record, Now)> {
        let (now, table) = (self.evidence.now, self.evidence.table?);
        let realm_key = *self.rules.realm_keys.get(&self.realm)?;
        let directory = self.slot(Subject::Directory(org.into()), realm_key);
        let org_key = table.get(&directory)?.org_key()?;
        let delegation = self.slot(Subject::Delegation(org.into(), node), org_key);
        let (a, b) = (
            table.valid_until(now, &directory)?,
            table.valid_until(now, &delegation)?,
        );
        let end = Now::new(a.mono.min(b.mono), a.wall.min(b.wall));
        Some((table.get(&delegation)?, end))
    }

    fn slot(&self, subject: Subject, signer: KeyId) -> RecordSlot {
        record::slot(&subject.key(self.realm, signer), signer)
    }
}
