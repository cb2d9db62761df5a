//! The contents of a membership record: what it states, such as a membership or a revocation, and
//! which node or organisation it is about.

use alloc::string::String;

use sha2::{Digest, Sha256};

use super::{Record, RecordKey, Term};
use crate::crypto::SEPARATOR;
use crate::{KeyId, NodeId, RealmId};

const KEY_LABEL: &str = "TIDINGS-STORAGE-KEY-V1";
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
/// A tombstone outlives every other type of record.
pub(super) const TOMBSTONE_LIFE_MS: u64 = 31 * DAY_MS;

/// What a record states. An organisation's name is one topic segment of at most 255 bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Statement {
    /// A node is a member of the realm. The realm key signs this for up to 30 days.
    Member {
        /// The member.
        node: NodeId,
    },
    /// A key speaks for an organisation. The realm key signs this for up to 6 hours.
    Directory {
        /// The organisation's name.
        org: String,
        /// The organisation's key.
        org_key: KeyId,
    },
    /// A node publishes for an organisation. Its key signs this for up to 30 minutes.
    Delegation {
        /// The organisation's name.
        org: String,
        /// The delegate.
        node: NodeId,
        /// Whether the node may also distribute the organisation's group keys.
        distributor: bool,
    },
    /// The signer distributes an organisation's group keys. It signs this for up to 5 minutes.
    Advertisement {
        /// The organisation's name.
        org: String,
        /// The organisation's directory.
        directory: Record,
        /// The delegation that makes the signer a distributor.
        delegation: Record,
    },
    /// The signer withdraws its statement about a subject other than an advertisement or a term.
    Tombstone(Subject),
    /// When a node was a member. The realm key signs this for up to 30 days.
    Term(Term),
}

impl Statement {
    /// What the statement is about.
    pub fn subject(&self) -> Subject {
        match self {
            Self::Member { node } => Subject::Member(*node),
            Self::Directory { org, .. } => Subject::Directory(org.clone()),
            Self::Delegation { org, node, .. } => Subject::Delegation(org.clone(), *node),
            Self::Advertisement { org, .. } => Subject::Advertisement(org.clone()),
            Self::Tombstone(subject) => subject.clone(),
            Self::Term(term) => Subject::Term(term.node),
        }
    }

    pub(super) fn max_life_ms(&self) -> u64 {
        match self {
            Self::Tombstone(_) => TOMBSTONE_LIFE_MS,
            _ => self.subject().max_life_ms(),
        }
    }
}

/// What a record is about. Each `String` is the name of an organisation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// A node's membership.
    Member(NodeId),
    /// An organisation's key.
    Directory(String),
    /// An organisation's delegation to a node.
    Delegation(String, NodeId),
    /// An organisation's distributors.
    Advertisement(String),
    /// A node's term.
    Term(NodeId),
}

impl Subject {
    /// Returns the key of the records about this subject.
    ///
    /// `authority` is the realm key for a member, a term or a directory, and otherwise the
    /// organisation's.
    pub fn key(&self, realm: RealmId, authority: KeyId) -> RecordKey {
        let mut hash = Sha256::new_with_prefix(KEY_LABEL)
            .chain_update(SEPARATOR)
            .chain_update(self.type_name())
            .chain_update(SEPARATOR)
            .chain_update(authority.as_bytes())
            .chain_update(realm.as_bytes());
        if let Some(node) = self.node() {
            hash.update(node.as_bytes());
        }
        hash.update(self.org().unwrap_or_default());
        hash.finalize().into()
    }

    /// The longest life of a statement about this subject, in ms.
    pub fn max_life_ms(&self) -> u64 {
        match self {
            Self::Member(_) | Self::Term(_) => 30 * DAY_MS,
            Self::Directory(_) => 6 * HOUR_MS,
            Self::Delegation(..) => 30 * MINUTE_MS,
            Self::Advertisement(_) => 5 * MINUTE_MS,
        }
    }

    /// The name of the record type on the wire.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Member(_) => "member",
            Self::Directory(_) => "directory",
            Self::Delegation(..) => "delegation",
            Self::Advertisement(_) => "advertisement",
            Self::Term(_) => "term",
        }
    }

    /// The organisation's name, unless the subject is a member or a term.
    pub fn org(&self) -> Option<&str> {
        match self {
            Self::Member(_) | Self::Term(_) => None,
            Self::Directory(org) | Self::Delegation(org, _) | Self::Advertisement(org) => Some(org),
        }
    }

    /// The member or the delegate.
    pub fn node(&self) -> Option<NodeId> {
        match self {
            Self::Member(node) | Self::Term(node) | Self::Delegation(_, node) => Some(*node),
            Self::Directory(_) | Self::Advertisement(_) => None,
        }
    }
}
