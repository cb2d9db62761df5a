//! Reads `KEY.terms`, the file of *terms*, in which a realm's key records when each node
//! was a member, and under which name.
//!
//! The commands use it to map between names and nodes, and to keep a former member from returning
//! under a name that another member has.

use std::collections::{BTreeMap, BTreeSet};

use tidings::NodeId;
use tidings::internal::issuer::{Issued, Listed, member};
use tidings::record::{Inviter, Record, Term};

use super::issuer::Issuer;
use super::now;
use crate::terminal::exit::Failure;
use crate::values::names::shown;

/// The terms of a realm's key.
#[derive(Clone, Copy)]
pub(crate) struct Terms<'a>(&'a Issuer);

impl<'a> Terms<'a> {
    pub(crate) fn new(issuer: &'a Issuer) -> Self {
        Self(issuer)
    }

    /// Reads all terms.
    pub(crate) fn all(self) -> Result<Listed, Failure> {
        self.0.terms.read(|list| list.all().cloned())
    }

    /// The nodes that have had this name, in the order of their last changes.
    pub(crate) fn named(self, name: &str) -> Result<Vec<NodeId>, Failure> {
        let mut terms = self.0.terms.read(|list| list.named(name))?;
        terms.sort_by_key(Record::version);
        Ok(terms
            .iter()
            .filter_map(|term| Some(term.term()?.node))
            .collect())
    }

    /// Fails if a former member would return under a name that another member has. A key keeps its
    /// first name, and `own` allows neither of two members that share one.
    ///
    /// `new_names` are the names that the same command gives, each with its node if that is known.
    pub(crate) fn check_returning(
        self,
        nodes: &[NodeId],
        new_names: &[(&str, Option<NodeId>)],
    ) -> Result<(), Failure> {
        let drafts = self.0.rules().drafts(nodes)?.into_iter();
        let kept = BTreeMap::from_iter(drafts.filter_map(|it| Some((it.term.node, it.term.name?))));
        // A search for one name verifies only the terms that have it.
        let holders = match Vec::from_iter(kept.values())[..] {
            [] => return Ok(()),
            [name] => {
                BTreeMap::from_iter(self.named(name)?.into_iter().map(|it| (it, name.clone())))
            }
            _ => self.names()?,
        };
        let listed = self.0.issued_to(|node| holders.contains_key(&node))?;
        let lasting = listed
            .values()
            .filter(|it| !it.record.is_tombstone() && it.lasts(now()));
        let members = BTreeSet::from_iter(lasting.filter_map(|it| member(&it.record)));

        let mut taken = BTreeSet::from_iter(members.iter().map(|node| holders[node].as_str()));
        for (name, node) in new_names {
            if node.is_none_or(|node| !kept.contains_key(&node)) {
                taken.insert(*name);
            }
        }
        for (node, name) in &kept {
            if !members.contains(node) && !taken.insert(name.as_str()) {
                return Err(Failure::usage(format!(
                    "cannot admit {node}: that key keeps its first name {}, which belongs to another member. invite a new key, or first revoke that member",
                    shown(name)
                )));
            }
        }
        Ok(())
    }

    /// The name of each node that has one.
    pub(crate) fn names(self) -> Result<BTreeMap<NodeId, String>, Failure> {
        self.each(|term| term.name.clone())
    }

    /// Like [`names`](Self::names), but verifies only the terms of the `wanted` nodes.
    pub(crate) fn names_of(
        self,
        wanted: impl Fn(NodeId) -> bool,
    ) -> Result<BTreeMap<NodeId, String>, Failure> {
        let listed = self.0.terms.read(|list| list.about_nodes(wanted))?;
        let terms = listed.values().filter_map(|issued| issued.record.term());
        Ok(terms
            .filter_map(|term| Some((term.node, term.name.clone()?)))
            .collect())
    }

    /// The nodes whose terms have no name.
    pub(crate) fn nameless(self) -> Result<Vec<NodeId>, Failure> {
        let nameless = self.each(|term| term.name.is_none().then_some(()))?;
        Ok(nameless.into_keys().collect())
    }

    /// What each inviter may pass on.
    pub(crate) fn inviters(self) -> Result<BTreeMap<NodeId, Inviter>, Failure> {
        self.each(|term| term.inviter.clone())
    }

    /// One part of each term that has it.
    fn each<T>(self, part: fn(&Term) -> Option<T>) -> Result<BTreeMap<NodeId, T>, Failure> {
        let with_node = |listed: Issued| {
            let term = listed.record.term()?;
            Some((term.node, part(term)?))
        };
        Ok(self.all()?.into_values().filter_map(with_node).collect())
    }
}
