//! Decides which node may have a member's name.
//!
//! Permissions and readers grant rights by name, so two rules hold. A key keeps its first name,
//! because its term has one name for all its facts. And a name belongs to one member at a time,
//! because a station allows neither of two members that share one.
//!
//! The key's lists may come from an old backup, so [`Names`] also considers the records that the
//! stations hold. Only records that the key has signed count, and a newer one in the list overrides
//! them. A dishonest station can therefore hide a member, but cannot invent one.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Issued, Issuer, Job, List, Refusal, Step, member, merge};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::record::{Found, Record, Subject};
use crate::{NodeId, WallMs};

/// What an issuer knows about some names and nodes.
#[derive(Debug, Default)]
pub struct Names {
    /// The name in each node's term.
    kept: BTreeMap<NodeId, String>,
    /// The present members under each name of interest.
    holders: BTreeMap<String, Vec<NodeId>>,
    members: BTreeSet<NodeId>,
    stolen: BTreeSet<NodeId>,
}

impl<'a, L: List> Issuer<'a, L> {
    /// Fetches the stations' terms of these nodes, and the member records of those that have one.
    /// A failed lookup adds nothing.
    pub fn look_up(self, nodes: &[NodeId]) -> Job<'a, Vec<Record>, L> {
        let own = move |found: Vec<Found>| {
            let records = found.into_iter().flatten().flatten();
            records.filter(move |it| (it.realm(), it.signer()) == (self.realm, self.key_id))
        };
        let keys = nodes.iter().map(|node| self.key_of(&Subject::Term(*node)));
        Step::find(keys.collect(), move |_, found| {
            let mut held = Vec::from_iter(own(found));
            let terms = held.iter().filter_map(Record::term);
            let keys = terms.map(|term| self.key_of(&Subject::Member(term.node)));
            Step::find(keys.collect(), move |_, found| {
                held.extend(own(found));
                Ok(Step::Done(held))
            })
        })
    }

    /// Finds the members that have the `wanted` names, or the names of the `nodes`. `held` is the
    /// result of [`look_up`](Self::look_up).
    pub fn names(
        self,
        now: WallMs,
        wanted: &[&str],
        nodes: &[NodeId],
        held: &[Record],
    ) -> Result<Names, L::Error> {
        let mut names = Names::default();
        let drafts = self.drafts(nodes)?;
        // Readers have seen the stations' name, so it comes last and prevails.
        let listed = drafts.iter().map(|draft| &draft.term);
        for term in listed.chain(held.iter().filter_map(Record::term)) {
            if let Some(name) = &term.name {
                names.kept.insert(term.node, name.clone());
            }
            names.stolen.extend(term.stolen_at.map(|_| term.node));
        }
        let kept = nodes.iter().filter_map(|node| names.kept.get(node));
        for name in kept.map(String::as_str).chain(wanted.iter().copied()) {
            names.holders.insert(name.into(), Vec::new());
        }
        let wanted = Vec::from_iter(names.holders.keys().map(String::as_str));
        if let Some(terms) = self.terms.filter(|_| !wanted.is_empty()) {
            for term in terms.named(&wanted)?.iter().filter_map(Record::term) {
                if let Some(name) = &term.name {
                    names.kept.entry(term.node).or_insert_with(|| name.clone());
                }
            }
        }
        let candidates = BTreeSet::from_iter(names.kept.keys().chain(nodes).copied());
        names.members = self.members_among(now, &candidates, held)?;
        for node in &names.members {
            let name = names.kept.get(node);
            if let Some(holders) = name.and_then(|name| names.holders.get_mut(name)) {
                holders.push(*node);
            }
        }
        Ok(names)
    }

    /// The nodes whose newest record, in the list or at a station, makes them members.
    fn members_among(
        self,
        now: WallMs,
        nodes: &BTreeSet<NodeId>,
        held: &[Record],
    ) -> Result<BTreeSet<NodeId>, L::Error> {
        let subjects = Vec::from_iter(nodes.iter().copied().map(Subject::Member));
        let mut newest = self.records.about(&subjects)?;
        for record in held {
            merge(&mut newest, Issued::new(record.clone(), false));
        }
        let lasting = (newest.values()).filter(|it| !it.record.is_tombstone() && it.lasts(now));
        Ok(lasting.filter_map(|it| member(&it.record)).collect())
    }
}

impl Names {
    /// Checks the invitation of a node, or of a new key, and reserves its name.
    ///
    /// A former member must be invited under its name. Otherwise it would regain that name's rights
    /// through an invitation that does not mention them.
    pub fn invite(&mut self, node: Option<NodeId>, name: Option<&str>) -> Result<(), Refusal> {
        let Some(node) = node else {
            return name.map_or(Ok(()), |name| self.reserve(None, name));
        };
        if self.stolen.contains(&node) {
            return Err(Refusal::Stolen(node));
        }
        match (self.kept.get(&node), name) {
            (Some(_), None) if self.is_member(node) => Ok(()),
            (Some(kept), name) if name != Some(kept) => Err(Refusal::Renamed(node, kept.clone())),
            (_, Some(name)) => self.reserve(Some(node), name),
            (_, None) => Ok(()),
        }
    }

    /// Checks an admission that leaves the node's name as it is. Returns that name if the node
    /// regains it.
    pub fn readmit(&mut self, node: NodeId) -> Result<Option<String>, Refusal> {
        let kept = self.kept.get(&node).cloned();
        self.invite(Some(node), kept.as_deref())?;
        Ok(kept.filter(|_| !self.is_member(node)))
    }

    fn reserve(&mut self, node: Option<NodeId>, name: &str) -> Result<(), Refusal> {
        let holders = self.holders.entry(name.into()).or_default();
        match (holders.first(), node) {
            (Some(_), Some(node)) if holders.contains(&node) => Ok(()),
            (Some(_), Some(node)) if self.kept.contains_key(&node) => {
                Err(Refusal::NamePassedOn(node, name.into()))
            }
            (Some(holder), _) => Err(Refusal::NameTaken(*holder, name.into())),
            (None, _) => {
                holders.extend(node);
                Ok(())
            }
        }
    }

    /// The names whose holders matter.
    pub fn wanted(&self) -> impl Iterator<Item = &str> {
        self.holders.keys().map(String::as_str)
    }

    /// The present members that have one of the [`wanted`](Self::wanted) names.
    pub fn holders(&self, name: &str) -> &[NodeId] {
        self.holders.get(name).map_or(&[], Vec::as_slice)
    }

    /// Whether one of the nodes that were asked about is a member now.
    pub fn is_member(&self, node: NodeId) -> bool {
        self.members.contains(&node)
    }
}
