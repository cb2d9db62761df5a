//! An in-memory `List`, the store of the membership records that an issuer has signed.
//!
//! It lets the test bed and the simulator run an issuer without files, and can simulate a full
//! disk.

use alloc::vec::Vec;
use core::cell::{Cell, RefCell};

use super::{Issued, List, Listed, Refusal, merge};
use crate::record::Subject;

/// Why an issuer with a [`MemoryList`] has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The issuer has refused.
    Refused(Refusal),
    /// The list could not be written.
    DiskFull,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// The records that one key has signed.
#[derive(Clone, Debug, Default)]
pub struct MemoryList {
    /// The records.
    pub entries: RefCell<Listed>,
    /// Whether writes fail.
    pub is_disk_full: Cell<bool>,
}

impl List for MemoryList {
    type Error = Failure;

    fn select(&self, wanted: impl Fn(&Issued) -> bool) -> Result<Listed, Failure> {
        let mut all = self.entries.borrow().clone();
        all.retain(|_, it| wanted(it));
        Ok(all)
    }

    fn about(&self, subjects: &[Subject]) -> Result<Listed, Failure> {
        self.select(|it| subjects.contains(&it.record.statement().subject()))
    }

    fn save(&self, changes: &[Issued], has_ended: impl Fn(&Issued) -> bool) -> Result<(), Failure> {
        self.check()?;
        let mut entries = self.entries.borrow_mut();
        for change in changes {
            merge(&mut entries, change.clone());
        }
        entries.retain(|_, it| !has_ended(it));
        Ok(())
    }

    fn amend(
        &self,
        subjects: &[Subject],
        change: impl FnOnce(&Listed) -> Result<Vec<Issued>, Failure>,
    ) -> Result<(), Failure> {
        self.check()?;
        self.save(&change(&self.about(subjects)?)?, |_| false)
    }

    fn check(&self) -> Result<(), Failure> {
        match self.is_disk_full.get() {
            true => Err(Failure::DiskFull),
            false => Ok(()),
        }
    }
}
