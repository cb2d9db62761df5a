//! Answers from the signed membership records who a node is: a member, a realm's service, or a
//! named visitor with a *pass* (a temporary permission to read). The station also finds a member's
//! name here, and when its membership begins and ends.
//!
//! The *services* of a trusted realm are its *issuers*, which sign the records, and its
//! *distributors*, which hand out encryption keys. Every member depends on them, so a station
//! reserves room for their records and their links.

use alloc::string::String;
use alloc::vec::Vec;

use super::Records;
use super::table::instant_of;
use crate::link::Peer;
use crate::record::{self, Record, RecordSlot, Statement, Subject, Term};
use crate::wire::SKEW_MS;
use crate::{Instant, KeyId, LinkId, NodeId, Now, RealmId};

/// The most members that a report lists under one name.
const MAX_NAMESAKES: usize = 4;

impl Records {
    /// Whether a node has the key of a trusted realm, of an organisation in it or of a distributor.
    pub(in crate::station) fn is_service(&self, peer: &Peer) -> bool {
        let key = self.key_id(peer);
        self.access.realm_keys().any(|(realm, realm_key)| {
            key == realm_key
                || self.is_appointed(realm, key.as_bytes())
                || self.is_appointed(realm, peer.id.as_bytes())
        })
    }

    /// Whether a link belongs to the realm's own key.
    pub(in crate::station) fn is_operator(
        &self,
        (link, peer): (LinkId, &Peer),
        realm: RealmId,
    ) -> bool {
        self.holders.get(link).is_none() && self.access.realm_key(&realm) == Some(self.key_id(peer))
    }

    /// Whether a member is a distributor that was not invited under a name, as that of `up` is.
    pub(in crate::station) fn is_nameless_service(&self, realm: RealmId, node: NodeId) -> bool {
        self.is_appointed(realm, node.as_bytes()) && self.name_of(realm, node).is_none()
    }

    /// Whether members need this record to get their keys from a distributor of a trusted realm.
    pub(super) fn is_for_service(&self, record: &Record) -> bool {
        let is_distributor = |node: &NodeId| self.is_appointed(record.realm(), node.as_bytes());
        self.is_trusted(record)
            && match record.statement() {
                Statement::Directory { .. } | Statement::Advertisement { .. } => true,
                Statement::Delegation { distributor, .. } => *distributor,
                Statement::Member { node } => is_distributor(node),
                Statement::Term(term) => is_distributor(&term.node),
                Statement::Tombstone(_) => false,
            }
    }

    fn is_appointed(&self, realm: RealmId, id: &[u8; 32]) -> bool {
        let mut appointments = self.table.appointments(realm, *id);
        appointments.any(|record| self.is_trusted(record))
    }

    fn is_trusted(&self, record: &Record) -> bool {
        matches!(self.trusted_priority(record), Ok(Some(_)))
    }

    /// The inviter and the name in a link's pass. Anybody can sign a pass, so the name counts only
    /// if the realm has made its signer an inviter.
    pub(in crate::station) fn named_holder(&self, link: LinkId) -> Option<(NodeId, &str)> {
        let pass = &self.holders.get(link)?.held.as_ref()?.pass;
        let (realm, name) = (pass.contents().realm, pass.contents().name.as_deref()?);
        let term = self.term_of(realm, pass.inviter())?;
        term.inviter.as_ref().map(|_| (pass.inviter(), name))
    }

    pub(super) fn key_id(&self, peer: &Peer) -> KeyId {
        KeyId::of_key(self.profile.name(), peer.key.as_bytes())
    }

    /// The nodes for which a trusted realm has signed a member record, which may have expired.
    pub(in crate::station) fn members(&self) -> impl Iterator<Item = (RealmId, NodeId)> {
        self.table.iter().filter_map(|record| {
            let Statement::Member { node } = record.statement() else {
                return None;
            };
            let realm = record.realm();
            (self.access.realm_key(&realm)? == record.signer()).then_some((realm, *node))
        })
    }

    /// When a node's membership ends. `None` if it is no member now.
    pub(in crate::station) fn member_until(
        &self,
        now: Now,
        realm: RealmId,
        node: NodeId,
    ) -> Option<Instant> {
        let slot = self.realm_slot(realm, &Subject::Member(node))?;
        Some(self.table.valid_until(now, &slot)?.mono)
    }

    /// When a node's member record becomes valid, if it is dated too far ahead to be valid now.
    pub(in crate::station) fn member_from(
        &self,
        now: Now,
        realm: RealmId,
        node: NodeId,
    ) -> Option<Instant> {
        let slot = self.realm_slot(realm, &Subject::Member(node))?;
        let start = self.table.get(&slot)?.issued_at().saturating_sub(SKEW_MS);
        (now.wall < start).then(|| instant_of(now, start))
    }

    pub(in crate::station) fn name_of(&self, realm: RealmId, node: NodeId) -> Option<&str> {
        self.term_of(realm, node)?.name.as_deref()
    }

    /// A member's name and the members that have it, if those are several.
    pub(in crate::station) fn namesakes(
        &self,
        now: Now,
        node: NodeId,
    ) -> Option<(String, Vec<NodeId>)> {
        self.access.realm_keys().find_map(|(realm, realm_key)| {
            let name = self.name_of(realm, node)?;
            let terms = self.table.named(now.wall, realm, realm_key, name);
            let nodes = Vec::from_iter(terms.map(|(_, term)| term.node).take(MAX_NAMESAKES));
            (nodes.len() > 1).then(|| (name.into(), nodes))
        })
    }

    /// The nodes that may lose a right to read under their name when the records of `node` change:
    /// that node, and the members that share its name. The checks of their passes become due.
    pub(in crate::station) fn doubt_namesakes(
        &mut self,
        now: Now,
        realm: RealmId,
        node: NodeId,
    ) -> Vec<NodeId> {
        let realm_key = self.access.realm_key(&realm);
        let Some(realm_key) = realm_key.filter(|_| self.access.has_readers_by_name(&realm)) else {
            return Vec::new();
        };
        let name = self.name_of(realm, node).into_iter();
        let terms = name.flat_map(|name| self.table.named(now.wall, realm, realm_key, name));
        let nodes = Vec::from_iter(terms.map(|(_, term)| term.node).chain([node]));
        for node in &nodes {
            self.holders.recheck(now.mono, *node);
        }
        nodes
    }

    fn term_of(&self, realm: RealmId, node: NodeId) -> Option<&Term> {
        self.table
            .get(&self.realm_slot(realm, &Subject::Term(node))?)?
            .term()
    }

    /// The slot of what a realm's key says about a subject.
    fn realm_slot(&self, realm: RealmId, subject: &Subject) -> Option<RecordSlot> {
        let realm_key = self.access.realm_key(&realm)?;
        Some(record::slot(&subject.key(realm, realm_key), realm_key))
    }
}
