//! A resolver that answers from memory.
//!
//! A *resolver* gives a node the keys of encrypted topics, and says whether a subscription accepts
//! a publisher. This one needs no network: it derives keys from shared secrets, and looks
//! publishers up in fixed lists. It refuses a publisher that a known realm does not list, and
//! answers `Unknown` for any other realm.

use std::collections::BTreeSet;

use tidings::SourceAnswer;
use tidings::code::{SourceRefusal, UnopenedReason};
use tidings::keyring::KeySelector;
use tidings::{KeyPeriods, KeyQuestion, NodeId, RealmId, Source, WallMs};

use crate::{Clock, Reply, Resolver, SharedKeys};

/// A fixed set of group secrets, realm members and delegated nodes. Secrets are wiped on drop.
#[derive(Clone, Debug, Default)]
pub struct StaticResolver {
    groups: Vec<SharedKeys>,
    /// Realms whose members and delegates are all listed.
    realms: BTreeSet<RealmId>,
    members: BTreeSet<(RealmId, NodeId)>,
    orgs: BTreeSet<(RealmId, String, NodeId)>,
}

impl StaticResolver {
    /// Creates an empty resolver.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a group's secret. If a group has several, the first one seals and all of them open.
    #[must_use]
    pub fn group(mut self, keys: SharedKeys) -> Self {
        self.groups.push(keys);
        self
    }

    /// Declares a realm's lists complete. An unlisted publisher is then refused instead of unknown.
    #[must_use]
    pub fn realm(mut self, realm: RealmId) -> Self {
        self.realms.insert(realm);
        self
    }

    /// Adds a member of a realm.
    #[must_use]
    pub fn member(mut self, realm: RealmId, member: NodeId) -> Self {
        self.members.insert((realm, member));
        self.realm(realm)
    }

    /// Adds a node that the organisation of this name delegates.
    #[must_use]
    pub fn org(mut self, realm: RealmId, name: impl Into<String>, node: NodeId) -> Self {
        self.orgs.insert((realm, name.into(), node));
        self.realm(realm)
    }

    /// The groups' secrets.
    pub fn groups(&self) -> &[SharedKeys] {
        &self.groups
    }

    /// Returns the requested keys at the given time, or for history at the time of the publication.
    ///
    /// # Errors
    /// `NoDistributor` for an unknown group, or `UnknownPeriod`.
    pub fn key_periods(
        &self,
        question: &KeyQuestion,
        wall: WallMs,
    ) -> Result<KeyPeriods, UnopenedReason> {
        let is_it =
            |keys: &&SharedKeys| keys.realm() == question.realm && keys.prefix() == question.prefix;
        let mut found = self.groups.iter().filter(is_it);
        let first = found.next().ok_or(UnopenedReason::NoDistributor)?;
        let wall = question.published_at.unwrap_or(wall);
        let given = first.periods(question.which, wall);
        match question.which {
            KeySelector::Current => given,
            one => found.fold(given, |given, older| {
                given.or_else(|_| older.periods(one, wall))
            }),
        }
    }

    /// Decides whether a source admits a publisher. An admission has no expiry, but the core still
    /// repeats the lookup.
    pub fn admits(&self, realm: RealmId, source: Source, publisher: NodeId) -> SourceAnswer {
        let (known, refusal) = match source {
            _ if !self.realms.contains(&realm) => return SourceAnswer::Unknown,
            Source::Members => {
                let known = self.members.contains(&(realm, publisher));
                (known, SourceRefusal::NotFound)
            }
            Source::Org(name) => {
                let known = self.orgs.contains(&(realm, name, publisher));
                (known, SourceRefusal::NotDelegated)
            }
            _ => return SourceAnswer::Unknown,
        };
        match known {
            true => SourceAnswer::Admit {
                until: WallMs::new(u64::MAX),
            },
            false => SourceAnswer::Refuse(refusal),
        }
    }
}

#[cfg(feature = "json")]
impl tidings_json::GroupKeys for StaticResolver {
    fn period(
        &self,
        realm: RealmId,
        topic: &str,
        id: [u8; 8],
        published_at: WallMs,
    ) -> Option<tidings::keyring::KeyPeriod> {
        self.groups
            .iter()
            .filter(|keys| keys.realm() == realm && keys.covers(topic))
            .find_map(|keys| {
                keys.periods(KeySelector::One(id), published_at)
                    .ok()?
                    .periods
                    .pop()
            })
    }

    /// The group with the longest prefix decides, and its first secret sets the policy.
    fn requires_seal(&self, realm: RealmId, topic: &str) -> bool {
        self.groups
            .iter()
            .filter(|keys| keys.realm() == realm && keys.covers(topic))
            .min_by_key(|keys| std::cmp::Reverse(keys.prefix().len()))
            .is_some_and(|keys| keys.policy == tidings::code::SealPolicy::Required)
    }
}

impl Resolver for StaticResolver {
    fn keys(&mut self, question: KeyQuestion, reply: Reply<Result<KeyPeriods, UnopenedReason>>) {
        reply.answer(self.key_periods(&question, Clock::start().now().wall));
    }

    fn source(
        &mut self,
        realm: RealmId,
        source: Source,
        publisher: NodeId,
        reply: Reply<SourceAnswer>,
    ) {
        reply.answer(self.admits(realm, source, publisher));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_realm_refuses_unlisted_publishers() {
        let (realm, other) = (RealmId::of_name("demo"), RealmId::of_name("other"));
        let [member, node, stranger] = [1, 2, 3].map(|n| NodeId::new([n; 32]));
        let table = StaticResolver::new()
            .member(realm, member)
            .org(realm, "acme", node);
        let until = WallMs::new(u64::MAX);
        let asked = |source: Source, who| table.admits(realm, source, who);
        let acme = || Source::Org("acme".to_owned());
        assert_eq!(
            asked(Source::Members, member),
            SourceAnswer::Admit { until }
        );
        assert_eq!(asked(acme(), node), SourceAnswer::Admit { until });
        let refused = SourceAnswer::Refuse(SourceRefusal::NotFound);
        assert_eq!(asked(Source::Members, node), refused);
        let refused = SourceAnswer::Refuse(SourceRefusal::NotDelegated);
        for (source, who) in [(acme(), member), (acme(), stranger)] {
            assert_eq!(asked(source, who), refused);
        }
        let elsewhere = table.admits(other, Source::Members, member);
        assert_eq!(elsewhere, SourceAnswer::Unknown);
    }
}
