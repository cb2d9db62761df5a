//! Issues the signed records that say who belongs to a realm (a namespace of topics). With them,
//! the key of a realm or an organisation admits, renews and revokes.
//!
//! An [`Issuer`] reads no clock and opens no file or socket. Its driver passes the time to each
//! call, and provides the key's [`List`]s, which store what the key has signed. Work that needs the
//! stations is a [`Job`], which returns lookups and submissions one [`Step`] at a time, and ends
//! with a report.
//!
//! Several hosts may have the same key, and any of them may run from an old backup. Three rules
//! keep them from undoing each other's work:
//!
//! - An operator's [`Order`] gets a new version, which overrides all earlier records.
//! - A [`Renewal`] or an [`Extension`] keeps the version, so it overrides no later order.
//! - A newer record from a station enters the list through [`Issuer::adopt`].

#![allow(
    clippy::exhaustive_enums,
    reason = "this is internal, and a driver must handle every variant"
)]

mod adoption;
mod confirmed;
mod extension;
mod issued;
#[cfg(any(feature = "__sim", feature = "testbed"))]
pub mod memory;
mod names;
mod order;
mod renewal;
mod schedule;
mod step;
mod submission;
mod term_change;
mod terms;
#[cfg(all(test, feature = "__sim"))]
mod tests;
mod versions;

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

pub use self::extension::Extension;
pub use self::issued::{Issued, Listed, Standing, member, merge};
pub use self::names::Names;
pub use self::order::{Delivery, Order, Pending, Report};
pub use self::renewal::{Part, Renewal, Renewed, RenewedTerms, horizon};
pub use self::schedule::Schedule;
pub use self::step::{Answers, Job, Resume, Step};
pub use self::submission::Submitted;
pub use self::term_change::TermNotes;
pub use self::terms::SentTerms;
use crate::crypto::Signer;
use crate::record::{Record, RecordDraft, RecordError, RecordKey, Subject, key_id};
use crate::{KeyId, NodeId, RealmId, WallMs};

/// The latest records that one key has signed, as the driver stores them.
///
/// Other processes may change a list between two calls. The issuer therefore asks for the entries
/// when it needs them, and every change is a [`merge`].
pub trait List {
    /// Why the list cannot be read or written, or why the issuer refuses an order.
    type Error: From<Refusal>;

    /// Returns the entries that are `wanted`.
    fn select(&self, wanted: impl Fn(&Issued) -> bool) -> Result<Listed, Self::Error>;

    /// Returns every entry.
    fn all(&self) -> Result<Listed, Self::Error> {
        self.select(|_| true)
    }

    /// Returns the entries about these subjects.
    fn about(&self, subjects: &[Subject]) -> Result<Listed, Self::Error>;

    /// Returns the terms that have one of these names, which are in ascending order.
    fn named(&self, names: &[&str]) -> Result<Vec<Record>, Self::Error> {
        let named = self.select(|it| it.has_name_among(names))?;
        Ok(named.into_values().map(|it| it.record).collect())
    }

    /// Merges the changes. It may also remove any entry that `has_ended`.
    fn save(
        &self,
        changes: &[Issued],
        has_ended: impl Fn(&Issued) -> bool,
    ) -> Result<(), Self::Error>;

    /// Passes the entries about these subjects to `change`, and merges its result. No other process
    /// changes the list in between.
    fn amend(
        &self,
        subjects: &[Subject],
        change: impl FnOnce(&Listed) -> Result<Vec<Issued>, Self::Error>,
    ) -> Result<(), Self::Error>;

    /// Fails if the list could not be saved.
    fn check(&self) -> Result<(), Self::Error>;
}

/// Why an issuer refuses an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The life is under a second, or longer than a record about this subject can last.
    Life(Subject),
    /// The node's key was revoked as stolen.
    Stolen(NodeId),
    /// The node has this name, and the order gives it another or none.
    Renamed(NodeId, String),
    /// This member already has the name that the order gives.
    NameTaken(NodeId, String),
    /// This former member would return under its name, which another member has now.
    NamePassedOn(NodeId, String),
    /// The record could not be signed.
    Unsigned(RecordError),
}

/// A key with the lists of what it has issued.
pub struct Issuer<'a, L> {
    key: &'a dyn Signer,
    key_id: KeyId,
    realm: RealmId,
    records: &'a L,
    terms: Option<&'a L>,
}

impl<'a, L: List> Issuer<'a, L> {
    /// Creates an issuer. A realm's key has a list of terms, and an organisation's has none.
    pub fn new(key: &'a dyn Signer, realm: RealmId, records: &'a L, terms: Option<&'a L>) -> Self {
        Self {
            key,
            key_id: key_id(key),
            realm,
            records,
            terms,
        }
    }

    /// The latest record about a subject other than a term.
    pub fn listed(self, subject: &Subject) -> Result<Option<Issued>, L::Error> {
        let listed = self.records.about(core::slice::from_ref(subject))?;
        Ok(listed.into_values().next())
    }

    /// The listed record of a node, unless that is a tombstone.
    pub fn membership(self, node: NodeId) -> Result<Option<Issued>, L::Error> {
        let listed = self.listed(&Subject::Member(node))?;
        Ok(listed.filter(|issued| !issued.record.is_tombstone()))
    }

    /// The key of this issuer's records about a subject.
    fn key_of(self, subject: &Subject) -> RecordKey {
        subject.key(self.realm, self.key_id)
    }

    fn sign(self, draft: &RecordDraft) -> Result<Record, Refusal> {
        draft.sign(self.key).map_err(Refusal::Unsigned)
    }

    /// Adds the records that supersede the listed ones, and drops those that no station retains.
    /// Tombstones stay, because the clock may be wrong.
    fn remember(self, now: WallMs, changes: &[Issued]) -> Result<(), L::Error> {
        self.records.save(changes, |Issued { record, renew, .. }| {
            !renew && !record.is_tombstone() && record.retain_until() <= now
        })
    }
}

impl<L> Clone for Issuer<'_, L> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<L> Copy for Issuer<'_, L> {}

impl<L> fmt::Debug for Issuer<'_, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Issuer").field(&self.key_id).finish()
    }
}
