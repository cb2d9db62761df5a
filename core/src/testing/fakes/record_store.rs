//! A model of a station's records, against which an issuer runs for years without a network.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use crate::WallMs;
use crate::code::RecordRefusal;
use crate::membership::issuer::memory::MemoryList;
use crate::membership::issuer::{Answers, Job, Step};
use crate::record::{Record, RecordError, RecordKey};

/// The records of one key at a station, under the rules of WIRE.md section 12.
#[derive(Clone, Debug, Default)]
pub struct Store(pub BTreeMap<RecordKey, Record>);

impl Store {
    /// Answers one step of a job, by the clocks of the station and of the issuer.
    pub fn answer<'a, T>(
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

    /// Returns every record.
    pub fn all(&self) -> Vec<Record> {
        self.0.values().cloned().collect()
    }

    /// Forgets the records whose retention has ended.
    pub fn expire(&mut self, now: WallMs) {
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
