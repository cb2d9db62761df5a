//! The settings for records and admission.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::record::Record;
use crate::{ConfigError, KeyId, NodeId, RealmId};

/// The nodes that a station lets subscribe and publish in a realm.
///
/// A station checks only its own nodes, so give every station of a mesh the same setting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Admission {
    /// Every node.
    #[default]
    Open,
    /// Only these nodes. An empty set closes the realm.
    Nodes(BTreeSet<NodeId>),
    /// Only nodes that the realm key currently endorses.
    Members,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RecordsConfig {
    pub(crate) realm_keys: BTreeMap<RealmId, KeyId>,
    pub(crate) realms: BTreeMap<RealmId, Admission>,
    pub(crate) other_realms: Admission,
    /// Whether the driver stores the records.
    pub(crate) durable: bool,
    pub(crate) initial: Vec<Record>,
}

impl RecordsConfig {
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        let lacks_key = |(realm, admission): (_, &Admission)| {
            *admission == Admission::Members && !self.realm_keys.contains_key(realm)
        };
        if self.realms.iter().any(lacks_key)
            || (self.other_realms == Admission::Members && self.realm_keys.is_empty())
        {
            return Err(ConfigError {
                setting: "trust",
                must: "set for each realm that admits members",
            });
        }
        Ok(())
    }

    pub(super) fn admission(&self, realm: &RealmId) -> &Admission {
        self.realms.get(realm).unwrap_or(&self.other_realms)
    }
}
