//! Whom a rule admits, and an index of one realm's permissions for publishing or for subscribing.
//!
//! A fleet can have a rule for each of thousands of devices. A request therefore visits only the
//! filters that can cover it, and the rules of one filter are merged.

use alloc::string::String;

use crate::collections::btree::LargeSet;
use crate::topic::filter_trie::FilterTrie;
use crate::{NodeId, RealmId, topic};

/// The nodes that a station admits to a realm, or that a permission is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Admission {
    /// Every node.
    #[default]
    Open,
    /// Only these nodes. An empty set closes the realm.
    Nodes(alloc::collections::BTreeSet<NodeId>),
    /// Only nodes that the realm key currently endorses.
    Members,
    /// Only the current delegates of the organisation with this name.
    Org(String),
    /// Only the member whose name stands in the topic where the permission's filter has its first
    /// `*`. If two members share that name, this allows neither. It never allows a pass.
    ///
    /// It is valid only in a permission.
    Own,
    /// Only the member with this name. If two members share it, this allows neither.
    ///
    /// It is valid only in a permission, and in a rule for presence.
    Name(String),
}

/// A filter, and the nodes that may use it.
pub(super) type Permission = (String, Admission);

/// The union of several [`Admission`]s.
#[derive(Debug, Default)]
pub(super) struct Grantees {
    pub(super) is_open: bool,
    pub(super) has_members: bool,
    pub(super) has_own: bool,
    pub(super) names: LargeSet<String>,
    pub(super) nodes: LargeSet<NodeId>,
    pub(super) orgs: LargeSet<String>,
}

impl Grantees {
    fn add(&mut self, who: &Admission) {
        match who {
            Admission::Open => self.is_open = true,
            Admission::Members => self.has_members = true,
            Admission::Own => self.has_own = true,
            Admission::Name(name) => {
                self.names.insert(name.clone());
            }
            Admission::Nodes(nodes) => self.nodes.extend(nodes.iter().copied()),
            Admission::Org(org) => {
                self.orgs.insert(org.clone());
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Permissions {
    by_filter: FilterTrie<(String, Grantees)>,
    /// Those who have any of the permissions.
    pub(super) of_any: Grantees,
    /// Those who have one that covers the realm's tallies.
    pub(super) of_tallies: Grantees,
}

impl Permissions {
    /// The filters must be valid.
    pub(super) fn new<'a>(realm: RealmId, all: impl IntoIterator<Item = &'a Permission>) -> Self {
        let mut index = Self::default();
        for (filter, who) in all {
            let (rule, grantees) = index.by_filter.entry(filter);
            rule.clone_from(filter);
            grantees.add(who);
            index.of_any.add(who);
            if covers_tallies(filter, realm) {
                index.of_tallies.add(who);
            }
        }
        index
    }

    /// Whether `allows` accepts one of the permissions that cover a topic or a filter.
    #[inline]
    pub(super) fn any_covering(
        &self,
        wanted: &str,
        mut allows: impl FnMut(&str, &Grantees) -> bool,
    ) -> bool {
        let mut is_allowed = false;
        self.by_filter.for_each_matching(wanted, |(rule, who)| {
            is_allowed = is_allowed || topic::covers(rule, wanted) && allows(rule, who);
        });
        is_allowed
    }

    /// Whether some topic matches both `filter` and one of the permissions.
    pub(super) fn overlaps(&self, filter: &str) -> bool {
        self.by_filter.overlaps(filter)
    }
}

/// Whether a filter matches `REALM/_tally`. Tallies reveal every topic of their realm.
fn covers_tallies(filter: &str, realm: RealmId) -> bool {
    let (first, rest) = filter.split_once('/').unwrap_or((filter, ""));
    let names_realm = || first == "*" || RealmId::of_name(first) == realm;
    filter == "**" || matches!(rest, "**" | "*" | "_tally") && names_realm()
}
