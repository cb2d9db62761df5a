//! Rule 12: a job that was accepted has reached exactly one worker's program, a refused one none,
//! and no job two. A reader that is no worker gets none.
//!
//! A *job* is an anycast that is no call. Its sender may sign it several times, so its ticket names
//! it. As in `submissions`, the cause of a failure is a separate question. Here that is because a
//! test's own loop can block, which makes a worker fall silent without any recorded fault.

use alloc::format;
use alloc::vec::Vec;

use super::facts::FactId;
use super::readers::Reader;
use super::{Checker, Moment, Violation, World};
use crate::code::PublishRefusal;
use crate::collections::btree::BTreeMap;
use crate::journal::{Fact, Run};
use crate::{Notice, Outcome, Ticket, topic};

#[derive(Debug, Default)]
pub(super) struct Jobs(BTreeMap<(Run, Ticket), Job>);

#[derive(Debug)]
struct Job {
    published: Moment,
    /// One for each signature.
    facts: Vec<FactId>,
    outcome: Option<(Moment, Outcome)>,
}

impl Jobs {
    pub(super) fn publish(&mut self, at: Moment, ticket: (Run, Ticket), fact: FactId) {
        let job = self.0.entry(ticket).or_insert(Job {
            published: at,
            facts: Vec::new(),
            outcome: None,
        });
        job.facts.push(fact);
    }

    /// Ignores the ticket of a fact that is no job.
    pub(super) fn settle(&mut self, at: Moment, ticket: (Run, Ticket), outcome: Outcome) {
        if let Some(job) = self.0.get_mut(&ticket) {
            job.outcome = Some((at, outcome));
        }
    }

    /// The outcome of a job that has one.
    pub(super) fn outcome(&self, ticket: (Run, Ticket)) -> Option<Outcome> {
        Some(self.0.get(&ticket)?.outcome?.1)
    }
}

/// Compares the outcome of each job with the programs that have got it.
pub(super) fn check(checker: &Checker) -> Vec<Violation> {
    let mut takers: BTreeMap<FactId, Vec<(Moment, &Reader)>> = BTreeMap::new();
    for reader in checker.readers.iter() {
        for (at, item) in &reader.consumed {
            if let Some(id) = item.fact().filter(|id| checker.facts[*id].fact.is_anycast) {
                takers.entry(id).or_default().push((*at, reader));
            }
        }
    }
    let check_job = |judge: Judge<'_>| {
        let of_facts = judge.job.facts.iter().filter_map(|id| takers.remove(id));
        judge.check_takers(&Vec::from_iter(of_facts.flatten()))
    };
    judges(checker).filter_map(check_job).collect()
}

/// Checks that each `unknown` and each refusal by a worker has a cause.
pub(super) fn check_failures(checker: &Checker) -> Vec<Violation> {
    judges(checker).filter_map(|it| it.check_cause()).collect()
}

fn judges(checker: &Checker) -> impl Iterator<Item = Judge<'_>> {
    let all = checker.jobs.0.iter();
    all.map(move |((run, _), job)| Judge {
        checker,
        run: *run,
        job,
    })
}

fn is_watcher(reader: &Reader) -> bool {
    (reader.request.as_ref()).is_some_and(|it| it.worker.is_none())
}

/// Judges one job.
struct Judge<'a> {
    checker: &'a Checker,
    run: Run,
    job: &'a Job,
}

impl Judge<'_> {
    fn fact(&self) -> &Fact {
        &self.checker.facts[self.job.facts[0]].fact
    }

    fn check_takers(&self, takers: &[(Moment, &Reader)]) -> Option<Violation> {
        let name = |reader: &Reader| self.checker.world.name(reader.node(self.checker));
        let (at, text) = match (takers, self.job.outcome) {
            ([(one, first), (other, second), ..], _) => {
                let at = if one.date < other.date { other } else { one };
                let (first, second) = (name(first), name(second));
                (*at, format!("has reached {first}, and also {second}"))
            }
            ([(at, taker)], _) if is_watcher(taker) => {
                let taker = name(taker);
                (
                    *at,
                    format!("has reached a reader on {taker} that is no worker"),
                )
            }
            ([(_, taker)], Some((at, Outcome::Refused(reason)))) => {
                let taker = name(taker);
                (at, format!("was refused as {reason}, but {taker} has it"))
            }
            ([], Some((at, outcome))) if outcome.accepted().is_ok() && !self.was_in_hand() => {
                let readers = self.checker.readers.iter();
                let mut blames = readers.map(|reader| {
                    reader.blame(self.checker, &|_, item| self.is_among(item.fact()))
                });
                let blame = blames.find(|it| !it.is_empty()).unwrap_or_default();
                (at, format!("was accepted, but no worker has got it{blame}"))
            }
            _ => return None,
        };
        Some(self.violation(at, &text))
    }

    fn is_among(&self, fact: Option<FactId>) -> bool {
        fact.is_some_and(|id| self.job.facts.contains(&id))
    }

    /// A crash costs the job in hand, which is the last one that the node has returned.
    fn was_in_hand(&self) -> bool {
        let (checker, facts) = (self.checker, &self.checker.facts);
        checker.readers.iter().any(|reader| {
            let mut returned = reader.returned.iter().filter_map(|(_, item)| item.fact());
            checker.runs[reader.run.0].is_stopped
                && !reader.has_ended
                && self.is_among(returned.rfind(|id| facts[*id].fact.is_anycast))
        })
    }

    fn check_cause(&self) -> Option<Violation> {
        let (at, outcome) = self.job.outcome?;
        let (world, from) = (&self.checker.world, self.job.published.date);
        let text = match outcome {
            Outcome::Unknown if !world.had_accident(from, at.date) => {
                "has ended as `unknown`, although no link has broken or fallen silent"
            }
            Outcome::Refused(PublishRefusal::WorkerRefused)
                if !self.checker.readers.iter().any(|it| self.may_drop(it, at)) =>
            {
                "was refused by a worker, although none had a reason"
            }
            _ => return None,
        };
        Some(self.violation(at, text))
    }

    /// Whether a reader is a worker for the job that may have dropped it by `at`. Rule 8 demands a
    /// cause for the drops and for the facts that stay sealed.
    fn may_drop(&self, reader: &Reader, at: Moment) -> bool {
        let (world, fact) = (&self.checker.world, self.fact());
        let is_unopened = |(_, notice): (Moment, &Notice)| match notice {
            Notice::Unopened { of, .. } => *of == fact.of,
            _ => false,
        };
        reader.request.as_ref().is_some_and(|request| {
            request.worker.is_some()
                && topic::matches(&request.filter, &fact.of.topic)
                && (!World::may_want(request, fact)
                    || !world.must_admit(request, fact, at.date)
                    || self.checker.readers.counts(reader).may_include(fact)
                    || reader.notices().any(is_unopened))
        })
    }

    /// `text` continues a sentence whose subject is the job.
    fn violation(&self, at: Moment, text: &str) -> Violation {
        let time = self.checker.world.time(at.date);
        let job = self.checker.describe(self.fact());
        Violation {
            rule: 12,
            node: self.checker.runs[self.run.0].node,
            date: at.date,
            fact: Some(self.fact().clone()),
            text: format!("at {time}, the job with the {job} {text}"),
        }
    }
}
