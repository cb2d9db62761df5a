//! What the records say about who a node is: one of a realm's services, or a named visitor.
//!
//! The *services* of a trusted realm are its issuers and its distributors. Every member depends on
//! them, so a station reserves room for their records and their links.

use super::Records;
use crate::link::Peer;
use crate::record::{self, Record, Statement, Subject};
use crate::{KeyId, LinkId, NodeId, RealmId};

impl Records {
    /// Whether a node has the key of a trusted realm, of an organisation in it or of a distributor.
    pub(in crate::station) fn is_service(&self, peer: &Peer) -> bool {
        let key = KeyId::of_key(self.profile.name(), peer.key.as_bytes());
        self.access.realm_keys().any(|(realm, realm_key)| {
            key == realm_key
                || self.is_appointed(realm, key.as_bytes())
                || self.is_appointed(realm, peer.id.as_bytes())
        })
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
        let realm_key = self.access.realm_key(&realm)?;
        let key = Subject::Term(pass.inviter()).key(realm, realm_key);
        let term = self.table.get(&record::slot(&key, realm_key))?.term()?;
        term.inviter.as_ref().map(|_| (pass.inviter(), name))
    }
}
