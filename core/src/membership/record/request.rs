//! The types with which a node looks up membership records at its stations or submits them, and the
//! errors that it can get.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::{Record, RecordKey};
use crate::code::{RecordRefusal, SourceRefusal};
use crate::{NodeId, RealmId, StationRef};

/// The records to find. Each `String` is the name of an organisation.
///
/// Except with [`Key`](Self::Key), the results descend from the trusted realm key, and the first
/// is valid now and not withdrawn. If there is none, the result is [`RecordError::Denied`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Query {
    /// Finds a member's endorsement.
    Member(RealmId, NodeId),
    /// Finds an organisation's directory.
    Directory(RealmId, String),
    /// Finds an organisation's directory and its delegation to a node, in that order.
    Delegate(RealmId, String, NodeId),
    /// Finds the advertisements of the nodes that an organisation delegates as distributors.
    Distributors(RealmId, String),
    /// Finds the newest records under a key, including tombstones and expired records.
    Key(RecordKey),
    /// Finds a node's term, followed by its member record or tombstone if the stations have one.
    /// That record may have expired. Without a valid term, this is [`Member`](Self::Member).
    ///
    /// Stations give terms only to the nodes that they admit to the realm.
    Term(RealmId, NodeId),
    /// Like [`Term`](Self::Term), but the node must have a valid term with this name.
    Named(RealmId, NodeId, String),
}

/// The handle of a request to find or store records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordRequest(pub(crate) u64);

/// The result of a lookup: the records that its [`Query`] describes.
pub type Found = Result<Vec<Record>, RecordError>;

/// The result of a submission at each station that was asked.
pub type Stored = Vec<(StationRef, Result<(), RecordError>)>;

/// Why a record was not signed, stored or found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordError {
    /// The lookup succeeded, and no valid record supports the query.
    Denied(SourceRefusal),
    /// The record is invalid, or a station refused it.
    Refused(RecordRefusal),
    /// The node trusts no key for the realm.
    NoRealmKey,
    /// No connected station supports records.
    NoStation,
    /// A station gave no usable answer in time.
    Unanswered,
    /// Too many requests are open, or their results have not been collected.
    Busy,
    /// The signer could not sign.
    Signer,
    /// The station does not support terms.
    NoTerms,
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cause, advice) = match self {
            Self::Denied(reason) => (reason.explain().means, reason.explain().advice),
            Self::Refused(reason) => (reason.explain().means, reason.explain().advice),
            Self::NoRealmKey => ("no key is trusted for this realm", "configure its key"),
            Self::NoStation => (
                "no connected station supports records",
                "connect to one, or upgrade the stations",
            ),
            Self::Unanswered => ("a station gave no usable answer in time", "try again"),
            Self::Busy => ("too many requests are open", "wait for their results"),
            Self::NoTerms => ("the station does not support terms", "upgrade it"),
            Self::Signer => ("the signer could not sign", "check the key's device"),
        };
        match self {
            Self::Denied(reason) => write!(f, "{cause} ({reason}). {advice}"),
            Self::Refused(reason) => write!(f, "{cause} ({reason}). {advice}"),
            _ => write!(f, "{cause}. {advice}"),
        }
    }
}

impl core::error::Error for RecordError {}
