//! Submits signed membership records to the stations, and finds out why a station has refused one
//! as outdated.
//!
//! A station answers `Superseded` if it holds a newer record about the same subject. `submit` then
//! looks that record up, which is called the *successor*. An operator's admission or revocation
//! goes on to override the successor. The periodic renewal of records calls `offer` instead, which
//! yields to the successor and adopts it into the key's list of what it has signed.

use alloc::vec::Vec;

use super::{Answers, Issued, Issuer, Job, List, Step, member};
use crate::WallMs;
use crate::code::RecordRefusal;
use crate::record::{Record, Subject};

/// What became of a record that was sent to the stations.
#[derive(Clone, Debug)]
pub struct Submitted {
    /// The record, as it is to be listed.
    pub issued: Issued,
    /// What the stations answered.
    pub answers: Answers,
    /// The newer record for which a station has refused this one.
    pub successor: Option<Record>,
}

impl Submitted {
    /// Whether the record is in effect at a station, and none has a newer one.
    pub fn is_in_effect(&self) -> bool {
        self.answers.is_applied() && self.successor.is_none()
    }

    fn is_superseded(&self) -> bool {
        self.answers.has(RecordRefusal::Superseded)
    }
}

impl<'a, L: List> Issuer<'a, L> {
    /// Submits records that yield to newer ones. Lists those that take effect, and adopts the
    /// successors of the others with their terms.
    pub(super) fn offer(self, now: WallMs, all: Vec<Issued>) -> Job<'a, Vec<Submitted>, L> {
        Self::submit(all)?.then(now, move |now, submitted| {
            self.remember_news(now, in_effect(&submitted))?;
            let mut held = Vec::from_iter(submitted.iter().filter_map(|it| it.successor.clone()));
            if held.is_empty() {
                return Ok(Step::Done(submitted));
            }
            let nodes = held.iter().filter_map(member);
            let keys = Vec::from_iter(nodes.map(|node| self.key_of(&Subject::Term(node))));
            Step::find(keys, move |now, terms| {
                held.extend(terms.into_iter().flatten().flatten());
                self.adopt(now, &held)?;
                Ok(Step::Done(submitted))
            })
        })
    }

    /// Submits records, and fetches the successors of those that a station refuses as superseded.
    pub(super) fn submit(all: Vec<Issued>) -> Job<'a, Vec<Submitted>, L> {
        let records = Vec::from_iter(all.iter().map(|issued| issued.record.clone()));
        Step::submit(records, |_, answers| {
            let answered = all.into_iter().zip(answers);
            let mut submitted = Vec::from_iter(answered.map(|(issued, answers)| Submitted {
                issued,
                answers,
                successor: None,
            }));
            let refused = submitted.iter().filter(|it| it.is_superseded());
            let keys = Vec::from_iter(refused.map(|it| it.issued.record.key()));
            Step::find(keys, move |_, found| {
                let refused = submitted.iter_mut().filter(|it| it.is_superseded());
                for (refused, found) in refused.zip(found) {
                    let mut held = found.into_iter().flatten();
                    refused.successor = held.find(|held| held.supersedes(&refused.issued.record));
                }
                Ok(Step::Done(submitted))
            })
        })
    }

    /// Saves the list only if it lacks one of these records.
    fn remember_news(self, now: WallMs, mut all: Vec<Issued>) -> Result<(), L::Error> {
        let subjects = Vec::from_iter(all.iter().map(|it| it.record.statement().subject()));
        let listed = self.records.about(&subjects)?;
        all.retain(|new| (listed.get(&new.record.key())).is_none_or(|old| new.replaces(old)));
        match all.is_empty() {
            true => Ok(()),
            false => self.remember(now, &all),
        }
    }
}

/// The records that have taken effect.
pub(super) fn in_effect(submitted: &[Submitted]) -> Vec<Issued> {
    let applied = submitted.iter().filter(|it| it.is_in_effect());
    applied.map(|it| it.issued.clone()).collect()
}
