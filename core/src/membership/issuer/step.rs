//! How an issuer asks its driver for lookups and submissions.
//!
//! An issuer signs membership records, but does no I/O. When it needs the stations, it returns a
//! `Step` with the requests and a closure. The driver makes the requests, and calls the closure
//! with their answers to get the next step, until that is `Done`.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use super::List;
use crate::WallMs;
use crate::code::RecordRefusal;
use crate::record::{Found, Record, RecordError, RecordKey};

/// Work that needs the stations, and that ends with a `T` unless it fails.
///
/// A driver may drop a job at any step. The next renewal then sends what the job has saved.
pub type Job<'a, T, L> = Result<Step<'a, T, L>, <L as List>::Error>;

/// Continues a job with the present time and the answers, in the order of the requests. A driver
/// that is stopping may leave out the last answers.
pub type Resume<'a, A, T, L> = Box<dyn FnOnce(WallMs, Vec<A>) -> Job<'a, T, L> + 'a>;

/// What a job needs next.
#[must_use = "the driver must carry it out"]
pub enum Step<'a, T, L: List> {
    /// Look up these keys. Stations give terms only to a link that has the issuer's key.
    Find(Vec<RecordKey>, Resume<'a, Found, T, L>),
    /// Submit these records to every station, in order.
    Submit(Vec<Record>, Resume<'a, Answers, T, L>),
    /// The job has ended.
    Done(T),
}

impl<'a, T: 'a, L: List + 'a> Step<'a, T, L> {
    pub(super) fn find(
        keys: Vec<RecordKey>,
        resume: impl FnOnce(WallMs, Vec<Found>) -> Job<'a, T, L> + 'a,
    ) -> Job<'a, T, L> {
        Ok(Self::Find(keys, Box::new(resume)))
    }

    pub(super) fn submit(
        records: Vec<Record>,
        resume: impl FnOnce(WallMs, Vec<Answers>) -> Job<'a, T, L> + 'a,
    ) -> Job<'a, T, L> {
        Ok(Self::Submit(records, Box::new(resume)))
    }

    /// Returns a job that runs this one to its end, and then passes the result to `next`.
    pub(super) fn then<U: 'a>(
        self,
        now: WallMs,
        next: impl FnOnce(WallMs, T) -> Job<'a, U, L> + 'a,
    ) -> Job<'a, U, L> {
        match self {
            Self::Find(keys, resume) => {
                Step::find(keys, |now, found| resume(now, found)?.then(now, next))
            }
            Self::Submit(records, resume) => Step::submit(records, |now, answers| {
                resume(now, answers)?.then(now, next)
            }),
            Self::Done(result) => next(now, result),
        }
    }
}

impl<T, L: List> fmt::Debug for Step<'_, T, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Find(keys, _) => write!(f, "Find({} keys)", keys.len()),
            Self::Submit(records, _) => write!(f, "Submit({} records)", records.len()),
            Self::Done(_) => f.write_str("Done"),
        }
    }
}

/// The answer of each configured station to one record.
#[derive(Clone, Debug)]
pub struct Answers(pub Vec<Result<(), RecordError>>);

impl Answers {
    /// How many stations have stored the record.
    pub fn stored(&self) -> usize {
        self.0.iter().filter(|answer| answer.is_ok()).count()
    }

    /// Whether the record is in effect at a station.
    pub fn is_applied(&self) -> bool {
        self.stored() > 0 || self.has(RecordRefusal::NotStored)
    }

    /// The index and the answer of each station that has not stored the record. An unreachable
    /// station does not count if another has stored it.
    pub fn failures(&self) -> impl Iterator<Item = (usize, RecordError)> {
        let all = self.0.iter().enumerate();
        let failed = all.filter_map(|(station, answer)| Some((station, answer.err()?)));
        failed.filter(|(_, error)| *error != RecordError::NoStation || self.stored() == 0)
    }

    pub(super) fn has(&self, reason: RecordRefusal) -> bool {
        self.0.contains(&Err(RecordError::Refused(reason)))
    }
}
