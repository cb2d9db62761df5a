//! Rule 9: an endpoint numbers a topic's submissions in order, and reports true results.
//!
//! A success needs a station whose own journal shows that it has admitted the fact. Whether a
//! failure has a cause is a separate question, because only a test that knows all its requests can
//! tell that they were valid and permitted.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::facts::{FactId, Facts, Number, number};
use super::{Checker, Moment, State, Violation};
use crate::code::PublishRefusal;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::journal::{Fact, Label, Run, SubmissionEntry, Submitted};
use crate::{Outcome, Ticket};

/// A node that has had a link and its keys for this long has sent what it had.
const AMPLE_MS: u64 = 30_000;
/// The clocks of a node and of the checker round differently.
const ROUNDING_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Submissions {
    all: BTreeMap<(Run, u64), Submission>,
    /// The publications for which their client has reported a failure.
    failed: BTreeSet<FactId>,
    /// What any station has admitted, and what one has refused because it is at a limit.
    admitted: BTreeSet<Number>,
    limited: BTreeSet<Number>,
    /// When a run has closed, and whether it has first waited for its submissions.
    closed: BTreeMap<Run, (Moment, bool)>,
}

#[derive(Debug, Default)]
struct Submission {
    made: Option<(Moment, Submitted)>,
    ticket: Option<Ticket>,
    fact: Option<FactId>,
    results: Vec<(Moment, Result<(), String>)>,
}

impl Submissions {
    pub(super) fn read(&mut self, run: Run, at: Moment, entry: SubmissionEntry, facts: &Facts) {
        match entry {
            SubmissionEntry::Made(id, request) => self.of(run, id).made = Some((at, request)),
            SubmissionEntry::Passed(id, ticket) => {
                let submission = self.of(run, id);
                submission.ticket = Some(ticket);
                submission.fact = facts.unsettled((run, ticket));
            }
            SubmissionEntry::Settled(id, result) => self.of(run, id).results.push((at, result)),
            SubmissionEntry::Closed(has_waited) => {
                self.closed.entry(run).or_insert((at, has_waited));
            }
        }
    }

    fn of(&mut self, run: Run, id: u64) -> &mut Submission {
        self.all.entry((run, id)).or_default()
    }

    /// Learns that a client has reported the failure of a publication to its endpoint.
    pub(super) fn fail(&mut self, fact: FactId) {
        self.failed.insert(fact);
    }

    /// Learns what a station has decided about a publication.
    pub(super) fn decide(&mut self, label: &Label, decision: Result<(), PublishRefusal>) {
        use PublishRefusal::{DedupFull, QueueFull, TopicsFull};
        let number = number(&label.of, label.seq);
        match decision {
            Ok(()) => _ = self.admitted.insert(number),
            Err(DedupFull | QueueFull | TopicsFull) => _ = self.limited.insert(number),
            Err(_) => {}
        }
    }
}

/// Checks the order of the submissions, and their successes.
pub(super) fn check(checker: &Checker) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut last: BTreeMap<(Run, &str), &Fact> = BTreeMap::new();
    for judge in judges(checker) {
        found.extend(judge.check_results());
        let (Some(fact), request) = (judge.fact(), judge.request) else {
            continue;
        };
        if (&fact.of.topic, fact.payload, fact.is_anycast)
            != (&request.topic, request.payload, request.is_anycast)
        {
            found.push(judge.violation(judge.made, "was published with other contents"));
        } else if !fact.is_anycast
            && let Some(earlier) = last.insert((judge.run, &request.topic), fact)
            && (earlier.of.epoch, earlier.seq) >= (fact.of.epoch, fact.seq)
        {
            let text = format!(
                "has the number {}, although an earlier one has the number {}",
                fact.seq, earlier.seq
            );
            found.push(judge.violation(judge.made, &text));
        }
    }
    found
}

/// Checks that each failure has a cause, and that the runs of `states` have every result.
pub(super) fn check_failures(checker: &Checker, states: &[State]) -> Vec<Violation> {
    let mut found = Vec::new();
    for judge in judges(checker) {
        match judge.submission.results.first() {
            Some((at, Err(error))) if !judge.may_fail(*at) && !judge.may_fail_as_job(*at) => {
                let text = format!("has failed without a cause: {error}");
                found.push(judge.violation(*at, &text));
            }
            None if states.iter().any(|it| it.run == judge.run) => {
                found.push(judge.violation(judge.made, "has no result"));
            }
            _ => {}
        }
    }
    found
}

/// In the order of the runs, and then of their submissions.
fn judges(checker: &Checker) -> impl Iterator<Item = Judge<'_>> {
    let all = checker.submissions.all.iter();
    all.filter_map(move |((run, id), submission)| {
        let (made, request) = submission.made.as_ref()?;
        Some(Judge {
            checker,
            run: *run,
            id: *id,
            made: *made,
            request,
            submission,
        })
    })
}

/// Judges one submission.
struct Judge<'a> {
    checker: &'a Checker,
    run: Run,
    id: u64,
    made: Moment,
    request: &'a Submitted,
    submission: &'a Submission,
}

impl<'a> Judge<'a> {
    fn fact(&self) -> Option<&'a Fact> {
        Some(&self.checker.facts[self.submission.fact?].fact)
    }

    fn check_results(&self) -> Option<Violation> {
        let all = &self.checker.submissions;
        let is_accepted = self.submission.fact.is_some_and(|id| {
            let number = self.checker.facts[id].fact.number();
            all.admitted.contains(&number) && !all.failed.contains(&id)
        });
        match &self.submission.results[..] {
            [_, (at, _), ..] => Some(self.violation(*at, "has a second result")),
            [(at, Ok(()))] if !is_accepted => {
                Some(self.violation(*at, "has succeeded, although no station has confirmed it"))
            }
            _ => None,
        }
    }

    /// Whether the submission is a job that has found no worker, or only busy ones for as long as
    /// the node tries. Rule 12 demands the causes of `unknown` and of a worker's refusal.
    fn may_fail_as_job(&self, at: Moment) -> bool {
        use PublishRefusal::{NoWorker, QueueFull, WorkerRefused};
        let (all, ticket) = (&self.checker.submissions, self.submission.ticket);
        let has_closed = (all.closed.get(&self.run)).is_some_and(|(end, _)| end.date <= at.date);
        match ticket.and_then(|it| self.checker.jobs.outcome((self.run, it))) {
            Some(Outcome::Refused(NoWorker)) => {
                (self.fact()).is_some_and(|it| all.admitted.contains(&it.number()))
            }
            Some(Outcome::Refused(WorkerRefused) | Outcome::Unknown) => true,
            // Without an outcome, it has waited behind the other jobs of its topic.
            None | Some(Outcome::Refused(QueueFull) | Outcome::Cancelled) => {
                self.request.is_anycast && (has_closed || self.has_tried_until(at))
            }
            Some(_) => false,
        }
    }

    fn has_tried_until(&self, at: Moment) -> bool {
        let tries_ms = u64::try_from(self.request.tries_for.as_millis()).unwrap_or(u64::MAX);
        self.made.date.saturating_add(tries_ms) <= at.date.saturating_add(ROUNDING_MS)
    }

    /// concepts.md, "Resending": a node resends a publication for up to five minutes, until a
    /// station accepts it or refuses it for good.
    fn may_fail(&self, at: Moment) -> bool {
        let (world, all) = (&self.checker.world, &self.checker.submissions);
        let (node, from, to) = (self.checker.runs[self.run.0].node, self.made.date, at.date);
        let is_limited = (self.fact()).is_some_and(|it| all.limited.contains(&it.number()));
        if is_limited
            || !world.has_access(node, to)
            || world.had_wrong_clock(&world.services_and(&[node]), from, to)
        {
            return true;
        }
        // A station restarts for a restore.
        let had_outage = world.had_outage(from, to) || world.had_restore(from, to);
        match all.closed.get(&self.run).filter(|(at, _)| at.date <= to) {
            Some((_, has_waited)) => !has_waited || had_outage,
            // An epoch that was not stored fails its submission.
            None if self.fact().is_none() && had_outage => true,
            None => {
                self.has_tried_until(at) && had_outage && !world.was_calm_for(AMPLE_MS, from, to)
            }
        }
    }

    /// `text` continues a sentence whose subject is the submission.
    fn violation(&self, at: Moment, text: &str) -> Violation {
        let (world, node) = (&self.checker.world, self.checker.runs[self.run.0].node);
        let (time, name) = (world.time(at.date), world.name(node));
        let (id, topic) = (self.id, &self.request.topic);
        Violation {
            rule: 9,
            node,
            date: at.date,
            fact: self.fact().cloned(),
            text: format!("at {time}, submission {id} of {name} on {topic:?} {text}"),
        }
    }
}
