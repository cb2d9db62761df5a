//! Reads `KEY.terms`, the file of *terms*, in which a realm's key records when each node
//! was a member, and under which name.
//!
//! The commands use it to map between names and nodes.

use std::collections::BTreeMap;

use tidings::NodeId;
use tidings::internal::issuer::{Issued, Listed};
use tidings::record::{Inviter, Record, Term};

use super::issuer::Issuer;
use crate::terminal::exit::Failure;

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
