//! Writes the report of `tidings verify` for an export whose lines are valid: which ranges of each
//! publisher's messages it proves complete, or which messages it lacks. The report also has the
//! warnings, and says when each publisher was a member.
//!
//! Programs read the report of a pass in a pipe, so its lines keep their form. A terminal gets a
//! summary.

use std::collections::{BTreeMap, BTreeSet};

use tidings::record::{Record, Term};
use tidings::tally::Proof;
use tidings::{NodeId, Notice, RealmId};
use tidings_common::formats::parse::counted;
use tidings_common::json::internal::{Fault, Findings, Remark};
use tidings_common::json::{Report, SequenceRange};
use tidings_common::node::audit::{Names, named};

use crate::terminal::format::{count, printable, utc};
use crate::terminal::proofs;

/// The most lines of one kind on a terminal.
const TERMINAL_LINES: usize = 20;

type Terms<'a> = BTreeMap<(RealmId, NodeId), &'a Term>;

pub(super) struct Style<'a> {
    pub(super) filter: &'a str,
    pub(super) has_last_values: bool,
    pub(super) is_terminal: bool,
}

impl Style<'_> {
    pub(super) fn describe(&self, report: &Report) -> String {
        let terms = report.terms.iter().filter_map(|record| {
            let term = record.term()?;
            Some(((record.realm(), term.node), term))
        });
        let (terms, names) = (Terms::from_iter(terms), Names::new(&report.terms));
        let ranges = report.ranges.iter();
        let mut lines = match self.is_terminal && ranges.len() > TERMINAL_LINES {
            true => self.list("publisher", summarise(&report.ranges, &names)),
            false => ranges.map(|range| describe_range(range, &terms)).collect(),
        };
        lines.extend(self.list("term", report.terms.iter().filter_map(describe_term)));
        lines.push(format!(
            "verified {}, late {}, repeated {}, unsigned notices {}",
            count(report.facts),
            count(report.late),
            count(report.repeated),
            count(report.notices),
        ));
        if report.unsequenced > 0 {
            lines.push(format!(
                "facts in no range, because they are anycast or have no epoch: {}",
                count(report.unsequenced)
            ));
        }
        let ranges = report.ranges.iter();
        let lacking = ranges.filter(|range| range.lacks_start && !self.has_last_values);
        let lacking = lacking.map(|range| describe_lacking_start(range, &terms));
        lines.extend(self.list("warning", lacking));
        let warnings = report.remarks.iter().map(|it| warning(it, &names));
        lines.extend(self.list("warning", warnings));
        lines.extend(self.proofs(&report.proofs, &names));
        let limits = match report.proofs.is_empty() {
            true => {
                "each range above is complete. the file proves nothing about earlier or later numbers, or about other epochs, topics and publishers"
            }
            false => "the file proves nothing outside those times, or about other publishers",
        };
        lines.push(limits.into());
        lines.into_iter().map(|line| line + "\n").collect()
    }

    /// One line for each loss, and then the warnings and the remaining proofs of the publishers
    /// that have one. The others share one line, so that a fleet does not bury the failure.
    pub(super) fn describe_failure(&self, findings: &Findings, remaining: &[Proof]) -> Vec<String> {
        let names = Names::new(&findings.terms);
        let faults = findings.faults.iter().map(|fault| match fault {
            Fault::Loss(loss) => self.describe_loss(loss, &names),
            other => names.describe_fault(other),
        });
        let mut lines = self.list("line", faults);
        if findings.omitted > 0 {
            let all = count(findings.faults.len() as u64 + findings.omitted);
            lines.push(format!("these are the first of {all} losses"));
        }
        let failed = BTreeSet::from_iter(findings.faults.iter().filter_map(Fault::publisher));
        // The omitted losses may be those of any publisher.
        let may_fail = |publisher: &NodeId| findings.omitted > 0 || failed.contains(publisher);
        let remarks = findings.remarks.iter().filter(|remark| match remark {
            Remark::Unlisted { publisher, .. } => may_fail(publisher),
            _ => true,
        });
        lines.extend(self.list("warning", remarks.map(|it| warning(it, &names))));
        let (own, others): (Vec<Proof>, Vec<Proof>) =
            remaining.iter().partition(|it| may_fail(&it.publisher));
        lines.extend(self.proofs(&own, &names));
        let others = BTreeSet::from_iter(others.iter().map(|it| it.publisher));
        if !others.is_empty() {
            let others = counted(others.len() as u64, "other publisher");
            lines.push(format!("nothing fails for {others}"));
        }
        lines
    }

    fn describe_loss(&self, loss: &Notice, names: &Names) -> String {
        match loss {
            Notice::Skipped { of, first, last } => format!(
                "skipped: a tally of {} lists numbers {first} to {last} of {}, epoch {}, which the file lacks",
                names.of(of.publisher),
                printable(&of.topic),
                of.epoch
            ),
            Notice::Unproven {
                publisher,
                reason,
                proof,
            } => {
                let why = proofs::unproven(*reason, proof.as_ref(), self.filter);
                format!("unproven: {}: {why}", names.of(*publisher))
            }
            other => other.to_string(),
        }
    }

    fn proofs(&self, all: &[Proof], names: &Names) -> Vec<String> {
        let describe = |proof: &Proof| {
            let span = proofs::describe(proof, self.filter);
            format!("{}: {span}", names.of(proof.publisher))
        };
        self.list("proof", all.iter().map(describe))
    }

    /// All of these lines, or on a terminal the first ones.
    fn list(&self, noun: &str, mut lines: impl Iterator<Item = String>) -> Vec<String> {
        if !self.is_terminal {
            return lines.collect();
        }
        let mut shown = Vec::from_iter(lines.by_ref().take(TERMINAL_LINES));
        if let more @ 1.. = lines.count() as u64 {
            let more = counted(more, &format!("more {noun}"));
            shown.push(format!("and {more}, which a file or a pipe would get"));
        }
        shown
    }
}

pub(super) fn warning(remark: &Remark, names: &Names) -> String {
    format!("warning: {}", names.describe_remark(remark))
}

/// One line for the ranges of each publisher.
fn summarise(ranges: &[SequenceRange], names: &Names) -> impl Iterator<Item = String> {
    let mut publishers = BTreeMap::<_, Vec<_>>::new();
    for range in ranges {
        publishers.entry(range.publisher).or_default().push(range);
    }
    publishers.into_iter().map(|(publisher, ranges)| {
        let facts = ranges.iter().map(|it| it.last - it.first + 1).sum();
        let topics = BTreeSet::from_iter(ranges.iter().map(|it| &it.topic));
        format!(
            "{}: {} in {} on {}",
            names.of(publisher),
            counted(facts, "fact"),
            counted(ranges.len() as u64, "range"),
            counted(topics.len() as u64, "topic"),
        )
    })
}

fn describe_range(range: &SequenceRange, terms: &Terms<'_>) -> String {
    let (sequence, first, last) = (sequence(range, terms), range.first, range.last);
    format!("{sequence}: numbers {first} to {last}")
}

fn describe_lacking_start(range: &SequenceRange, terms: &Terms<'_>) -> String {
    let numbers = match range.first - 1 {
        1 => "number 1".to_owned(),
        last => format!("numbers 1 to {last}"),
    };
    format!(
        "warning: the file lacks {numbers} of {}, which may have expired or precede the demanded time",
        sequence(range, terms)
    )
}

fn sequence(range: &SequenceRange, terms: &Terms<'_>) -> String {
    let (term, epoch) = (terms.get(&(range.realm, range.publisher)), range.epoch);
    let publisher = term.map_or_else(|| range.publisher.to_string(), |term| named(term));
    let realm = match RealmId::of_topic(&range.topic) == Some(range.realm) {
        true => String::new(),
        false => format!(" in realm {}", range.realm),
    };
    let topic = printable(&range.topic);
    format!("{topic}{realm} from {publisher}, epoch {epoch}")
}

pub(super) fn describe_term(record: &Record) -> Option<String> {
    let (term, date) = (record.term()?, utc(record.issued_at().as_millis()));
    let theft = match term.stolen_at.map(|at| at.as_millis()) {
        Some(0) => ", key stolen".to_owned(),
        Some(at) => format!(", key stolen from {}", utc(at)),
        None => String::new(),
    };
    Some(format!("{}: term of {date}{theft}", named(term)))
}
