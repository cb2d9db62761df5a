//! Lists and a station's records in memory, for the unit tests and the simulator.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};

use super::{Answers, Issued, Job, List, Listed, Refusal, Step, merge};
use crate::WallMs;
use crate::code::RecordRefusal;
use crate::record::{Record, RecordError, RecordKey, Subject};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    Refused(Refusal),
    DiskFull,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryList {
    pub(crate) entries: RefCell<Listed>,
    pub(crate) is_disk_full: Cell<bool>,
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

/// The records of one key at a station, under the rules of WIRE.md section 12.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store(pub(crate) BTreeMap<RecordKey, Record>);

impl Store {
    /// Answers one step of a job, by the clocks of the station and of the issuer.
    pub(crate) fn answer<'a, T>(
        &mut self,
        station_time: WallMs,
        issuer_time: WallMs,
        step: Step<'a, T, MemoryList>,
    ) -> Job<'a, T, MemoryList> {
        match step {
            Step::Find(keys, resume) => {
                let find = |key| Ok(Vec::from_iter(self.0.get(key).cloned()));
                resume(issuer_time, keys.iter().map(find).collect())
            }
            Step::Submit(records, resume) => {
                let results = records.into_iter().map(|it| self.put(station_time, it));
                let answers = results.map(|it| Answers(vec![it.map_err(RecordError::Refused)]));
                resume(issuer_time, answers.collect())
            }
            done @ Step::Done(_) => Ok(done),
        }
    }

    pub(crate) fn all(&self) -> Vec<Record> {
        self.0.values().cloned().collect()
    }

    /// Forgets the records whose retention has ended.
    pub(crate) fn expire(&mut self, now: WallMs) {
        self.0.retain(|_, record| now < record.retain_until());
    }

    fn put(&mut self, now: WallMs, record: Record) -> Result<(), RecordRefusal> {
        record.check_time(now)?;
        if (self.0.get(&record.key())).is_some_and(|held| held.supersedes(&record)) {
            return Err(RecordRefusal::Superseded);
        }
        self.0.insert(record.key(), record);
        Ok(())
    }
}
